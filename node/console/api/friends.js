// Friends, which are linked clusters, and the audience of what this cluster publishes.

import { apiUrl, request } from "./client.js";

/** @import { Friend, Friends, Invite } from "./types.js" */

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Friends>}
 */
export function listFriends(signal) {
  return request("GET", apiUrl(["friends"]), { signal });
}

/**
 * @param {string} name What to call the cluster that redeems the ticket.
 * @param {string | undefined} address The home's public name, if it has changed.
 * @returns {Promise<{ ticket: string, expires: string, warning?: string | null }>}
 */
export function inviteFriend(name, address) {
  return request("POST", apiUrl(["friend-invites"]), { body: { name, address } });
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<{ invites: Invite[] }>}
 */
export function listFriendInvites(signal) {
  return request("GET", apiUrl(["friend-invites"]), { signal });
}

/** @param {string} id */
export function revokeFriendInvite(id) {
  return request("DELETE", apiUrl(["friend-invites", id]));
}

/**
 * @param {{ ticket: string, name: string, address: string | undefined }} body
 * @returns {Promise<{ warning?: string | null }>}
 */
export function addFriend(body) {
  return request("POST", apiUrl(["friends"]), { body });
}

/**
 * @param {Friend} friend
 * @param {string} name
 */
export function renameFriend(friend, name) {
  return request("PATCH", apiUrl(["friends", friend.name]), { body: { name } });
}

/** @param {Friend} friend */
export function removeFriend({ name }) {
  return request("DELETE", apiUrl(["friends", name]));
}

/**
 * Returns sentences that say what is published, and what strangers reach whatever the audience is.
 * @param {AbortSignal} signal
 * @returns {Promise<{ open: string[], published: string[] }>}
 */
export function getExposure(signal) {
  return request("GET", apiUrl(["cluster", "exposure"]), { signal });
}
