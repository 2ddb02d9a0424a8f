// What writes and deletions do in each versioning mode of a bucket, in words.

/** @import { Bucket } from "../api/types.js" */

const MODES = {
  native: {
    label: "Native",
    overwrite: "The previous content is kept as an older version.",
    remove: "All versions are removed permanently after the cluster's grace period.",
    removed: "Its versions can be restored until the grace period ends.",
    emptiness: "Deleted files count until their grace period ends.",
  },
  unversioned: {
    label: "Unversioned",
    overwrite: "This bucket keeps no versions, so the previous content cannot be restored.",
    remove: "This bucket keeps no versions, so a deleted file cannot be restored.",
    removed: "This bucket keeps no versions.",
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
};

/** @param {Bucket} bucket */
export function modeOf({ versioning, keep_versions }) {
  const mode = MODES[versioning];
  if (keep_versions !== 1 || versioning === "unversioned") return mode;
  const overwrite = "This bucket keeps one version, so the previous content cannot be restored.";
  return { ...mode, overwrite };
}

/** @param {Bucket} bucket */
export function versionsKept({ versioning, keep_versions }) {
  if (versioning === "unversioned") return "Current only";
  if (versioning === "suspended") return "No new ones";
  return keep_versions ?? "All";
}
