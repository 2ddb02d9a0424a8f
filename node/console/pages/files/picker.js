// Chooses a folder in any bucket or share that the user can write to.

import { LISTING_ROWS_MAX, isPublishedAt, listBuckets, listObjects } from "../../api/objects.js";
import { foldersTo, homeBucket, loadShares, openPlace } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { button, loaded, notice, userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { folderNameDialog } from "./dialogs.js";
import { compareNames } from "./listing.js";
import { newHomeFolderDialog } from "./new-home.js";

/** @typedef {{ bucket: string, prefix: string }} Place Without a bucket, the list of buckets and shares. */
/** @typedef {{ places: Place[], hasMore: boolean, settings?: import("../../api/types.js").Bucket }} Contents */

/** Requests for one list. Subfolders are listed together with the files between them. */
const REQUESTS_MAX = 10;

/**
 * @param {Place} place
 * @param {string | undefined} after
 * @param {AbortSignal} signal
 */
async function listPage({ bucket, prefix }, after, signal) {
  if (!bucket) {
    const { buckets, next } = await listBuckets(after, signal);
    const places = buckets.filter(canWrite).map(({ name }) => ({ bucket: name, prefix: "" }));
    const shares = after ? [] : await loadShares(signal);
    for (const { bucket, key, kind, access, hidden } of shares) {
      if (kind === "folder" && access === "write" && !hidden) places.push({ bucket, prefix: key });
    }
    return { places, next };
  }
  const query = { prefix, delimiter: "/", after, limit: LISTING_ROWS_MAX };
  const { prefixes, next } = await listObjects(bucket, query, signal);
  return { places: prefixes.map((prefix) => ({ bucket, prefix })), next };
}

/**
 * @param {Place} place
 * @param {AbortSignal} signal
 * @returns {Promise<Contents>}
 */
async function listContents(place, signal) {
  const settings = place.bucket ? await openPlace(place.bucket, place.prefix, signal) : undefined;
  let { places, next } = await listPage(place, undefined, signal);
  for (let requests = 1; next && requests < REQUESTS_MAX; requests += 1) {
    const page = await listPage(place, next, signal);
    places = places.concat(page.places);
    next = page.next;
  }
  const home = homeBucket();
  places.sort(
    (a, b) =>
      Number(b.bucket === home) - Number(a.bucket === home) || compareNames(a.prefix, b.prefix),
  );
  return { places, hasMore: next !== null, settings };
}

/** @param {Place} place */
function labelOf({ bucket, prefix }) {
  return foldersTo(bucket, prefix).at(-1)?.label || "All folders";
}

/**
 * @param {Place} start
 * @param {(place: Place) => boolean} isExcluded Whether a folder cannot be entered.
 * @param {AbortSignal} signal
 * @param {boolean} isConfined Whether to stay within the bucket or share of `start`.
 */
export function folderPicker(start, isExcluded, signal, isConfined) {
  let current = start;
  const contents = new Resource(signal, (signal) => listContents(current, signal));

  /** @param {Place} place */
  function open(place) {
    current = place;
    void contents.reload();
    // The button that had the focus is about to disappear.
    /** @type {HTMLElement | null} */ (document.querySelector(".picker"))?.focus();
  }

  async function addFolder() {
    let place = current;
    const hint = "It is created when files arrive in it.";
    const isNamed = await (place.bucket
      ? folderNameDialog(place, hint, (prefix) => (place = { ...place, prefix }))
      : newHomeFolderDialog((bucket, prefix) => (place = { bucket, prefix })));
    if (isNamed) open(place);
  }

  function path() {
    const { bucket, prefix } = current;
    const steps = bucket ? foldersTo(bucket, prefix).map(({ prefix }) => ({ bucket, prefix })) : [];
    if (!isConfined) steps.unshift({ bucket: "", prefix: "" });
    return steps.map((place, depth) =>
      depth === steps.length - 1
        ? html`<li aria-current="location"><b>${userText(labelOf(place))}</b></li>`
        : html`<li>
            <button type="button" @click=${() => open(place)}>${userText(labelOf(place))}</button>
          </li>`,
    );
  }

  /** @param {Place} place */
  function row(place) {
    return html`<li>
      <button
        type="button"
        class="entry"
        ?disabled=${isExcluded(place)}
        @click=${() => open(place)}
      >
        ${icon("folder")}<span class="grow">${userText(labelOf(place))}</span>${icon("right")}
      </button>
    </li>`;
  }

  /** @param {Contents} contents */
  function list({ places, hasMore, settings }) {
    const empty = settings ? "No subfolders" : "You cannot write to any folder.";
    const hint = settings ? " To open another, enter its name under New folder." : "";
    return html`${
      places.length
        ? html`<ul>
            ${places.map(row)}
          </ul>`
        : html`<p class="empty">${empty}</p>`
    }
    ${hasMore ? html`<small class="padded">This list is incomplete.${hint}</small>` : nothing}`;
  }

  function view() {
    const { settings } = contents.value ?? {};
    const isPublic =
      settings && (isPublishedAt(settings, current.prefix) || settings.public_access);
    return html`<div class="picker" role="group" aria-label="Destination" tabindex="-1">
        <header>
          <ol class="breadcrumbs grow">
            ${path()}
          </ol>
          ${button("New folder", addFolder, { style: "small" })}
        </header>
        <div class="places">${loaded(contents, "the folders", list)}</div>
      </div>
      ${isPublic ? notice("warn", "This folder has public access. Others may be able to read files that you put here.") : nothing}`;
  }

  return { view, place: () => current };
}
