// Groups deleted files into deletions. The cluster records which files a folder's deletion took.
// Among the other files, a deletion is what one person deleted without a pause.

import { PAGE_ROWS, ifDenied } from "../../api/client.js";
import { listTrash, readTrash } from "../../api/trash.js";

/** @import { TrashEntry } from "../../api/trash.js" */

/**
 * @typedef {object} Deletion
 * @property {string} path The file, or the innermost folder that held all the files.
 * @property {string} [id] The folder operation that deleted them, if the row is a folder of it.
 * @property {TrashEntry[]} files Newest first. Empty for a folder whose files were not listed.
 */

const PAUSE_MS = 2000;
/** A peer lists only by key, so grouping needs every file. A larger trash is listed by name. */
export const GROUPED_FILES_MAX = 20_000;

let pause = Promise.resolve();

/**
 * Deletes files late enough that they do not count as part of this tab's previous deletion.
 * @param {() => Promise<void>} deleteFiles
 */
export async function asOneDeletion(deleteFiles) {
  await pause;
  await deleteFiles();
  pause = new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
}

/**
 * Returns the deletions, newest first. Each is within one file or subfolder of `prefix`, so opening
 * a deleted folder shows its parts.
 * @param {TrashEntry[]} entries
 * @param {string} prefix
 */
export function groupDeletions(entries, prefix) {
  /** @type {Deletion[]} */
  const deletions = [];
  /** @type {Map<string, { deletion: Deletion, startMs: number }>} */
  const open = new Map();
  // A marker's version is its position in the log, which a jump of the clock cannot reorder.
  for (const file of entries.sort((a, b) => Number(b.marker) - Number(a.marker))) {
    const child = file.key.slice(0, file.key.indexOf("/", prefix.length) + 1) || file.key;
    const id = `${file.deletion ?? ""}/${file.deleted_by}/${child}`;
    const startMs = Date.parse(file.deleted);
    const later = open.get(id);
    const isPart = later && (file.deletion || Math.abs(later.startMs - startMs) < PAUSE_MS);
    const deletion = isPart ? later.deletion : newDeletion(file, child, prefix);
    if (!isPart) deletions.push(deletion);
    else if (!deletion.id) deletion.path = commonFolder(deletion.path, file.key);
    deletion.files.push(file);
    open.set(id, { deletion, startMs });
  }
  return deletions;
}

/**
 * @param {TrashEntry} file
 * @param {string} child The file or subfolder of `prefix` that holds it.
 * @param {string} prefix
 * @returns {Deletion}
 */
function newDeletion({ key, deletion, deleted_folder = "" }, child, prefix) {
  // The marker of the open folder stands only for itself, like a file.
  if (!deletion || !child.endsWith("/") || child === prefix) return { path: key, files: [] };
  const path = deleted_folder.startsWith(child) ? deleted_folder : child;
  return { path, id: deletion, files: [] };
}

/**
 * @param {string} one
 * @param {string} other
 */
function commonFolder(one, other) {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length += 1;
  return one.slice(0, one.lastIndexOf("/", length - 1) + 1);
}

/**
 * Returns a page of a folder's trash. `all` also has the other pages, unless it is listed by name.
 * @param {{ bucket: string, prefix: string }} folder
 * @param {string} cursor `OFFSET/` among the deletions, or `0/AFTER` in a listing by name.
 * @param {AbortSignal} signal
 * @returns {Promise<{ rows: Deletion[], all: Deletion[], next: string | null, isTooLarge?: boolean }>}
 */
export async function listDeletions({ bucket, prefix }, cursor, signal) {
  const after = cursor.slice(cursor.indexOf("/") + 1);
  // A share or a policy may allow only the listing by name.
  const files = after
    ? undefined
    : await readTrash(bucket, prefix, signal, GROUPED_FILES_MAX).catch(ifDenied(undefined));
  if (files && files.length <= GROUPED_FILES_MAX) {
    const all = groupDeletions(files, prefix);
    const end = parseInt(cursor, 10) + PAGE_ROWS;
    return {
      rows: all.slice(end - PAGE_ROWS, end),
      all,
      next: end < all.length ? `${end}/` : null,
    };
  }
  const page = await listTrash(bucket, { prefix, delimiter: "/", after }, signal);
  const rows = [
    ...page.prefixes.map((path) => ({ path, files: [] })),
    ...page.objects.map((file) => ({ path: file.key, files: [file] })),
  ];
  return { rows, all: rows, next: page.next && `0/${page.next}`, isTooLarge: files !== undefined };
}
