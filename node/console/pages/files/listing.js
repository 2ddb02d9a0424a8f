// Loads, sorts and filters the entries of a folder. A peer lists only by key, so that needs all of them.

import { LISTING_ROWS_MAX, fileDate, isFolderMarker, listObjects } from "../../api/objects.js";
import { openPlace } from "../../api/places.js";
import { sessionEvents } from "../../api/session.js";
import { folderLink, objectLink, pathLink } from "../../lib/routes.js";
import { preferences } from "./preferences.js";

/** @import { ObjectName, RemoteCatalog, StoredObject } from "../../api/types.js" */
/** @import { Order } from "./preferences.js" */

/**
 * The files below a prefix. With an owner filter, only that owner's files are part of it.
 * `origin` is the id of the cluster that published them, unless that is this one.
 * @typedef {{ origin?: string, bucket: string, prefix: string, owner: string }} Folder
 */
/** @typedef {Folder | StoredObject} Entry */
/** @typedef {ObjectName & import("../../gallery/types.js").MediaFile & { cid: string | null }} ListedFile */
/** @typedef {Folder | ListedFile} Item An entry of a folder, or a photo of the timeline. */

/**
 * @typedef {object} FolderListing
 * @property {Folder} query
 * @property {Entry[]} entries
 * @property {boolean} isWhole If not, this is one part of a folder that is too large or still loading.
 * @property {string | null} next Where the following part starts.
 * @property {RemoteCatalog} [catalog]
 */

/** The most entries that are sorted, filtered or selected together. A ZIP request has the same limit. */
export const ENTRIES_MAX = 10_000;
/** The folder's own marker takes a row, and so may take another request. */
const REQUESTS_MAX = ENTRIES_MAX / LISTING_ROWS_MAX + 1;

/** Compares as people do: without regard to case, and with 2 before 10. */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/**
 * The listing that was shown last. A file's page steps through it.
 * @type {FolderListing | undefined}
 */
let recent;
sessionEvents.addEventListener("change", () => (recent = undefined));

/** @param {Item} entry */
export function pathOf(entry) {
  return "key" in entry ? entry.key : entry.prefix;
}

/**
 * The fields by which an operation selects the files of a folder.
 * @param {Folder} folder
 */
export function selectionOf({ bucket, prefix, owner }) {
  return { folder: { bucket, prefix }, owner: owner || undefined };
}

/**
 * An entry's link, which also identifies it.
 * @param {Item} entry
 */
export function entryLink(entry) {
  if ("key" in entry) return objectLink(entry);
  const { origin, bucket, prefix, owner } = entry;
  if (origin) return pathLink(bucket ? `${bucket}/${prefix}` : prefix, origin);
  return folderLink(bucket, prefix, owner);
}

/**
 * The prefix of the folder that holds an entry.
 * @param {Item | ObjectName} entry
 */
export function parentOf(entry) {
  const path = "key" in entry ? entry.key : entry.prefix.slice(0, -1);
  return path.slice(0, path.lastIndexOf("/") + 1);
}

/**
 * An entry's name within its folder. A folder's name ends with a slash.
 * @param {Item} entry
 */
export function nameOf(entry) {
  return pathOf(entry).slice(parentOf(entry).length);
}

/**
 * Folders come first, and by name, because they have no size or date.
 * @param {Entry[]} entries
 * @param {Order} order
 */
function sorted(entries, order) {
  const sign = order.startsWith("-") ? -1 : 1;
  /** @param {Entry} entry */
  function valueOf(entry) {
    if (!("key" in entry) || order.endsWith("name")) return 0;
    return sign * (order.endsWith("size") ? entry.size : Date.parse(fileDate(entry)));
  }
  const rows = entries.map((entry) => ({ entry, value: valueOf(entry), path: pathOf(entry) }));
  rows.sort(
    (a, b) =>
      Number("key" in a.entry) - Number("key" in b.entry) ||
      a.value - b.value ||
      (order === "-name" ? -1 : 1) * compareNames(a.path, b.path),
  );
  return rows.map(({ entry }) => entry);
}

/** @param {string} text */
function folded(text) {
  return text.normalize("NFC").toLowerCase();
}

/**
 * Returns the entries whose names have every word of `filter`, in the preferred order.
 * @param {FolderListing} listing
 * @param {string} filter
 */
export function arrange(listing, filter = "") {
  const words = folded(filter).split(/\s+/).filter(Boolean);
  const matching = listing.entries.filter((entry) =>
    words.every((word) => folded(nameOf(entry)).includes(word)),
  );
  recent = { ...listing, entries: sorted(matching, preferences.order) };
  return recent;
}

/**
 * Returns the entries of a folder after the key `after`, up to `ENTRIES_MAX`.
 * @param {Folder} query
 * @param {string} after
 * @param {AbortSignal} signal
 * @param {(start: FolderListing) => void} [onStart] Gets the first entries, if more are to come.
 * @returns {Promise<FolderListing>}
 */
export async function listFolder(query, after, signal, onStart) {
  const { origin, bucket, prefix, owner } = query;
  /** @type {FolderListing} */
  let listing = { query, entries: [], isWhole: false, next: after };
  for (let requests = 0; requests < REQUESTS_MAX; requests += 1) {
    const limit = Math.min(LISTING_ROWS_MAX, ENTRIES_MAX - listing.entries.length);
    if (listing.next === null || !limit) break;
    const range = { origin, prefix, delimiter: "/", owner, after: listing.next, limit };
    const request = listObjects(bucket, { ...range, metadata: true }, signal);
    if (requests === 1) onStart?.(listing);
    const { prefixes, objects, next, catalog } = await request;
    const entries = listing.entries.concat(
      prefixes.map((prefix) => ({ origin, bucket, prefix, owner })),
      objects.filter((object) => !isFolderMarker(object)),
    );
    listing = { query, entries, isWhole: !after && !next, next: next ?? null, catalog };
  }
  signal.throwIfAborted();
  return listing;
}

/**
 * @param {FolderListing | undefined} listing
 * @param {ObjectName} name
 */
function contains(listing, { bucket, key }) {
  return (
    listing?.query.bucket === bucket &&
    !listing.query.origin &&
    listing.entries.some((entry) => "key" in entry && entry.key === key)
  );
}

/**
 * Returns the listing from which a file was opened, if any.
 * @param {ObjectName} name
 */
export function recentListingOf(name) {
  return contains(recent, name) ? recent : undefined;
}

/**
 * Returns a listing that has the files after this one and, as far as they are known, those before.
 * @param {ObjectName} name
 * @param {AbortSignal} signal
 */
export async function listAround(name, signal) {
  const query = { bucket: name.bucket, prefix: parentOf(name), owner: "" };
  const known = recentListingOf(name);
  if (!known && (await openPlace(name.bucket, name.key, signal)).share?.kind === "file") {
    // The recipient of a single file may not list its folder.
    return { query, entries: [], isWhole: true, next: null };
  }
  const listing = known ?? arrange(await listFolder(query, "", signal));
  if (listing.isWhole) return listing;
  if (!contains(listing, name)) return arrange(await listFolder(query, name.key, signal));
  const last = listing.entries.at(-1);
  if (!listing.next || !last || pathOf(last) !== name.key) return listing;
  const following = arrange(await listFolder(listing.query, listing.next, signal));
  const entries = [...listing.entries.slice(-LISTING_ROWS_MAX), ...following.entries];
  recent = { ...following, entries };
  return recent;
}
