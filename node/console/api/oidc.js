// Single sign-on: the requests of a sign-in, the provider's settings and the links of users.

import { withQuery } from "../lib/routes.js";
import { readStored, store } from "../lib/storage.js";
import { apiUrl, request } from "./client.js";

/** @import { OidcIdentity, OidcOffer, OidcSettings, ProviderChanges } from "./types.js" */

const RETURN_KEY = "shoal-oidc-return";
const RETRY_KEY = "shoal-oidc-retry";

/**
 * @param {AbortSignal} signal
 * @returns {Promise<OidcOffer>}
 */
export function getOffer(signal) {
  return request("GET", apiUrl(["oidc"]), { signal });
}

/**
 * Whether the provider sends the browser back to another host, which lacks this one's cookies.
 * @param {OidcOffer} offer
 */
export function returnsElsewhere({ url }) {
  return url !== null && new URL(url).hostname !== location.hostname;
}

/**
 * Signs in at the provider, by way of the cluster's URL if necessary.
 * @param {OidcOffer} offer
 */
export async function signInWithProvider(offer) {
  const next = location.hash || "#/files";
  if (returnsElsewhere(offer)) location.assign(withQuery(`${offer.url}/#/oidc`, { next }));
  else location.assign(await startSignIn(next));
}

/**
 * Returns the URL of the provider's page.
 * @param {string} next The route to open afterwards.
 * @param {{ link?: boolean }} body
 */
export async function startSignIn(next, body = {}) {
  /** @type {{ url: string, retry_url?: string | null }} */
  const { url, retry_url } = await request("POST", apiUrl(["oidc", "start"]), { body });
  store(RETURN_KEY, next);
  store(RETRY_KEY, retry_url ?? "");
  return url;
}

/** Returns, once, the provider's page that also asks for groups, or "" if there is none. */
export function takeRetryUrl() {
  const url = readStored(RETRY_KEY);
  store(RETRY_KEY, "");
  return url;
}

/**
 * Exchanges the provider's code for a session, and returns the route to open.
 * @param {{ code: string, state: string, can_retry?: boolean }} body
 */
export async function finishSignIn(body) {
  await request("POST", apiUrl(["oidc", "finish"]), { body });
  const next = readStored(RETURN_KEY);
  store(RETURN_KEY, "");
  return /^#\/(?!oidc)/.test(next) ? next : "#/files";
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<OidcSettings>}
 */
export function getOidcSettings(signal) {
  return request("GET", apiUrl(["oidc", "provider"]), { signal });
}

/** @param {ProviderChanges} body */
export function setProvider(body) {
  return request("PATCH", apiUrl(["oidc", "provider"]), { body });
}

export function removeProvider() {
  return request("DELETE", apiUrl(["oidc", "provider"]));
}

/**
 * @param {string} user
 * @param {AbortSignal} signal
 * @returns {Promise<{ identity: OidcIdentity | null }>}
 */
export function getLink(user, signal) {
  return request("GET", apiUrl(["users", user, "oidc"]), { signal });
}

/** @param {string} user */
export function unlinkUser(user) {
  return request("DELETE", apiUrl(["users", user, "oidc"]));
}
