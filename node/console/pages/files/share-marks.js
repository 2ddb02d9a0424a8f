// Marks the files and folders of a bucket that are shared with people or by link.

import { listGiven } from "../../api/people.js";
import { foldersTo } from "../../api/places.js";
import { listAllShares } from "../../api/shares.js";
import { nothing } from "../../lib/lit.js";
import { SecondaryResource } from "../../lib/resource.js";
import { badge } from "../../ui/elements.js";

/**
 * @param {string} bucket
 * @param {AbortSignal} signal
 */
export function shareMarks(bucket, signal) {
  const marks = new SecondaryResource(signal, async (signal) => {
    const [people, links] = await Promise.all([
      listGiven({ bucket }, signal),
      listAllShares({ bucket }, signal),
    ]);
    return [
      { label: "Shared", shares: people },
      { label: "Shared by link", shares: links.filter(({ upload }) => !upload) },
      { label: "Receives files", shares: links.filter(({ upload }) => upload) },
    ].map(({ label, shares }) => ({
      label,
      keys: new Set(shares.flatMap(({ key, state }) => (state === "active" ? [key] : []))),
    }));
  });
  /** @param {string[]} paths */
  const badges = (paths) =>
    marks.value?.map(({ label, keys }) =>
      paths.some((path) => keys.has(path)) ? badge(label, "info") : nothing,
    );
  return {
    reload: marks.reload,
    /** Returns the paths that are shared now, or undefined if that cannot be checked. */
    async paths() {
      await marks.reload();
      return marks.error ? undefined : marks.value?.flatMap(({ keys }) => [...keys]);
    },
    /** @param {string} path */
    ofEntry: (path) => badges([path]),
    /** @param {string} prefix The shares of the folders above it count too. */
    ofOpenFolder: (prefix) =>
      marks.error
        ? badge("Cannot check what is shared", "warn")
        : badges(foldersTo(bucket, prefix).map((folder) => folder.prefix)),
  };
}
