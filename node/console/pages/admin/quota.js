// The card on a person's page that shows their usage and edits their quota.

import { getQuota, setQuota } from "../../api/access.js";
import { bytes, exactBytes, number, parseSize } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { card, loaded, usageBar } from "../../ui/elements.js";
import { field, sizeField, submitted } from "../../ui/forms.js";
import { toast, toastError } from "../../ui/toast.js";

/** @import { Quota } from "../../api/types.js" */

const LIMIT = { optional: true, placeholder: "Unlimited" };

/**
 * @param {string} name
 * @param {AbortSignal} signal
 */
export function quotaCard(name, signal) {
  const quota = new Resource(signal, () => getQuota(name));

  /** @param {Event} event */
  async function save(event) {
    const value = submitted(event);
    try {
      await setQuota(name, {
        quota_bytes: parseSize(value("size")),
        quota_buckets: value("buckets") ? Number(value("buckets")) : null,
      });
      await quota.reload();
      toast("Quota saved");
    } catch (error) {
      toastError("Cannot save the quota", error);
    }
  }

  /** @param {Quota} current */
  const form = (current) =>
    html`<form class="quota stack padded" @submit=${save}>
      ${usage(current)}
      <div class="field-row even">
        ${sizeField("Quota", current.quota_bytes, LIMIT)}
        ${field("Bucket limit", "buckets", { ...LIMIT, type: "number", value: current.quota_buckets, hint: `Owns ${number(current.buckets)} now. 0 allows none.` })}
      </div>
      <div class="actions"><button>Save</button></div>
    </form>`;

  return () => card("Storage", loaded(quota, "the quota", form));
}

/** @param {Quota} quota */
function usage({ quota_bytes: limit, ...used }) {
  return html`<div>
    <strong>${bytes(used.bytes)}${limit === null ? "" : ` of ${exactBytes(limit)}`} used</strong>
    ${limit === null ? nothing : usageBar("Space used", used.bytes, limit)}
    <p class="muted">
      ${bytes(used.object_bytes)} in files, ${bytes(used.pin_bytes)} in pins and
      ${bytes(used.part_bytes + used.upload_bytes)} in uploads.
      ${used.history_bytes ? `Another ${bytes(used.history_bytes)} of history does not count.` : ""}
      ${used.counting ? "Existing data is still being counted." : ""}
    </p>
  </div>`;
}
