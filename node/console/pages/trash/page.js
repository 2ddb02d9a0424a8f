// The deletions in a bucket or a folder, newest first.

import { folderEvents, listBuckets } from "../../api/objects.js";
import { foldersTo, openPlace, placeName } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { bytes, count, date, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { roundedDown, trashPeriod } from "../../lib/modes.js";
import { PagedResource } from "../../lib/resource.js";
import { folderLink, objectLink } from "../../lib/routes.js";
import {
  badge,
  button,
  emptyState,
  iconButton,
  loaded,
  notice,
  pageHeader,
  userText,
} from "../../ui/elements.js";
import { fileIcon, icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { noBuckets } from "../files/buckets.js";
import { GROUPED_FILES_MAX, listDeletions } from "./deletions.js";
import { purgeDialog, restoreFile, restoreFolderDialog } from "./dialogs.js";
import { rewindButton, trashLink } from "./links.js";

/** @import { TrashEntry } from "../../api/trash.js" */
/** @import { Bucket } from "../../api/types.js" */
/** @import { Deletion } from "./deletions.js" */

/** @type {import("../../lib/routes.js").Page} */
export function trashPage(params, signal) {
  return folderView(params.get("bucket") ?? "", params.get("prefix") ?? "", signal);
}

/** @param {Bucket} bucket */
function retention(bucket) {
  if (!bucket.versioning) return "";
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
  const everything = { path: prefix, files: [] };
  const pages = new PagedResource(signal, async (cursor = "0/", signal) => {
    const [page, settings] = await Promise.all([
      listDeletions({ bucket, prefix }, cursor, signal),
      openPlace(bucket, prefix, signal),
    ]);
    return { ...page, settings };
  });
  folderEvents.addEventListener("change", pages.reload, { signal });

  function actions() {
    const browse = button("Browse files", () => location.assign(folderLink(bucket, prefix)));
    if (!pages.value?.rows.length || !canWrite(pages.value.settings)) return browse;
    return [
      browse,
      pages.value.settings.share
        ? nothing
        : button("Empty trash", () => purgeDialog(bucket, everything).then(pages.first)),
      button("Restore all", () => restoreFolderDialog(bucket, everything).then(pages.first), {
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
    ${pages.value?.isTooLarge ? notice("info", `More than ${number(GROUPED_FILES_MAX)} deleted files are listed by name. Open a folder to see its deletions.`) : nothing}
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
 * @param {Deletion[]} rows
 * @param {Bucket} settings
 * @param {string} prefix
 * @param {() => unknown} reload
 */
function rowTable(rows, settings, prefix, reload) {
  const bucket = settings.name;
  /** @param {Deletion} row */
  const nameOf = ({ path }) => path.slice(prefix.length) || "(this folder)";
  /** @param {Deletion} row */
  const singleFile = ({ path, files }) => (path.endsWith("/") ? undefined : files[0]);
  /** @type {(cell: (newest: TrashEntry, files: TrashEntry[]) => unknown) => (row: Deletion) => unknown} */
  const ofFiles =
    (cell) =>
    ({ files }) =>
      files[0] ? cell(files[0], files) : nothing;

  /** @param {Deletion} row */
  function entry(row) {
    const file = singleFile(row);
    const link = file ? objectLink({ bucket, key: file.key }) : trashLink(bucket, row.path);
    const held = row.files.filter(({ key }) => !key.endsWith("/")).length;
    return html`<div class="entry">
      ${file ? fileIcon(file.content_type) : icon("folder")}
      <div class="tags">
        <a href=${link}>${userText(nameOf(row))}</a>
        ${!file && held ? badge(count(held, "file")) : nothing}
      </div>
    </div>`;
  }

  /** @param {Deletion} row */
  function controls(row) {
    if (!canWrite(settings)) return nothing;
    const file = singleFile(row);
    const restore = () =>
      (file ? restoreFile(bucket, file) : restoreFolderDialog(bucket, row)).then(reload);
    const purge = () => purgeDialog(bucket, row).then(reload);
    return [
      !file || file.version ? iconButton("restore", `Restore ${nameOf(row)}`, restore) : nothing,
      settings.share ? nothing : iconButton("trash", `Delete ${nameOf(row)} permanently`, purge),
    ];
  }

  return table(rows, ({ path, files }) => files[0]?.key ?? path, [
    { title: "Name", kind: "name", cell: entry },
    { title: "Size", kind: "number", cell: ofFiles((_, files) => totalSize(files)) },
    { title: "Deleted", cell: ofFiles(({ deleted }) => date(deleted)) },
    { title: "Deleted by", cell: ofFiles(({ deleted_by }) => deleted_by) },
    { title: "Time left", cell: ofFiles((_, files) => timeLeft(files)) },
    { title: "Actions", kind: "controls", cell: controls },
  ]);
}

/** @param {TrashEntry[]} files */
function totalSize(files) {
  if (!files.some(({ version }) => version)) return "No content";
  return bytes(files.reduce((sum, { size }) => sum + size, 0));
}

/** @param {TrashEntry[]} files */
function timeLeft(files) {
  const ms = files.reduce((least, { left_ms }) => Math.min(least, left_ms ?? Infinity), Infinity);
  return ms === Infinity ? "No limit" : roundedDown(ms);
}
