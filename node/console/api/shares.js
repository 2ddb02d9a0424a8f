// Share links.

import { PAGE_ROWS, allPages, apiUrl, request } from "./client.js";

/** @typedef {import("./types.js").Share} Share */

/**
 * With `key`, lists the links that name it or let visitors read it.
 * @param {{ bucket?: string, key?: string, after?: string }} filter
 * @param {AbortSignal} signal
 * @returns {Promise<{ shares: Share[], next: string | null }>}
 */
export function listShares(filter, signal) {
  return request("GET", apiUrl(["shares"], { ...filter, limit: PAGE_ROWS }), { signal });
}

/**
 * @param {{ bucket: string, key?: string }} filter
 * @param {AbortSignal} signal
 */
export function listAllShares(filter, signal) {
  return allPages("shares", (after) => listShares({ ...filter, after }, signal), signal);
}

/**
 * @param {{ bucket: string, key: string, label: string, expires_in_ms?: number, password?: string,
 *   fixed?: boolean, upload?: { max_bytes: number, max_files: number } }} body
 * @returns {Promise<Share>}
 */
export function createShare(body) {
  return request("POST", apiUrl(["shares"]), { body });
}

/** @param {string} id */
export function revokeShare(id) {
  return request("DELETE", apiUrl(["shares", id]));
}

/**
 * Takes shares and links back to their names of a time, after a restore to that time.
 * @param {{ bucket: string, prefix: string, at: string }} body
 * @returns {Promise<{ notices: string[] }>}
 */
export function restoreShares(body) {
  return request("POST", apiUrl(["shares", "restore"]), { body });
}
