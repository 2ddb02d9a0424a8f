// Buckets, objects and versions. Every change to an object carries a precondition.

import { linkOrigin } from "./addresses.js";
import { PAGE_ROWS, allPages, apiUrl, isAddressable, request, segment } from "./client.js";

/** @import { Bucket, BucketSettings, ClassPreview, FileHolders, Hit, Listing, ObjectName, PageOf, RemoteCatalog, StoredObject, Tags } from "./types.js" */
/** @import { Query } from "../lib/routes.js" */

/** The most rows that a peer returns at once. */
export const LISTING_ROWS_MAX = 1000;

/** Dispatches `change` when the open folder must be loaded again. */
export const folderEvents = new EventTarget();

/**
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"buckets", Bucket>>}
 */
export function listBuckets(after, signal) {
  return request("GET", apiUrl(["buckets"], { after, limit: PAGE_ROWS }), { signal });
}

/**
 * @param {string} name
 * @param {AbortSignal} signal
 * @returns {Promise<Bucket>}
 */
export function getBucket(name, signal) {
  return request("GET", apiUrl(["buckets", name]), { signal });
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<{ classes: ClassPreview[] }>}
 */
export function listClasses(signal) {
  return request("GET", apiUrl(["classes"]), { signal });
}

/**
 * @param {string} name
 * @param {BucketSettings} body
 */
export function createBucket(name, body) {
  return request("PUT", apiUrl(["buckets", name]), { body });
}

/**
 * @param {string} name
 * @param {BucketSettings} body
 */
export function updateBucket(name, body) {
  return request("PATCH", apiUrl(["buckets", name]), { body });
}

/**
 * @param {string} name
 * @param {boolean} isPublic
 * @param {string} [prefix] Limits the change to one folder.
 * @returns {Promise<Bucket>}
 */
export function setBucketPublic(name, isPublic, prefix) {
  return request(isPublic ? "PUT" : "DELETE", apiUrl(["buckets", name, "public"], { prefix }));
}

/**
 * Returns the prefixes of a bucket's published folders, outermost first.
 * @param {Bucket} bucket
 */
export function publishedFolders(bucket) {
  return [...(bucket.public ? [""] : []), ...(bucket.public_folders ?? [])].sort();
}

/**
 * Returns the prefix of the outermost published folder that holds a path, if any.
 * @param {Bucket} bucket
 * @param {string} path
 */
export function publishedFolder(bucket, path) {
  return publishedFolders(bucket).find((prefix) => path.startsWith(prefix));
}

/**
 * @param {Bucket} bucket
 * @param {string} path
 */
export function isPublishedAt(bucket, path) {
  return publishedFolder(bucket, path) !== undefined;
}

/**
 * Whether an object holds a whole directory tree, which a browser cannot download as a file.
 * @param {{ content_type: string }} object
 */
export function isTree({ content_type }) {
  return content_type === "inode/directory";
}

/**
 * Whether a browser can save an object as a file. One with a customer key needs an S3 client.
 * @param {Pick<StoredObject, "content_type" | "customer_key">} object
 */
export function isDownloadable(object) {
  return !isTree(object) && !object.customer_key;
}

/**
 * Whether an object only marks a folder, so that the folder exists without files.
 * @param {StoredObject} object
 */
export function isFolderMarker({ key, size }) {
  return size === 0 && key.endsWith("/");
}

/**
 * Returns the file's own date if its upload recorded one, or else the time of the upload. A move
 * changes `modified`, and keeps that time in `saved`.
 * @param {StoredObject} object
 */
export function fileDate({ metadata, saved, modified }) {
  const recorded = new Date(Number(metadata?.mtime || NaN) * 1000);
  return Number.isNaN(recorded.getTime()) ? (saved ?? modified) : recorded.toISOString();
}

/** @param {string} name */
export function deleteBucket(name) {
  return request("DELETE", apiUrl(["buckets", name]));
}

/**
 * The key is sent as one path segment, because browsers resolve `..` between slashes.
 * @param {ObjectName & { cid?: string | null }} name
 * @param {Query} [query]
 */
export function objectUrl({ origin, bucket, key, cid }, query) {
  if (origin) return apiUrl(["content", cid ?? ""], { ...query, version: null });
  return apiUrl(["objects", bucket, key], query);
}

/**
 * The CID lets the browser cache the response.
 * @param {StoredObject} object
 */
export function thumbnailUrl({ bucket, key, version, cid }, large = false) {
  return apiUrl(["thumbnails", bucket, key], { version, cid, large });
}

/**
 * Keeps the slashes of a key readable where that is unambiguous.
 * @param {ObjectName} name
 */
export function publicUrl({ bucket, key }) {
  const parts = key.split("/");
  const path = parts.every(isAddressable) ? parts : [key];
  return `${linkOrigin()}/public/${[bucket, ...path].map(segment).join("/")}`;
}

/**
 * Requires an object to be at the version that the user saw, or else to be absent.
 * @param {StoredObject} [expected]
 * @returns {Record<string, string>}
 */
export function precondition(expected) {
  return expected ? { "If-Match": `"${expected.version}"` } : { "If-None-Match": "*" };
}

/**
 * With `origin`, lists what that cluster has published. Its buckets are the folders of bucket "".
 * @param {string} bucket
 * @param {{ origin?: string, prefix: string, delimiter?: string, owner?: string, after?: string | null, limit?: number, metadata?: boolean }} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<Listing>}
 */
export async function listObjects(bucket, { origin, owner, metadata, ...range }, signal) {
  const query = { limit: PAGE_ROWS, ...range };
  if (!origin) {
    return request("GET", apiUrl(["objects", bucket], { ...query, owner, metadata }), { signal });
  }
  const url = apiUrl(bucket ? ["remote", origin, bucket] : ["remote", origin], query);
  /** @type {Listing & RemoteCatalog} */
  const { objects, prefixes, next, ...catalog } = await request("GET", url, { signal });
  return { objects: objects.map((object) => ({ ...object, origin })), prefixes, next, catalog };
}

/**
 * Yields every object below a prefix, holding one page at a time.
 * @param {string} bucket
 * @param {{ prefix: string, owner?: string }} query
 * @param {AbortSignal} signal
 */
export async function* walkObjects(bucket, query, signal) {
  /** @type {string | null} */
  let after = null;
  do {
    const page = await listObjects(bucket, { ...query, after, limit: LISTING_ROWS_MAX }, signal);
    yield* page.objects;
    after = page.next;
  } while (after);
}

/**
 * Returns the current version, if any. A key sorts first among the keys that start with it.
 * @param {ObjectName} name
 * @param {AbortSignal} [signal]
 */
export async function findObject({ bucket, key }, signal) {
  const { objects } = await listObjects(bucket, { prefix: key, limit: 1, metadata: true }, signal);
  return objects.find((object) => object.key === key);
}

/**
 * @param {ObjectName} name
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<PageOf<"versions", StoredObject>>}
 */
export function listVersions({ bucket, key }, after, signal) {
  return request("GET", apiUrl(["versions", bucket, key], { after, limit: 20 }), { signal });
}

/**
 * @param {ObjectName} name
 * @param {StoredObject | undefined} expected
 * @param {object} body
 * @returns {Promise<StoredObject>}
 */
function change(name, expected, body) {
  return request("POST", objectUrl(name), { body, headers: precondition(expected) });
}

/**
 * @param {StoredObject} object
 * @param {{ tags: Tags }} fields
 */
export function updateObject(object, fields) {
  return change(object, object, { op: "set", ...fields });
}

/**
 * Unpublishing also removes the S3 ACL of every version, even if the file is deleted.
 * @param {ObjectName} name
 * @param {StoredObject | undefined} current
 * @param {boolean} isPublic
 */
export function setObjectPublic(name, current, isPublic) {
  return change(name, current, { op: "set", public: isPublic });
}

/**
 * Lists the files below a prefix that are public by themselves, or have an old version that is.
 * @param {Bucket} bucket
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<ObjectName[]>}
 */
export async function listSinglyPublic({ name, versioning }, prefix, signal) {
  const keys = new Set();
  for await (const object of walkObjects(name, { prefix }, signal)) {
    if (object.public || object.public_read) keys.add(object.key);
  }
  if (["enabled", "suspended"].includes(versioning)) {
    /** @type {(after?: string) => Promise<PageOf<"versions", StoredObject>>} */
    const list = (after) =>
      request("GET", apiUrl(["public-versions", name], { prefix, after }), { signal });
    for (const { key } of await allPages("versions", list, signal)) keys.add(key);
  }
  return [...keys].map((key) => ({ bucket: name, key }));
}

/**
 * Unpublishes a file without a precondition, because none of its versions may stay public.
 * @param {ObjectName} name
 */
export function withdrawObject(name) {
  return request("POST", objectUrl(name), { body: { op: "set", public: false } });
}

/**
 * @param {StoredObject} from The move fails if this version has been replaced.
 * @param {ObjectName} to
 * @param {StoredObject} [replaced]
 */
export function moveObject({ bucket, key, version }, to, replaced) {
  return change(to, replaced, { op: "move", from: { bucket, key, version } });
}

/**
 * @param {ObjectName} from
 * @param {ObjectName} to
 * @param {StoredObject} [replaced]
 */
export function copyObject({ bucket, key }, to, replaced) {
  return change(to, replaced, { op: "copy", from: { bucket, key } });
}

/**
 * Stores a folder's marker.
 * @param {ObjectName} name Its key ends with a slash.
 */
export function createFolder(name) {
  const headers = { ...precondition(), "Content-Type": "application/x-directory" };
  return request("PUT", objectUrl(name), { headers });
}

/**
 * @param {StoredObject} old
 * @param {StoredObject} [current]
 */
export function restoreVersion(old, current) {
  return change(old, current, { op: "restore", version: old.version });
}

/** @param {StoredObject} object */
export function deleteObject(object) {
  return request("DELETE", objectUrl(object), { headers: precondition(object) });
}

/** @param {StoredObject} object */
export function deleteVersion(object) {
  return request("DELETE", objectUrl(object, { version: object.version }));
}

/**
 * Has the peer copy another cluster's object. The bytes do not pass through the browser.
 * @param {Hit | StoredObject} hit
 * @param {ObjectName} to
 * @param {StoredObject | undefined} replaced
 * @param {AbortSignal} signal
 */
export async function importHit({ cid, tags, content_type }, to, replaced, signal) {
  /** @type {{ upload: string }} */
  const { upload } = await request("POST", apiUrl(["uploads"]));
  try {
    /** @type {{ size: number, content_type: string }} */
    const imported = await request("POST", apiUrl(["content", cid ?? "", "import"], { upload }), {
      signal,
    });
    await change(to, replaced, {
      op: "name",
      cid,
      upload,
      size: imported.size,
      tags,
      content_type: isTree(imported) ? imported.content_type : content_type || undefined,
    });
  } finally {
    // An upload that cannot be ended now expires by itself.
    await request("DELETE", apiUrl(["uploads", upload])).catch(() => {});
  }
}

/**
 * The peer asks every machine, so do not call this for a listing or on a timer.
 * @param {StoredObject} object
 * @param {AbortSignal} signal
 * @returns {Promise<FileHolders>}
 */
export function getHolders({ bucket, key, version }, signal) {
  return request("GET", apiUrl(["holders", bucket, key], { version }), { signal });
}
