// The names and roles of the members in a status snapshot.

import { visible } from "../../lib/format.js";
import { html } from "../../lib/lit.js";

/** @import { Peer, Status } from "../../api/types.js" */

export const REMOVAL_NOTE = html`<p>
    The machine keeps its copies of files, all file names, password hashes and the cluster's
    secrets. Erase its disks once your files are safe elsewhere. If someone else may have the disks,
    run
    <code class="unbroken">shoal cluster ca --replace</code>, and replace keys, links and other
    secrets.
  </p>
  <p>
    If setup created the cluster on this machine, its admin-token file stops working.
    <code class="unbroken">shoal doctor</code> warns if it does not.
  </p>`;

/** @param {Peer} peer */
export function shortId(peer) {
  return peer.peer_id.slice(-8);
}

/** @param {Peer} peer */
export function peerName(peer) {
  return visible(peer.name) || shortId(peer);
}

/**
 * Adds the end of the peer's id if another member has the same name.
 * @param {Peer} peer
 * @param {Status} status
 */
export function distinctName(peer, { peers }) {
  const isShared = peer.name && peers.filter(({ name }) => name === peer.name).length > 1;
  return isShared ? `${peerName(peer)} (${shortId(peer)})` : peerName(peer);
}

/**
 * @param {string} id
 * @param {Status} status
 */
export function findPeer(id, { peers }) {
  return peers.find(({ peer_id }) => peer_id === id);
}

/**
 * Whether the peer is online and not draining.
 * @param {Peer} peer
 */
export function isActive({ state, reachable }) {
  return state === "alive" && reachable;
}

/**
 * An offline peer reports no details, so its capacity decides.
 * @param {Peer} peer
 * @param {Status} status
 */
export function isWitness(peer, { peer_details }) {
  return peer_details?.[peer.peer_id]?.witness ?? peer.capacity === 0;
}
