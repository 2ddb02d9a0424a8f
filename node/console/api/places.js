// The places that hold a user's files: their home, other buckets, and shares that they received.
// A path within a share is shown from the share down, because the folders above it are private.

import { firstPageShown } from "../lib/startup.js";
import { redraw } from "../lib/view.js";
import { getBucket, listBuckets } from "./objects.js";
import { listReceived } from "./people.js";
import { currentSession, sessionEvents } from "./session.js";

/** @import { Bucket, ReceivedShare } from "./types.js" */

/**
 * The received shares in buckets that the user cannot otherwise open, outermost first.
 * @type {ReceivedShare[]}
 */
let confiningShares = [];
/** @type {ReceivedShare[]} */
let receivedShares = [];
let sessionLifetime = new AbortController();

sessionEvents.addEventListener("change", () => {
  sessionLifetime.abort();
  sessionLifetime = new AbortController();
  confiningShares = [];
  receivedShares = [];
  // A page that depends on the shares loads them again, and reports a failure.
  const { signal } = sessionLifetime;
  if (currentSession()) firstPageShown.then(() => loadShares(signal)).then(redraw, () => {});
});

/** Returns the name of the user's home bucket, or "" if they have none. */
export function homeBucket() {
  return currentSession()?.home ?? "";
}

/** @param {string} bucket */
export function placeName(bucket) {
  return bucket && bucket === homeBucket() ? "My files" : bucket;
}

/**
 * Returns the shares that the user received, and updates what `shareAt` knows.
 * @param {AbortSignal} signal
 */
export async function loadShares(signal) {
  const shares = await listReceived(signal);
  const unlisted = new Set(shares.map(({ bucket }) => bucket));
  /** @type {string | undefined} */
  let after;
  while (unlisted.size) {
    const { buckets, next } = await listBuckets(after, signal);
    for (const { name } of buckets) unlisted.delete(name);
    if (!next) break;
    after = next;
  }
  receivedShares = shares;
  confiningShares = shares
    .filter(({ bucket }) => unlisted.has(bucket))
    .sort((a, b) => a.key.length - b.key.length);
  return shares;
}

/**
 * @param {ReceivedShare} share
 * @param {string} bucket
 * @param {string} path
 */
function covers(share, bucket, path) {
  if (share.bucket !== bucket) return false;
  return share.kind === "folder" ? path.startsWith(share.key) : path === share.key;
}

/**
 * Returns the outermost share that holds a path, if the user has no other access to its bucket.
 * @param {string} bucket
 * @param {string} path
 */
export function shareAt(bucket, path) {
  return confiningShares.find((share) => covers(share, bucket, path));
}

/**
 * Returns a bucket's settings, and loads the shares that `placeAt` needs for it.
 * @param {string} bucket
 * @param {AbortSignal} signal
 */
export async function loadBucket(bucket, signal) {
  const settings = await getBucket(bucket, signal);
  if (settings.access !== "manage") await loadShares(signal);
  return settings;
}

/**
 * Returns a bucket's settings, with the access that the user has at one path.
 * @param {string} bucket
 * @param {string} path
 * @param {AbortSignal} signal
 */
export async function openPlace(bucket, path, signal) {
  return placeAt(await loadBucket(bucket, signal), path);
}

/**
 * Like `openPlace`, for a bucket from `loadBucket`.
 * @param {Bucket} settings
 * @param {string} path
 * @returns {Bucket}
 */
export function placeAt(settings, path) {
  if (settings.access === "manage") return settings;
  const bucket = settings.name;
  const shares = receivedShares.filter((share) => covers(share, bucket, path));
  const confining = shareAt(bucket, path);
  if (!confining && settings.access === "write") return settings;
  const writable = shares.find(({ access }) => access === "write");
  return { ...settings, share: confining ?? writable, access: writable ? "write" : "read" };
}

/**
 * Returns the folders that lead to a path, starting with its bucket or share.
 * @param {string} bucket
 * @param {string} path
 * @returns {{ prefix: string, label: string }[]}
 */
export function foldersTo(bucket, path) {
  const share = shareAt(bucket, path);
  if (share?.kind === "file") return [];
  let prefix = share?.key ?? "";
  const folders = [{ prefix, label: share?.name ?? placeName(bucket) }];
  for (const name of path.slice(prefix.length).split("/").slice(0, -1)) {
    prefix += `${name}/`;
    folders.push({ prefix, label: name || "(no name)" });
  }
  return folders;
}

/**
 * Returns a path below its bucket or shared folder. For a shared file, that is its name.
 * @param {string} bucket
 * @param {string} path
 */
export function relativePath(bucket, path) {
  const root = shareAt(bucket, path)?.key ?? "";
  return path.slice(root.lastIndexOf("/") + 1);
}

/**
 * Returns a path as the user knows it, such as `My files/Taxes/2024.pdf`.
 * @param {string} bucket
 * @param {string} path
 */
export function displayPath(bucket, path) {
  const [root] = foldersTo(bucket, path);
  return (root ? `${root.label}/` : "") + relativePath(bucket, path);
}
