// One folder of a bucket, a page at a time. With `origin`, it is another cluster's, and has no settings.

import { getQuota } from "../../api/access.js";
import { PAGE_ROWS } from "../../api/client.js";
import { folderEvents, listBuckets } from "../../api/objects.js";
import { foldersTo, homeBucket, openPlace } from "../../api/places.js";
import { canWrite, currentSession, isAdmin, isTechnical } from "../../api/session.js";
import { count, number } from "../../lib/format.js";
import { html, live, nothing } from "../../lib/lit.js";
import { PagedResource, SecondaryResource } from "../../lib/resource.js";
import { bucketLink, pathLink, saveQuery, withQuery } from "../../lib/routes.js";
import { debounce, every, redraw, withInput } from "../../lib/view.js";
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
import { pick } from "../../uploads/sources.js";
import { emptyRemoteFolder, remoteHeader } from "../remote/folder.js";
import { STATUS_POLL_MS, followsAt } from "../remote/follows.js";
import { shareDialog } from "../shared/dialog.js";
import { folderHistoryActions } from "../trash/links.js";
import { bucketBadges, folderBadge, ruleBadges } from "./badges.js";
import { checklist } from "./checklist.js";
import { newFolderDialog } from "./dialogs.js";
import { acceptDrops } from "./dragging.js";
import { entryGrid, entryTable } from "./entries.js";
import { listenToList, selectionBar } from "./list.js";
import { ENTRIES_MAX, arrange, listFolder } from "./listing.js";
import { currentCursor, followFolder } from "./live.js";
import { breadcrumbs } from "./location.js";
import { keepPosition } from "./position.js";
import { ORDERS, prefer, preferences } from "./preferences.js";
import { Selection, itemId } from "./selection.js";
import { shareMarks } from "./share-marks.js";
import { spaceUsed } from "./usage.js";

/** @import { FolderListing } from "./listing.js" */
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
  const selection = new Selection(itemId);
  const isTopOfHome = !origin && bucket === homeBucket() && !prefix;
  const places =
    isTopOfHome && !isAdmin()
      ? new SecondaryResource(signal, (signal) => listBuckets(undefined, signal))
      : undefined;
  const setup = isTopOfHome && isAdmin() ? checklist(signal) : undefined;
  const marks = origin ? undefined : shareMarks(bucket, signal);
  const quota = isTopOfHome
    ? new SecondaryResource(signal, () => getQuota(currentSession()?.user.name ?? ""))
    : undefined;
  const showsOwnerFilter = !origin && (isTechnical() || filters.owner !== "");

  const position = keepPosition(pathLink(path, origin), signal);

  /**
   * One listing serves every page, order and filter. A cursor is `OFFSET/AFTER`: a page within the
   * listing that starts after a key.
   * @type {{ view: string, source: string, listing: FolderListing } | undefined}
   */
  let shown;
  /** Whether the user chose to select all while the folder was still loading. */
  let wantsAll = false;
  let following = new AbortController();
  signal.addEventListener("abort", () => following.abort());

  /** @type {PagedResource<ReturnType<typeof pageOf>>} */
  const pages = new PagedResource(signal, async (cursor = "0/", signal) => {
    const after = cursor.slice(cursor.indexOf("/") + 1);
    const query = { origin, bucket, prefix, owner: filters.owner.trim() };
    const source = JSON.stringify([query.owner, after]);
    const view = JSON.stringify([cursor, preferences.order, filters.name]);
    // The same view again is a reload.
    const reusable = shown?.source === source && shown.view !== view ? shown.listing : undefined;
    if (shown && !reusable) {
      void marks?.reload();
      void quota?.reload();
    }
    const feedCursor = reusable || origin ? "" : await currentCursor(query, signal);
    const place = origin ? undefined : openPlace(bucket, prefix, signal);
    /** @param {FolderListing} start */
    async function showStart(start) {
      // A failure is reported below.
      const settings = await place?.catch(() => undefined);
      if (shown || signal.aborted || position.isPending() || filters.name || cursor !== "0/") {
        return;
      }
      pages.value = { ...pageOf(start, cursor, filters.name, settings), isStart: true, next: null };
      redraw();
    }
    const [listing, settings] = await Promise.all([
      reusable ?? listFolder(query, after, signal, showStart),
      place,
    ]);
    signal.throwIfAborted();
    shown = { view, source, listing };
    if (!reusable) follow(listing, feedCursor);
    const page = pageOf(listing, cursor, filters.name, settings);
    selection.keepOnly(page.all);
    if (wantsAll) selection.set(page.all, true);
    wantsAll = false;
    requestAnimationFrame(position.restore);
    return page;
  });

  /** @type {import("./list.js").ItemList} */
  const list = {
    selection,
    isSelectable: !origin,
    shown: () => pages.value?.entries ?? [],
    extent() {
      const page = pages.value;
      if (!page || page.isStart) return undefined;
      return { size: page.all.length, isWhole: page.listing.isWhole };
    },
    selectAll() {
      if (list.extent()) selection.set(pages.value?.all ?? [], true);
      else wantsAll = true;
    },
    toggle: (item, isRange) => selection.toggle(item, isRange ? pages.value?.all : []),
    placeOf: () => pages.value?.settings,
    reload: pages.reload,
  };
  listenToList(list, signal);
  reloadDuringUploads(pages, signal);
  folderEvents.addEventListener("change", pages.reload, { signal });
  // A catalog has no change feed, and a new friend's may still be arriving.
  every(STATUS_POLL_MS, signal, () => {
    const { catalog, entries } = pages.value?.listing ?? {};
    if (catalog && (catalog.warning || !entries?.length)) pages.poll();
  });

  /**
   * @param {FolderListing} listing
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
  const dropHint = acceptDrops(list, prefix, () => pages.value?.settings, signal);

  /** @param {Order} order */
  function sortBy(order) {
    prefer({ order });
    void pages.first();
  }

  const saveFilters = () => saveQuery({ origin, bucket, prefix, ...filters });
  const applyFilters = debounce(200, signal, () => {
    saveFilters();
    void pages.first();
  });
  const searchLink = () => withQuery("#/search", { q: filters.name });

  /**
   * The rows lag behind the typing, so this filters the listing itself.
   * @param {KeyboardEvent} event
   */
  function searchIfNoMatch({ key, isComposing }) {
    if (key !== "Enter" || isComposing || !filters.name.trim()) return;
    if (!shown || arrange(shown.listing, filters.name).entries.length) return;
    saveFilters();
    location.assign(searchLink());
  }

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
      @keydown=${name === "name" ? searchIfNoMatch : nothing}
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
      ${pages.value ? html`<span class="count">${countText(pages.value)}</span>` : nothing}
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
      ${filter("name", "Filter by name")} ${showsOwnerFilter ? filter("owner", "Owner") : nothing}
      <div class="actions">
        <select aria-label="Sort by" @change=${onSort}>
          ${options}
        </select>
        ${iconButton(other, `Show as ${other}`, () => prefer({ layout: other }))}
        ${pages.value?.settings && !pages.value.settings.share ? iconButton("share", "Share this folder", () => shareDialog(bucket, prefix, !prefix && pages.value?.settings?.home)) : nothing}
        ${iconButton("refresh", "Refresh", pages.reload)}
      </div>
    </div>`;
  }

  /** @param {NonNullable<typeof pages.value>} page */
  function content({ listing, all, entries, settings, isStart }) {
    const folder = { bucket: settings, all, list, marks: marks?.ofEntry };
    function rows() {
      if (!entries.length) return empty();
      if (preferences.layout === "grid") return entryGrid(entries, folder);
      return entryTable(entries, { ...folder, order: preferences.order, sortBy });
    }
    return [listing.isWhole || isStart ? nothing : partNotice(listing), rows()];
  }

  function empty() {
    if (filters.name || filters.owner) {
      return emptyState(
        "search",
        "No matching files",
        `A name in this folder must contain the text${filters.owner ? ", and the owner must match exactly" : ""}.`,
        html`<a href=${searchLink()}>Search all folders</a>`,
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
    <div class="card files folder">
      <div class="bars">${toolbar()} ${selectionBar(list)}</div>
      ${loaded(pages, "this folder", content)} ${pager(pages)}
    </div>
    ${canUpload() && pages.value?.entries.length ? DROP_HINT : nothing} ${dropHint()}
  `;
}

/**
 * `all` has the entries that pass the filter, and `entries` those of this page. `isStart` is set
 * while the rest of the folder is loading.
 * @param {FolderListing} listing
 * @param {string} cursor
 * @param {string} filter
 * @param {import("../../api/types.js").Bucket | undefined} settings
 */
function pageOf(listing, cursor, filter, settings) {
  const all = arrange(listing, filter).entries;
  const end = parseInt(cursor, 10) + PAGE_ROWS;
  const after = cursor.slice(cursor.indexOf("/") + 1);
  const next = end < all.length ? `${end}/${after}` : listing.next && `0/${listing.next}`;
  const entries = all.slice(end - PAGE_ROWS, end);
  return { listing, all, entries, next, settings, isStart: false };
}

/** @param {ReturnType<typeof pageOf>} page */
function countText({ listing, all, isStart }) {
  if (isStart) return "Counting…";
  if (!listing.isWhole) return `More than ${count(ENTRIES_MAX, "item")}`;
  const total = count(listing.entries.length, "item");
  return all.length < listing.entries.length ? `${number(all.length)} of ${total}` : total;
}

/** @param {FolderListing} listing */
function partNotice({ entries, next }) {
  return notice(
    "info",
    html`This folder has more than ${count(ENTRIES_MAX, "item")}. Selecting all, sorting and
      filtering cover only ${number(entries.length)} of them.
      ${next ? "More follow after the last page." : ""} To find any file, use
      <a href="#/search">Search</a>.`,
  );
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
