// Moving and copying files and folders. Taken names are found, and decided, before anything changes.

import { NameCheck, numberedPath } from "../../api/names.js";
import {
  copyObject,
  findObject,
  getBucket,
  isPublishedAt,
  listObjects,
  moveObject,
} from "../../api/objects.js";
import { beginOperation } from "../../api/operations.js";
import { homeBucket, placeName, relativePath } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf } from "../../lib/modes.js";
import { formDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { field, select } from "../../ui/forms.js";
import { holdUploads } from "../../uploads/renames.js";
import { Batch, VERBS, undoOperations } from "./batch.js";
import { dialogWithHistoryNote, renamedPath, sample } from "./dialogs.js";
import { nameOf, parentOf, pathOf, selectionOf } from "./listing.js";
import { folderPicker } from "./picker.js";
import { shareMarks } from "./share-marks.js";
import { vacateFolders } from "./vacate.js";

/** @import { Bucket, StoredObject } from "../../api/types.js" */
/** @import { Entry, Folder } from "./listing.js" */

/** @typedef {"Move" | "Copy"} Operation */

/**
 * Where the entries go.
 * @typedef {{ bucket: string, paths: Map<Entry, string> }} Targets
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
 * Returns the entries whose new paths are taken, each with a file that has or is below that path.
 * @param {Entry[]} entries
 * @param {Targets} targets
 * @param {AbortSignal} signal
 */
async function findConflicts(entries, { bucket, paths }, signal) {
  /** @type {Map<Entry, StoredObject>} */
  const conflicts = new Map();
  for (const entry of entries) {
    const path = paths.get(entry);
    if (path === undefined) continue;
    if (!("key" in entry) && entry.bucket === bucket && path.startsWith(entry.prefix)) {
      throw new Error(
        `${relativePath(bucket, path)} is inside the folder being moved or copied. Choose another path.`,
      );
    }
    const existing =
      "key" in entry
        ? await findObject({ bucket, key: path }, signal)
        : (await listObjects(bucket, { prefix: path, limit: 1 }, signal)).objects[0];
    if (existing) conflicts.set(entry, existing);
  }
  return conflicts;
}

/**
 * Asks what to do about taken names. Throws if the user cancels.
 * @param {string} bucket
 * @param {string[]} paths
 * @param {AbortSignal} signal
 * @returns {Promise<string>} `both`, `skip` or `replace`.
 */
async function askAboutConflicts(bucket, paths, signal) {
  const { overwrite } = modeOf(await getBucket(bucket, signal));
  const hasFolder = paths.some((path) => path.endsWith("/"));
  let choice = "";
  const agreed = await formDialog({
    title: `${count(paths.length, "name")} already taken`,
    action: "Continue",
    body: () => [
      sample(paths, (path) => html`<b>${userText(relativePath(bucket, path))}</b>`),
      select("What to do", "choice", [
        ["both", "Keep both, adding a number"],
        ["skip", hasFolder ? "Merge, and skip files whose names are taken" : "Skip these files"],
        ["replace", hasFolder ? "Merge, and replace existing files" : "Replace the existing files"],
      ]),
      html`<p class="muted">If you replace files: ${overwrite}</p>`,
    ],
    submit: (value) => (choice = value("choice")),
  });
  if (!agreed) throw new Error("Nothing was changed.");
  return choice;
}

/**
 * Moves or copies what remains of a batch. Each change requires its new name to be as the user saw
 * it, so no later change is overwritten.
 * @param {Operation} operation
 * @param {Batch<Entry>} batch
 * @param {Bucket} source
 * @param {Targets} targets A path changes if the user keeps both.
 * @param {AbortSignal} signal
 */
async function transfer(operation, batch, source, targets, signal) {
  const { bucket, paths } = targets;
  /** @param {Entry} entry */
  const targetOf = (entry) => paths.get(entry) ?? pathOf(entry);
  const conflicts = await findConflicts(batch.remaining, targets, signal);
  const taken = [...conflicts.keys()];
  const choice = taken.length ? await askAboutConflicts(bucket, taken.map(targetOf), signal) : "";
  if (choice === "both") {
    const reserved = new Set(paths.values());
    for (const entry of taken) {
      paths.set(entry, await freePath(bucket, targetOf(entry), reserved, signal));
    }
    conflicts.clear();
  }
  const skipped = new Set(taken.filter((entry) => choice === "skip" && "key" in entry));
  const leaving = batch.remaining.filter((entry) => paths.has(entry) && !skipped.has(entry));
  if (operation === "Move" && leaving[0]) {
    await vacateFolders(leaving, source, signal, `${bucket}/${targetOf(leaving[0])}`);
  }
  for (const entry of batch.remaining) {
    if (!paths.has(entry) || skipped.has(entry)) batch.skip(entry);
  }

  const names = new NameCheck();
  /** @param {Entry} entry */
  async function change(entry) {
    const existing = conflicts.get(entry);
    if ("key" in entry) {
      const to = { bucket, key: targetOf(entry) };
      const moved = operation === "Move" && entry.bucket === bucket ? entry.key : undefined;
      if (!existing) await names.file(to, signal, moved);
      return (operation === "Move" ? moveObject : copyObject)(entry, to, existing);
    }
    const to = { bucket, prefix: targetOf(entry) };
    // Closing the dialog does not cancel a folder.
    await names.folder(bucket, to.prefix, new AbortController().signal);
    const merge = !existing ? "never" : choice === "skip" ? "keep" : "replace";
    const op = operation === "Move" ? "move" : "copy";
    return beginOperation({ op, ...selectionOf(entry), to, merge });
  }
  const folders = leaving.flatMap((entry) => ("key" in entry ? [] : [entry]));
  const releaseUploads = await holdUploads(operation === "Move" ? folders : []);
  const earlier = batch.operations.length;
  try {
    await batch.run(signal, change, ({ error }) => choice === "skip" && error.status === 412);
  } finally {
    await releaseUploads(batch.operations.slice(earlier));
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
  const undo = entries.some((entry) => "key" in entry) ? undefined : undoOperations;
  const batch = new Batch(operation === "Move" ? VERBS.move : VERBS.copy, entries, undo);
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
    continuesWhenClosed: batch.continuesWhenClosed,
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
      await transfer(operation, batch, source, { bucket, paths }, signal);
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
  const batch = new Batch(VERBS.move, /** @type {Entry[]} */ ([folder]), undoOperations);
  return dialogWithHistoryNote(settings, {
    title: "Rename folder",
    action: "Rename",
    continuesWhenClosed: batch.continuesWhenClosed,
    body: () => [
      folder.owner ? html`<p>Only the files owned by ${folder.owner} are moved.</p>` : nothing,
      field("New name", "name", { value: nameOf(folder).slice(0, -1) }),
      batch.view(),
    ],
    async submit(value, signal) {
      const target = `${renamedPath(folder, value("name"))}/`;
      if (target === prefix) return;
      await new NameCheck().folder(bucket, target, signal);
      const paths = new Map([[folder, target]]);
      await transfer("Move", batch, settings, { bucket, paths }, signal);
    },
  });
}
