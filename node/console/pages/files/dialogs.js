// Creating, renaming and deleting files and folders.

import { NameCheck } from "../../api/names.js";
import {
  createFolder,
  deleteObject,
  fileDate,
  findObject,
  getBucket,
  listObjects,
  moveObject,
} from "../../api/objects.js";
import { beginOperation } from "../../api/operations.js";
import { displayPath, relativePath } from "../../api/places.js";
import { baseName, bytes, count, date, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf } from "../../lib/modes.js";
import { folderLink } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { toast } from "../../ui/toast.js";
import { asOneDeletion } from "../trash/deletions.js";
import { undoDeletion } from "../trash/dialogs.js";
import { Batch, VERBS } from "./batch.js";
import { nameOf, parentOf, selectionOf } from "./listing.js";
import { vacateFolders } from "./vacate.js";

/** @import { Bucket, ObjectName, StoredObject } from "../../api/types.js" */
/** @import { Entry } from "./listing.js" */

/** @param {string} path */
export function asPrefix(path) {
  return path.endsWith("/") ? path : `${path}/`;
}

/**
 * Asks for the name of a subfolder, and passes its whole prefix to `use`.
 * @param {{ bucket: string, prefix: string }} parent
 * @param {string | undefined} hint
 * @param {(prefix: string, signal: AbortSignal) => unknown} use
 */
export function folderNameDialog({ bucket, prefix }, hint, use) {
  return formDialog({
    title: "New folder",
    action: "Create",
    body: () => field("Name", "name", { hint }),
    async submit(value, signal) {
      const path = prefix + asPrefix(value("name"));
      await new NameCheck().folder(bucket, path, signal);
      await use(path, signal);
    },
  });
}

/**
 * Creates a folder unless it exists, says where it is, and opens it.
 * @param {string} bucket
 * @param {string} key
 * @param {AbortSignal} signal
 */
export async function openNewFolder(bucket, key, signal) {
  const { objects } = await listObjects(bucket, { prefix: key, limit: 1 }, signal);
  if (objects[0]?.key !== key) await createFolder({ bucket, key });
  const parent = displayPath(bucket, parentOf({ bucket, key: key.slice(0, -1) })).slice(0, -1);
  const name = baseName(key);
  toast(objects.length ? `${name} already exists in ${parent}` : `Created ${name} in ${parent}`);
  location.assign(folderLink(bucket, key));
}

/**
 * @param {string} bucket
 * @param {string} prefix
 */
export function newFolderDialog(bucket, prefix) {
  return folderNameDialog({ bucket, prefix }, undefined, (key, signal) =>
    openNewFolder(bucket, key, signal),
  );
}

/**
 * Returns the object that the user agreed to replace, or nothing if the name is free.
 * Throws if the name is not allowed or the user declines.
 * @param {ObjectName} name
 * @param {AbortSignal} signal
 */
export async function confirmTarget(name, signal) {
  await new NameCheck().file(name, signal);
  const existing = await findObject(name, signal);
  if (!existing) return undefined;
  const { overwrite } = modeOf(await getBucket(name.bucket, signal));
  const path = relativePath(name.bucket, name.key);
  const agreed = await formDialog({
    title: "Replace file",
    action: "Replace",
    danger: true,
    body: () =>
      html`<p>
        <b>${userText(path)}</b> already exists (${bytes(existing.size)}, modified
        ${date(fileDate(existing))}). Replace it? ${overwrite}
      </p>`,
  });
  if (!agreed) throw new Error(`${path} already exists. Choose another name.`);
  return existing;
}

/**
 * Shows a rename dialog that also says what happens to older versions.
 * @param {Bucket} bucket
 * @param {import("../../ui/dialog.js").FormDialog} options
 */
export function dialogWithHistoryNote({ versioning, object_lock }, options) {
  if (versioning === "unversioned") return formDialog(options);
  const locked = object_lock
    ? " If a version is locked, the history stays under the old name."
    : "";
  const note = html`<p class="muted">A file's whole version history moves with it.${locked}</p>`;
  return formDialog({ ...options, body: () => [options.body(), note] });
}

/**
 * Returns the path that a new name gives an entry, without a folder's final slash.
 * @param {Entry} entry
 * @param {string} name
 */
export function renamedPath(entry, name) {
  if (name.includes("/")) {
    throw new Error("A name cannot contain a slash. To change the folder, choose Move.");
  }
  return parentOf(entry) + name;
}

/**
 * @param {StoredObject} object
 * @param {Bucket} bucket
 * @param {(name: ObjectName) => unknown} onRenamed
 */
export function renameDialog(object, bucket, onRenamed) {
  const name = nameOf(object);
  const extensionStart = name.search(/(?<=.)(\.tar)?\.[^. ]+$|$/);
  const hasLink = object.public || object.public_bucket;
  const hint = [
    hasLink ? "Its public link will change." : "",
    object.public_read ? " It will lose its S3 public-read ACL." : "",
  ].join("");
  return dialogWithHistoryNote(bucket, {
    title: "Rename file",
    action: "Rename",
    body: () => field("New name", "name", { value: name, selected: extensionStart, hint }),
    async submit(value, signal) {
      const to = { bucket: object.bucket, key: renamedPath(object, value("name")) };
      if (to.key === object.key) return;
      await moveObject(object, to, await confirmTarget(to, signal));
      toast(`Renamed to ${value("name")}`);
      onRenamed(to);
    },
  });
}

/** @param {Entry} entry */
function describe(entry) {
  if ("key" in entry) return html`<b>${userText(relativePath(entry.bucket, entry.key))}</b>`;
  return html`All files in
    <b>${userText(relativePath(entry.bucket, entry.prefix))}</b>
    ${entry.owner && `owned by ${entry.owner}`}`;
}

/**
 * Lists the first few items, and counts the others.
 * @template T
 * @param {T[]} items
 * @param {(item: T) => unknown} view
 */
export function sample(items, view) {
  return html`<ul>
    ${items.slice(0, 5).map((item) => html`<li>${view(item)}</li>`)}
    ${items.length > 5 ? html`<li>and ${number(items.length - 5)} more</li>` : nothing}
  </ul>`;
}

/**
 * @param {Entry[]} entries
 * @param {Bucket} bucket
 */
export function deleteDialog(entries, bucket) {
  const canUndo = ["native", "enabled"].includes(bucket.versioning);
  const batch = new Batch(VERBS.delete, entries, canUndo ? undoDeletion : undefined);
  /** @param {Entry} entry */
  const remove = (entry) =>
    "key" in entry ? deleteObject(entry) : beginOperation({ op: "delete", ...selectionOf(entry) });
  return formDialog({
    title: `Delete ${count(entries.length, "item")}`,
    action: "Delete",
    danger: true,
    continuesWhenClosed: batch.continuesWhenClosed,
    body: () =>
      html`${sample(entries, describe)}
        <p>${modeOf(bucket).remove}</p>
        ${batch.view()}`,
    async submit(_value, signal) {
      await vacateFolders(entries, bucket, signal);
      await asOneDeletion(() => batch.run(signal, remove));
    },
  });
}
