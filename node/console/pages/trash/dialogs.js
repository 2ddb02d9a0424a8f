// Restoring deleted files and folders, and deleting them permanently.

import { folderEvents } from "../../api/objects.js";
import { displayPath, relativePath } from "../../api/places.js";
import { checkDeleted, purgeDeleted, readTrash, restoreDeleted } from "../../api/trash.js";
import { count, date, errorText } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { titledList, userText } from "../../ui/elements.js";
import { checkbox } from "../../ui/forms.js";
import { toast, toastError, toastNotices } from "../../ui/toast.js";
import { Progress } from "./progress.js";

/** @import { DeletedVersion, TrashEntry } from "../../api/trash.js" */
/** @import { Deletion } from "./deletions.js" */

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
 * Leaves out the files that would gain readers, unless the user asks for them. Throws on Cancel.
 * @param {string} bucket
 * @param {DeletedVersion[]} files
 */
export async function withoutNewReaders(bucket, files) {
  const exposed = files.filter(({ gains_readers }) => gains_readers);
  if (!exposed.length) return files;
  let includesAll = false;
  const isConfirmed = await formDialog({
    title: "Others would see these files",
    action: "Continue",
    body: () => [
      html`<p>They were deleted before their folder was shared or published.</p>`,
      titledList(
        "These stay in the trash",
        exposed.map(({ key }) => relativePath(bucket, key)),
      ),
      checkbox("Restore them too", "all", false),
    ],
    submit: (value) => (includesAll = Boolean(value("all"))),
  });
  if (!isConfirmed) throw new Error("The restore was cancelled.");
  return files.filter(({ gains_readers }) => includesAll || !gains_readers);
}

/**
 * @param {string} bucket
 * @param {DeletedVersion[]} files
 * @param {Progress} progress
 * @param {AbortSignal} signal
 */
async function restoreFiles(bucket, files, progress, signal) {
  const entries = await withoutNewReaders(
    bucket,
    files.filter(({ version }) => version),
  );
  toastNotices(await checkDeleted(bucket, entries, signal));
  await progress.run(entries, signal, (entry) => restoreDeleted(bucket, entry));
}

/**
 * Restores files without a confirmation, and reports the result in a toast.
 * @param {string} failure How the report of an error starts.
 * @param {Iterable<string>} buckets
 * @param {(bucket: string, signal: AbortSignal) => Promise<DeletedVersion[]>} listFiles
 */
async function restoreAtOnce(failure, buckets, listFiles) {
  const { signal } = new AbortController();
  let progress = new Progress();
  let restored = 0;
  toast("Restoring…");
  try {
    for (const bucket of buckets) {
      progress = new Progress();
      await restoreFiles(bucket, await listFiles(bucket, signal), progress, signal);
      restored += progress.done;
    }
    toast(`Restored ${count(restored, "item")}`);
  } catch (error) {
    toastError(failure, `${errorText(error)} ${progress.firstFailure}`);
  }
  folderEvents.dispatchEvent(new Event("change"));
}

/**
 * @param {string} bucket
 * @param {DeletedVersion[]} files
 */
export function undoDeletion(bucket, files) {
  return restoreAtOnce("Cannot undo", [bucket], async () => files);
}

/** @param {import("./rows.js").Row[]} rows */
export function restoreRows(rows) {
  const buckets = new Set(rows.map(({ settings }) => settings.name));
  return restoreAtOnce("Cannot restore", buckets, async (bucket, signal) => {
    const inBucket = rows.filter(({ settings }) => settings.name === bucket);
    return (await Promise.all(inBucket.map((row) => filesOf(bucket, row, signal)))).flat();
  });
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
 * @param {AbortSignal} signal
 */
async function filesOf(bucket, { path, files }, signal) {
  return files.length ? files : readTrash(bucket, path, signal);
}

/**
 * @param {string} bucket
 * @param {Deletion} deletion
 */
export async function restoreFolderDialog(bucket, deletion) {
  const progress = new Progress();
  await formDialog({
    title: "Restore folder",
    action: "Restore",
    body: () =>
      html`<p>Restore ${describe(bucket, deletion)}?</p>
        ${progress.view()}`,
    async submit(_value, signal) {
      await restoreFiles(bucket, await filesOf(bucket, deletion, signal), progress, signal);
    },
  });
  if (progress.done) toast(`Restored ${count(progress.done, "file")}`);
}

/**
 * @param {string} bucket
 * @param {Deletion} deletion
 */
export async function purgeDialog(bucket, deletion) {
  const progress = new Progress();
  await formDialog({
    title: "Delete permanently",
    action: "Delete permanently",
    danger: true,
    body: () =>
      html`<p>
          Remove ${describe(bucket, deletion)}, including older versions? This cannot be undone.
        </p>
        ${progress.view()}`,
    async submit(_value, signal) {
      const entries = await filesOf(bucket, deletion, signal);
      await progress.run(entries, signal, (entry) => purgeDeleted(bucket, entry));
    },
  });
  if (progress.done) toast(`Deleted ${count(progress.done, "file")} permanently`);
}
