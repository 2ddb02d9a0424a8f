// The address at which this browser's machine probably reaches another listener of the peer.

/** @import { Listener } from "../api/types.js" */

/** @param {string} host */
export function isLoopback(host) {
  return /^(127\.[\d.]+|\[?::1\]?|(.+\.)?localhost)$/.test(host);
}

/**
 * Whether the listener accepts only its own machine, and the console was opened from another.
 * @param {Listener} listener
 */
export function isOutOfReach({ address }) {
  return isLoopback(address) && !isLoopback(location.hostname);
}

/**
 * @param {Listener} listener
 * @param {string} [host] By default the bound address, or the console's host if it is bound to all.
 */
export function listenerUrl({ scheme, address, port }, host) {
  const literal = address.includes(":") ? `[${address}]` : address;
  host ??= ["0.0.0.0", "::"].includes(address) ? location.hostname : literal;
  return new URL(`${scheme}://${host}:${port}`).origin;
}
