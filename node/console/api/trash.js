// Deleted files, a folder's activity, and restores to an earlier time.

import { PAGE_ROWS, apiUrl, request } from "./client.js";

/** @typedef {import("./types.js").TrashEntry} TrashEntry */
/** @typedef {import("./types.js").ActivityRow} ActivityRow */
/** @typedef {Pick<TrashEntry, "key" | "version" | "gains_readers">} DeletedVersion */
/** @typedef {{ objects: TrashEntry[], prefixes: string[], next: string | null }} TrashPage */
/**
 * @typedef {object} Step
 * @property {string} key
 * @property {"restore" | "delete" | "lost" | "same" | "keep" | "doubt"} action
 * @property {string | null} current
 * @property {string | null} at The time that the file returns to.
 * @property {string | null} [index] The position in the log that it returns to.
 * @property {string | null} [reason] Why it stays.
 */
/** @typedef {{ refusal?: { detail: string } | null, obstacle?: string | null, notices?: string[] }} Forecast */
/** @typedef {Step & Forecast} CheckedStep */

export const DAY_MS = 86_400_000;

/**
 * Returns the next page that has entries. A versioned bucket can have empty ones before it.
 * @param {string} bucket
 * @param {{ prefix: string, delimiter?: string, reused?: boolean, after?: string | null, limit?: number }} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<TrashPage>}
 */
export async function listTrash(bucket, query, signal) {
  const url = apiUrl(["trash", bucket], { limit: PAGE_ROWS, ...query });
  /** @type {TrashPage} */
  const page = await request("GET", url, { signal });
  if (page.objects.length || page.prefixes.length || !page.next) return page;
  return listTrash(bucket, { ...query, after: page.next }, signal);
}

/**
 * Returns every deleted file below a prefix.
 * @param {string} bucket
 * @param {string} prefix
 * @param {AbortSignal} [signal]
 * @param {number} limit The listing stops once it has more files than this.
 */
export async function readTrash(bucket, prefix, signal, limit = Infinity) {
  const entries = [];
  /** @type {string | null} */
  let after = null;
  do {
    const page = await listTrash(bucket, { prefix, after, limit: 1000 }, signal);
    entries.push(...page.objects);
    after = page.next;
  } while (after && entries.length <= limit);
  return entries;
}

/**
 * Returns every step that takes a folder back to a time, and the keys of the files that stay
 * because they were moved into the folder since.
 * @param {string} bucket
 * @param {{ prefix: string, at: string }} query
 * @param {AbortSignal} signal
 */
export async function readPlan(bucket, query, signal) {
  const steps = [];
  const movedIn = [];
  /** @type {string | null} */
  let after = null;
  do {
    /** @type {{ steps: Step[], moved_in?: string[], next: string | null }} */
    const page = await request("GET", apiUrl(["restore-plan", bucket], { ...query, after }), {
      signal,
    });
    steps.push(...page.steps.map((step) => ({ ...step, at: query.at })));
    movedIn.push(...(page.moved_in ?? []));
    after = page.next;
  } while (after);
  return { steps, movedIn };
}

/**
 * @param {string} bucket
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<{ rows: ActivityRow[], has_older: boolean }>}
 */
export function readActivity(bucket, prefix, signal) {
  return request("GET", apiUrl(["activity", bucket], { prefix, limit: PAGE_ROWS }), { signal });
}

/**
 * Returns every step that undoes a row of a folder's activity.
 * @param {string} bucket
 * @param {{ prefix: string, id: string }} body
 * @param {AbortSignal} signal
 * @returns {Promise<{ steps: Step[], at: string | null }>}
 */
export function readUndoPlan(bucket, body, signal) {
  return request("POST", apiUrl(["undo-plan", bucket]), { body, signal });
}

/** @param {Step} step */
function revertRequest({ key, at, index, current }) {
  return { op: "revert", key, at, index, current };
}

/** The most changes that one request can check. */
const CHECKED_TOGETHER = 100;

/**
 * Asks what each step would do, without changing anything.
 * @param {string} bucket
 * @param {Step[]} steps
 * @param {AbortSignal} signal
 */
export async function checkPlan(bucket, steps, signal) {
  /** @type {CheckedStep[]} */
  const checked = [];
  let added = {};
  for (let start = 0; start < steps.length; start += CHECKED_TOGETHER) {
    const part = steps.slice(start, start + CHECKED_TOGETHER);
    const body = { changes: part.map(revertRequest), ...added };
    /** @type {{ steps: Forecast[], added_bytes: number, added_objects: number }} */
    const forecast = await request("POST", apiUrl(["restore-check", bucket]), { body, signal });
    checked.push(...part.map((step, index) => ({ ...step, ...forecast.steps[index] })));
    added = { added_bytes: forecast.added_bytes, added_objects: forecast.added_objects };
  }
  return checked;
}

/**
 * Returns sentences about the shares and links that restoring these files would end.
 * @param {string} bucket
 * @param {DeletedVersion[]} entries
 * @param {AbortSignal} [signal]
 */
export async function checkDeleted(bucket, entries, signal) {
  const notices = [];
  for (let start = 0; start < entries.length; start += CHECKED_TOGETHER) {
    const part = entries.slice(start, start + CHECKED_TOGETHER);
    const body = { changes: part.map(({ key, version }) => ({ op: "restore", key, version })) };
    /** @type {{ steps: Forecast[] }} */
    const { steps } = await request("POST", apiUrl(["restore-check", bucket]), { body, signal });
    notices.push(...steps.flatMap((step) => step.notices ?? []));
  }
  return notices;
}

/**
 * @param {string} bucket
 * @param {object} body
 */
function change(bucket, body) {
  return request("POST", apiUrl(["trash", bucket]), { body });
}

/**
 * @param {string} bucket
 * @param {DeletedVersion} entry
 */
export function restoreDeleted(bucket, { key, version }) {
  return change(bucket, { op: "restore", key, version });
}

/**
 * @param {string} bucket
 * @param {TrashEntry} entry
 */
export function purgeDeleted(bucket, { key, marker }) {
  return change(bucket, { op: "purge", key, marker });
}

/**
 * @param {string} bucket
 * @param {Step} step
 */
export function revert(bucket, step) {
  return change(bucket, revertRequest(step));
}
