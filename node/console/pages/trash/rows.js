// The table of deletions, which may come from several places.

import { foldersTo } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { bytes, count, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { roundedDown } from "../../lib/modes.js";
import { objectLink } from "../../lib/routes.js";
import { badge, iconButton, userText } from "../../ui/elements.js";
import { fileIcon, icon } from "../../ui/icons.js";
import { table } from "../../ui/table.js";
import { actionBar, allCheckbox, checkbox } from "../files/list.js";
import { Selection } from "../files/selection.js";
import { purgeDialog, restoreFile, restoreFolderDialog, restoreRows } from "./dialogs.js";
import { trashLink } from "./links.js";

/** @import { TrashEntry } from "../../api/trash.js" */
/** @typedef {{ settings: import("../../api/types.js").Bucket, prefix: string }} Place */
/** @typedef {import("./deletions.js").Deletion & Place} Row */

/**
 * Links to the trash of one bucket or share.
 * @param {Place} place
 */
export function placeLink({ settings: { name }, prefix }) {
  const label = foldersTo(name, prefix).at(-1)?.label ?? name;
  return html`<a href=${trashLink(name, prefix)}>${userText(label)}</a>`;
}

/** @param {Row} row */
function nameOf({ path, prefix }) {
  return path.slice(prefix.length).replace(/(.)\/$/s, "$1") || "(this folder)";
}

/** @param {Row} row */
function singleFile({ path, files }) {
  return path.endsWith("/") ? undefined : files[0];
}

/** @param {Row} row */
function rowId({ settings, path, files }) {
  return `${settings.name}/${files[0]?.key ?? path}`;
}

/** @param {Row} row */
function canRestore(row) {
  return canWrite(row.settings) && singleFile(row)?.version !== null;
}

/** The rows that are ticked, to be restored together. */
export class TrashSelection {
  selection = new Selection(rowId);
  /** @type {Row[]} */
  #restorable = [];

  /** @param {Row[]} rows Those of every page. */
  update(rows) {
    this.#restorable = rows.filter(canRestore);
    this.selection.keepOnly(this.#restorable);
  }

  extent = () => ({ size: this.#restorable.length, isWhole: true });

  selectAll = () => this.selection.set(this.#restorable, true);

  #restore = () => {
    const { items } = this.selection;
    this.selection.clear();
    // The button that has the focus disappears with the selection.
    document.querySelector("main")?.focus({ preventScroll: true });
    return restoreRows(items);
  };

  bar() {
    return actionBar(this, [{ label: "Restore", icon: "restore", run: this.#restore }]);
  }

  /** @returns {import("../../ui/table.js").Column<Row>[]} Empty if nothing can be restored. */
  columns() {
    if (!this.#restorable.length) return [];
    /** @param {Row} row */
    const cell = (row) =>
      canRestore(row)
        ? checkbox(`Select ${nameOf(row)}`, this.selection.has(row), ({ shiftKey }) =>
            this.selection.toggle(row, shiftKey ? this.#restorable : []),
          )
        : nothing;
    return [{ title: "Select", kind: "select", header: allCheckbox(this), cell }];
  }
}

/** @param {Row} row */
function entry(row) {
  const bucket = row.settings.name;
  const file = singleFile(row);
  const link = file ? objectLink({ bucket, key: file.key }) : trashLink(bucket, row.path);
  const held = row.files.filter(({ key }) => !key.endsWith("/")).length;
  return html`<div class="entry">
    ${file ? fileIcon(file) : icon("folder")}
    <div class="tags">
      <a href=${link}>${userText(nameOf(row))}</a>
      ${!file && held ? badge(count(held, "file")) : nothing}
    </div>
  </div>`;
}

/**
 * @param {Row} row
 * @param {() => unknown} reload
 */
function controls(row, reload) {
  if (!canWrite(row.settings)) return nothing;
  const { name: bucket, share } = row.settings;
  const file = singleFile(row);
  const restore = () =>
    (file ? restoreFile(bucket, file) : restoreFolderDialog(bucket, row)).then(reload);
  const purge = () => purgeDialog(bucket, row).then(reload);
  return [
    canRestore(row) ? iconButton("restore", `Restore ${nameOf(row)}`, restore) : nothing,
    share ? nothing : iconButton("trash", `Delete ${nameOf(row)} permanently`, purge),
  ];
}

/**
 * @param {Row[]} rows
 * @param {TrashSelection} ticked
 * @param {() => unknown} reload
 */
export function deletionTable(rows, ticked, reload, showsPlaces = false) {
  /** @type {(cell: (newest: TrashEntry, files: TrashEntry[]) => unknown) => (row: Row) => unknown} */
  const ofFiles =
    (cell) =>
    ({ files }) =>
      files[0] ? cell(files[0], files) : nothing;
  return table(rows, rowId, [
    ...ticked.columns(),
    { title: "Name", kind: "name", cell: entry },
    ...(showsPlaces ? [{ title: "From", cell: placeLink }] : []),
    { title: "Size", kind: "number", cell: ofFiles((_, files) => totalSize(files)) },
    { title: "Deleted", cell: ofFiles(({ deleted }) => date(deleted)) },
    { title: "Deleted by", cell: ofFiles(({ deleted_by }) => deleted_by) },
    { title: "Time left", cell: ofFiles((_, files) => timeLeft(files)) },
    { title: "Actions", kind: "controls", cell: (row) => controls(row, reload) },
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
  return ms === Infinity ? "Until removed" : roundedDown(ms);
}
