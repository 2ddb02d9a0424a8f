// The user's photos and videos, by the date on which they were taken.

import { apiUrl, request } from "./client.js";

/** @typedef {import("./types.js").Photo} Photo */

/** The most photos that a peer returns at once. */
export const PHOTO_ROWS_MAX = 1000;

/**
 * `pending` counts the files whose date the peer has not read yet. They may change months.
 * While the index is `building`, files may be missing.
 * @param {AbortSignal} signal
 * @returns {Promise<{ months: { month: string, count: number }[], pending: number, building: boolean }>}
 */
export function listMonths(signal) {
  return request("GET", apiUrl(["photos", "months"]), { signal });
}

/**
 * @param {{ month: string, after: string, limit: number }} query
 * @param {AbortSignal} signal
 * @returns {Promise<{ photos: Photo[], next: string | null }>}
 */
export function listPhotos(query, signal) {
  return request("GET", apiUrl(["photos"], query), { signal });
}
