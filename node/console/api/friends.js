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
 * @returns {Promise<{ ticket: string, expires: string }>}
 */
export function inviteFriend(name) {
  return request("POST", apiUrl(["friend-invites"]), { body: { name } });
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

/** @param {{ ticket: string, name: string }} body */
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
 * Returns sentences that say what strangers can reach, whatever the audience is.
 * @param {AbortSignal} signal
 * @returns {Promise<{ open: string[] }>}
 */
export function getExposure(signal) {
  return request("GET", apiUrl(["cluster", "exposure"]), { signal });
}
