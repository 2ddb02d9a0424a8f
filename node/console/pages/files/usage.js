// The space that a bucket uses, and what its quota and its owner's quota leave.

import { bytes, exactBytes } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { usageBar } from "../../ui/elements.js";

/**
 * @param {import("../../api/types.js").Bucket} bucket
 * @param {import("../../api/types.js").Quota} [owner]
 */
export function spaceUsed(bucket, owner) {
  const counted = bucket.counted_bytes ?? bucket.bytes;
  let [used, limit] = [counted, bucket.quota_bytes ?? Infinity];
  if (owner && owner.quota_bytes !== null && owner.quota_bytes - owner.bytes < limit - used) {
    [used, limit] = [owner.bytes, owner.quota_bytes];
  }
  const hasLimit = limit < Infinity;
  const history = bucket.bytes - counted;
  const text = [
    hasLimit ? `${bytes(used)} of ${exactBytes(limit)} used` : `${bytes(used)} used`,
    history > 0 ? `, plus ${bytes(history)} of old versions and trash` : "",
  ];
  return html`<span>${text}${hasLimit ? usageBar("Space used", used, limit) : nothing}</span>`;
}
