// Users, tokens, grants and the audit log.

import { PAGE_ROWS, apiUrl, request } from "./client.js";

/** @import { AuditRecord, Grant, PageOf, Quota, Token, User } from "./types.js" */

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"users", User>>}
 */
export function listUsers(after, signal) {
  return request("GET", apiUrl(["users"], { after, limit: PAGE_ROWS }), { signal });
}

/** @param {{ name: string, admin: boolean, restricted: boolean }} body */
export function createUser(body) {
  return request("POST", apiUrl(["users"]), { body });
}

/**
 * @param {string} name
 * @param {boolean} restricted
 */
export function setRestricted(name, restricted) {
  return request("PATCH", apiUrl(["users", name]), { body: { restricted } });
}

/**
 * @param {string} name
 * @returns {Promise<Quota>}
 */
export function getQuota(name) {
  return request("GET", apiUrl(["users", name, "quota"]));
}

/**
 * @param {string} name
 * @param {Pick<Quota, "quota_bytes" | "quota_buckets">} body
 */
export function setQuota(name, body) {
  return request("PATCH", apiUrl(["users", name, "quota"]), { body });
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
 * @param {{ user: string, label: string, expires_in_ms?: number }} body
 * @returns {Promise<{ token: string }>}
 */
export function createToken(body) {
  return request("POST", apiUrl(["tokens"]), { body });
}

/**
 * @param {{ user: string, label: string, expires_in_ms?: number }} body
 * @returns {Promise<{ access_key: string, secret_key: string }>}
 */
export function createS3Key(body) {
  return request("POST", apiUrl(["s3-keys"]), { body });
}

/** @param {string} id */
export function revokeToken(id) {
  return request("DELETE", apiUrl(["tokens", id]));
}

/**
 * @param {{ bucket: string, user: string }} scope Empty names are left out.
 * @param {AbortSignal} signal
 * @returns {Promise<{ grants: Grant[] }>}
 */
export function listGrants(scope, signal) {
  return request("GET", apiUrl(["grants"], scope), { signal });
}

/**
 * @param {string} bucket
 * @param {string} user
 * @param {string} access
 */
export function setGrant(bucket, user, access) {
  return request("PUT", apiUrl(["grants", bucket, user]), { body: { access } });
}

/**
 * @param {string} bucket
 * @param {string} user
 */
export function revokeGrant(bucket, user) {
  return request("DELETE", apiUrl(["grants", bucket, user]));
}

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"entries", AuditRecord>>}
 */
export function listAudit(after, signal) {
  return request("GET", apiUrl(["audit"], { after, limit: PAGE_ROWS }), { signal });
}
