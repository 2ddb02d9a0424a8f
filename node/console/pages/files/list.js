// What a folder and Photos have in common: checkboxes, the selection's bar, keys and right clicks.

import { number, visible } from "../../lib/format.js";
import { html, live, nothing } from "../../lib/lit.js";
import { redrawNow } from "../../lib/view.js";
import { button, iconButton } from "../../ui/elements.js";
import { openMenuAt } from "../../ui/menu.js";
import { actionsOn } from "./actions.js";
import { ENTRIES_MAX, entryLink, nameOf } from "./listing.js";

/** @import { Item } from "./listing.js" */

/**
 * @typedef {object} ItemList
 * @property {import("./selection.js").Selection} selection
 * @property {boolean} isSelectable Another cluster's files are not.
 * @property {() => Item[]} shown The items that are rendered.
 * @property {() => { size: number, isWhole: boolean } | undefined} extent How many items
 *   `selectAll` selects, and whether those are all. Undefined until they are counted.
 * @property {() => unknown} selectAll
 * @property {(item: Item, isRange: boolean) => unknown} toggle
 * @property {(item: Item) => import("../../api/types.js").Bucket | undefined} placeOf
 * @property {(items: Item[], action: string) => Promise<Item[]>} [filesOf] What to move or delete,
 *   if an item can stand for several files.
 * @property {() => unknown} reload
 */

/**
 * The part of a list that counts and clears its selection. The trash has one too.
 * @typedef {Pick<ItemList, "extent" | "selectAll"> & { selection: { size: number, clear(): void } }} Selectable
 */

/** The element of one item. Its first link is the item's own. */
export const ROW = ".folder tbody tr, .grid > li, .photo-grid > li";

/** @param {Item} item */
export function labelOf(item) {
  return nameOf(item).replace(/\/$/, "") || "(no name)";
}

/**
 * Returns the item on which an event happened, with its elements.
 * @param {Event} event
 * @param {ItemList} list
 */
export function rowAt({ target }, list) {
  const row = target instanceof Element ? target.closest(ROW) : null;
  const link = row?.querySelector("a");
  const href = link?.getAttribute("href");
  const item = href && list.shown().find((item) => entryLink(item) === href);
  return row instanceof HTMLElement && link && item ? { row, link, item } : undefined;
}

/**
 * @param {string} label
 * @param {boolean | "mixed"} state
 * @param {(event: MouseEvent) => unknown} toggle
 */
export function checkbox(label, state, toggle, isDisabled = false) {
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
      ?disabled=${isDisabled}
      .checked=${live(state === true)}
      .indeterminate=${live(state === "mixed")}
      @click=${onClick}
    />
  </label>`;
}

/**
 * @param {Item} item
 * @param {ItemList} list
 */
export function itemCheckbox(item, list) {
  if (!list.isSelectable) return nothing;
  return checkbox(`Select ${labelOf(item)}`, list.selection.has(item), ({ shiftKey }) =>
    list.toggle(item, shiftKey),
  );
}

/**
 * Once something is selected, a click or tap on a tile extends the selection. Enter still opens.
 * @param {MouseEvent} event
 * @param {Item} item
 * @param {ItemList} list
 */
export function selectOnClick(event, item, list) {
  if (!list.selection.size || !event.detail) return;
  event.preventDefault();
  list.toggle(item, event.shiftKey);
}

/** @param {Selectable} list */
export function allCheckbox({ selection, extent, selectAll }) {
  const size = extent()?.size;
  const isAll = selection.size === size;
  const toggle = () => (isAll ? selection.clear() : selectAll());
  return checkbox("Select all", isAll || (selection.size > 0 && "mixed"), toggle, !size);
}

/** @param {ItemList} list */
export function selectionBar(list) {
  const actions = actionsOn(list.selection.items, list).filter((action) => !action.isOnlyInMenus);
  return actionBar(list, actions);
}

/**
 * @param {Selectable} list
 * @param {import("../../ui/menu.js").Action[]} actions
 */
export function actionBar(list, actions) {
  const { selection } = list;
  if (!selection.size) return nothing;
  const { size = 0, isWhole = true } = list.extent() ?? {};
  const summary = `${number(selection.size)} selected`;
  const buttons = actions.map(({ label, icon, run }) =>
    button(label, run, { icon, name: `${label} ${summary}` }),
  );
  function rest() {
    if (selection.size >= size) {
      if (isWhole) return nothing;
      return html`<small>Not all: the limit is ${number(ENTRIES_MAX)}</small>`;
    }
    const label = `Select ${isWhole ? "all " : ""}${number(size)}`;
    return button(label, list.selectAll, { style: "small" });
  }
  return html`<div class="toolbar selection" role="group" aria-label="Selection">
    <div class="summary">
      ${iconButton("close", "Clear selection", () => selection.clear())}
      <strong aria-live="polite">${summary}</strong>
      ${rest()}
    </div>
    <div class="actions">${buttons}</div>
  </div>`;
}

/**
 * Handles the page's keys and right clicks until the signal aborts.
 * @param {ItemList} list
 * @param {AbortSignal} signal
 */
export function listenToList(list, signal) {
  document.addEventListener("keydown", (event) => onKey(event, list), { signal });
  document.addEventListener("contextmenu", (event) => onContextMenu(event, list), { signal });
}

/**
 * With Shift, the browser shows its own menu.
 * @param {MouseEvent} event
 * @param {ItemList} list
 */
function onContextMenu(event, list) {
  const found = rowAt(event, list);
  // Shift+F10 is the keyboard's right click, and has no button.
  if (!found || (event.shiftKey && event.button === 2)) return;
  const items = list.selection.around(found.item);
  const subject = items.length > 1 ? `${number(items.length)} selected` : labelOf(found.item);
  openMenuAt(event, found.link, `Actions for ${subject}`, actionsOn(items, list));
}

/**
 * @param {KeyboardEvent} event
 * @param {ItemList} list
 */
function onKey(event, list) {
  const { key, target } = event;
  if (!(target instanceof Element) || event.altKey) return;
  if (target.matches('input[type="search"], select') || document.querySelector("dialog")) return;
  const { selection, isSelectable } = list;
  const found = rowAt(event, list);

  if (event.ctrlKey || event.metaKey) {
    if (key !== "a" || !isSelectable) return;
    list.selectAll();
  } else if (key === "Escape") {
    selection.clear();
  } else if (key === "Delete") {
    const actions = actionsOn(selection.items, list);
    actions.find(({ label }) => label === "Delete")?.run();
  } else if (key === " " && isSelectable && found?.link === target) {
    list.toggle(found.item, event.shiftKey);
  } else {
    const link = found && stepFrom(found.row, key)?.querySelector("a");
    if (!link) return;
    link.focus();
  }
  event.preventDefault();
}

/**
 * Returns the element to which a key moves the focus, if any.
 * @param {Element} row
 * @param {string} key
 */
function stepFrom(row, key) {
  const rows = [...document.querySelectorAll(ROW)];
  const index = rows.indexOf(row);
  const { top, left } = row.getBoundingClientRect();
  /**
   * Lines differ in length, because each month of photos starts a new one.
   * @param {Element[]} candidates Nearest first.
   */
  function inNextLine(candidates) {
    const boxes = candidates.map((element) => ({ element, box: element.getBoundingClientRect() }));
    const lineTop = boxes.find(({ box }) => box.top !== top)?.box.top;
    return boxes
      .filter(({ box }) => box.top === lineTop)
      .sort((a, b) => Math.abs(a.box.left - left) - Math.abs(b.box.left - left))[0]?.element;
  }
  if (key === "ArrowUp") return inNextLine(rows.slice(0, index).reverse());
  if (key === "ArrowDown") return inNextLine(rows.slice(index + 1));
  /** @type {Record<string, number>} */
  const targets = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: rows.length - 1 };
  return rows[targets[key] ?? -1];
}
