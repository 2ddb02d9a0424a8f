// Moving and copying files and folders. Taken names are found, and decided, before anything changes.

import { NameCheck, numberedPath } from "../../api/names.js";
import {
  copyObject,
  findObject,
  getBucket,
  isFolderMarker,
  isPublishedAt,
  listObjects,
  moveObject,
  walkObjects,
} from "../../api/objects.js";
import { homeBucket, placeName, relativePath } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { followFolder } from "../../api/shares.js";
import { count, errorText } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf } from "../../lib/modes.js";
import { formDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { field, select } from "../../ui/forms.js";
import { toastNotices } from "../../ui/toast.js";
import { Batch } from "./batch.js";
import { describe, dialogWithHistoryNote, renamedPath, sample } from "./dialogs.js";
import { nameOf, parentOf, pathOf } from "./listing.js";
import { folderPicker } from "./picker.js";
import { shareMarks } from "./share-marks.js";
import { vacateFolders } from "./vacate.js";

/** @import { Bucket, StoredObject } from "../../api/types.js" */
/** @import { Item } from "./batch.js" */
/** @import { Entry, Folder } from "./listing.js" */

/** @typedef {"Move" | "Copy"} Operation */

/**
 * Where a file goes.
 * @typedef {{ item: Item, key: string, existing?: StoredObject }} Step
 */

/**
 * Returns the first free path of the form `name (2).ext` or `folder (2)/`, and reserves it.
 * @param {string} bucket
 * @param {string} path
 * @param {Set<string>} reserved
 * @param {AbortSignal} signal
 */
async function freePath(bucket, path, reserved, signal) {
  for (let number = 2; ; number += 1) {
    const key = numberedPath(path, number);
    if (reserved.has(key)) continue;
    const { objects } = await listObjects(bucket, { prefix: key, limit: 1 }, signal);
    if (!objects.length) {
      reserved.add(key);
      return key;
    }
  }
}

/**
 * Returns the new path of each entry, except those that a move finds in place. A name gets a number
 * if another of the entries has it, as two photos can, or if a copy stays in its own folder.
 * @param {Operation} operation
 * @param {Entry[]} entries
 * @param {{ bucket: string, prefix: string }} destination
 * @param {AbortSignal} signal
 */
async function newPaths(operation, entries, { bucket, prefix }, signal) {
  /** @param {Entry} entry */
  const isInPlace = (entry) => entry.bucket === bucket && parentOf(entry) === prefix;
  const reserved = new Set(entries.map((entry) => prefix + nameOf(entry)));
  const used = new Set(entries.filter(isInPlace).map(pathOf));
  /** @type {Map<Entry, string>} */
  const paths = new Map();
  for (const entry of entries) {
    if (operation === "Move" && isInPlace(entry)) continue;
    const path = prefix + nameOf(entry);
    paths.set(entry, used.has(path) ? await freePath(bucket, path, reserved, signal) : path);
    used.add(path);
  }
  return paths;
}

/**
 * Returns each remaining file's new key, with the object that already has it.
 * @param {Batch} batch
 * @param {string} bucket
 * @param {Map<Entry, string>} paths The new path of each entry.
 * @param {AbortSignal} signal
 */
async function plan(batch, bucket, paths, signal) {
  /** @type {Map<string, Step>} */
  const steps = new Map();
  const items = await batch.remaining(signal);
  const sources = new Set(items.map(({ object }) => `${object.bucket}/${object.key}`));
  for (const item of items) {
    const { entry, object } = item;
    if (!paths.has(entry)) continue;
    const key = paths.get(entry) + object.key.slice(pathOf(entry).length);
    const isInside = !("key" in entry) && entry.bucket === bucket && key.startsWith(entry.prefix);
    if (isInside || sources.has(`${bucket}/${key}`)) {
      throw new Error(
        `${relativePath(bucket, key)} is inside the folder being moved or copied. Choose another path.`,
      );
    }
    steps.set(key, { item, key });
  }
  for (const [entry, path] of paths) {
    const found =
      "key" in entry
        ? [await findObject({ bucket, key: path }, signal)]
        : walkObjects(bucket, { prefix: path }, signal);
    for await (const existing of found) {
      const step = existing && steps.get(existing.key);
      if (step) step.existing = existing;
    }
  }
  return [...steps.values()];
}

/**
 * Two folders of the same name merge, so their markers are no conflict.
 * @param {Step} step
 */
function isConflict({ item, existing }) {
  return existing !== undefined && !(isFolderMarker(existing) && isFolderMarker(item.object));
}

/**
 * Asks what to do about taken names, and changes the steps accordingly.
 * @param {Batch} batch
 * @param {string} bucket
 * @param {Step[]} steps
 * @param {AbortSignal} signal
 */
async function resolveConflicts(batch, bucket, steps, signal) {
  const conflicts = steps.filter(isConflict);
  if (!conflicts.length) return;
  const { overwrite } = modeOf(await getBucket(bucket, signal));
  let choice = "";
  const agreed = await formDialog({
    title: `${count(conflicts.length, "name")} already taken`,
    action: "Continue",
    body: () => [
      sample(conflicts, ({ key }) => html`<b>${userText(relativePath(bucket, key))}</b>`),
      select("What to do", "choice", [
        ["both", "Keep both, adding a number"],
        ["skip", "Skip these files"],
        ["replace", "Replace the existing files"],
      ]),
      html`<p class="muted">If you replace them: ${overwrite}</p>`,
    ],
    submit: (value) => (choice = value("choice")),
  });
  if (!agreed) throw new Error("Nothing was changed.");
  const reserved = new Set(steps.map(({ key }) => key));
  for (const step of conflicts) {
    if (choice === "skip") batch.skip(step.item);
    if (choice !== "both") continue;
    step.key = await freePath(bucket, step.key, reserved, signal);
    step.existing = undefined;
  }
}

/**
 * Each write requires its name to be as the plan found it, so no later change is overwritten.
 * @param {Operation} operation
 * @param {Batch} batch
 * @param {string} bucket
 * @param {Step[]} steps
 * @param {AbortSignal} signal
 */
function perform(operation, batch, bucket, steps, signal) {
  const stepOf = new Map(steps.map((step) => [step.item, step]));
  const names = new NameCheck();
  /** @param {Item} item */
  async function transfer(item) {
    const { object } = item;
    const { key, existing } = /** @type {Step} */ (stepOf.get(item));
    const to = { bucket, key };
    const moved = operation === "Move" && object.bucket === bucket ? object.key : undefined;
    if (!existing && isFolderMarker(object)) await names.folder(bucket, key, signal);
    else if (!existing) await names.file(to, signal, moved);
    await (operation === "Move" ? moveObject : copyObject)(object, to, existing);
  }
  if (operation === "Copy") return batch.run(signal, transfer);

  // Moving a shared folder's marker pauses its recipients' syncs, which would otherwise see its files
  // as deleted. Each file therefore waits for the markers above it, which are listed before it.
  /** @type {Map<string, Promise<void>>} */
  const markerMoves = new Map();
  return batch.run(signal, (item) => {
    const { key } = item.object;
    const above = [...key.matchAll(/\//g)].map(({ index }) =>
      markerMoves.get(key.slice(0, index + 1)),
    );
    const move = Promise.all(above).then(() => transfer(item));
    if (isFolderMarker(item.object)) markerMoves.set(key, move);
    return move;
  });
}

/**
 * Takes the shares and links of moved folders along. With an owner filter, only part of a folder
 * moved. A failure keeps the dialog open, because only a retry can still move the shares.
 * @param {string} bucket
 * @param {Map<Entry, string>} paths The new path of each entry.
 * @param {AbortSignal} signal
 */
async function moveShares(bucket, paths, signal) {
  if (signal.aborted) return;
  for (const [entry, prefix] of paths) {
    if ("key" in entry || entry.owner) continue;
    const { notices } = await followFolder(entry, { bucket, prefix }).catch((cause) => {
      throw new Error(
        `The files were moved, but not the folder's shares. Try again. (${errorText(cause)})`,
        { cause },
      );
    });
    toastNotices(notices);
  }
}

/**
 * @param {Operation} operation
 * @param {Entry[]} entries They are in one bucket or share.
 * @param {Bucket} source
 * @param {string} [droppedOn] A folder of `source`. The transfer then starts at once, unless the
 *   move could change who can open the files.
 */
export function transferDialog(operation, entries, source, droppedOn) {
  const parent = entries[0] ? parentOf(entries[0]) : "";
  const batch = new Batch(operation === "Move" ? "Moved" : "Copied", entries);
  const folders = new Set(entries.flatMap((entry) => ("key" in entry ? [] : [entry.prefix])));
  const closed = new AbortController();
  const picker = folderPicker(
    canWrite(source) && source.share?.kind !== "file"
      ? { bucket: source.name, prefix: droppedOn ?? parent }
      : { bucket: homeBucket(), prefix: "" },
    ({ bucket, prefix }) => bucket === source.name && folders.has(prefix),
    closed.signal,
    // A move out of a share would take the history away from its owner.
    operation === "Move" && source.share !== undefined,
  );
  /**
   * Kept, so that a second attempt continues in the same folders.
   * @type {{ destination: string, paths: Map<Entry, string> } | undefined}
   */
  let attempt;
  const hasLinks = entries.some(
    (entry) => isPublishedAt(source, pathOf(entry)) || ("key" in entry && entry.public),
  );
  const note = html`<p class="muted">Public links of moved files will change.</p>`;
  const marks = shareMarks(source.name, closed.signal);
  function sharingNote() {
    const { bucket, prefix } = picker.place();
    return bucket === source.name ? html`<p>${marks.ofOpenFolder(prefix)}</p>` : nothing;
  }
  function departureNote() {
    if (operation === "Copy" || ["", source.name].includes(picker.place().bucket)) return nothing;
    return html`<p class="muted">
      What you move out of ${placeName(source.name)} loses its shares and links.
    </p>`;
  }

  /** @type {import("../../ui/dialog.js").FormDialog} */
  const options = {
    title: `${operation} ${count(entries.length, "item")}`,
    action: `${operation} here`,
    body: () => [
      picker.view(),
      sharingNote(),
      operation === "Move" && hasLinks ? note : nothing,
      departureNote(),
      batch.view(),
    ],
    async submit(_value, signal) {
      const { bucket, prefix } = picker.place();
      if (!bucket) throw new Error("Open a folder first.");
      const destination = `${bucket}/${prefix}`;
      if (attempt?.destination !== destination) {
        attempt = {
          destination,
          paths: await newPaths(operation, entries, { bucket, prefix }, signal),
        };
      }
      const { paths } = attempt;
      if (!paths.size) throw new Error("The selection is already in this folder. Choose another.");
      const steps = await plan(batch, bucket, paths, signal);
      await resolveConflicts(batch, bucket, steps, signal);
      if (operation === "Move") await vacateFolders(entries, source, signal, destination);
      for (const item of await batch.remaining(signal)) {
        if (!paths.has(item.entry)) batch.skip(item);
      }
      await perform(operation, batch, bucket, steps, signal);
      if (operation === "Move") await moveShares(bucket, paths, signal);
    },
  };
  const dialog =
    operation === "Move" ? dialogWithHistoryNote(source, options) : formDialog(options);
  const isPublic = source.public_access || isPublishedAt(source, droppedOn ?? "");
  if (droppedOn !== undefined && !isPublic && !hasLinks) {
    const form = [...document.forms].at(-1);
    /** @param {string} path */
    const changesReaders = (path) =>
      (droppedOn.startsWith(path) && !parent.startsWith(path)) ||
      [...folders].some((folder) => path.startsWith(folder));
    void marks.paths().then((paths) => {
      const isUntouched = !closed.signal.aborted && !attempt && picker.place().prefix === droppedOn;
      if (isUntouched && paths && !paths.some(changesReaders)) form?.requestSubmit();
    });
  }
  return dialog.finally(() => closed.abort());
}

/**
 * @param {Folder} folder
 * @param {Bucket} settings
 */
export function renameFolderDialog(folder, settings) {
  const { bucket, prefix } = folder;
  const batch = new Batch("Moved", [folder]);
  return dialogWithHistoryNote(settings, {
    title: "Rename folder",
    action: "Rename",
    body: () =>
      html`<p>${describe(folder)} are moved one at a time.</p>
        ${field("New name", "name", { value: nameOf(folder).slice(0, -1) })} ${batch.view()}`,
    async submit(value, signal) {
      const target = `${renamedPath(folder, value("name"))}/`;
      if (target === prefix) return;
      await new NameCheck().folder(bucket, target, signal);
      const paths = new Map([[folder, target]]);
      const steps = await plan(batch, bucket, paths, signal);
      const taken = steps.find(isConflict);
      if (taken) {
        throw new Error(
          `${relativePath(bucket, taken.key)} already exists. Rename or delete it, then try again.`,
        );
      }
      await vacateFolders([folder], settings, signal, `${bucket}/${target}`);
      await perform("Move", batch, bucket, steps, signal);
      await moveShares(bucket, paths, signal);
    },
  });
}
