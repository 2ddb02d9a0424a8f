// Creating, renaming and deleting files and folders.

import { getSettings } from "../../api/cluster.js";
import { NameCheck } from "../../api/names.js";
import { deleteObject, findObject, getBucket, moveObject, walkObjects } from "../../api/objects.js";
import { bytes, count, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf } from "../../lib/modes.js";
import { Resource } from "../../lib/resource.js";
import { folderLink } from "../../lib/routes.js";
import { redraw } from "../../lib/view.js";
import { formDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { toast } from "../../ui/toast.js";

/** @import { Bucket, ObjectName, StoredObject } from "../../api/types.js" */
/** @import { Entry, Folder } from "./entries.js" */

/** From this feature level, a rename carries the version history. */
const HISTORY_LEVEL = 3;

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
    async submit(value, signal) {
      const path = prefix + asPrefix(value("name"));
      await new NameCheck().folder(bucket, path, signal);
      location.assign(folderLink(bucket, path));
    },
  });
}

/**
 * Returns the object that the user agreed to replace, or nothing if the name is free.
 * Throws if the name is not allowed or the user declines.
 * @param {ObjectName} name
 * @param {AbortSignal} signal
 * @param {string} [moved] The current key of a file that is being renamed.
 */
export async function confirmTarget(name, signal, moved) {
  await new NameCheck().file(name, signal, moved);
  const existing = await findObject(name, signal);
  if (!existing) return undefined;
  const { overwrite } = modeOf(await getBucket(name.bucket, signal));
  const agreed = await formDialog({
    title: "Replace file",
    action: "Replace",
    danger: true,
    body: () =>
      html`<p>
        <b>${userText(name.key)}</b> already exists (${bytes(existing.size)}, modified
        ${date(existing.modified)}). Replace it? ${overwrite}
      </p>`,
  });
  if (!agreed) throw new Error(`${name.key} already exists. Choose another name.`);
  return existing;
}

/**
 * Shows a rename dialog that also says what happens to older versions.
 * @param {Bucket} bucket
 * @param {import("../../ui/dialog.js").FormDialog} options
 */
async function dialogWithHistoryNote({ versioning, object_lock }, options) {
  if (versioning === "unversioned") return formDialog(options);
  const closed = new AbortController();
  const settings = new Resource(closed.signal, getSettings);
  function note() {
    if (!settings.value) return "";
    if (settings.value.feature_level >= HISTORY_LEVEL) {
      const locked = object_lock
        ? " If a version is locked, the history stays under the old name."
        : "";
      return `A file's whole version history moves with it.${locked}`;
    }
    const fate =
      versioning === "native" ? "are removed after the grace period" : "stay under the old name";
    return `Until the cluster is at feature level ${HISTORY_LEVEL}, only a file's current version moves. Older versions ${fate}.`;
  }
  const body = () => [options.body(), html`<p class="muted">${note()}</p>`];
  return formDialog({ ...options, body }).finally(() => closed.abort());
}

/**
 * @param {StoredObject} object
 * @param {Bucket} bucket
 * @param {(name: ObjectName) => unknown} onRenamed
 */
export function renameDialog(object, bucket, onRenamed) {
  const hasLink = object.public || object.public_bucket;
  const hint = [
    "Use slashes to move it to another folder.",
    hasLink ? " Its public link will change." : "",
    object.public_read ? " It will lose its S3 public-read ACL." : "",
  ].join("");
  return dialogWithHistoryNote(bucket, {
    title: "Rename file",
    action: "Rename",
    body: () => field("New path", "key", { value: object.key, hint }),
    async submit(value, signal) {
      const to = { bucket: object.bucket, key: value("key") };
      if (to.key === object.key) return;
      await moveObject(object, to, await confirmTarget(to, signal, object.key));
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

/**
 * @param {Folder} folder
 * @param {Bucket} settings
 */
export function renameFolderDialog(folder, settings) {
  const { bucket, prefix } = folder;
  const batch = new Batch("Moved");
  return dialogWithHistoryNote(settings, {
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
      const names = new NameCheck();
      await names.folder(bucket, target, signal);
      await batch.run([folder], signal, async (object) => {
        const to = { bucket, key: target + object.key.slice(prefix.length) };
        // The listing would return such a file again, and it would be moved twice.
        if (to.key.startsWith(prefix)) {
          throw new Error(`${to.key} is inside the folder being moved. Choose another path.`);
        }
        if (await findObject(to, signal)) {
          throw new Error(`${to.key} already exists. Rename or delete it, then try again.`);
        }
        // An empty object whose key ends with a slash only marks a folder.
        if (object.size || !to.key.endsWith("/")) await names.file(to, signal, object.key);
        await moveObject(object, to);
      });
    },
  });
}

/**
 * @param {Entry[]} entries
 * @param {Bucket} bucket
 */
export function deleteDialog(entries, bucket) {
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
        <p>${modeOf(bucket).remove}</p>
        ${batch.view()}`,
    submit: (_value, signal) => batch.run(entries, signal, deleteObject),
  });
}
