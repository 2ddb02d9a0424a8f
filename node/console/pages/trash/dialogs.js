// Restoring deleted files and folders, and deleting them permanently.

import { displayPath, relativePath } from "../../api/places.js";
import { checkDeleted, purgeDeleted, readTrash, restoreDeleted } from "../../api/trash.js";
import { count } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { toast, toastError, toastNotices } from "../../ui/toast.js";
import { Progress } from "./progress.js";

/** @import { TrashEntry } from "../../api/trash.js" */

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
 * @param {string} bucket
 * @param {string} prefix
 */
export async function restoreFolderDialog(bucket, prefix) {
  const progress = new Progress();
  await formDialog({
    title: "Restore folder",
    action: "Restore",
    body: () =>
      html`<p>Restore every deleted file in <b>${userText(displayPath(bucket, prefix))}</b>?</p>
        ${progress.view()}`,
    async submit(_value, signal) {
      const entries = (await readTrash(bucket, prefix, signal)).filter(({ version }) => version);
      toastNotices(await checkDeleted(bucket, entries, signal));
      await progress.run(entries, signal, (entry) => restoreDeleted(bucket, entry));
    },
  });
  if (progress.done) toast(`Restored ${count(progress.done, "file")}`);
}

/**
 * @param {string} bucket
 * @param {TrashEntry | string} target A file, or the prefix of a folder.
 */
export async function purgeDialog(bucket, target) {
  const progress = new Progress();
  const isFolder = typeof target === "string";
  const name = html`<b>${userText(isFolder ? displayPath(bucket, target) : target.key)}</b>`;
  await formDialog({
    title: "Delete permanently",
    action: "Delete permanently",
    danger: true,
    body: () =>
      html`<p>
          Delete ${isFolder ? "everything in the trash of" : ""} ${name}, including older versions?
          This cannot be undone.
        </p>
        ${progress.view()}`,
    async submit(_value, signal) {
      const entries = isFolder ? await readTrash(bucket, target, signal) : [target];
      await progress.run(entries, signal, (entry) => purgeDeleted(bucket, entry));
    },
  });
  if (progress.done) toast(`Deleted ${count(progress.done, "file")} permanently`);
}
