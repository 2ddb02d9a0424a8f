// The dialog that shows a user's usage and edits their quota.

import { getQuota, setQuota } from "../../api/access.js";
import { bytes, number } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { field, sizeField } from "../../ui/forms.js";
import { toastError } from "../../ui/toast.js";

/** @import { Quota } from "../../api/types.js" */

/** @param {string} name */
export async function quotaDialog(name) {
  const quota = await getQuota(name).catch((error) => {
    toastError(`Cannot load the quota of ${name}`, error);
  });
  if (!quota) return;
  await formDialog({
    title: "User quota",
    action: "Save",
    body: () => quotaFields(quota),
    submit: (value) =>
      setQuota(name, {
        quota_bytes: parseLimit(value("size"), 1024 ** Number(value("power"))),
        quota_buckets: parseLimit(value("buckets"), 1),
      }),
  });
}

/** @param {Quota} quota */
function quotaFields({ user, quota_bytes, quota_buckets, ...used }) {
  const limit = /** @type {const} */ ({ type: "number", optional: true, placeholder: "Unlimited" });
  return html`
    <p>
      <b>${user}</b> stores ${bytes(used.bytes)}: ${bytes(used.object_bytes)} in buckets,
      ${bytes(used.pin_bytes)} in pins and ${bytes(used.part_bytes + used.upload_bytes)} in uploads.
      ${used.history_bytes ? `Another ${bytes(used.history_bytes)} of history does not count.` : ""}
      ${used.counting ? "Existing data is still being counted." : ""}
    </p>
    ${sizeField("Size quota", quota_bytes, limit)}
    ${field("Bucket quota", "buckets", { ...limit, value: quota_buckets, hint: `Owns ${number(used.buckets)} now. 0 allows none.` })}
  `;
}

/**
 * @param {string} text Empty for no limit.
 * @param {number} unit
 */
function parseLimit(text, unit) {
  return text ? Math.ceil(Number(text) * unit) : null;
}
