// The addresses of the cluster and its peers. The browser keeps them, because they are needed when
// the peer no longer responds, also on the sign-in page.

import { isLoopback } from "../lib/listeners.js";
import { readStored, store } from "../lib/storage.js";
import { redraw } from "../lib/view.js";
import { apiUrl, request } from "./client.js";
import { getStatus } from "./cluster.js";
import { currentSession } from "./session.js";

/** @import { Endpoints, Status } from "./types.js" */

const STORAGE_KEY = "shoal-endpoints-v1";

let endpoints = restore();
/** @type {Status | undefined} */
let status;

/** @returns {Endpoints | undefined} */
function restore() {
  try {
    return validated(JSON.parse(readStored(STORAGE_KEY)));
  } catch {
    return undefined;
  }
}

/**
 * Returns the origin of an HTTP or HTTPS URL, and null for anything else.
 * @param {string | null | undefined} url
 */
export function webOrigin(url) {
  return url && /^https?:\/\//i.test(url) && URL.canParse(url) ? new URL(url).origin : null;
}

/**
 * A peer that is cut off reports no URL for the others, so they keep their `previous` ones.
 * @param {Endpoints} reported
 * @param {Endpoints} [previous]
 * @returns {Endpoints}
 */
function validated(reported, previous) {
  const peers = reported.peers.map(({ peer_id, name, url }) => ({
    peer_id,
    name: String(name),
    url: webOrigin(url ?? previous?.peers.find((peer) => peer.peer_id === peer_id)?.url),
  }));
  return { url: webOrigin(reported.url), ca_fingerprint: reported.ca_fingerprint, peers };
}

async function loadEndpoints() {
  endpoints = validated(await request("GET", apiUrl(["endpoints"])), endpoints);
  store(STORAGE_KEY, JSON.stringify(endpoints));
}

async function loadStatus() {
  status = await getStatus();
}

/** Never fails: after an error, the addresses that are already known stay in use. */
export async function refreshAddresses() {
  if (!currentSession()) return;
  await Promise.allSettled([loadEndpoints(), loadStatus()]);
  redraw();
}

/** The origin of links that are meant for other people or devices. */
export function linkOrigin() {
  return endpoints?.url ?? location.origin;
}

/**
 * Returns the cluster's URL and the other peers, without addresses that this browser cannot use.
 * @param {string} [exceptPeerId] By default the peer that serves the console.
 */
export function otherAddresses(exceptPeerId = status?.peer_id) {
  if (!endpoints) return [];
  const peers = alwaysOnFirst().filter(({ peer_id }) => peer_id !== exceptPeerId);
  return usable([{ name: "Cluster address", url: endpoints.url }, ...peers]);
}

/** Returns the other peers, except witnesses. The cluster's URL may lead to a witness. */
export function storageAddresses() {
  return usable(
    alwaysOnFirst().filter(
      ({ peer_id }) => peer_id !== status?.peer_id && !status?.peer_details?.[peer_id]?.witness,
    ),
  );
}

/** Returns the peers, with the part-time ones last because they may be off. */
function alwaysOnFirst() {
  /** @param {{ peer_id: string }} peer */
  const rank = ({ peer_id }) => (status?.attendance[peer_id]?.part_time ? 1 : 0);
  return [...(endpoints?.peers ?? [])].sort((a, b) => rank(a) - rank(b));
}

/** @param {{ name: string, url: string | null }[]} addresses */
function usable(addresses) {
  const seen = new Set([location.origin]);
  return addresses.flatMap(({ name, url }) => {
    if (!url || seen.has(url)) return [];
    if (isLoopback(new URL(url).hostname) && !isLoopback(location.hostname)) return [];
    seen.add(url);
    return [{ name, url }];
  });
}

/** Whether the certificate at `linkOrigin` is from the cluster's CA, and not ACME or a proxy. */
function usesOwnCa() {
  const { protocol, hostname } = new URL(linkOrigin());
  if (protocol !== "https:" || !endpoints?.ca_fingerprint) return false;
  const isLocal = !hostname.includes(".") || /^[\d.]+$|\.(local|localhost)$/.test(hostname);
  /** @param {string} name */
  const covers = (name) =>
    name.startsWith("*") ? hostname.endsWith(name.slice(1)) : name === hostname;
  return Object.values(status?.peer_details ?? {}).some(
    ({ certificates = [], acme_domain, tls_names = [] }) =>
      certificates.some(({ kind }) => kind === "peer") &&
      acme_domain !== hostname &&
      (isLocal || tls_names.some(covers)),
  );
}

/** The page that installs the cluster's CA, if a device needs it. The HTTPS port serves it. */
export function trustUrl() {
  const { hostname, port } = new URL(linkOrigin());
  return usesOwnCa() ? `http://${hostname}:${port || 443}/trust` : undefined;
}

/** The trust page is not authenticated, so its visitor must compare this with the download. */
export function rootFingerprint() {
  return endpoints?.ca_fingerprint ?? "";
}

/** The argument of `shoal login`. */
export function loginLink() {
  return usesOwnCa() ? `${linkOrigin()}/#ca=${endpoints?.ca_fingerprint}` : linkOrigin();
}
