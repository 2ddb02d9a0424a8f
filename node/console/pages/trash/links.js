// The ways from a folder to its trash and its earlier states.

import { canWrite } from "../../api/session.js";
import { nothing } from "../../lib/lit.js";
import { withQuery } from "../../lib/routes.js";
import { button } from "../../ui/elements.js";
import { activityDialog } from "./activity.js";
import { rewindDialog } from "./rewind.js";

/** @import { Bucket } from "../../api/types.js" */

/** @param {string} bucket */
export function trashLink(bucket, prefix = "") {
  return withQuery("#/trash", { bucket, prefix });
}

/**
 * Whether there are deleted files and earlier versions to open. A read-only share has neither.
 * @param {Bucket} bucket
 */
export function showsHistory(bucket) {
  return bucket.versioning !== "unversioned" && (!bucket.share || canWrite(bucket));
}

/** @param {Bucket} bucket */
function canRewind(bucket) {
  return canWrite(bucket) && !bucket.share && ["native", "enabled"].includes(bucket.versioning);
}

/**
 * @param {Bucket} bucket
 * @param {string} prefix
 * @param {() => unknown} reload
 */
export function rewindButton(bucket, prefix, reload) {
  if (!canRewind(bucket)) return nothing;
  return button("Restore to a time", () => rewindDialog(bucket, prefix).then(reload), {
    style: "small",
  });
}

/**
 * @param {Bucket} bucket
 * @param {string} prefix
 * @param {() => unknown} reload
 * @returns {(import("../../ui/menu.js").Action | false)[]}
 */
export function folderHistoryActions(bucket, prefix, reload) {
  const open = () => location.assign(trashLink(bucket.name, prefix));
  const rewind = () => rewindDialog(bucket, prefix).then(reload);
  const activity = () => activityDialog(bucket.name, prefix, canRewind(bucket)).then(reload);
  return [
    showsHistory(bucket) && { label: "Activity", icon: "list", run: activity },
    showsHistory(bucket) && { label: "Deleted files", icon: "trash", run: open },
    canRewind(bucket) && { label: "Restore to a time", icon: "restore", run: rewind },
  ];
}
