// What can be done with one entry or several, and the bar that offers it for a selection.

import { isDownloadable, objectUrl } from "../../api/objects.js";
import { canWrite } from "../../api/session.js";
import { number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { downloadZip } from "../../ui/download-zip.js";
import { download } from "../../ui/download.js";
import { button, iconButton } from "../../ui/elements.js";
import { importDialog } from "../remote/import.js";
import { shareDialog } from "../shared/dialog.js";
import { deleteDialog, renameDialog } from "./dialogs.js";
import { nameOf, parentOf, pathOf } from "./listing.js";
import { renameFolderDialog, transferDialog } from "./transfer.js";

/** @import { Bucket } from "../../api/types.js" */
/** @import { Entry } from "./listing.js" */

/** @param {Entry} entry */
function canDownload(entry) {
  return "key" in entry ? isDownloadable(entry) : !entry.origin;
}

/**
 * Saves one file as it is, and anything else as a ZIP archive.
 * @param {Entry[]} entries They are in one folder.
 */
export function downloadEntries(entries) {
  const [first] = entries;
  if (!first) return;
  if (entries.length > 1) void downloadZip(first.bucket, parentOf(first), entries.map(nameOf));
  else if ("key" in first) download(first.key, (download) => objectUrl(first, { download }));
  else void downloadZip(first.bucket, first.prefix);
}

/** @param {Entry} entry */
export function shareEntry(entry) {
  return shareDialog(entry.bucket, pathOf(entry));
}

/**
 * @param {Entry} entry
 * @param {Bucket} bucket
 */
function renameEntry(entry, bucket) {
  return "key" in entry ? renameDialog(entry, bucket, () => {}) : renameFolderDialog(entry, bucket);
}

/**
 * The menu of one entry.
 * @param {Entry} entry
 * @param {Bucket | undefined} bucket Undefined in another cluster's folder.
 * @param {() => unknown} reload
 * @returns {(import("../../ui/menu.js").Action | false)[]}
 */
export function entryActions(entry, bucket, reload) {
  const isReadable = canDownload(entry);
  /** @type {import("../../ui/menu.js").Action} */
  const save = { label: "Download", icon: "download", run: () => downloadEntries([entry]) };
  if (!bucket) {
    return [
      isReadable && save,
      "key" in entry && { label: "Import", icon: "copy", run: () => importDialog(entry) },
    ];
  }
  const isWritable = canWrite(bucket);
  /** @param {"Copy" | "Move"} operation */
  const transfer = (operation) => () => transferDialog(operation, [entry], bucket).then(reload);
  const rename = () => renameEntry(entry, bucket).then(reload);
  const remove = () => deleteDialog([entry], bucket).then(reload);
  return [
    isReadable && save,
    isReadable && !bucket.share && { label: "Share", icon: "share", run: () => shareEntry(entry) },
    { label: "Copy", icon: "copy", run: transfer("Copy") },
    isWritable && { label: "Move", icon: "move", run: transfer("Move") },
    isWritable && { label: "Rename", icon: "edit", run: rename },
    isWritable && { label: "Delete", icon: "trash", danger: true, run: remove },
  ];
}

/**
 * @param {Entry[]} selected At least one.
 * @param {{ bucket: Bucket, all: Entry[], selection: import("./selection.js").Selection,
 *   finish: (completed: boolean) => unknown }} folder
 */
export function selectionBar(selected, { bucket, all, selection, finish }) {
  const only = selected.length === 1 ? selected[0] : undefined;
  const summary = `${number(selected.length)} selected`;
  /** @type {(label: string, icon: import("../../ui/icons.js").IconName, run: () => unknown) => unknown} */
  const action = (label, icon, run) => button(label, run, { icon, name: `${label} ${summary}` });

  const buttons = [];
  if (!only || canDownload(only)) {
    buttons.push(action("Download", "download", () => downloadEntries(selected)));
    if (only && !bucket.share) buttons.push(action("Share", "share", () => shareEntry(only)));
  }
  buttons.push(action("Copy", "copy", () => transferDialog("Copy", selected, bucket).then(finish)));
  if (canWrite(bucket)) {
    buttons.push(
      action("Move", "move", () => transferDialog("Move", selected, bucket).then(finish)),
    );
    if (only) buttons.push(action("Rename", "edit", () => renameEntry(only, bucket).then(finish)));
    buttons.push(action("Delete", "trash", () => deleteDialog(selected, bucket).then(finish)));
  }
  const selectAll = () => selection.set(all, true);
  return html`<div class="toolbar selection" role="group" aria-label="Selection">
    <div class="summary">
      ${iconButton("close", "Clear selection", () => selection.clear())}
      <strong aria-live="polite">${summary}</strong>
      ${selected.length < all.length ? button(`Select all ${number(all.length)}`, selectAll, { style: "small" }) : nothing}
    </div>
    <div class="actions">${buttons}</div>
  </div>`;
}
