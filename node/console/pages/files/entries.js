// The files and subfolders of a folder, as a table or a grid. Another cluster's folder has no
// `bucket`, and its entries cannot be selected.

import { fileDate } from "../../api/objects.js";
import { homeBucket } from "../../api/places.js";
import { bytes, date, visible } from "../../lib/format.js";
import { html, live, nothing, repeat } from "../../lib/lit.js";
import { redrawNow } from "../../lib/view.js";
import { userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { menuButton } from "../../ui/menu.js";
import { table } from "../../ui/table.js";
import { entryActions, shareEntry } from "./actions.js";
import { folderBadge, objectBadges } from "./badges.js";
import { entryLink, nameOf, pathOf } from "./listing.js";
import { thumbnail } from "./thumbnail.js";
import { viewOnClick } from "./viewer.js";

/** @import { Bucket, StoredObject } from "../../api/types.js" */
/** @import { Entry } from "./listing.js" */
/** @import { Order } from "./preferences.js" */
/** @import { Selection } from "./selection.js" */
/**
 * @typedef {{ bucket?: Bucket, all: Entry[], selection: Selection, reload: () => unknown,
 *   marks?: (path: string) => unknown }} OpenFolder
 */

/** @param {Entry} entry */
function labelOf(entry) {
  return nameOf(entry).replace(/\/$/, "") || "(no name)";
}

/** @param {Bucket | undefined} bucket */
function viewerActions(bucket) {
  return !bucket || bucket.share ? {} : { share: shareEntry };
}

/**
 * @param {Entry} entry
 * @param {Bucket | undefined} bucket
 */
function entryBadges(entry, bucket) {
  if (!bucket) return nothing;
  return "key" in entry ? objectBadges(entry) : folderBadge(bucket, entry.prefix);
}

/**
 * @param {string} label
 * @param {boolean | "mixed"} state
 * @param {(event: MouseEvent) => void} toggle
 */
function checkbox(label, state, toggle) {
  /** @param {MouseEvent} event */
  function onClick(event) {
    toggle(event);
    redrawNow();
  }
  // The label enlarges the area that a finger can hit.
  return html`<label class="tick">
    <input
      type="checkbox"
      aria-label=${visible(label)}
      .checked=${live(state === true)}
      .indeterminate=${live(state === "mixed")}
      @click=${onClick}
    />
  </label>`;
}

/**
 * @param {Entry} entry
 * @param {Entry[]} entries
 * @param {Selection} selection
 */
function entryCheckbox(entry, entries, selection) {
  return checkbox(`Select ${labelOf(entry)}`, selection.has(entry), ({ shiftKey }) =>
    selection.toggle(entry, entries, shiftKey),
  );
}

/**
 * @param {Entry} entry
 * @param {Bucket | undefined} bucket
 * @param {() => unknown} reload
 */
function entryMenu(entry, bucket, reload) {
  return menuButton(`Actions for ${labelOf(entry)}`, entryActions(entry, bucket, reload));
}

/**
 * @param {Entry[]} entries
 * @param {OpenFolder & { order: Order, sortBy: (order: Order) => unknown }} folder
 */
export function entryTable(entries, { bucket, all, selection, marks, reload, order, sortBy }) {
  /** @param {Entry} entry */
  function link(entry) {
    /** @param {MouseEvent} event */
    const onClick = (event) => viewOnClick(event, entry, all, viewerActions(bucket));
    return html`<div class="entry">
      ${thumbnail(entry)}
      <div class="tags">
        <a
          href=${entryLink(entry)}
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
  const selected = selection.among(entries).length;
  const isPersonal =
    bucket?.name === homeBucket() &&
    entries.every((entry) => !("key" in entry) || entry.owner === bucket.owner);
  const isAll = selected === entries.length;

  /** @type {import("../../ui/table.js").Column<Entry>} */
  const checkboxes = {
    title: "Select",
    kind: "select",
    header: checkbox("Select all on this page", isAll || (selected > 0 && "mixed"), () =>
      selection.set(entries, !isAll),
    ),
    cell: (entry) => entryCheckbox(entry, entries, selection),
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
    { title: "Actions", kind: "controls", cell: (entry) => entryMenu(entry, bucket, reload) },
  ]);
}

/**
 * @param {Entry[]} entries
 * @param {OpenFolder} folder
 */
export function entryGrid(entries, { bucket, all, selection, marks, reload }) {
  /** @param {Entry} entry */
  function tile(entry) {
    /**
     * Once something is selected, a click or tap extends the selection. Enter still opens.
     * @param {MouseEvent} event
     */
    function onClick(event) {
      if (!bucket || selection.isEmpty || !event.detail) {
        viewOnClick(event, entry, all, viewerActions(bucket));
        return;
      }
      event.preventDefault();
      selection.toggle(entry, entries, event.shiftKey);
    }
    const name = labelOf(entry);
    return html`<li>
      <a href=${entryLink(entry)} title=${visible(name)} @click=${onClick}>
        ${thumbnail(entry)}<span class="caption">${userText(name)}</span>
      </a>
      <div class="tags">
        <small>${"key" in entry ? bytes(entry.size) : "Folder"}</small>
        ${entryBadges(entry, bucket)} ${marks?.(pathOf(entry))}
      </div>
      ${bucket && entryCheckbox(entry, entries, selection)} ${entryMenu(entry, bucket, reload)}
    </li>`;
  }
  return html`<ul class="grid" aria-label="Folder contents">
    ${repeat(entries, entryLink, tile)}
  </ul>`;
}
