// The selected items of a list.

import { redraw } from "../../lib/view.js";
import { pathOf } from "./listing.js";

/** @import { Item } from "./listing.js" */

/**
 * A file and a folder can have the same path.
 * @param {Item} item
 */
function idOf(item) {
  return `${"key" in item ? "file" : "folder"} ${item.bucket}/${pathOf(item)}`;
}

/** Holds the items themselves, because Photos forgets those that are off screen. */
export class Selection {
  /** @type {Map<string, Item>} */
  #items = new Map();
  /** Where a range starts: the item that was toggled last. */
  #anchor = "";

  get size() {
    return this.#items.size;
  }

  get items() {
    return [...this.#items.values()];
  }

  /** @param {Item} item */
  has(item) {
    return this.#items.has(idOf(item));
  }

  /**
   * Returns what dragging or right-clicking an item applies to.
   * @param {Item} item
   */
  around(item) {
    return this.has(item) ? this.items : [item];
  }

  /**
   * @param {Item[]} items
   * @param {boolean} isSelected
   */
  set(items, isSelected) {
    for (const item of items) {
      if (isSelected) this.#items.set(idOf(item), item);
      else this.#items.delete(idOf(item));
    }
    redraw();
  }

  /**
   * @param {Item} item
   * @param {Item[]} sequence If it has the item that was toggled last, those in between change too.
   */
  toggle(item, sequence = []) {
    const ids = sequence.map(idOf);
    const ends = [ids.indexOf(this.#anchor), ids.indexOf(idOf(item))];
    const range = ends.includes(-1)
      ? [item]
      : sequence.slice(Math.min(...ends), Math.max(...ends) + 1);
    this.set(range, !this.has(item));
    this.#anchor = idOf(item);
  }

  /**
   * Takes over a new listing's versions. Items that it lacks are dropped, so that none is selected unseen.
   * @param {Item[]} items
   */
  keepOnly(items) {
    if (!this.size) return;
    this.#items = new Map(items.filter((item) => this.has(item)).map((item) => [idOf(item), item]));
  }

  clear() {
    this.#items.clear();
    redraw();
  }
}
