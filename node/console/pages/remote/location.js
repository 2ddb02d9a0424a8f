// The name of another cluster, and the path to one of its folders.

import { html, nothing } from "../../lib/lit.js";
import { pathLink } from "../../lib/routes.js";
import { badge, notice, userText } from "../../ui/elements.js";

/** @import { NamedOrigin, RemoteCatalog } from "../../api/types.js" */

/**
 * A stranger is named by its id, because it could call itself by a friend's name.
 * @param {NamedOrigin} origin
 */
export function originName({ cluster, cluster_id }) {
  return cluster === cluster_id ? `Cluster …${cluster_id.slice(-10)}` : cluster;
}

/**
 * Links to each folder in a path.
 * @param {NamedOrigin | undefined} origin
 * @param {string} path `BUCKET/KEY`, or empty for the list of buckets.
 */
export function remoteLocation(origin, path) {
  if (!origin) return html`<a href="#/friends">Friends</a>`;
  let prefix = "";
  const folders = [{ prefix, label: originName(origin) }];
  for (const name of path.split("/").slice(0, -1)) {
    prefix += `${name}/`;
    folders.push({ prefix, label: name || "(no name)" });
  }
  const links = folders.map(
    ({ prefix, label }) =>
      html`<li><a href=${pathLink(prefix, origin.cluster_id)}>${userText(label)}</a></li>`,
  );
  const isFriend = origin.cluster !== origin.cluster_id;
  return html`<div class="tags">
    <nav aria-label="Path">
      <ol class="breadcrumbs">
        ${isFriend ? html`<li><a href="#/friends">Friends</a></li>` : nothing} ${links}
      </ol>
    </nav>
    ${badge("Read-only")} ${isFriend ? nothing : badge("Not a friend", "warn")}
  </div>`;
}

/** @param {RemoteCatalog | undefined} catalog */
export function catalogWarning(catalog) {
  if (!catalog?.warning) return nothing;
  return notice("warn", userText(catalog.warning.replace(catalog.cluster, originName(catalog))));
}
