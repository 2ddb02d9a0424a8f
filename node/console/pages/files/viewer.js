// Presents stored files to the photo grid and the viewer.

import { apiUrl, isAddressable } from "../../api/client.js";
import { fileDate, isDownloadable, objectUrl } from "../../api/objects.js";
import { isPlainClick } from "../../gallery/grid.js";
import { listCursor, openViewer } from "../../gallery/viewer.js";
import { baseName, date } from "../../lib/format.js";
import { objectLink } from "../../lib/routes.js";
import { download } from "../../ui/download.js";
import { IMAGE_BYTES_MAX, mediaSources, previewType } from "./media.js";

/** @import { MediaFile, MediaSources, Slide } from "../../gallery/types.js" */
/** @import { Entry } from "./listing.js" */
/** @typedef {MediaFile & { origin?: string, bucket: string, cid: string | null, version?: string }} StoredMedia */

/** @param {MediaFile} object */
export function isViewable(object) {
  return /^(image|video)\//.test(previewType(object)) && object.size > 0 && isDownloadable(object);
}

/**
 * @param {StoredMedia} file
 * @returns {MediaSources}
 */
export function sourcesOf(file) {
  const { bucket, key, version, cid } = file;
  if (file.origin) {
    // Originals do not stand in for thumbnails, because a page of them would fill a home's uplink.
    const type = previewType(file);
    const original = objectUrl(file, { type });
    if (type.startsWith("video/")) return { thumbnails: [], images: [], video: original };
    return { thumbnails: [], images: file.size <= IMAGE_BYTES_MAX ? [original] : [] };
  }
  if (!isAddressable(key)) return { thumbnails: [], images: [] };
  return mediaSources(file, {
    small: apiUrl(["thumbnails", bucket, key], { version, cid }),
    large: apiUrl(["thumbnails", bucket, key], { version, cid, large: true }),
    original: objectUrl(file, { version, type: previewType(file) }),
  });
}

/**
 * @param {StoredMedia} file
 * @param {Pick<Slide, "date" | "share">} details
 * @returns {Slide}
 */
export function slideOf(file, details) {
  return {
    ...sourcesOf(file),
    ...details,
    name: baseName(file.key),
    href: objectLink(file),
    download: () => download(file.key, (download) => objectUrl(file, { download })),
  };
}

/**
 * Opens the viewer after a plain click on a photo or video. Other clicks follow the link.
 * @param {MouseEvent} event
 * @param {Entry} entry
 * @param {Entry[]} entries The folder's entries, in display order.
 * @param {{ share?: (entry: Entry) => unknown }} actions
 */
export function viewOnClick(event, entry, entries, { share } = {}) {
  if (!isPlainClick(event) || !("key" in entry)) return;
  const files = entries.filter((other) => "key" in other).filter(isViewable);
  const index = files.findIndex(({ key }) => key === entry.key);
  const cursor = listCursor(files, index, (file) =>
    slideOf(file, { date: date(fileDate(file)), share: share && (() => share(file)) }),
  );
  if (cursor) event.preventDefault();
  openViewer(cursor);
}
