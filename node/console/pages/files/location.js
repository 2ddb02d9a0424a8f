// What the folder and file pages share: the path to them, and who may write or read there.

import { getBucket } from "../../api/objects.js";
import { canWrite } from "../../api/session.js";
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

/**
 * @param {string} name
 * @param {AbortSignal} signal
 */
export async function bucketAccess(name, signal) {
  const bucket = await getBucket(name, signal);
  return { writable: canWrite(bucket), inPublicBucket: bucket.public };
}
