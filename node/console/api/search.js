// Search and the catalogs of other clusters.

import { ApiError, apiUrl, request } from "./client.js";

/** @import { Catalogs, SearchResults } from "./types.js" */

const RECENT_FILES = 50;

/**
 * @param {{ q: string, cluster: string, homes: string, contents: boolean, ask_strangers: boolean, after?: string }} query
 *   `contents` sends the query to other clusters. This cluster's documents are searched either way.
 *   `ask_strangers` sends it to the strangers whose catalogs are too large to keep here.
 * @param {AbortSignal} signal
 * @returns {Promise<SearchResults>}
 */
export function search(query, signal) {
  return request("GET", apiUrl(["search"], { ...query, mode: "best", fold: true }), { signal });
}

/**
 * Returns the files that were saved last, newest first. Without words, only age ranks the hits.
 * @param {AbortSignal} signal
 * @returns {Promise<SearchResults>}
 */
export function listRecent(signal) {
  const query = { q: "size:>0", mode: "best", local: true, limit: RECENT_FILES };
  return request("GET", apiUrl(["search"], query), { signal });
}

/**
 * Whether a request failed because the peer, usually a witness, has no search index.
 * @param {unknown} error
 */
export function isMissingIndex(error) {
  return (
    error instanceof ApiError && error.status === 503 && error.message.includes("no search index")
  );
}

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Catalogs>}
 */
export function listCatalogs(signal) {
  return request("GET", apiUrl(["catalog", "clusters"]), { signal });
}
