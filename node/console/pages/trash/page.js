// The deletions in a bucket or a folder, newest first.

import { folderEvents, listBuckets } from "../../api/objects.js";
import { foldersTo, openPlace, placeName } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { trashPeriod } from "../../lib/modes.js";
import { PagedResource } from "../../lib/resource.js";
import { folderLink } from "../../lib/routes.js";
import {
  button,
  emptyState,
  iconButton,
  loaded,
  notice,
  pageHeader,
  userText,
} from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { pager } from "../../ui/table.js";
import { noFolders } from "../files/buckets.js";
import { GROUPED_FILES_MAX, listDeletions } from "./deletions.js";
import { purgeDialog, restoreFolderDialog } from "./dialogs.js";
import { rewindButton, trashLink } from "./links.js";
import { trashOverviewPage } from "./overview.js";
import { listReused, reusedCard } from "./reused.js";
import { TrashSelection, deletionTable } from "./rows.js";

/** @import { Bucket } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function trashPage(params, signal) {
  const bucket = params.get("bucket");
  if (!bucket) return trashOverviewPage(params, signal);
  return folderView(bucket, params.get("prefix") ?? "", signal);
}

/** @param {Bucket} bucket */
function retention(bucket) {
  if (!bucket.versioning) return "";
  if (bucket.versioning === "unversioned") return "Deleted files are not kept.";
  if (bucket.versioning === "native") return `Deleted files are kept for ${trashPeriod(bucket)}.`;
  return "Deleted files are kept until you or a lifecycle rule remove them.";
}

/** @type {import("../../lib/routes.js").Page} */
export function trashListPage(_params, signal) {
  const pages = new PagedResource(signal, listBuckets);
  /** @param {Bucket} bucket */
  const tile = (bucket) =>
    html`<a class="card bucket" href=${trashLink(bucket.name)}>
      ${icon("trash")}
      <div class="grow">
        <strong>${placeName(bucket.name)}</strong><small>${retention(bucket)}</small>
      </div>
    </a>`;
  return () => html`
    ${pageHeader("Trash", "Choose a folder to see its deleted files.")}
    ${loaded(pages, "the folders", ({ buckets }) => (buckets.length ? html`<div class="tiles">${buckets.map(tile)}</div>` : html`<div class="card">${noFolders()}</div>`))}
    ${pager(pages)}
  `;
}

/**
 * @param {string} bucket
 * @param {string} prefix
 */
function path(bucket, prefix) {
  const folders = foldersTo(bucket, prefix).map(
    ({ prefix, label }) =>
      html`<li><a href=${trashLink(bucket, prefix)}>${userText(label)}</a></li>`,
  );
  return html`<nav aria-label="Path">
    <ol class="breadcrumbs">
      <li><a href="#/trashes">All folders</a></li>
      ${folders}
    </ol>
  </nav>`;
}

/**
 * @param {string} bucket
 * @param {string} prefix
 * @param {AbortSignal} signal
 */
function folderView(bucket, prefix, signal) {
  const everything = { path: prefix, files: [] };
  const ticked = new TrashSelection();
  const pages = new PagedResource(signal, async (cursor = "0/", signal) => {
    const [page, settings, reused] = await Promise.all([
      listDeletions({ bucket, prefix }, cursor, signal),
      openPlace(bucket, prefix, signal),
      listReused(bucket, prefix, signal),
    ]);
    signal.throwIfAborted();
    /** @param {import("./deletions.js").Deletion} deletion */
    const placed = (deletion) => ({ ...deletion, settings, prefix });
    ticked.update(page.all.map(placed));
    return { ...page, rows: page.rows.map(placed), settings, reused };
  });
  folderEvents.addEventListener("change", pages.reload, { signal });

  function actions() {
    const browse = button("Browse files", () => location.assign(folderLink(bucket, prefix)));
    if (!pages.value?.rows.length || !canWrite(pages.value.settings)) return browse;
    return [
      browse,
      pages.value.settings.share
        ? nothing
        : button("Empty trash", () => purgeDialog(bucket, everything).then(pages.first)),
      button("Restore all", () => restoreFolderDialog(bucket, everything).then(pages.first), {
        style: "primary",
      }),
    ];
  }

  /** @param {NonNullable<typeof pages.value>} page */
  function content({ rows }) {
    if (rows.length) return deletionTable(rows, ticked, pages.reload);
    const title = pages.page > 1 ? "No more files" : "This folder has no deleted files";
    return emptyState("trash", title, html`<a href="#/trash">See all that you deleted</a>`);
  }

  return () => html`
    ${pageHeader("Trash", path(bucket, prefix), actions())}
    ${pages.value?.isTooLarge ? notice("info", `More than ${number(GROUPED_FILES_MAX)} deleted files are listed by name. Open a folder to see its deletions.`) : nothing}
    <div class="card files trash">
      <div class="bars">
        <div class="toolbar">
          <span class="muted grow">${pages.value && retention(pages.value.settings)}</span>
          <div class="actions">
            ${pages.value && rewindButton(pages.value.settings, prefix, pages.first)}
            ${iconButton("refresh", "Refresh", pages.reload)}
          </div>
        </div>
        ${ticked.bar()}
      </div>
      ${loaded(pages, "the trash", content)} ${pager(pages)}
    </div>
    ${reusedCard(pages.value?.reused)}
  `;
}
