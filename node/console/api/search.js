// Search and the catalogs of other clusters.

import { ApiError, apiUrl, request } from "./client.js";

/** @import { Catalogs, SearchResults } from "./types.js" */

/**
 * @param {{ q: string, cluster: string, homes: string, contents: boolean, after?: string }} query
 *   `contents` sends the query to other clusters. This cluster's documents are searched either way.
 * @param {AbortSignal} signal
 * @returns {Promise<SearchResults>}
 */
export function search(query, signal) {
  return request("GET", apiUrl(["search"], { ...query, mode: "best", fold: true }), { signal });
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
