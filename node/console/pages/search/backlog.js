// How many files are searchable by their text, and how many are still waiting.

import { getIndexing } from "../../api/contents.js";
import { isMissingIndex } from "../../api/search.js";
import { count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { every } from "../../lib/view.js";
import { facts, loaded } from "../../ui/elements.js";
import { unreadableLink } from "./coverage.js";

export const BACKLOG_POLL_MS = 3000;

/**
 * Returns a view of the backlog of one bucket or of all. It polls only while `isWanted` holds.
 * @param {AbortSignal} signal
 * @param {() => unknown} isWanted
 * @param {string} [bucket]
 */
export function createBacklog(signal, isWanted, bucket) {
  /** @type {Resource<import("../../api/types.js").Indexing> | undefined} */
  let counts;
  every(BACKLOG_POLL_MS, signal, () => {
    if (isWanted() && !isMissingIndex(counts?.error)) counts?.poll();
  });
  return () => {
    if (!isWanted()) {
      counts = undefined;
      return nothing;
    }
    counts ??= new Resource(signal, (signal) => getIndexing(signal, bucket));
    return isMissingIndex(counts.error)
      ? html`<p class="padded muted">To see the progress, use a machine that stores files.</p>`
      : loaded(counts, "the progress", (counts) => backlogFacts(counts, bucket));
  };
}

/**
 * @param {import("../../api/types.js").Indexing} counts
 * @param {string} [bucket]
 */
function backlogFacts({ indexed, pending, skipped, building }, bucket) {
  const done = indexed + skipped;
  const bar = html`<progress
    aria-label="Files read"
    max=${done + pending}
    value=${done}
  ></progress>`;
  return facts({
    Searchable: count(indexed, "file"),
    "Waiting to be read": [
      count(pending, "file"),
      building ? ", and still looking for more" : "",
      pending ? bar : nothing,
    ],
    Skipped: [
      count(skipped, "file"),
      skipped ? html`<div>${unreadableLink({ bucket })}</div>` : nothing,
    ],
  });
}
