// Creating, renaming and deleting files and folders.

import { deleteObject, findObject, moveObject, walkObjects } from "../../api/objects.js";
import { bytes, count, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { folderLink } from "../../lib/routes.js";
import { redraw } from "../../lib/view.js";
import { formDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { toast } from "../../ui/toast.js";

/** @import { ObjectName, StoredObject } from "../../api/types.js" */
/** @import { Entry, Folder } from "./entries.js" */

/** @param {string} path */
function asPrefix(path) {
  return path.endsWith("/") ? path : `${path}/`;
}

/**
 * @param {string} bucket
 * @param {string} prefix
 */
export function newFolderDialog(bucket, prefix) {
  return formDialog({
    title: "New folder",
    action: "Create",
    body: () =>
      field("Name", "name", { hint: "The folder is saved when you upload its first file." }),
    submit: (value) => location.assign(folderLink(bucket, asPrefix(prefix + value("name")))),
  });
}

/**
 * Returns the object that the user agreed to replace, or nothing if the name is free.
 * Throws if the user declines.
 * @param {ObjectName} name
 * @param {AbortSignal} signal
 */
export async function confirmOverwrite(name, signal) {
  const existing = await findObject(name, signal);
  if (!existing) return undefined;
  const agreed = await formDialog({
    title: "Replace file",
    action: "Replace",
    danger: true,
    body: () =>
      html`<p>
        <b>${userText(name.key)}</b> already exists (${bytes(existing.size)}, modified
        ${date(existing.modified)}). Replace it?
      </p>`,
  });
  if (!agreed) throw new Error(`${name.key} already exists. Choose another name.`);
  return existing;
}

/**
 * @param {StoredObject} object
 * @param {(name: ObjectName) => unknown} onRenamed
 */
export function renameDialog(object, onRenamed) {
  const hint = `Use slashes to move it to another folder.${object.public ? " Its public link will change." : ""}`;
  return formDialog({
    title: "Rename file",
    action: "Rename",
    body: () => field("New path", "key", { value: object.key, hint }),
    async submit(value, signal) {
      const to = { bucket: object.bucket, key: value("key") };
      if (to.key === object.key) return;
      await moveObject(object, to, await confirmOverwrite(to, signal));
      toast(`Renamed to ${to.key}`);
      onRenamed(to);
    },
  });
}

/** Applies an action to many files in turn, and reports how far it got if it is stopped. */
class Batch {
  #done = 0;
  #verb;

  /** @param {string} verb In the past tense. */
  constructor(verb) {
    this.#verb = verb;
  }

  get #summary() {
    return `${this.#verb} ${count(this.#done, "file")}`;
  }

  view() {
    return this.#done ? html`<p role="status">${this.#summary} so far.</p>` : nothing;
  }

  /**
   * @param {Entry[]} entries
   * @param {AbortSignal} signal
   * @param {(object: StoredObject) => Promise<unknown>} action
   */
  async run(entries, signal, action) {
    try {
      for (const entry of entries) {
        const objects =
          "key" in entry
            ? [entry]
            : walkObjects(entry.bucket, { prefix: entry.prefix, owner: entry.owner }, signal);
        for await (const object of objects) {
          signal.throwIfAborted();
          await action(object);
          this.#done += 1;
          redraw();
        }
      }
    } finally {
      if (this.#done) toast(this.#summary);
    }
  }
}

/** @param {Entry} entry */
function describe(entry) {
  if ("key" in entry) return html`<b>${userText(entry.key)}</b>`;
  return html`All files in
    <b>${userText(entry.prefix)}</b> ${entry.owner && `owned by ${entry.owner}`}`;
}

/** @param {Folder} folder */
export function renameFolderDialog(folder) {
  const { bucket, prefix } = folder;
  const batch = new Batch("Moved");
  return formDialog({
    title: "Rename folder",
    action: "Rename",
    body: () =>
      html`<p>
          ${describe(folder)} are moved one at a time. The move stops at a name that is taken.
        </p>
        ${field("New path", "path", { value: prefix })} ${batch.view()}`,
    async submit(value, signal) {
      const target = asPrefix(value("path"));
      if (target === prefix) return;
      await batch.run([folder], signal, async (object) => {
        const to = { bucket, key: target + object.key.slice(prefix.length) };
        // The listing would return such a file again, and it would be moved twice.
        if (to.key.startsWith(prefix)) {
          throw new Error(`${to.key} is inside the folder being moved. Choose another path.`);
        }
        if (await findObject(to, signal)) {
          throw new Error(`${to.key} already exists. Rename or delete it, then try again.`);
        }
        await moveObject(object, to);
      });
    },
  });
}

/** @param {Entry[]} entries */
export function deleteDialog(entries) {
  const batch = new Batch("Deleted");
  return formDialog({
    title: `Delete ${count(entries.length, "item")}`,
    action: "Delete",
    danger: true,
    body: () =>
      html`<ul>
          ${entries.slice(0, 5).map((entry) => html`<li>${describe(entry)}</li>`)}
          ${entries.length > 5 ? html`<li>and ${entries.length - 5} more</li>` : nothing}
        </ul>
        <p>All versions are removed permanently after the cluster's grace period.</p>
        ${batch.view()}`,
    submit: (_value, signal) => batch.run(entries, signal, deleteObject),
  });
}
