// The path to a folder or a file, as links.

import { foldersTo, homeBucket, shareAt } from "../../api/places.js";
import { html, nothing } from "../../lib/lit.js";
import { folderLink } from "../../lib/routes.js";
import { userText } from "../../ui/elements.js";
import { returnOnClick } from "./position.js";

/**
 * Links to each folder in a key or prefix, starting at the home, the share or the list of buckets.
 * @param {string} bucket
 * @param {string} path
 */
export function breadcrumbs(bucket, path, owner = "") {
  const folders = foldersTo(bucket, path).map(({ prefix, label }) => {
    const link = folderLink(bucket, prefix, owner);
    /** @param {MouseEvent} event */
    const onClick = (event) => returnOnClick(event, link);
    return html`<li>
      <a href=${link} data-prefix=${prefix} @click=${onClick}>${userText(label)}</a>
    </li>`;
  });
  const list = shareAt(bucket, path)
    ? html`<li><a href="#/shared">Shared with me</a></li>`
    : html`<li><a href="#/places">All folders</a></li>`;
  return html`<nav aria-label="Path">
    <ol class="breadcrumbs">
      ${bucket === homeBucket() ? nothing : list} ${folders}
    </ol>
  </nav>`;
}
