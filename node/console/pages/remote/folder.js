// What the file view shows differently for another cluster's folder.

import { baseName } from "../../lib/format.js";
import { nothing } from "../../lib/lit.js";
import { button, emptyState, pageHeader, userText } from "../../ui/elements.js";
import { followDialog } from "./dialogs.js";
import { catalogWarning, originName, remoteLocation } from "./location.js";

/** @import { RemoteCatalog } from "../../api/types.js" */

/**
 * @param {RemoteCatalog | undefined} catalog
 * @param {string} path `BUCKET/PREFIX`, or empty for the list of buckets.
 * @param {boolean} isFollowed
 */
export function remoteHeader(catalog, path, isFollowed) {
  const title = baseName(path) || (catalog ? originName(catalog) : "Published files");
  const follow =
    catalog && path && !isFollowed
      ? button("Follow", () => followDialog(catalog, path), { style: "primary" })
      : nothing;
  return [
    pageHeader(userText(title), remoteLocation(catalog, path), follow),
    catalogWarning(catalog),
  ];
}

/** @param {RemoteCatalog} catalog */
export function emptyRemoteFolder({ warning }) {
  return warning
    ? emptyState("folder", "No files to show yet", "Shoal keeps checking.")
    : emptyState(
        "folder",
        "Nothing is published here",
        "Files appear once their owner publishes them.",
      );
}
