// Search and the catalogs of other clusters.

import { ApiError, apiUrl, request } from "./client.js";

/** @import { Catalogs, SearchResults } from "./types.js" */

const ENDS_IN_PLAIN_WORD = /(^|\s)[\p{L}\p{N}]{2,}$/u;

/**
 * If nothing matches, the last word may be unfinished, so it is tried again as a prefix.
 * @param {{ q: string, cluster: string, contents: boolean, after?: string }} query `contents`
 *   sends the query to other clusters. This cluster's documents are searched either way.
 * @param {AbortSignal} signal
 * @returns {Promise<SearchResults>}
 */
export async function search(query, signal) {
  /** @type {SearchResults} */
  const results = await request("GET", apiUrl(["search"], { ...query, fold: true }), { signal });
  if (results.total || !ENDS_IN_PLAIN_WORD.test(query.q)) return results;
  return search({ ...query, q: `${query.q}*` }, signal);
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
