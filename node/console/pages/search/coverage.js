// Explains which documents a search did not look inside, and offers to include them.

import { isTechnical } from "../../api/session.js";
import { count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { bucketLink, withQuery } from "../../lib/routes.js";
import { button, userText } from "../../ui/elements.js";

/** @import { Bucket, Coverage, SearchedCluster } from "../../api/types.js" */

const BUCKET_LINKS_MAX = 8;

/** @param {Coverage | undefined} coverage */
export function isReading(coverage) {
  return Boolean(coverage?.pending || coverage?.building);
}

/** @param {Coverage | undefined} coverage */
export function pendingNote(coverage) {
  if (!isReading(coverage)) return nothing;
  const files = coverage?.pending ? count(coverage.pending, "file") : "your files";
  return html`<p class="coverage muted">
    Shoal is still reading ${files}, so some results may be missing.
  </p>`;
}

/** @param {{ bucket?: string, homes?: string }} scope */
export function unreadableLink(scope) {
  return html`<a href=${withQuery("#/unreadable", scope)}>Show unreadable files</a>`;
}

/**
 * @param {Coverage | undefined} coverage
 * @param {string} homes
 */
export function skippedNote(coverage, homes) {
  if (!coverage?.skipped) return nothing;
  return html`<p class="coverage muted">
    Shoal could read no text from ${count(coverage.skipped, "file")}. That is usual for photos and
    videos. ${unreadableLink({ homes })}
  </p>`;
}

/** @param {Coverage | undefined} coverage */
export function truncatedNote(coverage) {
  if (!coverage?.truncated) return nothing;
  return html`<p class="coverage muted">
    Shoal searched only part of the text of ${count(coverage.truncated, "file")}.
  </p>`;
}

/**
 * @param {Coverage | undefined} coverage
 * @param {Bucket[]} buckets
 */
export function unindexedNote(coverage, buckets) {
  if (!coverage?.unindexed_buckets) return nothing;
  if (!isTechnical()) {
    return html`<p class="coverage muted">
      In some folders, only names and tags were searched, because search inside documents is off.
    </p>`;
  }
  const where = coverage.indexed_buckets
    ? ` in ${count(coverage.unindexed_buckets, "bucket")}`
    : "";
  const managed = buckets.filter((bucket) => bucket.access === "manage" && !bucket.index_contents);
  const links = managed
    .slice(0, BUCKET_LINKS_MAX)
    .map(({ name }, index) => [index ? ", " : "", html`<a href=${bucketLink(name)}>${name}</a>`]);
  if (managed.length > links.length) {
    links.push([" or ", html`<a href="#/buckets">another bucket</a>`]);
  }
  return html`<p class="coverage muted">
    Only names and tags were searched${where}, because search inside documents is off.
    ${links.length ? html`Turn it on for ${links}.` : "A bucket's owner can turn it on."}
  </p>`;
}

/**
 * @param {Coverage | undefined} coverage
 * @param {boolean} hasAsked Whether this search was already sent to other clusters.
 * @param {() => unknown} ask
 */
export function otherClustersNote(coverage, hasAsked, ask) {
  if (!coverage?.unasked_clusters) return nothing;
  const clusters = count(coverage.unasked_clusters, "other cluster");
  return html`<div class="coverage offer">
    <p class="grow muted">
      The text of files in ${clusters} ${hasAsked ? "could not be" : "was not"} searched. Asking
      sends your search words to other clusters, whose owners can see them.
    </p>
    ${button(hasAsked ? "Ask again" : "Ask other clusters", ask, { style: "small" })}
  </div>`;
}

/**
 * @param {SearchedCluster[]} clusters
 * @param {() => unknown} ask
 */
export function skippedCatalogsNote(clusters, ask) {
  const skipped = clusters.filter(({ state }) => state === "too_large");
  if (!skipped.length) return nothing;
  const names = skipped.map(({ name }, index) => [
    index ? ", " : "",
    userText(name || "(no name)"),
  ]);
  return html`<div class="coverage offer">
    <p class="grow muted">
      These clusters publish too much to be searched here: ${names}. Asking sends your search words
      to them, and their owners can see the words.
    </p>
    ${button("Ask these clusters", ask, { style: "small" })}
  </div>`;
}
