// The trash of one person: what they deleted anywhere, and what anyone deleted from their buckets.

import { PAGE_ROWS } from "../../api/client.js";
import { folderEvents, getBucket, listBuckets } from "../../api/objects.js";
import { homeBucket, loadShares } from "../../api/places.js";
import { canWrite, currentSession } from "../../api/session.js";
import { readTrash } from "../../api/trash.js";
import { errorText, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource } from "../../lib/resource.js";
import { button, emptyState, loaded, notice, pageHeader } from "../../ui/elements.js";
import { pager } from "../../ui/table.js";
import { GROUPED_FILES_MAX, groupDeletions } from "./deletions.js";
import { purgeDialog } from "./dialogs.js";
import { listReused, reusedCard } from "./reused.js";
import { TrashSelection, deletionTable, placeLink } from "./rows.js";

/** @import { Place, Row } from "./rows.js" */

const BUCKETS_MAX = 1000;
const REQUESTS_IN_FLIGHT = 4;
/** A large versioned bucket takes long to scan. Places that are not read by then are reported. */
const READ_TIME_MS = 30_000;
const GAPS_SHOWN = 5;

/**
 * Returns the buckets and the writable shares. Of two that overlap, the first allows more.
 * @param {AbortSignal} signal
 */
async function listPlaces(signal) {
  const shares = await loadShares(signal);
  let { buckets, next } = await listBuckets(undefined, signal);
  while (next && buckets.length < BUCKETS_MAX) {
    const page = await listBuckets(next, signal);
    buckets = buckets.concat(page.buckets);
    next = page.next;
  }
  const home = homeBucket();
  buckets.sort((a, b) => Number(b.name === home) - Number(a.name === home));
  const shared = shares
    .filter(({ kind, access }) => kind === "folder" && access === "write")
    .sort((a, b) => a.key.length - b.key.length)
    .map(async (share) => {
      const settings = { ...(await getBucket(share.bucket, signal)), share, access: share.access };
      return { settings, prefix: share.key };
    });
  const whole = buckets.map((settings) => ({ settings, prefix: "" }));
  /** @type {Place[]} */
  const places = [
    ...whole.filter(({ settings }) => canWrite(settings)),
    ...(await Promise.all(shared)),
    ...whole.filter(({ settings }) => !canWrite(settings)),
  ];
  return {
    places: places.filter(({ settings }) => settings.versioning !== "unversioned"),
    hasMore: Boolean(next),
  };
}

/**
 * Returns the files in one place that belong in the user's trash.
 * @param {Place} place
 * @param {AbortSignal} signal
 */
async function readPlace({ settings, prefix }, signal) {
  const files = await readTrash(settings.name, prefix, signal, GROUPED_FILES_MAX);
  if (files.length > GROUPED_FILES_MAX) {
    throw new Error(`It has more than ${number(GROUPED_FILES_MAX)} deleted files.`);
  }
  const user = currentSession()?.user.name;
  /** @param {{ deleted_by: string }} file */
  const isOwn = ({ deleted_by }) => settings.owner === user || deleted_by === user;
  const reused = await listReused(settings.name, prefix, signal);
  return { files: files.filter(isOwn), reused: reused.filter(isOwn) };
}

/**
 * Returns the deletions, newest first, and the places that could not be read.
 * @param {AbortSignal} signal
 */
async function readEverywhere(signal) {
  const { places, hasMore } = await listPlaces(signal);
  const deadline = AbortSignal.any([signal, AbortSignal.timeout(READ_TIME_MS)]);
  /** @type {Map<Place, Awaited<ReturnType<typeof readPlace>>>} */
  const found = new Map();
  /** @type {{ place: Place, reason: string }[]} */
  const gaps = [];
  const queue = places.values();
  async function work() {
    for (const place of queue) {
      try {
        found.set(place, await readPlace(place, deadline));
      } catch (error) {
        gaps.push({ place, reason: deadline.aborted ? "It took too long." : errorText(error) });
      }
    }
  }
  await Promise.all(Array.from({ length: REQUESTS_IN_FLIGHT }, work));

  const seen = new Set();
  const rows = places.flatMap((place) => {
    /** @param {{ key: string }} file */
    const idOf = ({ key }) => `${place.settings.name}/${key}`;
    const files = (found.get(place)?.files ?? []).filter((file) => !seen.has(idOf(file)));
    for (const file of files) seen.add(idOf(file));
    return groupDeletions(files, place.prefix).map((deletion) => ({ ...deletion, ...place }));
  });
  // A marker's version is its position in the log, which all buckets share.
  rows.sort((a, b) => Number(b.files[0]?.marker) - Number(a.files[0]?.marker));
  const reused = places.flatMap((place) => found.get(place)?.reused ?? []);
  // Two places can overlap.
  const distinct = new Map(reused.map((file) => [file.marker, file]));
  return { rows, reused: [...distinct.values()], gaps, hasMore };
}

/** @param {Awaited<ReturnType<typeof readEverywhere>>} trash */
function gapNotice({ gaps, hasMore }) {
  if (!gaps.length && !hasMore) return nothing;
  const items = gaps
    .slice(0, GAPS_SHOWN)
    .map(({ place, reason }) => html`<li>${placeLink(place)}: ${reason}</li>`);
  if (hasMore || gaps.length > GAPS_SHOWN) {
    items.push(html`<li><a href="#/trashes">Further folders</a></li>`);
  }
  return notice(
    "warn",
    html`<p>These folders were not checked. Open one to see its deleted files.</p>
      <ul>
        ${items}
      </ul>`,
  );
}

/** @type {import("../../lib/routes.js").Page} */
export function trashOverviewPage(_params, signal) {
  const ticked = new TrashSelection();
  const pages = new PagedResource(signal, async (cursor = "0", signal) => {
    const trash = await readEverywhere(signal);
    signal.throwIfAborted();
    ticked.update(trash.rows);
    const end = parseInt(cursor, 10) + PAGE_ROWS;
    const shown = trash.rows.slice(end - PAGE_ROWS, end);
    return { ...trash, shown, next: end < trash.rows.length ? String(end) : null };
  });
  folderEvents.addEventListener("change", pages.reload, { signal });

  /**
   * Only one bucket is emptied at a time, and only the user's own, whose whole trash is listed.
   * @param {Row[]} rows
   */
  function emptyButton(rows) {
    const bucket = rows[0]?.settings;
    if (!bucket || bucket.owner !== currentSession()?.user.name) return nothing;
    if (rows.some(({ settings }) => settings !== bucket)) return nothing;
    const everything = { path: "", files: [] };
    return button("Empty trash", () => purgeDialog(bucket.name, everything).then(pages.first));
  }

  /** @param {NonNullable<typeof pages.value>} trash */
  function content({ shown, gaps, hasMore }) {
    if (shown.length) return deletionTable(shown, ticked, pages.reload, true);
    if (pages.page > 1) return emptyState("trash", "No more files", "");
    if (gaps.length || hasMore) return emptyState("trash", "No deleted files found so far", "");
    const hint = "Files that you delete appear here, if their folder keeps them.";
    return emptyState("trash", "Your trash is empty", hint);
  }

  const description = "What you deleted, and what others deleted from your folders.";
  const byFolder = button("Show by folder", () => location.assign("#/trashes"));
  return () => html`
    ${pageHeader("Trash", "", emptyButton(pages.value?.rows ?? []))}
    ${pages.value && !pages.error ? gapNotice(pages.value) : nothing}
    <div class="card files trash">
      <div class="bars">
        <div class="toolbar">
          <span class="muted grow">${description}</span>
          <div class="actions">${byFolder}</div>
        </div>
        ${ticked.bar()}
      </div>
      ${loaded(pages, "the trash", content)} ${pager(pages)}
    </div>
    ${reusedCard(pages.value?.reused)}
  `;
}
