// Marks the files and folders of a bucket that are shared with people or by link.

import { listGiven } from "../../api/people.js";
import { listAllShares } from "../../api/shares.js";
import { nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { badge } from "../../ui/elements.js";

/**
 * @param {string} bucket
 * @param {AbortSignal} signal
 */
export function shareMarks(bucket, signal) {
  const marks = new Resource(signal, async (signal) => {
    const [people, links] = await Promise.all([
      listGiven({ bucket }, signal),
      listAllShares({ bucket }, signal),
    ]);
    return [
      { label: "Shared", shares: people },
      { label: "Shared by link", shares: links.filter(({ upload }) => !upload) },
      { label: "Receives files", shares: links.filter(({ upload }) => upload) },
    ];
  });
  /** @param {(key: string) => boolean} matches */
  const badges = (matches) =>
    marks.value?.map(({ label, shares }) =>
      shares.some(({ key, state }) => state === "active" && matches(key))
        ? badge(label, "info")
        : nothing,
    );
  return {
    reload: marks.reload,
    /** @param {string} path */
    ofEntry: (path) => badges((key) => key === path),
    /** @param {string} prefix The shares of the folders above it count too. */
    ofOpenFolder: (prefix) =>
      marks.error
        ? badge("Cannot check what is shared", "warn")
        : badges((key) => (!key || key.endsWith("/")) && prefix.startsWith(key)),
  };
}
