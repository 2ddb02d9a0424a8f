// Restoring deleted files and folders, and deleting them permanently.

import { beginOperation } from "../../api/operations.js";
import { displayPath, relativePath } from "../../api/places.js";
import { checkDeleted, purgeDeleted, readTrash, restoreDeleted } from "../../api/trash.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { titledList, userText } from "../../ui/elements.js";
import { checkbox } from "../../ui/forms.js";
import { toast, toastError, toastNotices } from "../../ui/toast.js";
import { Batch, VERBS } from "../files/batch.js";

/** @import { FolderName, FolderOperation } from "../../api/operations.js" */
/** @import { DeletedVersion, TrashEntry } from "../../api/trash.js" */
/** @import { Deletion } from "./deletions.js" */

/** @typedef {DeletedVersion & { bucket: string }} DeletedFile */
/**
 * What one operation restores or purges: the files of one deletion, or else all below the prefix.
 * `files` is missing if they have not been listed.
 * @typedef {FolderName & { deletion?: string, files?: TrashEntry[], isUndo?: boolean }} DeletedFolder
 */

/**
 * @param {string} bucket
 * @param {TrashEntry} entry
 */
export async function restoreFile(bucket, entry) {
  const path = relativePath(bucket, entry.key);
  try {
    const notices = await checkDeleted(bucket, [entry]);
    await restoreDeleted(bucket, entry);
    toastNotices(notices);
    toast(`Restored ${path}`);
  } catch (error) {
    toastError(`Cannot restore ${path}`, error);
  }
}

/**
 * Asks whether to restore the files that would gain readers, if there are any. Throws on Cancel.
 * @param {DeletedFile[]} files
 * @returns {Promise<boolean>} Whether the user wants them too.
 */
export async function allowsNewReaders(files) {
  const exposed = files.filter(({ gains_readers }) => gains_readers);
  if (!exposed.length) return false;
  let includesAll = false;
  const isConfirmed = await formDialog({
    title: "Others would see these files",
    action: "Continue",
    body: () => [
      html`<p>They were deleted before their folder was shared or published.</p>`,
      titledList(
        "These stay in the trash",
        exposed.map(({ bucket, key }) => relativePath(bucket, key)),
      ),
      checkbox("Restore them too", "all", false),
    ],
    submit: (value) => (includesAll = Boolean(value("all"))),
  });
  if (!isConfirmed) throw new Error("The restore was cancelled.");
  return includesAll;
}

/**
 * Files that were deleted one by one are changed one by one, because an operation on their folder
 * would also take those of other deletions.
 * @param {string} bucket
 * @param {Deletion} deletion
 * @returns {((TrashEntry & DeletedFile) | DeletedFolder)[]}
 */
function itemsOf(bucket, { path, id, files }) {
  if (id) return [{ bucket, prefix: path, deletion: id, files }];
  return files.length ? files.map((file) => ({ ...file, bucket })) : [{ bucket, prefix: path }];
}

/**
 * @param {DeletedFile | DeletedFolder} item
 * @param {AbortSignal} [signal]
 * @returns {Promise<DeletedFile[]>}
 */
async function filesOf(item, signal) {
  if ("key" in item) return [item];
  const { bucket, prefix, files } = item;
  return (files ?? (await readTrash(bucket, prefix, signal))).map((file) => ({ ...file, bucket }));
}

/**
 * @param {Batch<DeletedFile | DeletedFolder>} batch
 * @param {AbortSignal} [signal] That of its dialog, if it has one.
 */
async function restore(batch, signal) {
  const files = (await Promise.all(batch.remaining.map((item) => filesOf(item, signal)))).flat();
  const force = await allowsNewReaders(files);
  const staying = files.filter(
    ({ version, gains_readers }) => !version || (gains_readers && !force),
  );
  for (const file of staying) batch.skip(file);
  const singles = batch.remaining.filter((item) => "key" in item);
  for (const bucket of new Set(singles.map((file) => file.bucket))) {
    const inBucket = singles.filter((file) => file.bucket === bucket);
    toastNotices(await checkDeleted(bucket, inBucket, signal));
  }
  /** @param {DeletedFile | DeletedFolder} item */
  function change(item) {
    if ("key" in item) return restoreDeleted(item.bucket, item);
    const { bucket, prefix, deletion, isUndo } = item;
    if (isUndo && deletion) return beginOperation({ op: "undo", id: deletion });
    return beginOperation({ op: "restore", folder: { bucket, prefix }, deletion, force });
  }
  const stayingNames = new Set(staying.map(({ bucket, key }) => `${bucket}/${key}`));
  await batch.run(signal, change, ({ key }, { bucket }) => stayingNames.has(`${bucket}/${key}`));
}

/**
 * Restores files without a confirmation, and reports the result in a toast.
 * @param {string} failure How the report of an error starts.
 * @param {(DeletedFile | DeletedFolder)[]} items
 */
function restoreAtOnce(failure, items) {
  toast("Restoring…");
  return restore(new Batch(VERBS.restore, items)).catch((error) => toastError(failure, error));
}

/**
 * @param {FolderOperation[]} operations
 * @param {(DeletedFile | FolderName)[]} files
 */
export function undoDeletion(operations, files) {
  const folders = operations.map(({ folder, id }) => ({
    ...folder,
    deletion: id ?? undefined,
    files: [],
    isUndo: true,
  }));
  return restoreAtOnce("Cannot undo", [...files, ...folders]);
}

/** @param {import("./rows.js").Row[]} rows */
export function restoreRows(rows) {
  const items = rows.flatMap((row) => itemsOf(row.settings.name, row));
  return restoreAtOnce("Cannot restore", items);
}

/**
 * @param {string} bucket
 * @param {Deletion} deletion
 */
function describe(bucket, { path, files: [newest] }) {
  const name = html`<b>${userText(displayPath(bucket, path))}</b>`;
  if (!newest) return html`everything in the trash of ${name}`;
  if (!path.endsWith("/")) return name;
  return html`what ${newest.deleted_by} deleted from ${name} on ${date(newest.deleted)}`;
}

/**
 * @param {string} bucket
 * @param {Deletion} deletion
 */
export function restoreFolderDialog(bucket, deletion) {
  /** @type {(DeletedFile | DeletedFolder)[]} */
  const items = itemsOf(bucket, deletion);
  const batch = new Batch(VERBS.restore, items);
  return formDialog({
    title: "Restore folder",
    action: "Restore",
    continuesWhenClosed: batch.continuesWhenClosed,
    body: () =>
      html`<p>Restore ${describe(bucket, deletion)}?</p>
        ${batch.view()}`,
    submit: (_value, signal) => restore(batch, signal),
  });
}

/** @param {(TrashEntry & DeletedFile) | DeletedFolder} item */
export function purge(item) {
  if ("key" in item) return purgeDeleted(item.bucket, item);
  const { bucket, prefix, deletion } = item;
  return beginOperation({ op: "purge", folder: { bucket, prefix }, deletion });
}

/**
 * @param {string} bucket
 * @param {Deletion} deletion
 */
export function purgeDialog(bucket, deletion) {
  const batch = new Batch(VERBS.purge, itemsOf(bucket, deletion));
  return formDialog({
    title: "Delete permanently",
    action: "Delete permanently",
    danger: true,
    continuesWhenClosed: batch.continuesWhenClosed,
    body: () =>
      html`<p>
          Remove ${describe(bucket, deletion)}, including older versions? This cannot be undone.
        </p>
        ${batch.view()}`,
    submit: (_value, signal) => batch.run(signal, purge),
  });
}
