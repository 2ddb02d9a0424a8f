// Operations on whole folders. The cluster finishes one even if the tab is closed.

import { sleep } from "../lib/view.js";
import { ApiError, apiUrl, isTransient, request } from "./client.js";

/** @typedef {import("./types.js").FolderName} FolderName */
/** @typedef {import("./types.js").MergeRule} MergeRule */
/** @typedef {import("./types.js").RefusedFile} RefusedFile */
/** @typedef {import("./types.js").FolderOperation} FolderOperation */
/**
 * @typedef {{ op: "move" | "copy", folder: FolderName, to: FolderName, merge: MergeRule, owner?: string }
 *   | { op: "delete", folder: FolderName, owner?: string }
 *   | { op: "restore", folder: FolderName, deletion?: string, force: boolean }
 *   | { op: "purge", folder: FolderName, deletion?: string }
 *   | { op: "undo", id: string }} OperationRequest
 */

/** How long a response waits for the operation's end, and so how often its progress is shown. */
const WAIT_MS = 500;
const RETRY_MS = 2000;

/** The console's own wording of two refusals, by status. */
const REFUSALS = new Map([
  [404, "Its files are no longer there. Someone may have moved or deleted them."],
  [412, "A folder with this name has just been created."],
]);

/**
 * @param {OperationRequest} body
 * @returns {Promise<FolderOperation>}
 */
export async function beginOperation(body) {
  try {
    return await request("POST", apiUrl(["operations"], { wait_ms: WAIT_MS }), { body });
  } catch (cause) {
    const text = cause instanceof ApiError && REFUSALS.get(cause.status);
    throw text ? new Error(text, { cause }) : cause;
  }
}

/**
 * Returns an operation once it has ended. An outage only delays that, so it is not an error.
 * @param {FolderOperation} operation
 * @param {(operation: FolderOperation) => void} onProgress
 */
export async function waitForEnd(operation, onProgress) {
  while (operation.id && operation.state === "running") {
    onProgress(operation);
    try {
      operation = await request("GET", apiUrl(["operations", operation.id], { wait_ms: WAIT_MS }));
    } catch (error) {
      if (!isTransient(error)) throw error;
      await sleep(RETRY_MS);
    }
  }
  return operation;
}

/** @param {string} id */
export function stopOperation(id) {
  return request("DELETE", apiUrl(["operations", id]));
}

/**
 * Lists the running operations, newest first. Other users' moves are among them.
 * @param {number} [after] Adds the operations with a higher id that have ended.
 * @returns {Promise<{ operations: FolderOperation[], latest: string }>}
 */
export function listOperations(after) {
  return request("GET", apiUrl(["operations"], { after }));
}
