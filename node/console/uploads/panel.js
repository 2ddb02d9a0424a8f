// The panel that shows upload progress and asks before a file is overwritten.

import { fileDate } from "../api/objects.js";
import { relativePath } from "../api/places.js";
import { bytes, count, date, number, visible } from "../lib/format.js";
import { html, nothing, repeat } from "../lib/lit.js";
import { modeOf } from "../lib/modes.js";
import { debounce, redraw } from "../lib/view.js";
import { button, iconButton, notice, success, userText } from "../ui/elements.js";
import { icon } from "../ui/icons.js";
import {
  cancel,
  clearUploads,
  isCommitting,
  keepBoth,
  replace,
  retry,
  unfinishedUploads,
  uploadEvents,
  uploads,
  uploadsIn,
} from "./queue.js";

/** @import { Upload, UploadState } from "./queue.js" */

const ROWS_MAX = 50;
/** How long the panel stays once nothing in it needs attention. */
const SHOWN_MS = 5000;
/** @type {UploadState[]} */
const ROW_ORDER = ["conflict", "failed", "sending", "queued", "cancelled", "skipped", "done"];

const phone = matchMedia("(width < 760px)");
/** @type {boolean | undefined} */
let collapsedByUser;

const closeSoon = debounce(SHOWN_MS, new AbortController().signal, () => {
  const settled = uploadsIn("done", "skipped").filter(({ hasSingleCopy }) => !hasSingleCopy);
  if (settled.length === uploads.length) clearUploads();
});
uploadEvents.addEventListener("idle", closeSoon);

/** On a phone the list would cover the folder, so it opens only for files that need attention. */
function isCollapsed() {
  return collapsedByUser ?? (phone.matches && !uploadsIn("conflict", "failed").length);
}

function toggle() {
  collapsedByUser = !isCollapsed();
  redraw();
}

export function uploadPanel() {
  if (!uploads.length) return nothing;
  const collapsed = isCollapsed();
  const unfinished = unfinishedUploads();
  return html`<section class="card uploads" aria-label="Uploads">
    <header>
      <h2 aria-live="polite">
        ${number(uploadsIn("done").length)} of ${count(uploads.length, "file")} uploaded
      </h2>
      <div class="actions">
        ${iconButton(collapsed ? "expand" : "collapse", collapsed ? "Show files" : "Hide files", toggle)}
        ${unfinished.length ? control("Cancel all", unfinished, cancel) : iconButton("close", "Close uploads", clearUploads)}
      </div>
    </header>
    ${unfinished.length ? progress("All uploads", uploadsIn("queued", "sending", "done")) : nothing}
    ${conflictNotice()} ${failureNotice()} ${singleCopyNotice()} ${presentNotice()}
    ${collapsed ? nothing : list()}
  </section>`;
}

/**
 * @param {string} label
 * @param {Upload[]} targets
 * @param {(upload: Upload) => void} action
 */
function control(label, targets, action) {
  function run() {
    targets.forEach(action);
    // Skipping the last conflict sends nothing, so no `idle` follows.
    closeSoon();
  }
  return button(label, run, { style: "small" });
}

/**
 * @param {string} label
 * @param {Upload[]} parts
 */
function progress(label, parts) {
  const sent = parts.reduce((sum, upload) => sum + upload.sentBytes, 0);
  const total = parts.reduce((sum, upload) => sum + upload.file.size, 0);
  return html`<progress aria-label=${visible(label)} max=${total || 1} value=${sent}></progress>`;
}

/**
 * The recipient of a single file cannot create another beside it.
 * @param {string} label
 * @param {Upload[]} conflicts
 */
function keepBothControl(label, conflicts) {
  const targets = conflicts.filter(({ settings }) => settings.share?.kind !== "file");
  return targets.length ? control(label, targets, keepBoth) : nothing;
}

function presentNotice() {
  const { length } = uploads.filter(({ wasPresent }) => wasPresent);
  if (!length) return nothing;
  return success(`${count(length, "file")} ${length === 1 ? "was" : "were"} already here.`);
}

function conflictNotice() {
  const conflicts = uploadsIn("conflict");
  if (!conflicts.length) return nothing;
  const effects = new Set(conflicts.map(({ settings }) => modeOf(settings).overwrite));
  return notice(
    "warn",
    html`<p>
        ${count(conflicts.length, "file")} would be overwritten. ${[...effects].join(" ")} A
        replacement has no tags, and is not published unless its folder is.
      </p>
      <div class="actions">
        ${keepBothControl("Keep all", conflicts)} ${control("Replace all", conflicts, replace)}
        ${control("Skip all", conflicts, cancel)}
      </div>`,
  );
}

function failureNotice() {
  const failures = uploadsIn("failed");
  if (!failures.length) return nothing;
  return notice(
    "bad",
    html`<div class="actions">
      ${count(failures.length, "upload")} failed. ${control("Retry all", failures, retry)}
    </div>`,
  );
}

function singleCopyNotice() {
  const { length } = uploadsIn("done").filter(({ hasSingleCopy }) => hasSingleCopy);
  if (!length) return nothing;
  return notice(
    "warn",
    `${count(length, "file")} ${length === 1 ? "has" : "have"} one copy for now, because a machine is off. Keep your originals until it is back and the cluster is safe.`,
  );
}

function list() {
  const shown = ROW_ORDER.flatMap((state) => uploadsIn(state)).slice(0, ROWS_MAX);
  const more = uploads.length - shown.length;
  return html`<ul tabindex="0" aria-label="Files">
    ${repeat(shown, (upload) => upload, row)}
    ${more ? html`<li class="muted">and ${number(more)} more</li>` : nothing}
  </ul>`;
}

/** @param {Upload} upload */
function row(upload) {
  const [status, controls] = describe(upload);
  const path = relativePath(upload.bucket, upload.key);
  return html`<li>
    <div class="grow">
      ${userText(path)}<small>${status}</small>
      ${upload.state === "sending" ? progress(path, [upload]) : nothing}
    </div>
    ${controls}
  </li>`;
}

/**
 * @param {Upload} upload
 * @returns {[status: string | undefined, controls: unknown]}
 */
function describe(upload) {
  const { existing, file } = upload;
  switch (upload.state) {
    case "queued":
      return ["Waiting", control("Cancel", [upload], cancel)];
    case "sending":
      if (upload.isHeld) {
        return ["Waiting for its folder to move", control("Cancel", [upload], cancel)];
      }
      if (isCommitting(upload)) return ["Saving…", nothing];
      return [
        `${upload.isPaused ? "Interrupted, retrying. " : ""}${bytes(upload.sentBytes)} of ${bytes(file.size)}`,
        control("Cancel", [upload], cancel),
      ];
    case "conflict":
      return [
        existing && `Already exists: ${bytes(existing.size)}, ${date(fileDate(existing))}`,
        [
          keepBothControl("Keep both", [upload]),
          control("Replace", [upload], replace),
          control("Skip", [upload], cancel),
        ],
      ];
    case "failed":
      return [`${bytes(file.size)} · ${upload.error}`, control("Retry", [upload], retry)];
    case "cancelled":
      return ["Cancelled", control("Retry", [upload], retry)];
    case "skipped":
      return ["Skipped", nothing];
    case "done":
      if (upload.wasPresent) return ["Already here, not sent again", icon("check")];
      return [bytes(file.size) + (upload.hasSingleCopy ? ", one copy for now" : ""), icon("check")];
  }
}
