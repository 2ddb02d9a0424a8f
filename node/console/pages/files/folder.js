// One folder of a bucket, a page at a time. With `origin`, it is another cluster's, and has no settings.

import { getQuota } from "../../api/access.js";
import { PAGE_ROWS } from "../../api/client.js";
import { folderEvents, listBuckets } from "../../api/objects.js";
import { displayPath, foldersTo, homeBucket, openPlace } from "../../api/places.js";
import { canWrite, currentSession, isAdmin, isTechnical } from "../../api/session.js";
import { number } from "../../lib/format.js";
import { html, live, nothing } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { bucketLink, saveQuery } from "../../lib/routes.js";
import { debounce, every, withInput } from "../../lib/view.js";
import { downloadZip } from "../../ui/download-zip.js";
import {
  badge,
  button,
  emptyState,
  iconButton,
  loaded,
  notice,
  pageHeader,
  userText,
} from "../../ui/elements.js";
import { menuButton } from "../../ui/menu.js";
import { pager } from "../../ui/table.js";
import { enqueue, uploadEvents } from "../../uploads/queue.js";
import { acceptDrops, pick } from "../../uploads/sources.js";
import { emptyRemoteFolder, remoteHeader } from "../remote/folder.js";
import { STATUS_POLL_MS, followsAt } from "../remote/follows.js";
import { shareDialog } from "../shared/dialog.js";
import { folderHistoryActions } from "../trash/links.js";
import { selectionBar } from "./actions.js";
import { bucketBadges, folderBadge, ruleBadges } from "./badges.js";
import { checklist } from "./checklist.js";
import { deleteDialog, newFolderDialog } from "./dialogs.js";
import { entryGrid, entryTable } from "./entries.js";
import { SORTED_ENTRIES_MAX, listFolder } from "./listing.js";
import { currentCursor, followFolder } from "./live.js";
import { breadcrumbs } from "./location.js";
import { ORDERS, prefer, preferences } from "./preferences.js";
import { Selection, onFolderKey } from "./selection.js";
import { shareMarks } from "./share-marks.js";
import { spaceUsed } from "./usage.js";

/** @import { Order } from "./preferences.js" */

const DROP_HINT = html`<small class="drop-hint">Drop files or folders here to upload them.</small>`;

/** @type {import("../../lib/routes.js").Page} */
export function folderPage(params, signal) {
  const bucket = params.get("bucket") ?? "";
  const prefix = params.get("prefix") ?? "";
  const origin = params.get("origin") ?? "";
  const path = bucket && `${bucket}/${prefix}`;
  const follows = followsAt(origin, path, signal);
  const filters = { name: params.get("name") ?? "", owner: params.get("owner") ?? "" };
  const selection = new Selection();
  const isTopOfHome = !origin && bucket === homeBucket() && !prefix;
  const places =
    isTopOfHome && !isAdmin()
      ? new Resource(signal, (signal) => listBuckets(undefined, signal))
      : undefined;
  const setup = isTopOfHome && isAdmin() ? checklist(signal) : undefined;
  const marks = origin ? undefined : shareMarks(bucket, signal);
  const quota = isTopOfHome
    ? new Resource(signal, () => getQuota(currentSession()?.user.name ?? ""))
    : undefined;
  const showsOwnerFilter = !origin && (isTechnical() || filters.owner !== "");

  /**
   * One listing serves several pages. A cursor is `OFFSET/AFTER`: a page within a listing.
   * @type {{ cursor: string, after: string, listing: import("./listing.js").FolderListing } | undefined}
   */
  let shown;
  let following = new AbortController();
  signal.addEventListener("abort", () => following.abort());
  const pages = new PagedResource(signal, async (cursor = "0/", signal) => {
    const offset = parseInt(cursor, 10);
    const after = cursor.slice(cursor.indexOf("/") + 1);
    const query = { origin, bucket, prefix, name: filters.name, owner: filters.owner.trim() };
    // The same cursor again is a reload.
    const reusable = shown?.after === after && shown.cursor !== cursor ? shown.listing : undefined;
    if (shown && !reusable) {
      void marks?.reload();
      void quota?.reload();
    }
    const feedCursor = reusable || origin ? "" : await currentCursor(query, signal);
    const [listing, settings] = await Promise.all([
      reusable ?? listFolder(query, after, signal),
      origin ? undefined : openPlace(bucket, prefix, signal),
    ]);
    signal.throwIfAborted();
    shown = { cursor, after, listing };
    if (!reusable) follow(listing, feedCursor);
    selection.keepOnly(listing.entries);
    const end = offset + PAGE_ROWS;
    const next =
      end < listing.entries.length ? `${end}/${after}` : listing.next && `0/${listing.next}`;
    return { listing, entries: listing.entries.slice(offset, end), next, settings };
  });
  reloadDuringUploads(pages, signal);
  folderEvents.addEventListener("change", pages.reload, { signal });
  // A catalog has no change feed, and a new friend's may still be arriving.
  every(STATUS_POLL_MS, signal, () => {
    const { catalog, entries } = pages.value?.listing ?? {};
    if (catalog && (catalog.warning || !entries?.length)) pages.poll();
  });

  /**
   * @param {import("./listing.js").FolderListing} listing
   * @param {string} feedCursor
   * @returns {void}
   */
  function follow(listing, feedCursor) {
    following.abort();
    following = new AbortController();
    if (feedCursor) void followFolder(listing, feedCursor, pages.poll, following.signal);
  }

  /** @type {import("../../uploads/sources.js").OnFile} */
  const upload = (path, file) =>
    pages.value?.settings && enqueue(pages.value.settings, prefix + path, file);
  const canUpload = () => pages.value?.settings !== undefined && canWrite(pages.value.settings);
  const isDragging = acceptDrops(signal, canUpload, upload);

  function restart() {
    shown = undefined;
    void pages.first();
  }

  /** @param {Order} order */
  function sortBy(order) {
    prefer({ order });
    restart();
  }

  const applyFilters = debounce(200, signal, () => {
    saveQuery({ origin, bucket, prefix, ...filters });
    restart();
  });

  /**
   * @param {keyof typeof filters} name
   * @param {string} label
   */
  function filter(name, label) {
    const onInput = withInput(({ value }) => {
      filters[name] = value;
      applyFilters();
    });
    return html`<input
      type="search"
      name=${name}
      aria-label=${label}
      placeholder=${name === "name" ? "Filter" : label}
      autocapitalize="off"
      .value=${filters[name]}
      @input=${onInput}
    />`;
  }

  function actions() {
    const settings = pages.value?.settings;
    if (!settings) return nothing;
    const writing = [
      button("New folder", () => newFolderDialog(bucket, prefix), { icon: "folderPlus" }),
      button("Upload files", () => pick("files", upload), { icon: "upload", style: "primary" }),
    ];
    const menu = menuButton(
      "More actions",
      [
        canUpload() && {
          label: "Upload folder",
          icon: "upload",
          run: () => pick("folder", upload),
        },
        { label: "Download as ZIP", icon: "download", run: () => downloadZip(bucket, prefix) },
        ...folderHistoryActions(settings, prefix, pages.reload),
        isTechnical() &&
          !settings.share && {
            label: "Bucket settings",
            icon: "bucket",
            run: () => location.assign(bucketLink(bucket)),
          },
      ],
      "square",
    );
    return [canUpload() ? writing : nothing, menu];
  }

  function homeLinks() {
    const hasOthers = places?.error || places?.value?.buckets.some(({ name }) => name !== bucket);
    return html`<nav class="views" aria-label="Views">
      <a href="#/recent">Recent</a>
      ${hasOthers || isAdmin() ? html`<a href="#/places">Other folders</a>` : nothing}
    </nav>`;
  }

  function description() {
    const settings = pages.value?.settings;
    return html`<div class="tags">
      ${isTopOfHome ? homeLinks() : settings || isTechnical() ? breadcrumbs(bucket, prefix, filters.owner) : nothing}
      ${settings?.share ? badge(userText(`From ${settings.share.ownerName}`), "info") : nothing}
      ${settings && [bucketBadges(settings), folderBadge(settings, prefix), ruleBadges(settings), canUpload() ? nothing : badge("Read-only")]}
      ${settings && marks?.ofOpenFolder(prefix)}
      ${settings?.access === "manage" && !prefix ? spaceUsed(settings, quota?.value) : nothing}
    </div>`;
  }

  function toolbar() {
    const { order, layout } = preferences;
    const other = layout === "grid" ? "list" : "grid";
    const onSort = withInput(({ value }) => sortBy(/** @type {Order} */ (value)));
    const options = Object.entries(ORDERS).map(
      ([value, label]) =>
        html`<option value=${value} .selected=${live(value === order)}>${label}</option>`,
    );
    return html`<div class="toolbar">
      ${filter("name", "Name starts with")} ${showsOwnerFilter ? filter("owner", "Owner") : nothing}
      <div class="actions">
        <select aria-label="Sort by" @change=${onSort}>
          ${options}
        </select>
        ${iconButton(other, `Show as ${other}`, () => prefer({ layout: other }))}
        ${pages.value?.settings && !pages.value.settings.share ? iconButton("share", "Share this folder", () => shareDialog(bucket, prefix)) : nothing}
        ${iconButton("refresh", "Refresh", pages.reload)}
      </div>
    </div>`;
  }

  /** @param {boolean} completed */
  function finish(completed) {
    if (completed) {
      selection.clear();
      // The button that had the focus disappears with the selection.
      document.querySelector("main")?.focus({ preventScroll: true });
    }
    return pages.reload();
  }

  function bars() {
    const { listing, settings } = pages.value ?? {};
    const all = listing?.entries ?? [];
    const selected = selection.among(all);
    return html`<div class="bars">
      ${toolbar()}
      ${settings && selected.length ? selectionBar(selected, { bucket: settings, all, selection, finish }) : nothing}
    </div>`;
  }

  /** @param {KeyboardEvent} event */
  function onKey(event) {
    if (!pages.value) return;
    const { listing, entries, settings } = pages.value;
    async function remove() {
      const selected = selection.among(listing.entries);
      if (selected.length && settings && canWrite(settings)) {
        await finish(await deleteDialog(selected, settings));
      }
    }
    onFolderKey(event, { selection, shown: entries, all: listing.entries, remove });
  }

  /** @param {NonNullable<typeof pages.value>} page */
  function content({ listing, entries, settings }) {
    if (!entries.length) return empty();
    const order = listing.isWhole ? preferences.order : "name";
    const refusal = `A folder with more than ${number(SORTED_ENTRIES_MAX)} items is always listed by name. To sort part of it, filter it first.`;
    const folder = {
      bucket: settings,
      all: listing.entries,
      selection,
      reload: pages.reload,
      marks: marks?.ofEntry,
    };
    return [
      order === preferences.order || pages.loading ? nothing : notice("info", refusal),
      preferences.layout === "grid"
        ? entryGrid(entries, folder)
        : entryTable(entries, { ...folder, order, sortBy }),
    ];
  }

  function empty() {
    if (filters.name || filters.owner) {
      return emptyState(
        "search",
        "No matching files",
        `A name must start with the text${filters.owner ? ", and the owner must match exactly" : ""}.`,
      );
    }
    const catalog = pages.value?.listing.catalog;
    if (catalog) return emptyRemoteFolder(catalog);
    const hint = canUpload()
      ? "Files that you upload or drop here appear in this list."
      : "To upload here, ask the owner to let you edit this folder.";
    return emptyState(
      "folder",
      pages.page > 1 ? "No more files" : "This folder is empty",
      hint,
      isTopOfHome ? html`<a href="#/devices">Connect your computer or phone</a>` : nothing,
    );
  }

  function header() {
    if (origin) return remoteHeader(pages.value?.listing.catalog, path, follows.exists());
    const title = userText(foldersTo(bucket, prefix).at(-1)?.label ?? "");
    return pageHeader(title, description(), actions());
  }

  return () => html`
    ${header()} ${setup?.()} ${follows.view()}
    <div class="card files folder" @keydown=${onKey}>
      ${bars()} ${loaded(pages, "this folder", content)} ${pager(pages)}
    </div>
    ${canUpload() && pages.value?.entries.length ? DROP_HINT : nothing}
    ${isDragging() ? html`<div class="drop-target">${emptyState("upload", "Drop to upload", userText(displayPath(bucket, prefix)))}</div>` : nothing}
  `;
}

/**
 * Reloads every two seconds while files arrive, and once after the last.
 * @param {import("../../lib/resource.js").Resource<unknown>} listing
 * @param {AbortSignal} signal
 */
function reloadDuringUploads(listing, signal) {
  let stale = false;
  uploadEvents.addEventListener("stored", () => (stale = true), { signal });
  uploadEvents.addEventListener("idle", listing.reload, { signal });
  every(2000, signal, () => {
    if (stale) listing.poll();
    stale = false;
  });
}
