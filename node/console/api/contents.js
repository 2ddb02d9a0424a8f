// How far the cluster has got with reading the text of documents for search.

import { apiUrl, request } from "./client.js";

/** @import { Indexing, ObjectName, TextStatus } from "./types.js" */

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
