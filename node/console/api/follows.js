// Followed folders: copies of other clusters' folders that this cluster keeps current.

import { apiUrl, request } from "./client.js";

/** @import { Follow } from "./types.js" */

/**
 * @param {AbortSignal} signal
 * @returns {Promise<{ follows: Follow[] }>}
 */
export function listFollows(signal) {
  return request("GET", apiUrl(["follows"]), { signal });
}

/** @param {Pick<Follow, "cluster" | "from" | "to" | "max_bytes" | "publish"> & { adopt?: boolean, delete?: boolean }} body */
export function addFollow(body) {
  return request("POST", apiUrl(["follows"]), { body });
}

/**
 * @param {Follow} follow
 * @param {number} max_bytes
 */
export function setFollowLimit({ id }, max_bytes) {
  return request("PATCH", apiUrl(["follows", id]), { body: { max_bytes } });
}

/** @param {Follow} follow */
export function confirmFollow({ id }) {
  return request("POST", apiUrl(["follows", id, "confirm"]));
}

/** @param {Follow} follow */
export function approveFollow({ id }) {
  return request("POST", apiUrl(["follows", id, "approve"]));
}

/** @param {Follow} follow */
export function removeFollow({ id }) {
  return request("DELETE", apiUrl(["follows", id]));
}
