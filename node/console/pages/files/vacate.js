// Publishing and following belong to a path, so they must end when a folder leaves that path.
// Otherwise a later folder of the same name would be public, and a deleted copy would come back.

import { listFollows, removeFollow } from "../../api/follows.js";
import { getBucket, publishedFolder, setBucketPublic, walkObjects } from "../../api/objects.js";
import { baseName } from "../../lib/format.js";
import { confirmStep } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";

/**
 * Asks first, and throws if the user declines.
 * @param {import("./listing.js").Entry[]} entries They are about to be moved or deleted.
 * @param {import("../../api/types.js").Bucket} bucket
 * @param {AbortSignal} signal
 * @param {string} [destination] Where they move to, as `BUCKET/PREFIX`.
 */
export async function vacateFolders(entries, { name }, signal, destination = "") {
  // With an owner filter, part of the folder stays.
  const folders = entries.flatMap((entry) => ("key" in entry || entry.owner ? [] : [entry.prefix]));
  const keys = new Set(entries.flatMap((entry) => ("key" in entry ? [entry.key] : [])));
  const paths = [...folders, ...keys];
  if (!paths.some((path) => path.includes("/"))) return;
  /** @param {string} path */
  const isLeaving = (path) => folders.some((prefix) => path.startsWith(`${name}/${prefix}`));
  const [bucket, { follows }] = await Promise.all([getBucket(name, signal), listFollows(signal)]);
  const followed = follows.filter(({ to }) => isLeaving(to));
  const managed = bucket.access === "manage" ? (bucket.public_folders ?? []) : [];
  const published = managed.filter(
    (prefix) => isLeaving(`${name}/${prefix}`) && publishedFolder(bucket, prefix) === prefix,
  );
  /** @param {string} prefix */
  async function losesLastFile(prefix) {
    const path = `${name}/${prefix}`;
    if (isLeaving(path) || destination.startsWith(path)) return false;
    if (!paths.some((selected) => selected.startsWith(prefix))) return false;
    for await (const { key } of walkObjects(name, { prefix }, signal)) {
      if (!keys.has(key) && !isLeaving(`${name}/${key}`)) return false;
    }
    return true;
  }
  // The cluster ends these publications itself.
  const emptied = [];
  for (const prefix of bucket.public_folders ?? []) {
    if (await losesLastFile(prefix)) emptied.push(prefix);
  }
  const effects = [
    ...published.map((prefix) => `Shoal will stop publishing ${baseName(prefix)}.`),
    ...emptied.map((prefix) => `${baseName(prefix)} will be empty, which ends its publication.`),
    ...followed.map(({ to }) => `Shoal will stop keeping ${baseName(to)} up to date.`),
  ];
  if (!effects.length) return;
  const title = published.length || emptied.length ? "Stop publishing" : "Stop following";
  await confirmStep(title, "Stop and continue", userText(effects.join(" ")));
  for (const prefix of published) await setBucketPublic(name, false, prefix);
  for (const follow of followed) await removeFollow(follow);
}
