// How long a bucket keeps deleted files and old versions.

import { updateBucket } from "../../api/objects.js";
import { DAY_MS } from "../../api/trash.js";
import { bytes } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { trashPeriod } from "../../lib/modes.js";
import { formDialog } from "../../ui/dialog.js";
import { button, card, facts } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { trashLink } from "./links.js";

/** @import { Bucket } from "../../api/types.js" */

/**
 * @param {Bucket} bucket
 * @param {() => unknown} reload
 */
export function trashCard(bucket, reload) {
  if (bucket.versioning !== "native") return nothing;
  const source = bucket.keep_deleted_ms ? "" : ", which is the cluster's grace period";
  return card("Trash", facts({ "Deleted files": `Kept for ${trashPeriod(bucket)}${source}.` }), [
    button("Open trash", () => location.assign(trashLink(bucket.name)), { style: "small" }),
    bucket.access === "manage"
      ? button("Change period", () => periodDialog(bucket).then(reload), { style: "small" })
      : nothing,
  ]);
}

/** @param {Bucket} bucket */
function periodDialog({ name, keep_deleted_ms }) {
  return formDialog({
    title: "Trash period",
    action: "Save",
    body: () =>
      html`${field("Days to keep deleted files", "days", {
          type: "number",
          step: "any",
          optional: true,
          placeholder: "The cluster's grace period",
          value: keep_deleted_ms && keep_deleted_ms / DAY_MS,
        })}
        <p class="muted">
          A longer period also protects the files that are already in the trash. They count against
          quotas until they are removed, unless history is thinned.
        </p>`,
    submit(value) {
      const period = Math.round(Number(value("days")) * DAY_MS);
      if (value("days") && !period) {
        throw new Error("The period must be greater than zero. Leave it empty for the default.");
      }
      return updateBucket(name, { keep_deleted_ms: period });
    },
  });
}

/**
 * @param {Bucket} bucket
 * @param {() => unknown} reload
 */
export function historyCard(bucket, reload) {
  if (bucket.versioning === "unversioned") return nothing;
  const { name, thin_history, counted_bytes = bucket.bytes } = bucket;
  const action = thin_history ? "Stop thinning" : "Thin history";
  const effect = thin_history
    ? "Old versions and deleted files will count against the quota again, which may stop uploads."
    : "Old versions and deleted files will no longer count against the quota. When they take too much space, or a file has over 100 versions, Shoal permanently removes some old versions. It keeps the previous one, and those of an hour, a day and a week ago.";
  const toggle = () =>
    formDialog({
      title: "History",
      action,
      body: () => html`<p>${effect}</p>`,
      submit: () => updateBucket(name, { thin_history: !thin_history }),
    }).then(reload);
  const state = thin_history
    ? `${bytes(bucket.bytes - counted_bytes)}, outside the quota.`
    : "Counts against the quota.";
  return card(
    "History",
    facts({ "Earlier content": state }),
    bucket.access === "manage" ? button(action, toggle, { style: "small" }) : nothing,
  );
}
