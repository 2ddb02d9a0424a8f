// Prepares for files and folders to leave their paths.
//
// Publishing and following belong to a path, so they must end when a folder leaves that path.
// Otherwise a later folder of the same name would be public, and a deleted copy would come back.
// A folder that only loses its files stays, so it needs a marker.

import { ApiError } from "../../api/client.js";
import { listFollows, removeFollow } from "../../api/follows.js";
import {
  createFolder,
  getBucket,
  listObjects,
  publishedFolder,
  setBucketPublic,
} from "../../api/objects.js";
import { baseName } from "../../lib/format.js";
import { confirmStep } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { parentOf, pathOf } from "./listing.js";

/** @import { Entry } from "./listing.js" */

/**
 * Asks before it ends a publication or a follow, and throws if the user declines.
 * @param {Entry[]} entries They are about to be moved or deleted.
 * @param {import("../../api/types.js").Bucket} bucket
 * @param {AbortSignal} signal
 * @param {string} [destination] Where they move to, as `BUCKET/PATH`.
 */
export async function vacateFolders(entries, { name }, signal, destination = "") {
  // With an owner filter, part of the folder stays.
  const folders = entries.flatMap((entry) => ("key" in entry || entry.owner ? [] : [entry.prefix]));
  if (folders.length) await endPublishingAndFollowing(name, folders, signal);
  const leaving = new Set(entries.map(pathOf));
  for (const prefix of new Set(entries.map(parentOf))) {
    if (!prefix || leaving.has(prefix) || destination.startsWith(`${name}/${prefix}`)) continue;
    try {
      if (await holdsOnly(name, prefix, leaving, signal)) {
        await createFolder({ bucket: name, key: prefix });
      }
    } catch (error) {
      // A full quota or a policy can refuse the marker, which must not prevent a deletion.
      if (!(error instanceof ApiError)) throw error;
    }
  }
}

/**
 * Whether a folder has no marker, and no file or subfolder besides `paths`.
 * @param {string} bucket
 * @param {string} prefix
 * @param {Set<string>} paths
 * @param {AbortSignal} signal
 */
async function holdsOnly(bucket, prefix, paths, signal) {
  /** @type {string | null} */
  let after = null;
  do {
    const query = { prefix, delimiter: "/", limit: paths.size + 1 };
    /** @type {import("../../api/types.js").Listing} */
    const { prefixes, objects, next } = await listObjects(bucket, { ...query, after }, signal);
    const found = [...prefixes, ...objects.map(({ key }) => key)];
    if (found.some((path) => !paths.has(path))) return false;
    after = next;
  } while (after);
  return true;
}

/**
 * @param {string} name The bucket.
 * @param {string[]} folders
 * @param {AbortSignal} signal
 */
async function endPublishingAndFollowing(name, folders, signal) {
  /** @param {string} path */
  const isLeaving = (path) => folders.some((prefix) => path.startsWith(`${name}/${prefix}`));
  const [bucket, { follows }] = await Promise.all([getBucket(name, signal), listFollows(signal)]);
  const followed = follows.filter(({ to }) => isLeaving(to));
  const managed = bucket.access === "manage" ? (bucket.public_folders ?? []) : [];
  const published = managed.filter(
    (prefix) => isLeaving(`${name}/${prefix}`) && publishedFolder(bucket, prefix) === prefix,
  );
  const effects = [
    ...published.map((prefix) => `Shoal will stop publishing ${baseName(prefix)}.`),
    ...followed.map(({ to }) => `Shoal will stop keeping ${baseName(to)} up to date.`),
  ];
  if (!effects.length) return;
  const title = published.length ? "Stop publishing" : "Stop following";
  await confirmStep(title, "Stop and continue", userText(effects.join(" ")));
  for (const prefix of published) await setBucketPublic(name, false, prefix);
  for (const follow of followed) await removeFollow(follow);
}
