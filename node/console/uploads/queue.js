// The upload queue. It outlives pages, so uploads continue while the user browses.

import { ApiError, putFile } from "../api/client.js";
import { NameCheck } from "../api/names.js";
import { findObject, objectUrl, precondition } from "../api/objects.js";
import { errorText } from "../lib/format.js";
import { redraw } from "../lib/view.js";

/** Browsers open six connections to a host. The rest stay free for browsing. */
const CONCURRENCY = 3;
/** Pauses between attempts while the cluster is unavailable, enough to cover an election. */
const RETRY_DELAYS_MS = [500, 1500, 4000];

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
 * @property {AbortController} [controller]
 */

/** @type {Upload[]} */
export const uploads = [];

/** Dispatches `stored` after each stored file and `idle` when nothing is left to send. */
export const uploadEvents = new EventTarget();

/** @type {Set<Upload>} */
const waiting = new Set();
let running = 0;
let names = new NameCheck();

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
  uploads.push(upload);
  waiting.add(upload);
  startWaiting();
}

/** @param {Upload} upload */
export function retry(upload) {
  if (upload.state === "sending" || upload.state === "done") return;
  upload.state = "queued";
  waiting.add(upload);
  startWaiting();
}

/** @param {Upload} upload */
export function replace(upload) {
  upload.replaces = upload.existing;
  retry(upload);
}

/** @param {Upload} upload */
export function cancel(upload) {
  if (waiting.delete(upload)) upload.state = "cancelled";
  else if (upload.state === "conflict") upload.state = "skipped";
  else if (!isCommitting(upload)) upload.controller?.abort();
  redraw();
}

/**
 * Once the last byte is sent, closing the connection may no longer stop the write.
 * @param {Upload} upload
 */
export function isCommitting({ sentBytes, file }) {
  return sentBytes > 0 && sentBytes === file.size;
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
  if (upload.state === "done") uploadEvents.dispatchEvent(new Event("stored"));
  else upload.sentBytes = 0;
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
  for (const delayMs of RETRY_DELAYS_MS) {
    try {
      return await send(upload, signal);
    } catch (error) {
      // After a 412, the next attempt finds the other writer's version and reports the conflict.
      if (!(error instanceof ApiError && [412, 429, 503, 504].includes(error.status))) throw error;
    }
    upload.sentBytes = 0;
    await new Promise((resolve) => {
      setTimeout(resolve, delayMs);
      signal.addEventListener("abort", resolve);
    });
  }
  return send(upload, signal);
}

/**
 * The lookup avoids sending a large file in vain. The precondition is what prevents overwriting.
 * @param {Upload} upload
 * @param {AbortSignal} signal
 * @returns {Promise<UploadState>}
 */
async function send(upload, signal) {
  const existing = await findObject(upload, signal);
  upload.existing = existing;
  if (existing && existing.version !== upload.replaces?.version) return "conflict";
  if (!existing) await names.file(upload, signal);
  await putFile(objectUrl(upload), upload.file, {
    headers: precondition(existing),
    signal,
    onProgress(sentBytes) {
      upload.sentBytes = sentBytes;
      redraw();
    },
  });
  return "done";
}
