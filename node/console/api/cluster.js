// Cluster membership, maintenance and locks.

import { PAGE_ROWS, apiUrl, request } from "./client.js";

/** @import { ClusterOptions, ClusterSettings, FsckPage, Invite, JoinTicket, Listeners, Lock, PageOf, Peer, Status } from "./types.js" */

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<Status>}
 */
export function getStatus(signal) {
  return request("GET", apiUrl(["status"]), { signal });
}

/**
 * @param {Peer} peer
 * @param {boolean} part_time
 */
export function setPartTime(peer, part_time) {
  return request("PATCH", apiUrl(["cluster", "peers", peer.peer_id]), { body: { part_time } });
}

/** @param {Peer} peer */
export function drainPeer(peer) {
  return request("POST", apiUrl(["cluster", "peers", peer.peer_id, "drain"]));
}

/** @param {Peer} peer */
export function removePeer(peer) {
  return request("DELETE", apiUrl(["cluster", "peers", peer.peer_id]));
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<ClusterSettings>}
 */
export function getSettings(signal) {
  return request("GET", apiUrl(["cluster", "settings"]), { signal });
}

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<Listeners>}
 */
export function getListeners(signal) {
  return request("GET", apiUrl(["listeners"]), { signal });
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<ClusterOptions>}
 */
export function getOptions(signal) {
  return request("GET", apiUrl(["cluster", "options"]), { signal });
}

/** @param {Partial<ClusterOptions>} body An empty `url` removes it. */
export function setOptions(body) {
  return request("PATCH", apiUrl(["cluster", "options"]), { body });
}

/**
 * Checks one page of files against the blocks on the online members.
 * @param {string | null} after
 * @param {AbortSignal} signal
 * @returns {Promise<FsckPage>}
 */
export function checkFiles(after, signal) {
  return request("GET", apiUrl(["fsck"], { after, limit: PAGE_ROWS }), { signal });
}

export function upgradeCluster() {
  return request("POST", apiUrl(["cluster", "upgrade"]));
}

export function resumeGc() {
  return request("PUT", apiUrl(["cluster", "gc"]), { body: { paused: false } });
}

/** Starts a scrub on the peer that serves the console. */
export function startScrub() {
  return request("POST", apiUrl(["repair", "scrub"]));
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<{ invites: Invite[] }>}
 */
export function listInvites(signal) {
  return request("GET", apiUrl(["cluster", "invites"]), { signal });
}

/**
 * @param {{ label: string, valid_ms?: number }} body
 * @returns {Promise<JoinTicket>}
 */
export async function createInvite(body) {
  /** @type {{ members: { encrypts: boolean }[] }} */
  const { members } = await request("GET", apiUrl(["cluster", "encryption"]));
  /** @type {Omit<JoinTicket, "needsKey">} */
  const ticket = await request("POST", apiUrl(["cluster", "invites"]), { body });
  return { ...ticket, needsKey: members.some(({ encrypts }) => encrypts) };
}

/** @param {string} id */
export function revokeInvite(id) {
  return request("DELETE", apiUrl(["cluster", "invites", id]));
}

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"locks", Lock>>}
 */
export function listLocks(after, signal) {
  return request("GET", apiUrl(["locks"], { after, limit: 20 }), { signal });
}

/**
 * @param {Peer} peer
 * @param {Status} status
 */
export function isPartTime(peer, { attendance }) {
  return attendance[peer.peer_id]?.part_time ?? false;
}

/**
 * Whether a part-time peer is off, but not yet for too long. That is no fault. An unreachable peer
 * counts as off, because the failure detector takes seconds to notice that it has left.
 * @param {Peer} peer
 * @param {Status} status
 */
export function isResting(peer, status) {
  const isOff = !isOnline(peer) || !peer.reachable;
  return isOff && isPartTime(peer, status) && !status.attendance[peer.peer_id]?.overdue;
}

/** @param {Status} status */
export function restingPeers(status) {
  return status.peers.filter((peer) => isResting(peer, status));
}

/**
 * Returns the peers that are offline although they should be on.
 * @param {Status} status
 */
export function missingPeers(status) {
  return status.peers.filter((peer) => !isOnline(peer) && !isResting(peer, status));
}

/** @param {Peer} peer */
function isOnline({ state }) {
  return state === "alive" || state === "draining";
}
