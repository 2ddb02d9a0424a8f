// The picture beside a file's name.

import { isTree } from "../../api/objects.js";
import { lazyImage } from "../../gallery/lazy-image.js";
import { html } from "../../lib/lit.js";
import { fileIcon, icon } from "../../ui/icons.js";
import { previewType } from "./media.js";
import { isViewable, sourcesOf } from "./viewer.js";

/**
 * An entry's icon, which a thumbnail replaces once it has loaded.
 * @param {import("./listing.js").Entry} entry
 */
export function thumbnail(entry) {
  if (!("key" in entry)) return html`<span class="picture">${icon("folder")}</span>`;
  const type = isTree(entry) ? entry.content_type : previewType(entry);
  const sources = isViewable(entry) ? sourcesOf(entry) : undefined;
  return html`<span class="picture ${sources?.video ? "playable" : ""}">
    ${fileIcon(type)} ${lazyImage(sources?.thumbnails ?? [])}
  </span>`;
}
