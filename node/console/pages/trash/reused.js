// Deleted files that have left the trash because another file took their name. Each is now an
// earlier version of that file.

import { ifDenied } from "../../api/client.js";
import { objectUrl } from "../../api/objects.js";
import { displayPath } from "../../api/places.js";
import { listTrash } from "../../api/trash.js";
import { bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { versionsLink } from "../../lib/routes.js";
import { download } from "../../ui/download.js";
import { card, iconButton, userText } from "../../ui/elements.js";

/** @typedef {import("../../api/trash.js").TrashEntry & { bucket: string }} ReusedFile */

const FILES_SHOWN = 100;

/**
 * Returns the first of these files below a prefix.
 * @param {string} bucket
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<ReusedFile[]>}
 */
export async function listReused(bucket, prefix, signal) {
  const query = { prefix, reused: true, limit: FILES_SHOWN + 1 };
  const page = await listTrash(bucket, query, signal).catch(ifDenied(undefined));
  return page?.objects.map((file) => ({ ...file, bucket })) ?? [];
}

/** @param {ReusedFile} file */
function row(file) {
  const { bucket, key, version } = file;
  const path = displayPath(bucket, key);
  const save = () => download(key, (download) => objectUrl(file, { download, version }));
  return html`<li>
    <div class="grow">
      <a href=${versionsLink(file)}>${userText(path)}</a>
      <small>${bytes(file.size)}, deleted by ${file.deleted_by} on ${date(file.deleted)}</small>
    </div>
    ${iconButton("download", `Download the deleted ${path}`, save)}
  </li>`;
}

/** @param {ReusedFile[]} files */
export function reusedCard(files = []) {
  if (!files.length) return nothing;
  return card(
    "Deleted files whose names are in use again",
    html`<div class="padded reused">
      <p class="muted">
        Each is now an earlier version of the file that took its name. To restore one, open it and
        choose that version.
      </p>
      <ul>
        ${files.slice(0, FILES_SHOWN).map(row)}
        ${files.length > FILES_SHOWN ? html`<li>To see more, open a folder's deleted files.</li>` : nothing}
      </ul>
    </div>`,
  );
}
