// Says who can read what this cluster publishes, and has the first publication choose that.

import { getOptions, setOptions } from "../api/cluster.js";
import { isAdmin } from "../api/session.js";
import { html, nothing } from "../lib/lit.js";
import { Resource } from "../lib/resource.js";
import { formDialog } from "./dialog.js";
import { notice } from "./elements.js";

/** @import { Audience, ClusterOptions } from "../api/types.js" */

const AGE_MS_MAX = 5000;
const ASK_ADMINISTRATOR =
  "Ask an administrator to choose whether published files are for friends or for everyone.";

/** @type {Resource<ClusterOptions> | undefined} */
let latest;
let requestedAt = 0;

/** Loads the audience again, and redraws. */
export function refreshAudience() {
  requestedAt = performance.now();
  if (latest) return latest.reload();
  latest = new Resource(new AbortController().signal, getOptions);
}

/** @param {ClusterOptions | undefined} options */
function audienceOf(options) {
  return options?.audience_pending ? "pending" : options?.audience;
}

/** For views. The audience is loaded on demand, because most pages show nothing that is published. */
export function currentAudience() {
  const isOld = performance.now() - requestedAt > AGE_MS_MAX;
  if (!latest || (isOld && !latest.loading)) void refreshAudience();
  return latest?.error ? undefined : audienceOf(latest?.value);
}

/** @param {Audience} audience */
export async function chooseAudience(audience) {
  await setOptions({ audience }).finally(refreshAudience);
}

/**
 * An unknown audience counts as everyone, so that a file never looks more private than it is.
 * @param {{ website: boolean }} [bucket] A website shows its published files to anyone.
 */
export function isFriendsOnly(bucket) {
  return !bucket?.website && currentAudience() === "friends";
}

/**
 * Returns the readers of a published file, as the subject of a sentence.
 * @param {{ website: boolean }} [bucket]
 */
export function readers(bucket) {
  if (!bucket?.website && currentAudience() === "pending") return "The chosen audience";
  return isFriendsOnly(bucket) ? "Your friends" : "Anyone who can reach this cluster";
}

/** Returns the badge text of something that is published. */
export function publishedLabel(forEveryone = "Public") {
  return isFriendsOnly() ? "Published to friends" : forEveryone;
}

/** Asks for the audience, unless it is chosen. `settleAudience` reads the answer. */
export function audienceField() {
  if (currentAudience() !== "pending") return nothing;
  if (!isAdmin()) return notice("warn", ASK_ADMINISTRATOR);
  return html`<div class="field">
    <label for="field-audience">Audience</label>
    <select id="field-audience" name="audience" required aria-describedby="field-audience-hint">
      <option value="">Choose…</option>
      <option value="friends">Only friends</option>
      <option value="everyone">Everyone, including strangers</option>
    </select>
    <small id="field-audience-hint">This applies to all that anyone here publishes.</small>
  </div>`;
}

/**
 * Call this before publishing. Throws unless the audience is the one that the dialog showed.
 * @param {(name: string) => string} value
 * @param {AbortSignal} signal
 */
export async function settleAudience(value, signal) {
  const shown = currentAudience() ?? "everyone";
  if (audienceOf(await getOptions(signal)) !== shown) {
    await refreshAudience();
    throw new Error("The audience of published files has changed. Check it, and try again.");
  }
  if (shown !== "pending") return;
  if (!isAdmin()) throw new Error("Nothing was published.");
  await chooseAudience(value("audience") === "everyone" ? "everyone" : "friends");
}

/** @param {import("./dialog.js").FormDialog} options A dialog whose `submit` publishes. */
export function publishingDialog({ body, submit, ...options }) {
  void refreshAudience();
  return formDialog({
    ...options,
    isLoading: () => Boolean(latest?.loading && !latest.value),
    body: () => [body(), audienceField()],
    async submit(value, signal) {
      await settleAudience(value, signal);
      await submit?.(value, signal);
    },
  });
}
