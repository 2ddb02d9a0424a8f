// The selected items of a list.

import { redraw } from "../../lib/view.js";
import { pathOf } from "./listing.js";

/** @import { Item } from "./listing.js" */

/**
 * A file and a folder can have the same path.
 * @param {Item} item
 */
export function itemId(item) {
  return `${"key" in item ? "file" : "folder"} ${item.bucket}/${pathOf(item)}`;
}

/**
 * Holds the items themselves, because Photos forgets those that are off screen.
 * @template [T=Item]
 */
export class Selection {
  /** @type {Map<string, T>} */
  #items = new Map();
  /** Where a range starts: the item that was toggled last. */
  #anchor = "";
  #idOf;

  /** @param {(item: T) => string} idOf */
  constructor(idOf) {
    this.#idOf = idOf;
  }

  get size() {
    return this.#items.size;
  }

  get items() {
    return [...this.#items.values()];
  }

  /** @param {T} item */
  has(item) {
    return this.#items.has(this.#idOf(item));
  }

  /**
   * Returns what dragging or right-clicking an item applies to.
   * @param {T} item
   */
  around(item) {
    return this.has(item) ? this.items : [item];
  }

  /**
   * @param {T[]} items
   * @param {boolean} isSelected
   */
  set(items, isSelected) {
    for (const item of items) {
      if (isSelected) this.#items.set(this.#idOf(item), item);
      else this.#items.delete(this.#idOf(item));
    }
    redraw();
  }

  /**
   * @param {T} item
   * @param {T[]} sequence If it has the item that was toggled last, those in between change too.
   */
  toggle(item, sequence = []) {
    const ids = sequence.map(this.#idOf);
    const ends = [ids.indexOf(this.#anchor), ids.indexOf(this.#idOf(item))];
    const range = ends.includes(-1)
      ? [item]
      : sequence.slice(Math.min(...ends), Math.max(...ends) + 1);
    this.set(range, !this.has(item));
    this.#anchor = this.#idOf(item);
  }

  /**
   * Takes over a new listing's versions. Items that it lacks are dropped, so that none is selected unseen.
   * @param {T[]} items
   */
  keepOnly(items) {
    if (!this.size) return;
    this.#items = new Map(
      items.filter((item) => this.has(item)).map((item) => [this.#idOf(item), item]),
    );
  }

  clear() {
    this.#items.clear();
    redraw();
  }
}
