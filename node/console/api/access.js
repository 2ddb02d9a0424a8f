// Users and tokens.

import { PAGE_ROWS, apiUrl, request } from "./client.js";

/** @import { PageOf, Token, User } from "./types.js" */

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"users", User>>}
 */
export function listUsers(after, signal) {
  return request("GET", apiUrl(["users"], { after, limit: PAGE_ROWS }), { signal });
}

/** @param {{ name: string, admin: boolean }} body */
export function createUser(body) {
  return request("POST", apiUrl(["users"]), { body });
}

/** @param {string} name */
export function deleteUser(name) {
  return request("DELETE", apiUrl(["users", name]));
}

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"tokens", Token>>}
 */
export function listTokens(after, signal) {
  return request("GET", apiUrl(["tokens"], { after, limit: PAGE_ROWS }), { signal });
}

/**
 * @param {{ user: string, label: string }} body
 * @returns {Promise<{ token: string }>}
 */
export function createToken(body) {
  return request("POST", apiUrl(["tokens"]), { body });
}

/** @param {string} id */
export function revokeToken(id) {
  return request("DELETE", apiUrl(["tokens", id]));
}
