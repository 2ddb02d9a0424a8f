// Share links.

import { PAGE_ROWS, allPages, apiUrl, request } from "./client.js";

/**
 * @typedef {object} Share
 * @property {string} id
 * @property {"file" | "folder" | "drop_box"} kind
 * @property {string} bucket
 * @property {string} key
 * @property {string | null} path Null for another user's link.
 * @property {string} creator
 * @property {string} label
 * @property {string} created
 * @property {string | null} expires
 * @property {boolean} password
 * @property {boolean} fixed Whether it serves only the content that its file had at first.
 * @property {"active" | "expired" | "denied" | "blocked" | "missing" | "ended" | "full"} state
 * @property {{ bytes: number, files: number, max_bytes: number, max_files: number } | null} upload
 */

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
 * Makes the shares, links and drop boxes of a folder follow it, after all its files have been moved.
 * @param {{ bucket: string, prefix: string }} from
 * @param {{ bucket: string, prefix: string }} to
 * @returns {Promise<{ notices: string[] }>}
 */
export function followFolder({ bucket, prefix }, to) {
  const body = { bucket, from: prefix, to: to.bucket === bucket ? to.prefix : null };
  const headers = { Prefer: "return=representation" };
  return request("POST", apiUrl(["shares", "follow"]), { body, headers });
}

/**
 * Takes shares and links back to their names of a time, after a restore to that time.
 * @param {{ bucket: string, prefix: string, at: string }} body
 * @returns {Promise<{ notices: string[] }>}
 */
export function restoreShares(body) {
  return request("POST", apiUrl(["shares", "restore"]), { body });
}
