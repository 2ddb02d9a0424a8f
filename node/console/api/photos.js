// The user's photos and videos, by the date on which they were taken.

import { allPages, apiUrl, request } from "./client.js";

/** @typedef {import("./types.js").Photo} Photo */

/** The most photos that a peer returns at once. */
export const PHOTO_ROWS_MAX = 1000;

/** The peer dates a photo without a camera's time by this clock. */
function zone() {
  return { utc_offset: -new Date().getTimezoneOffset() };
}

/**
 * `pending` counts the files whose date the peer has not read yet. They may change months.
 * While the index is `building`, files may be missing.
 * @param {AbortSignal} signal
 * @returns {Promise<{ months: { month: string, count: number }[], pending: number, building: boolean }>}
 */
export function listMonths(signal) {
  return request("GET", apiUrl(["photos", "months"], zone()), { signal });
}

/**
 * @param {{ month: string, after: string, limit: number }} query
 * @param {AbortSignal} signal
 * @returns {Promise<{ photos: Photo[], next: string | null }>}
 */
export function listPhotos(query, signal) {
  return request("GET", apiUrl(["photos"], { ...query, ...zone() }), { signal });
}

/**
 * Lists the whole timeline of one folder and its subfolders.
 * @param {string} bucket
 * @param {string} prefix
 * @param {AbortSignal} signal
 */
export function listFolderPhotos(bucket, prefix, signal) {
  /** @type {(after?: string) => ReturnType<typeof listPhotos>} */
  const list = (after) =>
    request("GET", apiUrl(["photos"], { bucket, prefix, after, limit: PHOTO_ROWS_MAX }), {
      signal,
    });
  return allPages("photos", list, signal);
}

/**
 * Lists the photos and videos that have a file's content, including that file.
 * @param {{ cid: string | null, size: number }} file
 * @param {AbortSignal} signal
 */
export async function listCopies({ cid, size }, signal) {
  // Search has no filter for a CID. Only the files of the timeline match `taken:`.
  const query = { q: `size:${size} taken:<=9999`, local: true, limit: PHOTO_ROWS_MAX };
  /** @type {(after?: string) => Promise<import("./types.js").SearchResults>} */
  const list = (after) => request("GET", apiUrl(["search"], { ...query, after }), { signal });
  return (await allPages("hits", list, signal)).filter((hit) => hit.cid === cid);
}
