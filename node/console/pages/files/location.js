// The path to a folder or a file, as links.

import { html } from "../../lib/lit.js";
import { folderLink } from "../../lib/routes.js";
import { userText } from "../../ui/elements.js";

/**
 * Links to the bucket and to each folder in a key or prefix.
 * @param {string} bucket
 * @param {string} path
 */
export function breadcrumbs(bucket, path, owner = "") {
  const names = path.split("/").slice(0, -1);
  const folders = names.map((name, depth) => {
    const prefix = `${names.slice(0, depth + 1).join("/")}/`;
    return html`<li>
      <a href=${folderLink(bucket, prefix, owner)}>${userText(name || "(no name)")}</a>
    </li>`;
  });
  return html`<nav aria-label="Path">
    <ol class="breadcrumbs">
      <li><a href="#/files">Files</a></li>
      <li><a href=${folderLink(bucket, "", owner)}>${userText(bucket)}</a></li>
      ${folders}
    </ol>
  </nav>`;
}
