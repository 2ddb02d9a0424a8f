// The files that were saved last, in every place that the user can search.

import { displayPath, loadShares, shareAt } from "../../api/places.js";
import { isMissingIndex, listRecent } from "../../api/search.js";
import { baseName, bytes, date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { folderLink, objectLink } from "../../lib/routes.js";
import { emptyState, loaded, pageHeader, userText } from "../../ui/elements.js";
import { table } from "../../ui/table.js";
import { incompleteNotice } from "../search/catalogs.js";
import { searchElsewhere } from "../search/scope.js";
import { parentOf } from "./listing.js";
import { newFolderButton } from "./new-home.js";
import { thumbnail } from "./thumbnail.js";

/** @import { Hit, SearchResults } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function recentPage(_params, signal) {
  const recent = new Resource(signal, async (signal) => {
    // A file in a share is shown under the share's name.
    const [results] = await Promise.all([listRecent(signal), loadShares(signal)]);
    return results;
  });
  return () => html`
    ${pageHeader("Recent files", html`<a href="#/files">All files</a>`, newFolderButton())}
    <div class="card files folder">
      ${isMissingIndex(recent.error) ? searchElsewhere() : loaded(recent, "recent files", content)}
    </div>
  `;
}

/** @param {SearchResults} results */
function content({ hits, clusters }) {
  const files = hits.filter(({ folder }) => !folder);
  const list = table(files, objectLink, [
    { title: "Name", kind: "name", cell: fileLink },
    { title: "Folder", cell: parentLink },
    { title: "Size", kind: "number", cell: ({ size }) => bytes(size) },
    { title: "Saved", cell: ({ modified }) => date(modified) },
  ]);
  const hint = "A file appears here a few seconds after it is saved.";
  return [
    incompleteNotice(clusters),
    files.length ? list : emptyState("restore", "No recent files", hint),
  ];
}

/** @param {Hit} file */
function fileLink(file) {
  return html`<div class="entry">
    ${thumbnail(file)}<a href=${objectLink(file)}>${userText(baseName(file.key))}</a>
  </div>`;
}

/** @param {Hit} file */
function parentLink({ bucket, key }) {
  if (shareAt(bucket, key)?.kind === "file") return html`<a href="#/shared">Shared with me</a>`;
  const prefix = parentOf({ bucket, key });
  const path = displayPath(bucket, prefix).slice(0, -1);
  return html`<a href=${folderLink(bucket, prefix)}>${userText(path)}</a>`;
}
