// File previews. HTML is shown as source and SVG as an image, so neither can run scripts.

import { objectUrl, thumbnailUrl } from "../../api/objects.js";
import { bytes } from "../../lib/format.js";
import { html, keyed } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { IMAGE_BYTES_MAX, isShownReduced, previewType } from "../files/media.js";
import { documentPreview, textPreview, unavailable } from "./text-preview.js";

/** @import { StoredObject } from "../../api/types.js" */
/** @import { View } from "../../lib/view.js" */

/**
 * Returns the address of a photo's reduced copy, if it is previewed by one.
 * @param {StoredObject} object
 */
export function reducedUrl(object) {
  return !object.origin && isShownReduced(object) ? thumbnailUrl(object, true) : undefined;
}

/**
 * Returns a view that loads each version's preview once.
 * @param {AbortSignal} signal
 * @param {URLSearchParams} params A PDF opens at their `page`, and text at their `passage`.
 */
export function createPreview(signal, params) {
  const [page, passage] = [Number(params.get("page")), params.get("passage") ?? ""];
  /** @type {{ version: string, view: View } | undefined} */
  let shown;
  return (/** @type {StoredObject} */ object) => {
    if (!shown || shown.version !== object.version) {
      shown = { version: object.version, view: previewOf(object, page, passage, signal) };
    }
    return keyed(shown, html`<div class="preview">${shown.view()}</div>`);
  };
}

/**
 * @param {StoredObject} object
 * @param {number} page
 * @param {string} passage
 * @param {AbortSignal} signal
 * @returns {View}
 */
function previewOf(object, page, passage, signal) {
  const { size, version } = object;
  // Only a PDF has pages. Search recognises one by its bytes, whatever its name and stored type.
  const type = page > 0 ? "application/pdf" : previewType(object);
  const url = objectUrl(object, { version, type });
  const [kind] = type.split("/");
  if (object.customer_key) {
    return () =>
      unavailable(
        "This file is encrypted with a customer key (SSE-C). Only an S3 client with that key can read it.",
      );
  }
  if (!size) return () => unavailable("This file is empty.");
  if (kind === "image" && size > IMAGE_BYTES_MAX) {
    return () => unavailable(`Download images larger than ${bytes(IMAGE_BYTES_MAX)} to view them.`);
  }
  const reduced = reducedUrl(object);
  if (reduced) return photoPreview(reduced, url);
  if (kind === "image" || kind === "audio" || kind === "video") return mediaPreview(kind, url);
  if (type !== "application/pdf") return textPreview(object, passage, signal);
  if (!navigator.pdfViewerEnabled) {
    return documentPreview(object, "This browser has no PDF viewer.", passage, signal);
  }
  const start = Number.isSafeInteger(page) && page > 0 ? `page=${page}&` : "";
  return () => html`<iframe title="PDF preview" src="${url}#${start}navpanes=0"></iframe>`;
}

/**
 * Falls back to the original if the peer cannot reduce it.
 * @param {string} reduced
 * @param {string} original
 */
function photoPreview(reduced, original) {
  const fallback = mediaPreview("image", original);
  let failed = false;
  const onError = () => {
    failed = true;
    redraw();
  };
  return () =>
    failed
      ? fallback()
      : html`<img alt="Preview of the file" src=${reduced} @error=${onError} />
          <small class="padded original"
            ><a href=${original} target="_blank" rel="noopener">Open at full size</a></small
          >`;
}

/**
 * @param {"image" | "audio" | "video"} kind
 * @param {string} url
 */
function mediaPreview(kind, url) {
  let failed = false;
  const onError = () => {
    failed = true;
    redraw();
  };
  const elements = {
    image: html`<img alt="Preview of the file" src=${url} @error=${onError} />`,
    audio: html`<audio controls preload="metadata" src=${url} @error=${onError}></audio>`,
    video: html`<video controls preload="metadata" src=${url} @error=${onError}></video>`,
  };
  return () =>
    failed
      ? unavailable(`The browser could not load this ${kind}. Download it instead.`)
      : elements[kind];
}
