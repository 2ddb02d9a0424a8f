// Files and folders that are shared with users and groups.

import { personName } from "../lib/format.js";
import { allPages, apiUrl, request } from "./client.js";
import { listBuckets } from "./objects.js";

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

/** @typedef {{ bucket: string, owner: string, ownerName: string, access: "read" | "write", group?: string }} ReceivedGrant */

/**
 * Lists the shares that the user received, and their grants, each of which opens a whole bucket.
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ shares: ReceivedShare[], grants: ReceivedGrant[] }>}
 */
export async function listSharesAndGrants(signal) {
  /** @type {{ shared: ReceivedShare[], buckets?: ReceivedGrant[] } & DisplayNames} */
  const list = await request("GET", apiUrl(["shared"]), { signal });
  /** @type {<T extends { owner: string }>(item: T) => T} */
  const named = (item) => ({ ...item, ownerName: personName(item.owner, list) });
  return { shares: list.shared.map(named), grants: list.buckets?.map(named) ?? [] };
}

/** @param {AbortSignal} [signal] */
export async function listReceived(signal) {
  return (await listSharesAndGrants(signal)).shares;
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
 * Lists what anyone has shared with a group. An administrator sees others' shares only by bucket.
 * @param {string} group
 * @param {AbortSignal} signal
 */
export async function listGivenToGroup(group, signal) {
  const shares = [];
  for (const { name } of await allPages("buckets", listBuckets, signal)) {
    shares.push(...(await listGiven({ bucket: name }, signal)));
  }
  return shares.filter((share) => share.group === group);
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
 * @returns {Promise<{ users: string[], groups: string[], more?: boolean } & DisplayNames>}
 */
export function suggestPeople(prefix, signal) {
  return request("GET", apiUrl(["people"], { prefix }), { signal });
}
