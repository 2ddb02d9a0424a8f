// The square tiles of a `.photo-grid` list.

import { visible } from "../lib/format.js";
import { html } from "../lib/lit.js";
import { icon } from "../ui/icons.js";
import { lazyImage } from "./lazy-image.js";

/**
 * Whether a click on a link asks for nothing special, such as a new tab.
 * @param {MouseEvent} event
 */
export function isPlainClick({ altKey, ctrlKey, metaKey, shiftKey, defaultPrevented }) {
  return !(altKey || ctrlKey || metaKey || shiftKey || defaultPrevented);
}

/**
 * A link to the file's page. It shows the file's name until a thumbnail has loaded.
 * @param {import("./types.js").Slide} slide
 * @param {() => unknown} open Replaces the navigation after a plain click.
 * @param {{ checkbox: unknown, onClick: (event: MouseEvent) => void }} [selecting] Its handler runs first.
 */
export function photoTile({ name, href, thumbnails, video }, open, selecting) {
  /** @param {MouseEvent} event */
  function onClick(event) {
    selecting?.onClick(event);
    if (!isPlainClick(event)) return;
    event.preventDefault();
    open();
  }
  const label = visible(name);
  return html`<li>
    <a class=${video ? "playable" : ""} href=${href} aria-label=${label} @click=${onClick}>
      ${icon(video ? "video" : "image")}<small>${label}</small>${lazyImage(thumbnails)}
    </a>
    ${selecting?.checkbox}
  </li>`;
}
