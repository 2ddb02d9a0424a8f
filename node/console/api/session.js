// The signed-in user. The peer enforces permissions; the console only hides what would be refused.

import { apiEvents, apiUrl, request } from "./client.js";

/** @import { Bucket, ClusterName, User } from "./types.js" */

/**
 * @typedef {object} Session
 * @property {User} user
 * @property {ClusterName} cluster
 * @property {string | null} [home] The home bucket: null if there is none, undefined if unknown.
 */

/** After this time the console opens without knowing the home, so that it can report an outage. */
const HOME_TIMEOUT_MS = 5000;

/** Dispatches `change` when a session starts or ends. */
export const sessionEvents = new EventTarget();

/** @type {Session | undefined} */
let session;
let expired = false;

apiEvents.addEventListener("unauthorized", expire);
// A change is also refused if the session is revoked while the change is on its way. The caller
// reports the refusal, so a failure of this check needs no message of its own.
apiEvents.addEventListener("denied", () => session && checkSession().catch(() => {}));

/** All tabs share the cookie, so each tells the others when it changes. */
const otherTabs = new BroadcastChannel("shoal-session");
otherTabs.onmessage = () => session && checkSession().catch(() => {});

export function currentSession() {
  return session;
}

/** Whether the last session ended without the user signing out. */
export function hasExpired() {
  return expired;
}

export function isAdmin() {
  return session?.user.role === "admin";
}

/** Whether to show buckets, CIDs and the peer's own messages. Without a home, a user needs them. */
export function isTechnical() {
  return isAdmin() || session?.home === null;
}

/**
 * @param {"GET" | "POST"} method
 * @param {Session | undefined} target
 * @param {AbortSignal} [signal]
 */
async function requestHome(method, target, signal) {
  /** @type {{ bucket: string | null }} */
  const { bucket } = await request(method, apiUrl(["home"]), { signal });
  if (target) target.home = bucket;
  return bucket;
}

/** @param {AbortSignal} signal */
export function loadHome(signal) {
  return requestHome("GET", session, signal);
}

export function createHome() {
  return /** @type {Promise<string>} */ (requestHome("POST", session));
}

/** @param {Bucket} bucket */
export function canWrite(bucket) {
  return bucket.access !== "read";
}

/** @param {Session | undefined} next */
function setSession(next) {
  session = next;
  otherTabs.postMessage("change");
  sessionEvents.dispatchEvent(new Event("change"));
}

function expire() {
  if (!session) return;
  expired = true;
  setSession(undefined);
}

/** Finds out whether the cookie holds a session. Works without quorum. */
export async function checkSession() {
  /** @type {{ user: User | null }} */
  const { user } = await request("GET", apiUrl(["session"]));
  if (!user) expire();
  // Another tab may have signed in as someone else.
  else if (user.name !== session?.user.name) {
    /** @type {Session} */
    const next = { user, cluster: await request("GET", apiUrl(["cluster"])) };
    // The pages that start in the home ask again, and report a failure.
    await requestHome("GET", next, AbortSignal.timeout(HOME_TIMEOUT_MS)).catch(() => {});
    setSession(next);
  } else session.user = user;
  return user;
}

/** @param {{ token: string } | { user: string, password: string }} credentials */
export async function signIn(credentials) {
  await request("POST", apiUrl(["session"]), { body: credentials });
  await requireSession();
}

/**
 * Sets the invited user's password, signs them in and opens their files.
 * @param {string} secret
 * @param {string} password
 */
export async function acceptInvitation(secret, password) {
  const body = { secret, password };
  /** @type {User} */
  const { role } = await request("POST", apiUrl(["invitation", "accept"]), { body });
  // The peer makes a home only for other users. After a failure, Files offers "Set up My files".
  if (role === "admin") await requestHome("POST", undefined).catch(() => {});
  // The link is used up, so it leaves the history.
  history.replaceState(null, "", "#/files");
  session = undefined;
  await requireSession();
}

async function requireSession() {
  if (!(await checkSession())) {
    throw new Error("The browser did not keep the session. Allow cookies for this site.");
  }
}

export async function signOut() {
  await request("DELETE", apiUrl(["session"]));
  expired = false;
  setSession(undefined);
}
