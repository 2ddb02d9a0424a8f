// Pins: content that is stored by its CID, without a name.

import { linkOrigin } from "./addresses.js";
import { PAGE_ROWS, apiUrl, request, segment } from "./client.js";

/** @import { PageOf, Pin } from "./types.js" */

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"objects", Pin>>}
 */
export function listPins(after, signal) {
  return request("GET", apiUrl(["content"], { after, limit: PAGE_ROWS }), { signal });
}

/**
 * Changes the signed-in user's own pin.
 * @param {string} cid
 * @param {boolean} isPublic
 */
export function setPinPublic(cid, isPublic) {
  return request("PATCH", apiUrl(["content", cid]), { body: { public: isPublic } });
}

/**
 * Removes the user's pin. For an administrator, removes every user's pin of the CID.
 * @param {string} cid
 */
export function unpin(cid) {
  return request("DELETE", apiUrl(["content", cid]));
}

/** @param {string} cid */
export function gatewayUrl(cid) {
  return `${linkOrigin()}/ipfs/${segment(cid)}`;
}
