// One file: preview, details, public link, tags and versions.

import { ApiError, ifDenied } from "../../api/client.js";
import {
  fileDate,
  findObject,
  getHolders,
  isDownloadable,
  isTree,
  listVersions,
  objectUrl,
} from "../../api/objects.js";
import { displayPath, openPlace } from "../../api/places.js";
import { canWrite, isTechnical } from "../../api/session.js";
import { baseName, bytes, count, date, errorText, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf } from "../../lib/modes.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { folderLink, objectLink } from "../../lib/routes.js";
import { typeName } from "../../lib/type-names.js";
import { download, downloadAs } from "../../ui/download.js";
import { button, card, facts, loaded, notice, pageHeader, userText } from "../../ui/elements.js";
import { menuButton } from "../../ui/menu.js";
import { pager } from "../../ui/table.js";
import { enqueue, uploadEvents } from "../../uploads/queue.js";
import { pick } from "../../uploads/sources.js";
import { isRetained } from "../files/badges.js";
import { deleteDialog, renameDialog } from "../files/dialogs.js";
import { parentOf } from "../files/listing.js";
import { breadcrumbs } from "../files/location.js";
import { transferDialog } from "../files/transfer.js";
import { createNeighbours } from "./neighbours.js";
import { createPreview } from "./preview.js";
import { createSearchable } from "./searchable.js";
import { shareButton, sharingCard } from "./sharing.js";
import { tagsCard } from "./tags.js";
import { versionTable } from "./versions.js";

/** @import { Bucket, FileHolder, FileHolders, StoredObject } from "../../api/types.js" */
/** @typedef {{ writable: boolean, reload: () => unknown }} Editing */

/** A longer list of machines is collapsed. */
const HOLDERS_SHOWN_MAX = 6;

/** @type {import("../../lib/routes.js").Page} */
export function objectPage(params, signal) {
  const name = { bucket: params.get("bucket") ?? "", key: params.get("key") ?? "" };
  const preview = createPreview(signal, params);
  const searchable = createSearchable(signal);
  const holders = createHolders(signal);
  const pages = new PagedResource(signal, async (after, signal) => {
    const bucket = await openPlace(name.bucket, name.key, signal);
    // A read-only share allows only current versions, and so may a policy.
    const noHistory = { versions: [], next: null };
    const page =
      bucket.share && !canWrite(bucket)
        ? noHistory
        : await listVersions(name, after, signal).catch(ifDenied(noHistory));
    const current =
      page.versions.find((version) => version.current) ?? (await findObject(name, signal));
    if (!current && !page.versions.length && !after) {
      throw new ApiError(404, `${displayPath(name.bucket, name.key)} does not exist.`);
    }
    return { ...page, name, current, bucket };
  });
  uploadEvents.addEventListener("idle", pages.poll, { signal });
  const neighbours = createNeighbours(name, signal, () => pages.value?.bucket);
  const { object: known, bucket } = neighbours.arrival ?? {};
  if (bucket) pages.value = { versions: [], next: null, name, current: known, bucket };

  /** @param {NonNullable<typeof pages.value>} file */
  function content(file) {
    const { current, versions, bucket } = file;
    const editing = { writable: canWrite(bucket), reload: pages.first };
    const searchNote = searchable(bucket.index_contents ? current : undefined);
    const sharing = bucket.share ? nothing : sharingCard(file, editing);
    const overview = current
      ? html`<div class="object">
          ${card("Preview", isTree(current) ? treeNotice() : preview(current), neighbours.view())}
          <div class="stack">
            ${detailsCard(current, searchNote, holders(current))} ${sharing}
            ${tagsCard(current, editing)}
          </div>
        </div>`
      : [notice("warn", `This file was deleted. ${modeOf(bucket).removed}`), sharing];
    const history =
      versions.length || pages.page > 1
        ? card("Versions", [versionTable(versions, current, bucket, editing), pager(pages)])
        : nothing;
    // Scrolling to the versions would not keep them in view, because the preview grows as it loads.
    const cards = params.has("versions") ? [history, overview] : [overview, history];
    return html`<div class="stack">${cards}</div>`;
  }

  return () => {
    const file = pages.value;
    const buttons = file?.current && actions(file.current, file.bucket, pages.first);
    const path = file || isTechnical() ? breadcrumbs(name.bucket, name.key) : nothing;
    return html`${pageHeader(userText(baseName(name.key)), path, buttons)}
    ${loaded(pages, "this file", content)}`;
  };
}

/**
 * @param {StoredObject} object
 * @param {Bucket} bucket
 * @param {() => unknown} reload
 */
function actions(object, bucket, reload) {
  /** @param {string} download */
  const urlFor = (download) => objectUrl(object, { download, version: object.version });
  const isReadable = isDownloadable(object);
  const isSharedAlone = bucket.share?.kind === "file";
  const canOrganise = canWrite(bucket) && !isSharedAlone;
  /** @param {boolean} isGone */
  const leave = (isGone) =>
    isGone ? location.assign(folderLink(object.bucket, parentOf(object))) : reload();
  const save = () => download(object.key, urlFor);
  const move = () => transferDialog("Move", [object], bucket).then(leave);
  const rename = () => renameDialog(object, bucket, (name) => location.replace(objectLink(name)));
  const remove = () => deleteDialog([object], bucket).then(leave);
  return [
    bucket.share ? nothing : shareButton(object),
    isReadable ? button("Download", save, { icon: "download", style: "primary" }) : nothing,
    menuButton(
      "More actions",
      [
        isReadable && {
          label: "Download as…",
          icon: "download",
          run: () => downloadAs(object.key, urlFor),
        },
        {
          label: "Copy",
          icon: "copy",
          run: () => transferDialog("Copy", [object], bucket).then(reload),
        },
        isSharedAlone &&
          canWrite(bucket) && {
            label: "Upload new version",
            icon: "upload",
            run: () => pick("file", (_path, file) => enqueue(bucket, object.key, file)),
          },
        canOrganise && { label: "Move", icon: "move", run: move },
        canOrganise && { label: "Rename", icon: "edit", run: rename },
        canOrganise && { label: "Delete", icon: "trash", danger: true, run: remove },
      ],
      "square",
    ),
  ];
}

function treeNotice() {
  return html`<p class="padded muted">
    This object is a directory tree. Download it with <code>shoal download</code>.
  </p>`;
}

/**
 * @param {StoredObject} object
 * @param {string | undefined} searchNote
 * @param {Record<string, unknown>} holderFacts
 */
function detailsCard(object, searchNote, holderFacts) {
  const { retention, legal_hold } = object;
  return card(
    "Details",
    facts({
      Size: bytes(object.size),
      Type: typeName(object),
      Owner: object.owner,
      Modified: date(fileDate(object)),
      Written: date(object.modified),
      ...(searchNote && { Searchable: searchNote }),
      ...holderFacts,
      ...(isTechnical() && {
        "Media type": object.content_type,
        CID: html`<code>${object.cid}</code>`,
      }),
      ...(retention && {
        Retention: `${isRetained(object) ? "Until" : "Ended"} ${date(retention.until)} (${retention.mode} mode)`,
      }),
      ...(legal_hold && { "Legal hold": "On. This version cannot be removed." }),
    }),
  );
}

/**
 * Returns a view of the details that say where a file is. It asks once for each version.
 * @param {AbortSignal} signal
 */
function createHolders(signal) {
  /** @type {{ version: string, found: Resource<FileHolders> } | undefined} */
  let shown;
  return (/** @type {StoredObject} */ object) => {
    if (shown?.version !== object.version) {
      const found = new Resource(signal, (signal) => getHolders(object, signal));
      shown = { version: object.version, found };
    }
    const { value, error } = shown.found;
    if (!value) return { "Kept on": error ? `Unknown: ${errorText(error)}` : "Checking…" };
    return { "Kept on": holderList(value), Safety: describeSafety(value) };
  };
}

/** @param {FileHolders} found */
function holderList({ holders, blocks }) {
  if (!holders.length) return "No machine that is on";
  /** @param {FileHolder} holder */
  const item = ({ name, peer_id, blocks: held, confirmed }) => {
    const note = confirmed ? held < blocks && "part of it" : "off, not checked";
    return html`<li>
      ${userText(name || peer_id.slice(-8))}
      ${note ? html`<span class="muted">(${note})</span>` : nothing}
    </li>`;
  };
  const isLong = holders.length > HOLDERS_SHOWN_MAX;
  const list = html`<ul class="holders" aria-label="Machines" tabindex=${isLong ? 0 : nothing}>
    ${holders.map(item)}
  </ul>`;
  if (!isLong) return list;
  const off = holders.filter(({ confirmed }) => !confirmed).length;
  return html`<details>
    <summary>${count(holders.length, "machine")}${off ? ` (${number(off)} off)` : ""}</summary>
    ${list}
  </details>`;
}

/** @param {FileHolders} found */
function describeSafety({ holders, partial, unreadable_blocks, failures_tolerated }) {
  const scope = partial ? " Only the beginning of this large file was checked." : "";
  const isAnyOff = holders.some(({ confirmed }) => !confirmed);
  if (unreadable_blocks) {
    const advice = isTechnical()
      ? html`Turn on any machine that is off, then run <code class="unbroken">shoal fsck</code>.`
      : "Tell your administrator.";
    return html`<b>Some or all of this file cannot be read right now.</b> ${advice}${scope}`;
  }
  if (!failures_tolerated) {
    const risk = isAnyOff
      ? "If one more machine fails, it may be unreadable until the others are on."
      : "It could be lost if one machine fails.";
    return html`<b>${risk}</b>${scope}`;
  }
  const machines = isAnyOff ? "the machines that are on" : "these machines";
  return `It survives losing any ${number(failures_tolerated)} of ${machines}.${scope}`;
}
