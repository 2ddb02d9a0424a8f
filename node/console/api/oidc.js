// Single sign-on: the requests of a sign-in, the provider's settings and the links of users.

import { withQuery } from "../lib/routes.js";
import { readStored, store } from "../lib/storage.js";
import { apiUrl, request } from "./client.js";

/** @import { OidcIdentity, OidcOffer, OidcSettings, ProviderChanges } from "./oidc-types.js" */

const RETURN_KEY = "shoal-oidc-return";
const FALLBACK_KEY = "shoal-oidc-fallback";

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
  /** @type {{ url: string, fallback_urls?: string[] }} */
  const { url, fallback_urls = [] } = await request("POST", apiUrl(["oidc", "start"]), { body });
  store(RETURN_KEY, next);
  store(FALLBACK_KEY, fallback_urls.join(" "));
  return url;
}

/** Returns the provider's next page for this sign-in with fewer scopes, or "" if none is left. */
export function takeFallbackUrl() {
  const [url = "", ...rest] = readStored(FALLBACK_KEY).split(" ");
  store(FALLBACK_KEY, rest.join(" "));
  return url;
}

/**
 * Exchanges the provider's code for a session, and returns the route to open.
 * @param {{ code: string, state: string }} body
 */
export async function finishSignIn(body) {
  await request("POST", apiUrl(["oidc", "finish"]), { body });
  const next = readStored(RETURN_KEY);
  store(RETURN_KEY, "");
  store(FALLBACK_KEY, "");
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
