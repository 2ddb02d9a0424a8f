// Presents stored files to the photo grid and the viewer.

import { apiUrl, isAddressable } from "../../api/client.js";
import {
  fileDate,
  findObject,
  folderEvents,
  isDownloadable,
  objectUrl,
} from "../../api/objects.js";
import { isPlainClick } from "../../gallery/grid.js";
import { control, listCursor, openViewer } from "../../gallery/viewer.js";
import { baseName, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { objectLink } from "../../lib/routes.js";
import { download } from "../../ui/download.js";
import { menuButton } from "../../ui/menu.js";
import { toastError, toastView } from "../../ui/toast.js";
import { actionsOn } from "./actions.js";
import { itemCheckbox } from "./list.js";
import { IMAGE_BYTES_MAX, mediaSources, previewType } from "./media.js";

/** @import { MediaFile, MediaSources, Slide } from "../../gallery/types.js" */
/** @import { ItemList } from "./list.js" */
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
 * @param {string} date
 * @param {ItemList} list
 * @returns {Slide}
 */
export function slideOf(file, date, list) {
  /** @type {NonNullable<Slide["controls"]>} */
  function controls(replace) {
    /** @param {import("../../api/types.js").ObjectName} [renamed] */
    async function onGone(renamed) {
      try {
        const object = renamed && (await findObject(renamed));
        replace(object && slideOf({ ...file, ...object }, date, list));
      } catch (error) {
        toastError("Cannot show the renamed file", error);
      }
    }
    const actions = actionsOn([file], list, onGone);
    const share = actions.find(({ label }) => label === "Share");
    // The page's own toast, with its Undo button, is behind the viewer.
    return html`${itemCheckbox(file, list)}
    ${share ? control(share.icon, share.label, share.run) : nothing}
    ${menuButton("More actions", actions)} ${toastView()}`;
  }
  /** @type {NonNullable<Slide["onRestored"]>} */
  function onRestored(restore, viewerSignal) {
    const restored = new AbortController();
    const signal = AbortSignal.any([viewerSignal, restored.signal]);
    async function check() {
      // After a failed lookup, the viewer keeps skipping the file.
      const object = await findObject(file, signal).catch(() => undefined);
      if (signal.aborted || object?.cid !== file.cid) return;
      restored.abort();
      restore(slideOf({ ...file, ...object }, date, list));
    }
    folderEvents.addEventListener("change", check, { signal });
  }
  return {
    ...sourcesOf(file),
    date,
    controls,
    onRestored,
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
 * @param {ItemList} list
 */
export function viewOnClick(event, entry, entries, list) {
  if (!isPlainClick(event) || !("key" in entry)) return;
  const files = entries.filter((other) => "key" in other).filter(isViewable);
  const index = files.findIndex(({ key }) => key === entry.key);
  const cursor = listCursor(files, index, (file) => slideOf(file, date(fileDate(file)), list));
  if (cursor) event.preventDefault();
  openViewer(cursor);
}
