// Loads and sorts the entries of a folder. A peer lists only by key, so sorting needs all of them.

import { LISTING_ROWS_MAX, fileDate, isFolderMarker, listObjects } from "../../api/objects.js";
import { openPlace } from "../../api/places.js";
import { sessionEvents } from "../../api/session.js";
import { folderLink, objectLink, pathLink } from "../../lib/routes.js";
import { preferences } from "./preferences.js";
import { compareKeys, storedSpellings } from "./spellings.js";

/** @import { ObjectName, RemoteCatalog, StoredObject } from "../../api/types.js" */
/** @import { Order } from "./preferences.js" */

/**
 * The files below a prefix. With an owner filter, only that owner's files are part of it.
 * `origin` is the id of the cluster that published them, unless that is this one.
 * @typedef {{ origin?: string, bucket: string, prefix: string, owner: string }} Folder
 */
/** @typedef {Folder | StoredObject} Entry */
/** @typedef {Folder & { name: string }} FolderQuery `name` is the start of the names to list. */

/**
 * @typedef {object} FolderListing
 * @property {FolderQuery} query
 * @property {Entry[]} entries
 * @property {boolean} isWhole If not, the folder is too large to sort, and this is a part of it.
 * @property {string | null} next Where the following part starts.
 * @property {RemoteCatalog} [catalog]
 */

export const SORTED_ENTRIES_MAX = 10 * LISTING_ROWS_MAX;

/** Compares as people do: without regard to case, and with 2 before 10. */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;

/**
 * The listing that was loaded last. A file's page steps through it.
 * @type {FolderListing | undefined}
 */
let recent;
sessionEvents.addEventListener("change", () => (recent = undefined));

/** @param {Entry} entry */
export function pathOf(entry) {
  return "key" in entry ? entry.key : entry.prefix;
}

/**
 * An entry's link, which also identifies it.
 * @param {Entry} entry
 */
export function entryLink(entry) {
  if ("key" in entry) return objectLink(entry);
  const { origin, bucket, prefix, owner } = entry;
  if (origin) return pathLink(bucket ? `${bucket}/${prefix}` : prefix, origin);
  return folderLink(bucket, prefix, owner);
}

/**
 * The prefix of the folder that holds an entry.
 * @param {Entry | ObjectName} entry
 */
export function parentOf(entry) {
  const path = "key" in entry ? entry.key : entry.prefix.slice(0, -1);
  return path.slice(0, path.lastIndexOf("/") + 1);
}

/**
 * An entry's name within its folder. A folder's name ends with a slash.
 * @param {Entry} entry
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

/**
 * @param {FolderQuery} query
 * @param {string} after
 * @param {AbortSignal} signal
 * @returns {Promise<FolderListing>}
 */
async function listPart(query, after, signal) {
  const { origin, bucket, owner } = query;
  let catalog;
  /** @type {Entry[]} */
  const entries = [];
  for (const prefix of await storedSpellings(query, signal)) {
    const start = after.startsWith(prefix) ? after : "";
    if (!start && compareKeys(prefix, after) < 0) continue;
    const page = await listObjects(
      bucket,
      {
        origin,
        prefix,
        delimiter: "/",
        owner,
        after: start,
        limit: LISTING_ROWS_MAX,
        metadata: true,
      },
      signal,
    );
    const { prefixes, objects, next } = page;
    catalog = page.catalog;
    entries.push(...prefixes.map((prefix) => ({ origin, bucket, prefix, owner })));
    entries.push(...objects.filter((object) => !isFolderMarker(object)));
    if (next) return { query, entries, isWhole: false, next, catalog };
  }
  return { query, entries, isWhole: false, next: null, catalog };
}

/**
 * Returns a whole folder in the preferred order or, if it is too large, the part after `after`.
 * @param {FolderQuery} query
 * @param {string} after
 * @param {AbortSignal} signal
 */
export async function listFolder(query, after, signal) {
  const { order } = preferences;
  const first = await listPart(query, after, signal);
  // The order of keys is close enough to that of names, so large folders open with one request.
  const partsMax = after || order === "name" ? 1 : SORTED_ENTRIES_MAX / LISTING_ROWS_MAX;
  let { entries, next } = first;
  for (let parts = 1; next && parts < partsMax; parts += 1) {
    const part = await listPart(query, next, signal);
    entries = entries.concat(part.entries);
    next = part.next;
  }
  signal.throwIfAborted();
  recent =
    after || next ? first : { ...first, entries: sorted(entries, order), isWhole: true, next };
  return recent;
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
  const query = { bucket: name.bucket, prefix: parentOf(name), name: "", owner: "" };
  const known = recentListingOf(name);
  if (!known && (await openPlace(name.bucket, name.key, signal)).share?.kind === "file") {
    // The recipient of a single file may not list its folder.
    return { query, entries: [], isWhole: true, next: null };
  }
  const listing = known ?? (await listFolder(query, "", signal));
  if (listing.isWhole) return listing;
  if (!contains(listing, name)) return listFolder(query, name.key, signal);
  const last = listing.entries.at(-1);
  if (!listing.next || !last || pathOf(last) !== name.key) return listing;
  const following = await listPart(listing.query, listing.next, signal);
  const entries = [...listing.entries.slice(-LISTING_ROWS_MAX), ...following.entries];
  recent = { ...following, entries };
  return recent;
}
