// Badges that say who can read a bucket or a version, and what protects it.

import { isPublishedAt } from "../../api/objects.js";
import { isTechnical } from "../../api/session.js";
import { count } from "../../lib/format.js";
import { nothing } from "../../lib/lit.js";
import { publishedLabel } from "../../ui/audience.js";
import { badge } from "../../ui/elements.js";

/** @import { Bucket, StoredObject } from "../../api/types.js" */

/** @param {Bucket} bucket */
export function isBucketPublic(bucket) {
  return bucket.public || bucket.public_read;
}

/** @param {Bucket} bucket */
export function bucketBadges(bucket) {
  const label = isTechnical() ? "Public bucket" : "Public folder";
  const published = bucket.scanning ? "Public, updating the catalog" : label;
  return [
    bucket.public ? badge(publishedLabel(published), "info") : nothing,
    bucket.public_read ? badge("Public listing (S3)", "info") : nothing,
    bucket.public_access ? badge("Public access (S3)", "info") : nothing,
    bucket.website ? badge("Website") : nothing,
  ];
}

/**
 * A bucket that is published as a whole has its own badge.
 * @param {Bucket} bucket
 * @param {string} prefix
 */
export function folderBadge(bucket, prefix) {
  if (bucket.public || !isPublishedAt(bucket, prefix)) return nothing;
  return badge(publishedLabel("Public folder"), "info");
}

/** @param {Bucket} bucket */
export function ruleBadges({ object_lock, active_lifecycle_rules: rules }) {
  return [
    object_lock ? badge("Object lock") : nothing,
    rules ? badge(count(rules, "lifecycle rule"), "warn") : nothing,
  ];
}

/**
 * Whether a retention period is in force, by this browser's clock.
 * @param {StoredObject} object
 */
export function isRetained({ retention }) {
  // A date that cannot be parsed lies too far ahead.
  return retention !== undefined && !(Date.parse(retention.until) <= Date.now());
}

/** @param {StoredObject} object */
export function objectBadges(object) {
  // An older version keeps its `public` field, but is no longer served.
  const isPublished = (object.public && object.current) || object.public_bucket;
  return [
    isPublished ? badge(publishedLabel(), "info") : nothing,
    object.public_read ? badge("Public (S3)", "info") : nothing,
    object.public_policy ? badge("Public by policy", "info") : nothing,
    object.customer_key ? badge("Customer key") : nothing,
    object.public_cid && !isPublished
      ? badge(isTechnical() ? "Public by CID" : "A copy is public", "info")
      : nothing,
    isRetained(object) ? badge("Retained", "warn") : nothing,
    object.legal_hold ? badge("Legal hold", "warn") : nothing,
  ];
}
