// Users, their passwords, sessions and tokens, groups, grants and the audit log.

import { PAGE_ROWS, apiUrl, request } from "./client.js";

/** @import { Account, BrowserSession, Given, Group, Invitation } from "./types.js" */
/** @import { AuditRecord, DisplayNames, Grant, NewToken, PageOf, Quota, Token, User } from "./types.js" */

/** Precedes a group's name wherever a grant names a user. */
export const GROUP_PREFIX = "@";

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"users", Account>>}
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

/**
 * @param {string} name
 * @param {"disable" | "enable"} action
 * @returns {Promise<{ user: User, issued_keys: Token[] }>}
 */
export function changeState(name, action) {
  return request("POST", apiUrl(["users", name, action]));
}

/**
 * @param {string} name
 * @param {string} display_name
 */
export function setDisplayName(name, display_name) {
  return request("PUT", apiUrl(["users", name, "display-name"]), { body: { display_name } });
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<{ shares: Given[] }>}
 */
export function listSharesOf(name, signal) {
  return request("GET", apiUrl(["users", name, "shares"]), { signal });
}

/**
 * Passes on a user's files, shares and links, and deletes the user.
 * @param {string} name
 * @param {string} to
 * @returns {Promise<{ buckets: string[], passed: Given[], ended: Given[], was_disabled: boolean }>}
 */
export function handOver(name, to) {
  return request("POST", apiUrl(["users", name, "handover"]), { body: { to } });
}

/**
 * Revokes all of a user's tokens and keys, except the one in use.
 * @param {string} name
 */
export function revokeTokensOf(name) {
  return request("DELETE", apiUrl(["users", name, "tokens"]));
}

/** @param {string} name */
export function deleteUser(name) {
  return request("DELETE", apiUrl(["users", name]));
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Account>}
 */
export function getAccount(name, signal) {
  return request("GET", apiUrl(["users", name]), { signal });
}

/**
 * @param {string} name
 * @param {{ password: string, current_password?: string }} body
 */
export function setPassword(name, body) {
  return request("PUT", apiUrl(["users", name, "password"]), { body });
}

/** @param {string} name */
export function removePassword(name) {
  return request("DELETE", apiUrl(["users", name, "password"]));
}

/**
 * @param {string} name
 * @param {number} expires_in_ms
 * @returns {Promise<Invitation & { path: string }>}
 */
export function createInvitation(name, expires_in_ms) {
  return request("POST", apiUrl(["users", name, "invitation"]), { body: { expires_in_ms } });
}

/** @param {string} name */
export function revokeInvitation(name) {
  return request("DELETE", apiUrl(["users", name, "invitation"]));
}

/**
 * @param {string} secret
 * @param {AbortSignal} signal
 * @returns {Promise<Invitation>}
 */
export function checkInvitation(secret, signal) {
  return request("POST", apiUrl(["invitation", "check"]), { body: { secret }, signal });
}

/**
 * One page holds all sessions of a user.
 * @param {string} user
 * @param {AbortSignal} signal
 * @returns {Promise<{ sessions: BrowserSession[] }>}
 */
export function listSessions(user, signal) {
  return request("GET", apiUrl(["sessions"], { user }), { signal });
}

/** @param {string} id */
export function revokeSession(id) {
  return request("DELETE", apiUrl(["sessions", id]));
}

/** @param {string} user */
export function revokeSessions(user) {
  return request("DELETE", apiUrl(["sessions"], { user }));
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<{ groups: Group[] }>}
 */
export function listGroups(signal) {
  return request("GET", apiUrl(["groups"]), { signal });
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Group & DisplayNames & { members: string[] }>}
 */
export function getGroup(name, signal) {
  return request("GET", apiUrl(["groups", name]), { signal });
}

/** @param {string} name */
export function createGroup(name) {
  return request("POST", apiUrl(["groups"]), { body: { name } });
}

/** @param {string} name */
export function deleteGroup(name) {
  return request("DELETE", apiUrl(["groups", name]));
}

/**
 * @param {string} group
 * @param {string} user
 */
export function addMember(group, user) {
  return request("PUT", apiUrl(["groups", group, "members", user]));
}

/**
 * @param {string} group
 * @param {string} user
 */
export function removeMember(group, user) {
  return request("DELETE", apiUrl(["groups", group, "members", user]));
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
 * @param {NewToken} body
 * @param {{ device?: boolean }} [query] What a device password creates ends with it.
 * @returns {Promise<{ token: string, expires?: string | null }>}
 */
export function createToken(body, query) {
  return request("POST", apiUrl(["tokens"], query), { body });
}

/**
 * @param {NewToken} body
 * @returns {Promise<{ access_key: string, secret_key: string }>}
 */
export function createS3Key(body) {
  return request("POST", apiUrl(["s3-keys"]), { body });
}

/**
 * Lists the tokens and other things that a revocation also ends, and the keys that stay.
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Promise<{ tokens: Token[], others: string[], staying: Token[] }>}
 */
export function listDependents(id, signal) {
  return request("GET", apiUrl(["tokens", id, "dependents"]), { signal });
}

/** @param {string} id */
export function revokeToken(id) {
  return request("DELETE", apiUrl(["tokens", id]));
}

/**
 * @param {{ bucket: string, user: string }} scope Empty names are left out.
 * @param {AbortSignal} signal
 * @returns {Promise<{ grants: Grant[] } & DisplayNames>}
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
