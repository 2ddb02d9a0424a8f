// The state of a replacement, and the step that follows from it and the cluster's status.
// The state is in the page's address, so it survives a reload and a move to another peer.

import { withQuery } from "../../../lib/routes.js";
import { readStored, store } from "../../../lib/storage.js";
import { findPeer, isActive, shortId } from "../members.js";

/** @import { Peer, Status } from "../../../api/types.js" */

/**
 * @typedef {object} Plan
 * @property {string} peer The id of the old machine, or of the machine that has the old disk.
 * @property {string} known The short ids of the members at the start, separated by dots.
 * @property {string} successor The id of the new machine; empty until it has joined.
 * @property {string} disk The blocks directory; empty if the whole machine is replaced.
 * @property {boolean} failed Whether that disk has been out of service. A new disk can then have
 *   the same path.
 */

/** @typedef {"join" | "drain" | "remove" | "swap" | "repair" | "done"} Step */

const STORAGE_KEY = "shoal-replacement-v1";

/** The states of a disk that is out of service, and the word for each. */
export const DISK_FAULTS = new Map([
  ["failed", "failed"],
  ["missing", "missing"],
  ["read_only", "read-only"],
]);

/**
 * @param {URLSearchParams} params
 * @returns {Plan}
 */
export function parsePlan(params) {
  return {
    peer: params.get("peer") ?? "",
    known: params.get("known") ?? "",
    successor: params.get("successor") ?? "",
    disk: params.get("disk") ?? "",
    failed: params.has("failed"),
  };
}

/** @param {Partial<Plan>} plan */
export function planLink(plan) {
  return withQuery("#/replace", plan);
}

/** The unfinished replacement that this browser showed last. */
export function rememberedPlan() {
  const plan = parsePlan(new URLSearchParams(readStored(STORAGE_KEY)));
  return plan.peer ? plan : undefined;
}

/** @param {Plan} plan */
export function rememberPlan(plan) {
  store(STORAGE_KEY, withQuery("", plan));
}

/** @param {Plan} plan */
export function forgetPlan(plan) {
  if (rememberedPlan()?.peer === plan.peer) store(STORAGE_KEY, "");
}

/**
 * Returns the members that can take the place of `old`.
 * @param {Peer} old
 * @param {Status} status
 */
export function candidates(old, { peers }) {
  return peers.filter(
    (peer) =>
      peer.peer_id !== old.peer_id && isActive(peer) && (peer.capacity > 0 || !old.capacity),
  );
}

/**
 * @param {Plan} plan
 * @param {Peer} peer
 */
export function isNewcomer(plan, peer) {
  return !plan.known.split(".").includes(shortId(peer));
}

/**
 * @param {Plan} plan
 * @param {Peer} peer
 */
export function diskState(plan, peer) {
  return peer.stats?.disks.find(({ path }) => path === plan.disk)?.state;
}

/**
 * Returns the plan with the facts that a later status would no longer reveal.
 * @param {Plan} plan
 * @param {Status} status
 * @returns {Plan}
 */
export function updatedPlan(plan, status) {
  const old = findPeer(plan.peer, status);
  if (!old) return plan;
  if (plan.disk) {
    const isFailed = DISK_FAULTS.has(diskState(plan, old) ?? "");
    return { ...plan, failed: plan.failed || isFailed };
  }
  if (!plan.known) return { ...plan, known: status.peers.map(shortId).join(".") };
  if (findPeer(plan.successor, status)) return plan;
  const [joined, another] = candidates(old, status).filter(
    (peer) => isNewcomer(plan, peer) && (!old.zone || peer.zone === old.zone),
  );
  return joined && !another ? { ...plan, successor: joined.peer_id } : plan;
}

/**
 * @param {Plan} plan
 * @param {Status} status
 * @returns {Step}
 */
export function stepOf(plan, status) {
  const old = findPeer(plan.peer, status);
  if (old && !plan.disk) {
    const successor = findPeer(plan.successor, status);
    if (!successor || !candidates(old, status).includes(successor)) return "join";
    return old.drained || (old.state === "dead" && !old.reachable) ? "remove" : "drain";
  }
  if (old) {
    const state = diskState(plan, old);
    const isSwapped = !state || (plan.failed && state === "online");
    if (!old.stats?.disks.length || !isSwapped) return "swap";
  }
  // A removed peer no longer learns how the cluster is doing.
  return status.safety?.complete && findPeer(status.peer_id, status) ? "done" : "repair";
}
