// What writes and deletions do in each versioning mode of a bucket, in words.

import { count } from "./format.js";

/** @import { Bucket } from "../api/types.js" */

const MODES = {
  native: {
    label: "Native",
    overwrite: "The previous content is kept as an older version.",
    remove: "Deleted files go to the trash with all their versions.",
    removed: "Its versions can be restored while it is in the trash.",
    emptiness: "Files in the trash count.",
  },
  unversioned: {
    label: "Unversioned",
    overwrite: "This folder keeps no versions, so the previous content cannot be restored.",
    remove: "This folder keeps no versions, so a deleted file cannot be restored.",
    removed: "This folder keeps no versions.",
    emptiness: "",
  },
  enabled: {
    label: "S3 versioning",
    overwrite: "The previous content is kept as an older version.",
    remove: "All versions stay, and use space, until you or a lifecycle rule delete them.",
    removed: "Its versions can be restored until they are deleted.",
    emptiness: "Older versions and delete markers count.",
  },
  suspended: {
    label: "S3 versioning suspended",
    overwrite:
      "Versioning is suspended, so content that was written without versioning cannot be restored.",
    remove:
      "Versioning is suspended, so content that was written without versioning cannot be restored. Other versions stay.",
    removed: "Its remaining versions can be restored until they are deleted.",
    emptiness: "Older versions and delete markers count.",
  },
  "": {
    label: "Hidden by the policy",
    overwrite: "The previous content may be lost for good.",
    remove: "Deleted files may be lost for good.",
    removed: "",
    emptiness: "",
  },
};

/** @type {[ms: number, noun: string][]} */
const UNITS = [
  [86_400_000, "day"],
  [3_600_000, "hour"],
  [60_000, "minute"],
];

/**
 * Rounds down, so that a file is never gone sooner than stated.
 * @param {number} ms
 */
export function roundedDown(ms) {
  const [unit, noun] = UNITS.find(([unit]) => ms >= 2 * unit || ms === unit) ?? [1000, "second"];
  return count(Math.floor(ms / unit), noun);
}

/** @param {Bucket} bucket A native one. */
export function trashPeriod({ trash_period_ms }) {
  return trash_period_ms === undefined ? "the grace period" : roundedDown(trash_period_ms);
}

/** @param {Bucket} bucket */
export function modeOf(bucket) {
  const { versioning, keep_versions } = bucket;
  const mode = { ...MODES[versioning] };
  if (versioning === "native") {
    mode.remove += ` They are removed permanently after ${trashPeriod(bucket)}.`;
  }
  if (keep_versions !== 1 || versioning === "unversioned") return mode;
  const overwrite = "This folder keeps one version, so the previous content cannot be restored.";
  return { ...mode, overwrite };
}

/** @param {Bucket} bucket */
export function versionsKept({ versioning, keep_versions, thin_history }) {
  if (versioning === "unversioned") return "Current only";
  if (versioning === "suspended") return "No new ones";
  return keep_versions ?? (thin_history && versioning === "native" ? "Thinned" : "All");
}
