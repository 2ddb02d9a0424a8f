// The actions on files and folders. Menus, the selection's bar, keys and the viewer all use this table.

import { findObject, isDownloadable, objectUrl } from "../../api/objects.js";
import { relativePath } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { currentRoute, versionsLink } from "../../lib/routes.js";
import { downloadZip } from "../../ui/download-zip.js";
import { download } from "../../ui/download.js";
import { toastError } from "../../ui/toast.js";
import { importDialog } from "../remote/import.js";
import { shareDialog } from "../shared/dialog.js";
import { showsHistory } from "../trash/links.js";
import { deleteDialog, renameDialog } from "./dialogs.js";
import { parentOf, pathOf } from "./listing.js";
import { renameFolderDialog, transferDialog } from "./transfer.js";

/** @import { Bucket, ObjectName, StoredObject } from "../../api/types.js" */
/** @import { Action } from "../../ui/menu.js" */
/** @import { ItemList } from "./list.js" */
/** @import { Entry, Item } from "./listing.js" */

/**
 * Items in one bucket or share. `place` is undefined in another cluster, and while it loads.
 * @typedef {{ items: Item[], first: Item, place: Bucket | undefined }} Group
 */

/**
 * @typedef {object} ItemAction
 * @property {string} label
 * @property {Action["icon"]} icon
 * @property {boolean} [danger]
 * @property {boolean} [isForOne] Whether it needs exactly one item.
 * @property {boolean} [isOnlyInMenus] The selection's bar has no room for it on a phone.
 * @property {(group: Group) => boolean} applies
 * @property {(group: Group) => unknown} [run] For an action that leaves the list as it is.
 * @property {(entries: Entry[], place: Bucket, onRenamed: (name: ObjectName) => void) => Promise<boolean>} [change]
 *   For the others. Resolves with whether it completed.
 * @property {boolean} [removes] Whether the items then no longer have their paths.
 */

const LOOKUP_CONCURRENCY = 4;

/** @type {ItemAction[]} */
const ACTIONS = [
  {
    label: "Download",
    icon: "download",
    applies: ({ items, first }) => items.length > 1 || canDownload(first),
    run: ({ items }) => downloadEntries(items),
  },
  {
    label: "Import",
    icon: "copy",
    isForOne: true,
    applies: ({ first }) => Boolean(first.origin) && "key" in first,
    run: ({ first }) => importDialog(/** @type {StoredObject} */ (first)),
  },
  {
    label: "Share",
    icon: "share",
    isForOne: true,
    applies: ({ first, place }) => place !== undefined && !place.share && canDownload(first),
    run: ({ first }) => shareDialog(first.bucket, pathOf(first)),
  },
  {
    label: "Copy",
    icon: "copy",
    applies: ({ place }) => place !== undefined,
    change: (entries, place) => transferDialog("Copy", entries, place),
  },
  {
    label: "Move",
    icon: "move",
    removes: true,
    applies: canOrganise,
    change: (entries, place) => transferDialog("Move", entries, place),
  },
  {
    label: "Rename",
    icon: "edit",
    isForOne: true,
    applies: canOrganise,
    async change([entry], place, onRenamed) {
      if (!entry) return false;
      return "key" in entry
        ? renameDialog(entry, place, onRenamed)
        : renameFolderDialog(entry, place);
    },
  },
  {
    label: "Version history",
    icon: "restore",
    isForOne: true,
    isOnlyInMenus: true,
    applies: ({ first, place }) => "key" in first && place !== undefined && showsHistory(place),
    run: ({ first }) => location.assign(versionsLink(/** @type {StoredObject} */ (first))),
  },
  {
    label: "Delete",
    icon: "trash",
    danger: true,
    removes: true,
    applies: canOrganise,
    change: deleteDialog,
  },
];

/** @param {Item} item */
function canDownload(item) {
  return "key" in item ? isDownloadable(item) : !item.origin;
}

/** @param {Pick<Group, "place">} group */
export function canOrganise({ place }) {
  return place !== undefined && canWrite(place) && place.share?.kind !== "file";
}

/**
 * Saves one file as it is, and anything else as a ZIP archive of the folder that holds it all.
 * @param {Item[]} items They are in one bucket.
 */
export function downloadEntries(items) {
  const [first] = items;
  if (!first) return;
  if (items.length > 1) {
    let key = parentOf(first);
    for (const item of items) {
      while (!parentOf(item).startsWith(key)) key = parentOf({ bucket: "", key: key.slice(0, -1) });
    }
    const names = items.map((item) => pathOf(item).slice(key.length));
    void downloadZip(first.bucket, key, names);
  } else if ("key" in first) download(first.key, (download) => objectUrl(first, { download }));
  else void downloadZip(first.bucket, first.prefix);
}

/**
 * @param {Item[]} items
 * @param {ItemList} list
 */
function groupByPlace(items, list) {
  /** @type {Map<string, Group>} */
  const groups = new Map();
  for (const item of items) {
    const place = list.placeOf(item);
    const id = `${item.bucket}/${place?.share?.key ?? ""}`;
    const group = groups.get(id) ?? { items: [], first: item, place };
    group.items.push(item);
    groups.set(id, group);
  }
  return [...groups.values()];
}

/**
 * Photos come from the index, without the version that a change requires.
 * @param {Item} item
 * @returns {Promise<Entry>}
 */
async function entryOf(item) {
  if (!("key" in item) || "version" in item) return /** @type {Entry} */ (item);
  const object = await findObject(item);
  if (object?.cid === item.cid) return object;
  const path = relativePath(item.bucket, item.key);
  throw new Error(`${path} has changed since it was listed. Select the files again.`);
}

/** @param {Item[]} items */
async function entriesOf(items) {
  const entries = [];
  for (let start = 0; start < items.length; start += LOOKUP_CONCURRENCY) {
    const some = items.slice(start, start + LOOKUP_CONCURRENCY);
    entries.push(...(await Promise.all(some.map(entryOf))));
  }
  return entries;
}

/**
 * Returns the actions that apply to all of the items. Items in several places get a dialog for each.
 * @param {Item[]} items
 * @param {ItemList} list
 * @param {(renamed?: ObjectName) => void} [onGone] Called once the items have left their paths.
 * @returns {(Action & Pick<ItemAction, "isOnlyInMenus">)[]}
 */
export function actionsOn(items, list, onGone = () => {}) {
  const groups = groupByPlace(items, list);

  /** @param {ItemAction} action */
  async function perform({ label, run, change, removes }) {
    if (!change) return groups.forEach((group) => run?.(group));
    const { name } = currentRoute();
    let isGone = false;
    try {
      const files = removes && list.filesOf ? await list.filesOf(items, label) : items;
      for (const { items: group, place } of groupByPlace(files, list)) {
        const entries = await entriesOf(group);
        const hasLeft = currentRoute().name !== name;
        if (!place || hasLeft || !(await change(entries, place, onGone))) break;
        deselect(group, list);
        if (removes) isGone ||= group.some((file) => items.includes(file));
      }
    } catch (error) {
      if (currentRoute().name === name) toastError(`Cannot ${label.toLowerCase()}`, error);
    }
    if (isGone) onGone();
    list.reload();
  }

  return ACTIONS.filter(
    ({ isForOne, applies }) =>
      (isForOne ? items.length === 1 : items.length > 0) && groups.every(applies),
  ).map((action) => ({ ...action, run: () => perform(action) }));
}

/**
 * @param {Item[]} items
 * @param {ItemList} list
 */
function deselect(items, { selection }) {
  if (!selection.size) return;
  selection.set(items, false);
  // The button that had the focus disappears with the selection.
  if (!selection.size) document.querySelector("main")?.focus({ preventScroll: true });
}
