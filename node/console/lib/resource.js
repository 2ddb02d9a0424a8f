// Data that a page loads, with its loading and error state.

import { addFirstLoad, firstPageShown } from "./startup.js";
import { redraw } from "./view.js";

/** @template T */
export class Resource {
  /** @type {T | undefined} */
  value;
  /** @type {unknown} */
  error;
  loading = false;
  #request = new AbortController();
  #load;
  #pageSignal;

  /**
   * @param {AbortSignal} pageSignal
   * @param {(signal: AbortSignal) => Promise<T>} load
   */
  constructor(pageSignal, load) {
    this.#load = load;
    this.#pageSignal = pageSignal;
    const loaded = this.reload();
    if (!(this instanceof SecondaryResource)) addFirstLoad(loaded);
  }

  /** Keeps the old value until the response arrives. Only the latest request takes effect. */
  reload = async () => {
    this.#request.abort();
    this.#request = new AbortController();
    const signal = AbortSignal.any([this.#request.signal, this.#pageSignal]);
    this.loading = true;
    redraw();
    try {
      const value = await this.#load(signal);
      if (signal.aborted) return;
      this.value = value;
      this.error = undefined;
    } catch (error) {
      if (signal.aborted) return;
      this.error = error;
    }
    this.loading = false;
    redraw();
  };

  /** Reloads unless a request is pending, so that polling cannot starve a slow response. */
  poll = () => {
    if (!this.loading) void this.reload();
  };
}

/**
 * Data that only decorates a page. The first page of a tab loads it after its main content.
 * @template T
 * @extends {Resource<T>}
 */
export class SecondaryResource extends Resource {
  /**
   * @param {AbortSignal} pageSignal
   * @param {(signal: AbortSignal) => Promise<T>} load
   */
  constructor(pageSignal, load) {
    super(pageSignal, (signal) => firstPageShown.then(() => load(signal)));
  }
}

/**
 * One page of a listing. Cursors live in the history entry, so Back and Reload keep the position.
 * A console page can therefore have only one.
 * @template {{ next: string | null }} T
 * @extends {Resource<T>}
 */
export class PagedResource extends Resource {
  /**
   * @param {AbortSignal} pageSignal
   * @param {(after: string | undefined, signal: AbortSignal) => Promise<T>} load
   */
  constructor(pageSignal, load) {
    super(pageSignal, (signal) => load(savedCursors().at(-1), signal));
  }

  get page() {
    return savedCursors().length + 1;
  }

  first = () => this.#open([]);

  previous = () => this.#open(savedCursors().slice(0, -1));

  next = async () => {
    const cursors = savedCursors();
    const next = this.value?.next;
    if (next && next !== cursors.at(-1)) await this.#open([...cursors, next]);
  };

  /** @param {string[]} cursors */
  #open(cursors) {
    history.replaceState({ cursors }, "");
    return this.reload();
  }
}

/** @returns {string[]} */
function savedCursors() {
  return history.state?.cursors ?? [];
}
