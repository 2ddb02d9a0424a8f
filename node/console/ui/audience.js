// Says who can read what this cluster publishes.

import { listFriends } from "../api/friends.js";
import { Resource } from "../lib/resource.js";

const AGE_MS_MAX = 5000;

/** @type {Resource<import("../api/types.js").Friends> | undefined} */
let latest;
let requestedAt = 0;

/** Loads the audience again, and redraws. */
export function refreshAudience() {
  requestedAt = performance.now();
  if (latest) void latest.reload();
  else latest = new Resource(new AbortController().signal, listFriends);
}

/**
 * For views. The audience is loaded on demand, because most pages show nothing that is published.
 * An unknown audience counts as everyone, so that a file never looks more private than it is.
 * @param {{ website: boolean }} [bucket] A website shows its published files to anyone.
 */
export function isFriendsOnly(bucket) {
  if (bucket?.website) return false;
  const isOld = performance.now() - requestedAt > AGE_MS_MAX;
  if (!latest || (isOld && !latest.loading)) refreshAudience();
  return !latest?.error && latest?.value?.audience === "friends";
}

/**
 * Returns the readers of a published file, as the subject of a sentence.
 * @param {{ website: boolean }} [bucket]
 */
export function readers(bucket) {
  return isFriendsOnly(bucket) ? "Your friends" : "Anyone who can reach this cluster";
}

/** Returns the badge text of something that is published. */
export function publishedLabel(forEveryone = "Public") {
  return isFriendsOnly() ? "Published to friends" : forEveryone;
}
