// The upload queue. It outlives pages, so uploads continue while the user browses.

import { ApiError, isTransient, newRequestId, sendFile } from "../api/client.js";
import { NameCheck, numberedPath } from "../api/names.js";
import { findObject, objectUrl, precondition } from "../api/objects.js";
import { errorText } from "../lib/format.js";
import { redraw } from "../lib/view.js";
import { isIdentical } from "./identical.js";
import { followMoves, watchMoves } from "./renames.js";
import { PART_BYTES_MIN, ResumableUpload } from "./resumable.js";

/** Browsers open six connections to a host. The rest stay free for browsing. */
const CONCURRENCY = 3;
/** Pauses between attempts that store nothing, about ten minutes in all. */
const RETRY_DELAYS_MS = [500, 1500, 4000, ...Array(60).fill(10_000)];

/** @typedef {"queued" | "sending" | "conflict" | "failed" | "cancelled" | "skipped" | "done"} UploadState */

/**
 * @typedef {object} Upload
 * @property {string} bucket
 * @property {string} key
 * @property {import("../api/types.js").Bucket} settings The bucket's settings when the file was queued.
 * @property {File} file
 * @property {UploadState} state
 * @property {number} sentBytes
 * @property {string} [error]
 * @property {import("../api/types.js").StoredObject} [existing] What the upload conflicts with.
 * @property {import("../api/types.js").StoredObject} [replaces] What the user agreed to replace.
 * @property {string} [takenKey] The original key, if the user chose to keep both files.
 * @property {boolean} [wasPresent] Whether the same content was already stored under its name.
 * @property {AbortController} [controller]
 * @property {ResumableUpload} [resumable] The stored parts of a large file.
 * @property {Record<string, string>} [headers] The precondition and request id. Retries repeat
 *   them, so that a write whose response was lost is recognised instead of conflicting with itself.
 * @property {boolean} [hasSingleCopy] Whether any part of it was stored with only one copy.
 * @property {boolean} [isPaused] Whether it is waiting to be retried.
 * @property {boolean} [isHeld] Whether it is waiting for the end of its folder's move.
 * @property {string} [version] The version that it stored.
 */

/** @type {Upload[]} */
export const uploads = [];

/** Dispatches `stored` after each stored file and `idle` when nothing is left to send. */
export const uploadEvents = new EventTarget();

/** @type {Set<Upload>} */
const waiting = new Set();
let running = 0;
let names = new NameCheck();

window.addEventListener("pagehide", ({ persisted }) => {
  if (!persisted) uploads.forEach(({ resumable }) => resumable?.discard());
});

/** @param {UploadState[]} states */
export function uploadsIn(...states) {
  return uploads.filter(({ state }) => states.includes(state));
}

export function unfinishedUploads() {
  return uploadsIn("queued", "sending", "conflict");
}

/**
 * @param {import("../api/types.js").Bucket} settings
 * @param {string} key
 * @param {File} file
 */
export function enqueue(settings, key, file) {
  /** @type {Upload} */
  const upload = { bucket: settings.name, key, settings, file, state: "queued", sentBytes: 0 };
  if (file.size > PART_BYTES_MIN) upload.resumable = new ResumableUpload(file);
  uploads.push(upload);
  watchMoves(upload);
  waiting.add(upload);
  startWaiting();
}

/** @param {Upload} upload */
export function retry(upload) {
  if (upload.state === "sending" || upload.state === "done") return;
  upload.state = "queued";
  watchMoves(upload);
  waiting.add(upload);
  startWaiting();
}

/** @param {Upload} upload */
export function replace(upload) {
  upload.replaces = upload.existing;
  retry(upload);
}

/** @param {Upload} upload */
export function keepBoth(upload) {
  upload.takenKey = upload.key;
  retry(upload);
}

/** @param {Upload} upload */
export function cancel(upload) {
  if (upload.state === "sending" && isCommitting(upload)) return;
  if (waiting.delete(upload)) upload.state = "cancelled";
  else if (upload.state === "conflict") upload.state = "skipped";
  else upload.controller?.abort();
  upload.resumable?.discard();
  redraw();
}

/**
 * Once the last byte is sent, closing the connection may no longer stop the write.
 * @param {Upload} upload
 */
export function isCommitting({ sentBytes, file, isPaused }) {
  return !isPaused && sentBytes > 0 && sentBytes === file.size;
}

export function clearUploads() {
  uploads.splice(0).forEach(cancel);
}

function startWaiting() {
  for (const upload of waiting) {
    if (running === CONCURRENCY) break;
    waiting.delete(upload);
    void run(upload);
  }
  redraw();
}

/** @param {Upload} upload */
async function run(upload) {
  running += 1;
  upload.state = "sending";
  upload.controller = new AbortController();
  const { signal } = upload.controller;
  try {
    upload.state = await sendWithRetries(upload, signal);
  } catch (error) {
    upload.state = signal.aborted ? "cancelled" : "failed";
    upload.error = errorText(error);
  }
  running -= 1;
  upload.headers = undefined;
  if (upload.state === "done") {
    upload.resumable?.discard();
    uploadEvents.dispatchEvent(new Event("stored"));
  } else {
    upload.sentBytes = 0;
  }
  startWaiting();
  if (running) return;
  names = new NameCheck();
  uploadEvents.dispatchEvent(new Event("idle"));
}

/**
 * @param {Upload} upload
 * @param {AbortSignal} signal
 */
async function sendWithRetries(upload, signal) {
  const storedBytes = () => upload.resumable?.storedBytes ?? 0;
  for (let failures = 0; ; failures += 1) {
    const storedBefore = storedBytes();
    try {
      return await send(upload, signal);
    } catch (error) {
      // After a 412, the next attempt finds the other writer's version and reports the conflict.
      if (error instanceof ApiError && error.status === 412) upload.headers = undefined;
      else if (!isTransient(error)) throw error;
      if (storedBytes() > storedBefore) failures = 0;
      if (failures === RETRY_DELAYS_MS.length) throw error;
    }
    upload.sentBytes = storedBytes();
    upload.isPaused = true;
    redraw();
    await pause(RETRY_DELAYS_MS[failures], signal);
    upload.isPaused = false;
    signal.throwIfAborted();
  }
}

/**
 * Ends early if the browser comes back online or the signal aborts.
 * @param {number} delayMs
 * @param {AbortSignal} signal
 */
async function pause(delayMs, signal) {
  const ended = new AbortController();
  await new Promise((resolve) => {
    setTimeout(resolve, signal.aborted ? 0 : delayMs);
    signal.addEventListener("abort", resolve, { signal: ended.signal });
    window.addEventListener("online", resolve, { signal: ended.signal });
  });
  ended.abort();
}

/**
 * Looks up what is stored under the upload's name. To keep both files, it takes the first numbered
 * name that is free or already holds this content.
 * @param {Upload} upload
 * @param {AbortSignal} signal
 */
async function findTarget(upload, signal) {
  for (let number = 2; ; number += 1) {
    if (upload.takenKey) upload.key = numberedPath(upload.takenKey, number);
    const existing = await findObject(upload, signal);
    const needsComparing = existing && existing.version !== upload.replaces?.version;
    const isPresent = needsComparing && (await isIdentical(upload.file, existing, signal));
    if (!existing || isPresent || !upload.takenKey) return { existing, isPresent };
  }
}

/**
 * The lookup avoids sending a large file in vain. The precondition is what prevents overwriting.
 * @param {Upload} upload
 * @param {AbortSignal} signal
 * @returns {Promise<UploadState>}
 */
async function send(upload, signal) {
  if (!upload.headers) {
    await followMoves(upload, signal);
    const { existing, isPresent } = await findTarget(upload, signal);
    if (isPresent) {
      upload.wasPresent = true;
      upload.sentBytes = upload.file.size;
      return "done";
    }
    upload.existing = existing;
    if (existing && existing.version !== upload.replaces?.version) return "conflict";
    if (!existing) await names.file(upload, signal);
    upload.headers = {
      ...precondition(existing),
      ...newRequestId(),
      "X-OC-Mtime": String(upload.file.lastModified / 1000),
    };
  }
  /** @param {number} sentBytes */
  function onProgress(sentBytes) {
    upload.sentBytes = sentBytes;
    redraw();
  }
  const onSingleCopy = () => (upload.hasSingleCopy = true);
  const options = { headers: upload.headers, signal, onProgress, onSingleCopy };
  const stored = await (upload.resumable?.send(upload, options) ??
    sendFile(objectUrl(upload), upload.file, options));
  upload.version = stored?.version;
  return "done";
}
