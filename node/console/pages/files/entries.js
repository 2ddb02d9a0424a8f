// The files and subfolders of a folder, as a table or a grid. Another cluster's folder has no
// `bucket`, and its entries cannot be selected.

import { fileDate } from "../../api/objects.js";
import { homeBucket } from "../../api/places.js";
import { bytes, date, visible } from "../../lib/format.js";
import { html, nothing, repeat } from "../../lib/lit.js";
import { userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { menuButton } from "../../ui/menu.js";
import { table } from "../../ui/table.js";
import { actionsOn } from "./actions.js";
import { folderBadge, objectBadges } from "./badges.js";
import { allCheckbox, itemCheckbox, labelOf, selectOnClick } from "./list.js";
import { entryLink, pathOf } from "./listing.js";
import { thumbnail } from "./thumbnail.js";
import { viewOnClick } from "./viewer.js";

/** @import { Bucket, StoredObject } from "../../api/types.js" */
/** @import { Entry } from "./listing.js" */
/** @import { Order } from "./preferences.js" */
/** @import { ItemList } from "./list.js" */
/** @typedef {{ bucket?: Bucket, all: Entry[], list: ItemList, marks?: (path: string) => unknown }} OpenFolder */

/**
 * @param {Entry} entry
 * @param {Bucket | undefined} bucket
 */
function entryBadges(entry, bucket) {
  if (!bucket) return nothing;
  return "key" in entry ? objectBadges(entry) : folderBadge(bucket, entry.prefix);
}

/**
 * @param {Entry} entry
 * @param {ItemList} list
 */
function entryMenu(entry, list) {
  return menuButton(`Actions for ${labelOf(entry)}`, actionsOn([entry], list));
}

/**
 * @param {Entry[]} entries
 * @param {OpenFolder & { order: Order, sortBy: (order: Order) => unknown }} folder
 */
export function entryTable(entries, { bucket, all, list, marks, order, sortBy }) {
  /** @param {Entry} entry */
  function link(entry) {
    /** @param {MouseEvent} event */
    const onClick = (event) => viewOnClick(event, entry, all, list);
    return html`<div class="entry">
      ${thumbnail(entry)}
      <div class="tags">
        <a
          href=${entryLink(entry)}
          data-prefix=${"key" in entry ? nothing : entry.prefix}
          aria-description=${"key" in entry ? nothing : "Folder"}
          @click=${onClick}
          >${userText(labelOf(entry))}</a
        >
        ${entryBadges(entry, bucket)} ${marks?.(pathOf(entry))}
      </div>
    </div>`;
  }

  /**
   * @param {string} title
   * @param {Order} first The order after one click.
   * @param {Order} second
   */
  function sortable(title, first, second) {
    const isActive = order === first || order === second;
    const isDescending = order.startsWith("-");
    const header = html`<button
      type="button"
      class="sort"
      @click=${() => sortBy(order === first ? second : first)}
    >
      ${title}${isActive ? icon(isDescending ? "collapse" : "expand") : nothing}
    </button>`;
    const direction = isDescending ? "descending" : "ascending";
    return /** @type {const} */ ({ title, header, sorted: isActive ? direction : undefined });
  }

  /** @type {(cell: (file: StoredObject) => string) => (entry: Entry) => unknown} */
  const ofFile = (cell) => (entry) => ("key" in entry ? cell(entry) : nothing);
  const isPersonal =
    bucket?.name === homeBucket() &&
    entries.every((entry) => !("key" in entry) || entry.owner === bucket.owner);

  /** @type {import("../../ui/table.js").Column<Entry>} */
  const checkboxes = {
    title: "Select",
    kind: "select",
    header: allCheckbox(list),
    cell: (entry) => itemCheckbox(entry, list),
  };
  return table(entries, entryLink, [
    ...(bucket ? [checkboxes] : []),
    { ...sortable("Name", "name", "-name"), kind: "name", cell: link },
    {
      ...sortable("Size", "-size", "size"),
      kind: "number",
      cell: ofFile((file) => bytes(file.size)),
    },
    ...(isPersonal || !bucket ? [] : [{ title: "Owner", cell: ofFile((file) => file.owner) }]),
    {
      ...sortable("Modified", "-modified", "modified"),
      cell: ofFile((file) => date(fileDate(file))),
    },
    { title: "Actions", kind: "controls", cell: (entry) => entryMenu(entry, list) },
  ]);
}

/**
 * @param {Entry[]} entries
 * @param {OpenFolder} folder
 */
export function entryGrid(entries, { bucket, all, list, marks }) {
  /** @param {Entry} entry */
  function tile(entry) {
    /** @param {MouseEvent} event */
    function onClick(event) {
      selectOnClick(event, entry, list);
      viewOnClick(event, entry, all, list);
    }
    const name = labelOf(entry);
    return html`<li>
      <a
        href=${entryLink(entry)}
        title=${visible(name)}
        data-prefix=${"key" in entry ? nothing : entry.prefix}
        @click=${onClick}
      >
        ${thumbnail(entry)}<span class="caption">${userText(name)}</span>
      </a>
      <div class="tags">
        <small>${"key" in entry ? bytes(entry.size) : "Folder"}</small>
        ${entryBadges(entry, bucket)} ${marks?.(pathOf(entry))}
      </div>
      ${itemCheckbox(entry, list)} ${entryMenu(entry, list)}
    </li>`;
  }
  return html`<ul class="grid" aria-label="Folder contents">
    ${repeat(entries, entryLink, tile)}
  </ul>`;
}
