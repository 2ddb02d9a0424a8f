// Files and folders that are shared with users and groups.

import { personName } from "../lib/format.js";
import { apiUrl, request } from "./client.js";

/** @import { DisplayNames } from "./types.js" */
/** @typedef {{ user: string | null, group: string | null }} Recipient */

/**
 * @typedef {object} SharedEntry
 * @property {string} id
 * @property {string} bucket
 * @property {string} key A folder's key ends in a slash.
 * @property {"file" | "folder"} kind
 * @property {"read" | "write"} access
 */

/** @typedef {SharedEntry & { name: string, owner: string, ownerName: string, group?: string, hidden?: boolean }} ReceivedShare */
/** @typedef {SharedEntry & Recipient & { creator: string, state: string, userName: string | null, no_trash?: boolean }} GivenShare */

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<ReceivedShare[]>}
 */
export async function listReceived(signal) {
  /** @type {{ shared: ReceivedShare[] } & DisplayNames} */
  const list = await request("GET", apiUrl(["shared"]), { signal });
  return list.shared.map((share) => ({ ...share, ownerName: personName(share.owner, list) }));
}

/**
 * @param {string} id
 * @param {boolean} isHidden
 */
export function setHidden(id, isHidden) {
  return request(isHidden ? "PUT" : "DELETE", apiUrl(["shared", id, "hidden"]));
}

/**
 * Lists the shares that the user gave or manages. `key` also matches those of the folders above it.
 * @param {{ bucket?: string, key?: string }} filter
 * @param {AbortSignal} signal
 */
export async function listGiven(filter, signal) {
  /** @type {GivenShare[]} */
  const shares = [];
  /** @type {string | null} */
  let after = null;
  do {
    /** @type {{ grants: GivenShare[], next: string | null } & DisplayNames} */
    const page = await request("GET", apiUrl(["file-grants"], { ...filter, after }), { signal });
    for (const share of page.grants) {
      shares.push({ ...share, userName: share.user && personName(share.user, page) });
    }
    after = page.next;
  } while (after);
  return shares;
}

/**
 * Shares a file or folder, or changes the access of its recipient.
 * @param {Recipient & { bucket: string, key: string, access: string }} share
 */
export function giveAccess({ bucket, key, user, group, access }) {
  return request("POST", apiUrl(["file-grants"]), { body: { bucket, key, user, group, access } });
}

/** @param {string} id */
export function revokeAccess(id) {
  return request("DELETE", apiUrl(["file-grants", id]));
}

/**
 * @param {string} prefix
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ users: string[], groups: string[] } & DisplayNames>}
 */
export function suggestPeople(prefix, signal) {
  return request("GET", apiUrl(["people"], { prefix }), { signal });
}
