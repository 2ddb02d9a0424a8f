// One search result, with its download and import actions.

import { apiUrl } from "../../api/client.js";
import { importHit, isTree, listBuckets, objectUrl } from "../../api/objects.js";
import { displayPath, foldersTo, homeBucket, relativePath } from "../../api/places.js";
import { canWrite, currentSession, isTechnical } from "../../api/session.js";
import { bytes, date, duration, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { objectLink } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import { download, downloadAs } from "../../ui/download.js";
import { badge, button, iconButton, userText } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { fileIcon } from "../../ui/icons.js";
import { toast } from "../../ui/toast.js";
import { confirmTarget } from "../files/dialogs.js";

/** @import { Hit, Mark, Snippet } from "../../api/types.js" */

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

/** @param {Hit} hit */
export function hitView(hit) {
  const isLocal = hit.cluster_id === currentSession()?.cluster.id;
  /** @type {(part: Mark["part"], text: string, tag?: string) => unknown} */
  const marked = (part, text, tag) =>
    highlight(
      text,
      hit.marks.filter((mark) => mark.part === part && mark.tag === tag),
    );
  /** @param {string} download */
  const urlFor = (download) =>
    isLocal ? objectUrl(hit, { download }) : apiUrl(["content", hit.cid], { download });

  const path = isLocal
    ? localPath(hit)
    : [marked("bucket", hit.bucket), "/", marked("key", hit.key)];
  const tags = Object.entries(hit.tags).map(([name, value]) =>
    badge([marked("tag_name", name, name), value && "=", marked("tag_value", value, name)]),
  );
  const age = hit.age_ms === null ? "catalog age unknown" : `catalog ${duration(hit.age_ms)} old`;
  const source = isLocal
    ? badge("This cluster", "good")
    : badge(["Cluster ", userText(hit.cluster), ` · ${age}`], "info");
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
  return html`<li>
    ${fileIcon(hit.content_type)}
    <div class="grow">
      <strong
        >${isLocal ? html`<a href=${objectLink(hit, hit.snippet?.page)}>${path}</a>` : path}</strong
      >
      <small
        >${bytes(hit.size)} · ${marked("content_type", hit.content_type)} ·
        ${date(hit.modified)}</small
      >
      ${hit.snippet ? snippetView(hit.snippet) : nothing}
      <div class="tags">${isLocal && !isTechnical() ? nothing : source}${tags}</div>
    </div>
    <div class="actions">
      ${isLocal ? nothing : button("Import", () => importDialog(hit), { style: "small" })}
      ${isTree(hit) ? nothing : downloads}
    </div>
  </li>`;
}

/** @param {Hit} hit */
async function importDialog(hit) {
  const closed = new AbortController();
  const suggestions = new Resource(closed.signal, async (signal) => {
    const { buckets } = await listBuckets(undefined, signal);
    return buckets.filter(canWrite).map(({ name }) => name);
  });
  const home = isTechnical() ? "" : homeBucket();
  const destination = () =>
    home
      ? html`<p>Store a copy (${bytes(hit.size)}) in My files.</p>`
      : html`<p>
            Store a copy (${bytes(hit.size)}) in this cluster. It is private unless the bucket is
            public.
          </p>
          ${field("Bucket", "bucket", { list: "buckets", hint: "An existing bucket that you can write to." })}
          <datalist id="buckets">
            ${suggestions.value?.map((name) => html`<option>${name}</option>`)}
          </datalist>`;
  await formDialog({
    title: isTree(hit) ? "Import directory" : "Import file",
    action: "Import",
    body: () => [destination(), field("Path", "key", { value: hit.key })],
    async submit(value, signal) {
      const to = { bucket: home || value("bucket").trim(), key: value("key") };
      await importHit(hit, to, await confirmTarget(to, signal), signal);
      toast(`Imported as ${displayPath(to.bucket, to.key)}`);
    },
  });
  closed.abort();
}
