// One search result, with its download and import actions.

import { isTree, objectUrl } from "../../api/objects.js";
import { displayPath, foldersTo, relativePath } from "../../api/places.js";
import { currentSession, isTechnical } from "../../api/session.js";
import { bytes, date, duration, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { objectLink, pathLink } from "../../lib/routes.js";
import { typeName } from "../../lib/type-names.js";
import { download, downloadAs } from "../../ui/download.js";
import { badge, button, iconButton, userText } from "../../ui/elements.js";
import { fileIcon, icon } from "../../ui/icons.js";
import { parentOf } from "../files/listing.js";
import { importDialog } from "../remote/import.js";
import { originName } from "../remote/location.js";

/** @import { Hit, Holder, Mark, Snippet } from "../../api/types.js" */

/** A follow tags its copies with the clusters that they came through. */
const ORIGIN_TAG = "shoal-origin";
const MISSING_WORDS_MAX = 5;

/**
 * Mark offsets count code points, whereas string indexes count UTF-16 units.
 * @param {string} text
 * @param {{ start: number, end: number }[]} marks
 */
function highlight(text, marks) {
  const chars = [...text];
  let position = 0;
  /** @param {number} end */
  function takeUntil(end) {
    const start = position;
    position = Math.max(start, end);
    return visible(chars.slice(start, position).join(""));
  }
  const parts = marks.map(({ start, end }) => [
    takeUntil(start),
    html`<mark>${takeUntil(end)}</mark>`,
  ]);
  return html`<bdi>${parts}${takeUntil(chars.length)}</bdi>`;
}

/** @param {Snippet} snippet */
function snippetView({ text, marks, page }) {
  const place = page ? html`<span class="muted">Page ${page}: </span>` : nothing;
  return html`<p class="snippet">${place}${highlight(text, marks)}</p>`;
}

/**
 * Shows the path of a file in this cluster from its home, share or bucket.
 * @param {Hit} hit
 */
function localPath({ bucket, key, marks }) {
  const shown = relativePath(bucket, key);
  const hidden = [...key].length - [...shown].length;
  const keyMarks = marks
    .filter(({ part, end }) => part === "key" && end > hidden)
    .map(({ start, end }) => ({ start: start - hidden, end: end - hidden }));
  const root = foldersTo(bucket, key)[0]?.label ?? "Shared";
  const rootMarks = root === bucket ? marks.filter(({ part }) => part === "bucket") : [];
  return [highlight(root, rootMarks), "/", highlight(shown, keyMarks)];
}

/**
 * Links to the places that have the same content as a hit.
 * @param {Holder[]} holders
 */
function otherHolders(holders) {
  if (!holders.length) return nothing;
  const links = holders.map(({ local, friend, cluster_id, bucket, key }, index) => {
    const href = local
      ? objectLink({ bucket, key })
      : pathLink(`${bucket}/${parentOf({ bucket, key })}`, cluster_id);
    const label = local
      ? displayPath(bucket, key)
      : originName({ cluster: friend ?? cluster_id, cluster_id });
    return html`${index ? ", " : ""}<a href=${href}>${userText(label)}</a>`;
  });
  return html`<small class="holders">Also at ${links}</small>`;
}

/**
 * Marks a hit that does not have the words as they were typed.
 * @param {Hit} hit
 */
function matchNote({ match, missing = [] }) {
  if (match === "type") return badge("Matches the file type");
  if (match !== "partial") return nothing;
  const words = missing.slice(0, MISSING_WORDS_MAX).join(", ") || "some words";
  const more = missing.length - MISSING_WORDS_MAX;
  return badge(["Missing: ", userText(words), more > 0 ? ` and ${more} more` : ""], "warn");
}

/** @param {Hit} hit */
export function hitView(hit) {
  const isLocal = hit.cluster_id === currentSession()?.cluster.id;
  const file = { ...hit, origin: isLocal ? undefined : hit.cluster_id };
  const [holder, ...others] = hit.holders ?? [];
  /** @type {(part: Mark["part"], text: string, tag?: string) => unknown} */
  const marked = (part, text, tag) =>
    highlight(
      text,
      hit.marks.filter((mark) => mark.part === part && mark.tag === tag),
    );
  /** @param {string} download */
  const urlFor = (download) => objectUrl(file, { download });

  const path = isLocal
    ? localPath(hit)
    : [marked("bucket", hit.bucket), "/", marked("key", hit.key)];
  const tags = Object.entries(hit.tags).map(([name, value]) =>
    name === ORIGIN_TAG
      ? badge("Followed copy")
      : badge([marked("tag_name", name, name), value && "=", marked("tag_value", value, name)]),
  );
  const age = hit.age_ms === null ? "catalog age unknown" : `catalog ${duration(hit.age_ms)} old`;
  const heard = hit.last_heard ? `Last heard from ${date(hit.last_heard)}` : nothing;
  const name = holder?.friend ? `Friend ${holder.friend}` : `Cluster ${hit.cluster}`;
  const source = isLocal
    ? badge("This cluster", "good")
    : html`<span title=${heard}>${badge([userText(name), ` · ${age}`], "info")}</span>`;
  const downloads = [
    isTechnical()
      ? button("Download as…", () => downloadAs(hit.key, urlFor), { style: "small" })
      : nothing,
    iconButton(
      "download",
      `Download ${isLocal ? relativePath(hit.bucket, hit.key) : hit.key}`,
      () => download(hit.key, urlFor),
    ),
  ];
  const openFolder = () => location.assign(pathLink(`${hit.bucket}/${parentOf(hit)}`, file.origin));
  const remoteActions = [
    button("Open folder", openFolder, { style: "small" }),
    button("Import", () => importDialog(hit), { style: "small" }),
  ];
  const href = hit.folder
    ? pathLink(`${hit.bucket}/${hit.key}`, file.origin)
    : objectLink(file, hit.snippet);
  const details = hit.folder
    ? "Folder"
    : `${bytes(hit.size)} · ${typeName(hit)} · ${date(hit.file_time ?? hit.modified)}`;
  const actions = html`<div class="actions">
    ${isLocal ? nothing : remoteActions} ${isTree(hit) ? nothing : downloads}
  </div>`;
  return html`<li>
    ${hit.folder ? icon("folder") : fileIcon(hit)}
    <div class="grow">
      <strong><a href=${href}>${path}</a></strong>
      <small>${details}</small>
      ${hit.snippet ? snippetView(hit.snippet) : nothing}
      <div class="tags">
        ${matchNote(hit)}${isLocal && !isTechnical() ? nothing : source}${tags}
      </div>
      ${otherHolders(others)}
    </div>
    ${hit.folder ? nothing : actions}
  </li>`;
}
