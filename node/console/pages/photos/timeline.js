// The timeline's data: every month's count, and the photos of the months that were shown recently.

import { PHOTO_ROWS_MAX, listPhotos } from "../../api/photos.js";

/** @import { Photo } from "../../api/photos.js" */
/** @import { Direction } from "../../gallery/types.js" */
/** @typedef {{ month: Month, index: number }} TimelinePosition */

/** The photos that are listed beyond the last one that is needed. */
const READ_AHEAD_ROWS = 100;
/** Beyond this many listed photos, the months that are off screen forget theirs. */
const CACHED_PHOTOS_MAX = 5000;

export class Month {
  /** @type {Photo[]} */
  photos = [];
  /**
   * The listing from before a refresh, which is shown until `photos` covers it.
   * @type {Photo[]}
   */
  #stale = [];
  /**
   * The cursor of the next page, or null after the last.
   * @type {string | null}
   */
  #after = "";
  /** @type {Promise<void> | undefined} */
  #request;
  /** @type {unknown} */
  error;

  /**
   * @param {string} name `YYYY-MM`.
   * @param {number} count
   * @param {Month} [previous] The same month before a refresh.
   */
  constructor(name, count, previous) {
    this.name = name;
    this.count = count;
    if (previous) {
      this.#stale = previous.photos.concat(previous.#stale.slice(previous.photos.length));
    }
  }

  get isLoading() {
    return this.#request !== undefined;
  }

  get cachedCount() {
    return Math.max(this.photos.length, this.#stale.length);
  }

  /** @param {number} index */
  at(index) {
    return this.photos[index] ?? this.#stale[index];
  }

  /**
   * Whether the first `wanted` photos need another page.
   * @param {number} wanted
   */
  lacks(wanted) {
    return this.#after !== null && this.photos.length < wanted;
  }

  /**
   * Lists one more page, or waits for the one that is being listed.
   * @param {number} wanted
   * @param {AbortSignal} signal
   */
  loadPage(wanted, signal) {
    this.#request ??= this.#list(wanted, signal).finally(() => (this.#request = undefined));
    return this.#request;
  }

  /**
   * @param {number} wanted
   * @param {AbortSignal} signal
   */
  async #list(wanted, signal) {
    const limit = Math.min(wanted - this.photos.length + READ_AHEAD_ROWS, PHOTO_ROWS_MAX);
    const page = await listPhotos({ month: this.name, after: this.#after ?? "", limit }, signal);
    this.photos.push(...page.photos);
    this.#after = page.next;
    // Files may have been added or deleted since the months were counted.
    this.count = page.next ? Math.max(this.count, this.photos.length + 1) : this.photos.length;
    if (!page.next) this.#stale = [];
  }

  forget() {
    if (this.isLoading) return;
    this.photos = [];
    this.#stale = [];
    this.#after = "";
  }
}

/** @param {Month[]} months */
export function totalCount(months) {
  return months.reduce((sum, { count }) => sum + count, 0);
}

/**
 * @param {Month[]} months
 * @param {Month[]} shown
 */
export function trimCache(months, shown) {
  if (months.reduce((sum, month) => sum + month.cachedCount, 0) <= CACHED_PHOTOS_MAX) return;
  for (const month of months) if (!shown.includes(month)) month.forget();
}

/**
 * Lists the photos of some months, up to a limit.
 * @param {Month[]} months
 * @param {number} limit
 * @param {AbortSignal} signal
 */
export async function firstPhotos(months, limit, signal) {
  /** @type {Photo[]} */
  const photos = [];
  for (const month of months) {
    const wanted = limit - photos.length;
    while (month.lacks(wanted)) await month.loadPage(wanted, signal);
    photos.push(...month.photos.slice(0, wanted));
  }
  return photos;
}

/**
 * Lists the photo before or after a position, and returns where it is.
 * @param {Month[]} months
 * @param {TimelinePosition} position
 * @param {Direction} direction
 * @param {AbortSignal} signal
 * @returns {Promise<TimelinePosition | undefined>}
 */
export async function neighbourOf(months, position, direction, signal) {
  /** @type {Month | undefined} */
  let month = position.month;
  let index = position.index + direction;
  while (month) {
    while (month.lacks(index + 1)) await month.loadPage(index + 1, signal);
    if (direction < 0) index = Math.min(index, month.photos.length - 1);
    if (month.photos[index]) return { month, index };
    month = months[months.indexOf(month) + direction];
    index = direction < 0 ? Infinity : 0;
  }
  return undefined;
}
