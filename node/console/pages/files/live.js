// Reloads a folder when the change feed reports that its listing is out of date.

import { ApiError, PAGE_ROWS, apiUrl, isTransient, request } from "../../api/client.js";
import { sleep } from "../../lib/view.js";
import { pathOf } from "./listing.js";

/** @import { Folder, FolderListing } from "./listing.js" */
/** @typedef {{ key: string, object: object | null }} Change */
/** @typedef {{ changes: Change[], cursor: string, more: boolean }} ChangeList */

/** Shorter than the timeout of a request. */
const WAIT_MS = 20_000;
/** The pause before each poll. A large folder is costly to list, so each entry adds a millisecond. */
const PAUSE_MS = 1000;
const RETRY_MS = 5000;

/**
 * @param {Folder} query
 * @param {import("../../lib/routes.js").Query} parameters
 * @param {AbortSignal} signal
 * @returns {Promise<ChangeList>}
 */
function getChanges({ bucket, prefix }, parameters, signal) {
  const url = apiUrl(["changes", bucket], { prefix, ...parameters });
  return request("GET", url, { signal });
}

/**
 * Returns the cursor for a listing that starts afterwards, or "" if the folder cannot be followed.
 * A policy can let a user browse a folder without letting them list everything below it.
 * @param {Folder} query
 * @param {AbortSignal} signal
 */
export async function currentCursor(query, signal) {
  try {
    return (await getChanges(query, {}, signal)).cursor;
  } catch (error) {
    // The listing would fail in the same way, after the same wait.
    if (signal.aborted || isTransient(error)) throw error;
    return "";
  }
}

/** Rows must not move under an open menu, and a dialog reloads the folder when it is done. */
function isInUse() {
  return document.querySelector("dialog[open], .menu:popover-open") !== null;
}

/**
 * Writing a file within a subfolder that is already listed changes no row.
 * @param {FolderListing} listing
 * @param {Change[]} changes
 */
function isAffected({ query, entries }, changes) {
  const folders = new Set(entries.filter((entry) => !("key" in entry)).map(pathOf));
  return changes.some(({ key, object }) => {
    const folder = key.slice(0, key.indexOf("/", query.prefix.length) + 1);
    return !object || query.owner !== "" || !folders.has(folder);
  });
}

/**
 * All tabs share six connections to the peer, so only the one with the focus keeps a request open.
 * @param {Folder} query
 * @param {string} cursor
 * @param {AbortSignal} signal
 * @returns {Promise<ChangeList>}
 */
async function poll(query, cursor, signal) {
  const released = new AbortController();
  const release = () => released.abort();
  const options = { signal: released.signal };
  window.addEventListener("blur", release, options);
  document.addEventListener("visibilitychange", release, options);
  const parameters = { cursor, limit: PAGE_ROWS, wait_ms: document.hasFocus() ? WAIT_MS : 0 };
  try {
    return await getChanges(query, parameters, AbortSignal.any([signal, released.signal]));
  } catch (error) {
    if (released.signal.aborted) return { changes: [], cursor, more: false };
    throw error;
  } finally {
    release();
  }
}

/**
 * Calls `reload` whenever a listing is out of date, until `signal` is aborted.
 * @param {FolderListing} listing
 * @param {string} cursor From before the listing.
 * @param {() => void} reload
 * @param {AbortSignal} signal
 */
export async function followFolder(listing, cursor, reload, signal) {
  let isStale = false;
  let pauseMs = PAUSE_MS + listing.entries.length;
  for (;;) {
    await sleep(pauseMs);
    pauseMs = PAUSE_MS;
    if (signal.aborted) return;
    if (document.hidden) continue;
    if (!isStale) {
      try {
        const page = await poll(listing.query, cursor, signal);
        isStale = page.more || isAffected(listing, page.changes);
        cursor = page.cursor;
      } catch (error) {
        if (error instanceof ApiError && error.status === 401) return;
        // The cursor has expired, or the bucket or the right to list it is gone.
        isStale = error instanceof ApiError && [403, 404, 410].includes(error.status);
        pauseMs = RETRY_MS;
      }
    }
    if (isStale && !signal.aborted && !isInUse()) {
      reload();
      // A reload that succeeds aborts the signal. One that fails is repeated.
      pauseMs = RETRY_MS;
    }
  }
}
