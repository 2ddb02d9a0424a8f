// The deleted files of a bucket, by folder.

import { listBuckets } from "../../api/objects.js";
import { foldersTo, openPlace, placeName } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { listTrash } from "../../api/trash.js";
import { bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { roundedDown, trashPeriod } from "../../lib/modes.js";
import { PagedResource } from "../../lib/resource.js";
import { folderLink, objectLink } from "../../lib/routes.js";
import { button, emptyState, iconButton, loaded, pageHeader, userText } from "../../ui/elements.js";
import { fileIcon, icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { noBuckets } from "../files/buckets.js";
import { purgeDialog, restoreFile, restoreFolderDialog } from "./dialogs.js";
import { rewindButton, trashLink } from "./links.js";

/** @import { TrashEntry } from "../../api/trash.js" */
/** @import { Bucket } from "../../api/types.js" */
/** @typedef {TrashEntry | string} Row A file, or the prefix of a folder. */

/** @type {import("../../lib/routes.js").Page} */
export function trashPage(params, signal) {
  return folderView(params.get("bucket") ?? "", params.get("prefix") ?? "", signal);
}

/** @param {Bucket} bucket */
function retention(bucket) {
  if (bucket.versioning === "unversioned") return "Deleted files are not kept.";
  if (bucket.versioning === "native") return `Deleted files are kept for ${trashPeriod(bucket)}.`;
  return "Deleted files are kept until you or a lifecycle rule remove them.";
}

/** @type {import("../../lib/routes.js").Page} */
export function trashListPage(_params, signal) {
  const pages = new PagedResource(signal, listBuckets);
  /** @param {Bucket} bucket */
  const tile = (bucket) =>
    html`<a class="card bucket" href=${trashLink(bucket.name)}>
      ${icon("trash")}
      <div class="grow">
        <strong>${placeName(bucket.name)}</strong><small>${retention(bucket)}</small>
      </div>
    </a>`;
  return () => html`
    ${pageHeader("Trash", "Choose a folder to see its deleted files.")}
    ${loaded(pages, "the folders", ({ buckets }) => (buckets.length ? html`<div class="tiles">${buckets.map(tile)}</div>` : html`<div class="card">${noBuckets()}</div>`))}
    ${pager(pages)}
  `;
}

/**
 * @param {string} bucket
 * @param {string} prefix
 */
function path(bucket, prefix) {
  const folders = foldersTo(bucket, prefix).map(
    ({ prefix, label }) =>
      html`<li><a href=${trashLink(bucket, prefix)}>${userText(label)}</a></li>`,
  );
  return html`<nav aria-label="Path">
    <ol class="breadcrumbs">
      <li><a href="#/trashes">All folders</a></li>
      ${folders}
    </ol>
  </nav>`;
}

/**
 * @param {string} bucket
 * @param {string} prefix
 * @param {AbortSignal} signal
 */
function folderView(bucket, prefix, signal) {
  const pages = new PagedResource(signal, async (after, signal) => {
    const [{ prefixes, objects, next }, settings] = await Promise.all([
      listTrash(bucket, { prefix, delimiter: "/", after }, signal),
      openPlace(bucket, prefix, signal),
    ]);
    return { rows: [...prefixes, ...objects], next, settings };
  });

  function actions() {
    const browse = button("Browse files", () => location.assign(folderLink(bucket, prefix)));
    if (!pages.value?.rows.length || !canWrite(pages.value.settings)) return browse;
    return [
      browse,
      pages.value.settings.share
        ? nothing
        : button("Empty trash", () => purgeDialog(bucket, prefix).then(pages.first)),
      button("Restore all", () => restoreFolderDialog(bucket, prefix).then(pages.first), {
        style: "primary",
      }),
    ];
  }

  /** @param {NonNullable<typeof pages.value>} page */
  function content({ rows, settings }) {
    if (rows.length) return rowTable(rows, settings, prefix, pages.reload);
    const title = pages.page > 1 ? "No more files" : "The trash is empty";
    return emptyState("trash", title, "Files that are deleted from this folder appear here.");
  }

  return () => html`
    ${pageHeader("Trash", path(bucket, prefix), actions())}
    <div class="card files trash">
      <div class="toolbar">
        <span class="muted grow">${pages.value && retention(pages.value.settings)}</span>
        <div class="actions">
          ${pages.value && rewindButton(pages.value.settings, prefix, pages.first)}
          ${iconButton("refresh", "Refresh", pages.reload)}
        </div>
      </div>
      ${loaded(pages, "the trash", content)} ${pager(pages)}
    </div>
  `;
}

/**
 * @param {Row[]} rows
 * @param {Bucket} settings
 * @param {string} prefix
 * @param {() => unknown} reload
 */
function rowTable(rows, settings, prefix, reload) {
  const bucket = settings.name;
  /** @param {Row} row */
  const keyOf = (row) => (typeof row === "string" ? row : row.key);
  /** @param {Row} row */
  const nameOf = (row) => keyOf(row).slice(prefix.length) || "(this folder)";
  /** @param {Row} row */
  const linkOf = (row) =>
    typeof row === "string" ? trashLink(bucket, row) : objectLink({ bucket, key: row.key });
  /** @type {(cell: (file: TrashEntry) => unknown) => (row: Row) => unknown} */
  const ofFile = (cell) => (row) => (typeof row === "string" ? nothing : cell(row));

  /** @param {Row} row */
  const entry = (row) =>
    html`<div class="entry">
      ${typeof row === "string" ? icon("folder") : fileIcon(row.content_type)}
      <a href=${linkOf(row)}>${userText(nameOf(row))}</a>
    </div>`;

  /** @param {Row} row */
  function controls(row) {
    if (!canWrite(settings)) return nothing;
    const restore = () =>
      (typeof row === "string" ? restoreFolderDialog(bucket, row) : restoreFile(bucket, row)).then(
        reload,
      );
    return [
      typeof row === "string" || row.version
        ? iconButton("restore", `Restore ${nameOf(row)}`, restore)
        : nothing,
      settings.share
        ? nothing
        : iconButton("trash", `Delete ${nameOf(row)} permanently`, () =>
            purgeDialog(bucket, row).then(reload),
          ),
    ];
  }

  return table(rows, linkOf, [
    { title: "Name", kind: "name", cell: entry },
    {
      title: "Size",
      kind: "number",
      cell: ofFile(({ version, size }) => (version ? bytes(size) : "No content")),
    },
    { title: "Deleted", cell: ofFile(({ deleted }) => date(deleted)) },
    { title: "Deleted by", cell: ofFile(({ deleted_by }) => deleted_by) },
    {
      title: "Time left",
      cell: ofFile(({ left_ms }) => (left_ms === null ? "No limit" : roundedDown(left_ms))),
    },
    { title: "Actions", kind: "controls", cell: controls },
  ]);
}
