// The picture beside a file's name.

import { lazyImage } from "../../gallery/lazy-image.js";
import { html } from "../../lib/lit.js";
import { fileIcon, icon } from "../../ui/icons.js";
import { previewType } from "./media.js";
import { isViewable, sourcesOf } from "./viewer.js";

/**
 * An entry's icon, which a thumbnail replaces once it has loaded.
 * @param {import("./listing.js").Entry | import("../../api/types.js").Hit} entry
 */
export function thumbnail(entry) {
  if (!("key" in entry)) return html`<span class="picture">${icon("folder")}</span>`;
  const sources = isViewable(entry) ? sourcesOf(entry) : undefined;
  const content_type = sources ? previewType(entry) : entry.content_type;
  return html`<span class="picture ${sources?.video ? "playable" : ""}">
    ${fileIcon({ key: entry.key, content_type })} ${lazyImage(sources?.thumbnails ?? [])}
  </span>`;
}
