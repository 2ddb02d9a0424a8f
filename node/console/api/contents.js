// The text of documents, and how far the cluster has got with reading it for search.

import { apiUrl, request, send } from "./client.js";

/** @import { Indexing, ObjectName, TextStatus, UnreadableFiles, UnreadableScope } from "./types.js" */

/**
 * Counts the files that the user may read, in one bucket or in all.
 * @param {AbortSignal} signal
 * @param {string} [bucket]
 * @returns {Promise<Indexing>}
 */
export function getIndexing(signal, bucket) {
  return request("GET", apiUrl(["indexing"], { bucket }), { signal });
}

/**
 * @param {ObjectName} name
 * @param {AbortSignal} signal
 * @returns {Promise<TextStatus>}
 */
export function getTextStatus({ bucket, key }, signal) {
  return request("GET", apiUrl(["text-status", bucket, key]), { signal });
}

/**
 * Returns the status of a file's text and, once it is indexed, the text.
 * @param {ObjectName} name
 * @param {AbortSignal} signal
 * @returns {Promise<TextStatus & { text?: string }>}
 */
export async function getIndexedText(name, signal) {
  const status = await getTextStatus(name, signal);
  if (status.state !== "indexed") return status;
  const response = await send("GET", apiUrl(["text", name.bucket, name.key]), { signal });
  return { ...status, text: await response.text() };
}

/**
 * Returns the next page that has files, or the last page. The peer may send empty ones before it.
 * @param {UnreadableScope} scope
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 * @returns {Promise<UnreadableFiles>}
 */
export async function listUnreadable(scope, after, signal) {
  /** @type {UnreadableFiles} */
  const page = await request("GET", apiUrl(["text-failures"], { ...scope, after }), { signal });
  return page.next && !page.files.length ? listUnreadable(scope, page.next, signal) : page;
}

/**
 * Has the cluster read files again, and returns how many.
 * @param {UnreadableScope} scope
 * @param {string} [after]
 * @returns {Promise<number>}
 */
export async function retryUnreadable(scope, after) {
  /** @type {{ retried: number, next: string | null }} */
  const page = await request("POST", apiUrl(["text-failures", "retry"], { ...scope, after }));
  return page.retried + (page.next ? await retryUnreadable(scope, page.next) : 0);
}
