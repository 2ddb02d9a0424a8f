// Makes uploads follow a folder that is moved or renamed, in this tab or by anyone else.
//
// For example, `Trip/` becomes `Oslo/` during an upload of `Trip/a`, `Trip/b` and `Trip/c`:
// - `a` was stored before, so the cluster moves it.
// - `b` is on its way and lands in `Trip/` too late for that, so this module moves it afterwards.
// - `c` waits until the move has ended, and then goes to `Oslo/`. If it went there earlier, it could
//   take the name of a file that has yet to move.

import { isTransient } from "../api/client.js";
import { folderEvents, moveObject, walkObjects } from "../api/objects.js";
import { listOperations } from "../api/operations.js";
import { openPlace, relativePath } from "../api/places.js";
import { currentSession } from "../api/session.js";
import { redraw, sleep } from "../lib/view.js";
import { toastError } from "../ui/toast.js";

/** @import { FolderName, FolderOperation } from "../api/operations.js" */
/** @import { Upload } from "./queue.js" */
/** @typedef {{ id: string | null, folder: FolderName, to: FolderName, settings?: Upload["settings"] }} Move */

const POLL_MS = 1000;
const HOLD_CHECK_MS = 100;
/** How long a move in this tab waits for the files that are being sent into its folder. */
const DRAIN_MS = 3000;
const { signal: neverAborted } = new AbortController();

/** @type {Move[]} The moves that have finished since the watch began, oldest first. */
let moves = [];
/** @type {Map<Upload, number>} Each watched upload, with the number of `moves` that its name reflects. */
const watched = new Map();
/** @type {FolderName[]} The folders that the cluster was moving at the last poll. */
let moving = [];
/** @type {Set<FolderName>} The folders that this tab is moving. */
const held = new Set();

/**
 * @param {FolderName} folder
 * @param {Upload} upload
 */
function contains({ bucket, prefix }, upload) {
  return upload.bucket === bucket && upload.key.startsWith(prefix);
}

/** @param {Upload} upload */
function isInMovingFolder(upload) {
  return [...moving, ...held].some((folder) => contains(folder, upload));
}

/**
 * Returns the name of a file in a folder, after that folder's move.
 * @param {Move} move
 * @param {string} key
 */
function nameAfter({ folder, to }, key) {
  return { bucket: to.bucket, key: to.prefix + key.slice(folder.prefix.length) };
}

/**
 * Updates an upload's name for the first `count` finished moves.
 * @param {Upload} upload
 */
function rename(upload, count = moves.length) {
  const seen = watched.get(upload) ?? count;
  for (const move of moves.slice(seen, count)) {
    if (!contains(move.folder, upload)) continue;
    upload.takenKey &&= nameAfter(move, upload.takenKey).key;
    upload.settings = move.settings ?? upload.settings;
    Object.assign(upload, nameAfter(move, upload.key));
  }
  if (seen < count) watched.set(upload, count);
}

/**
 * Waits while an upload's folder is being moved, and then updates the upload's name.
 * @param {Upload} upload
 * @param {AbortSignal} signal
 */
export async function followMoves(upload, signal) {
  rename(upload);
  while (isInMovingFolder(upload) && !signal.aborted) {
    upload.isHeld = true;
    await sleep(HOLD_CHECK_MS);
    rename(upload);
  }
  upload.isHeld = false;
  signal.throwIfAborted();
}

/**
 * Keeps uploads out of folders that this tab is about to move. A file that arrived during the move
 * could stay behind, and the folder's shares with it.
 * @param {FolderName[]} folders
 * @returns {Promise<(ended: FolderOperation[]) => Promise<void>>} Lets the uploads continue.
 */
export async function holdUploads(folders) {
  for (const folder of folders) held.add(folder);
  /** @param {Upload} upload */
  const isArriving = (upload) =>
    upload.state === "sending" && !upload.isHeld && folders.some((it) => contains(it, upload));
  for (let ms = 0; ms < DRAIN_MS && [...watched.keys()].some(isArriving); ms += HOLD_CHECK_MS) {
    await sleep(HOLD_CHECK_MS);
  }
  return async (ended) => {
    await noteMoves(ended);
    for (const folder of folders) held.delete(folder);
  };
}

/** @param {FolderOperation} operation */
function movesWholeFolder({ op, partial }) {
  return op === "move" && !partial;
}

/** @param {FolderOperation[]} operations Oldest first. */
async function noteMoves(operations) {
  for (const { id, folder, to, state } of operations.filter(movesWholeFolder)) {
    if (state !== "finished" || !to || !watched.size) continue;
    const settings =
      to.bucket === folder.bucket
        ? undefined
        : await openPlace(to.bucket, to.prefix, neverAborted).catch(() => undefined);
    if (!id || !moves.some((move) => move.id === id)) moves.push({ id, folder, to, settings });
  }
}

/** Moves the uploaded files that have stayed under a folder's old name. Nothing is replaced. */
async function moveLateFiles() {
  for (const [index, move] of moves.entries()) {
    const { bucket, prefix } = move.folder;
    const stored = [...watched].flatMap(([upload, seen]) =>
      seen <= index && upload.state === "done" && contains(move.folder, upload) ? [upload] : [],
    );
    if (!stored.length) continue;
    const byVersion = new Map(stored.map((upload) => [upload.version, upload]));
    for await (const object of walkObjects(bucket, { prefix }, neverAborted)) {
      const upload = byVersion.get(object.version);
      if (!upload) continue;
      try {
        upload.version = (await moveObject(object, nameAfter(move, object.key))).version;
      } catch (error) {
        if (isTransient(error)) throw error;
        toastError(`${relativePath(bucket, object.key)} stayed in its old folder`, error);
        watched.set(upload, moves.length);
      }
    }
    for (const upload of stored) rename(upload, index + 1);
    folderEvents.dispatchEvent(new Event("change"));
  }
}

/** Whether an upload may still store a file, or has stored one in a folder that is being moved. */
function hasWork() {
  return [...watched.keys()].some(
    (upload) =>
      ["queued", "sending", "conflict"].includes(upload.state) || isInMovingFolder(upload),
  );
}

/** Polls the cluster's operations, until one poll has begun after the last upload ended. */
async function pollMoves() {
  /** @type {number | undefined} */
  let after;
  while (currentSession()) {
    const [hadWork, watchedBefore] = [hasWork(), watched.size];
    let isOutage = false;
    try {
      const { operations, latest } = await listOperations(after);
      const running = operations.filter((it) => movesWholeFolder(it) && it.state === "running");
      await noteMoves(operations.reverse());
      moving = running.map(({ folder }) => folder);
      // The cursor stays below the running moves, so that a later poll sees how they ended.
      after = Math.min(Number(latest), ...running.map(({ id }) => Number(id) - 1));
      await moveLateFiles();
    } catch (error) {
      // The uploads report a failure of the cluster themselves.
      isOutage = isTransient(error);
      if (!isOutage) moving = [];
    }
    redraw();
    if (!hadWork && !isOutage && !hasWork() && watched.size === watchedBefore) break;
    await sleep(POLL_MS);
  }
  // An upload that has failed or was cancelled can still be retried.
  for (const upload of watched.keys()) rename(upload);
  watched.clear();
  moves = [];
  moving = [];
}

/**
 * Watches for moves of an upload's folder from now on.
 * @param {Upload} upload
 */
export function watchMoves(upload) {
  if (watched.has(upload)) return;
  if (watched.set(upload, moves.length).size === 1) void pollMoves();
}
