// Other clusters and the state of their catalogs.

import { count, duration, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { withQuery } from "../../lib/routes.js";
import { badge, emptyState, notice, userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { table } from "../../ui/table.js";

/** @import { Catalogs, CatalogState, Friend, SearchedCluster } from "../../api/types.js" */

/** @type {Record<CatalogState, [label: string, tone: "good" | "warn" | "bad"]>} */
const STATES = {
  searched: ["Searchable", "good"],
  asked: ["Searched remotely", "good"],
  passed_over: ["Searched remotely", "good"],
  building: ["Syncing", "warn"],
  too_large: ["Catalog too large", "warn"],
  unanswered: ["Timed out", "warn"],
  unreachable: ["Unreachable", "bad"],
  cut_off: ["Blocked for invalid data", "bad"],
};

/** @param {SearchedCluster[]} clusters */
export function incompleteNotice(clusters) {
  const affected = clusters.filter(({ state }) => STATES[state][1] !== "good");
  if (!affected.length) return nothing;
  return notice(
    "warn",
    `Results from ${count(affected.length, "cluster")} may be incomplete or out of date.`,
  );
}

/**
 * @param {Catalogs} catalogs
 * @param {Friend[]} friends
 */
export function catalogTable({ clusters }, friends) {
  if (!clusters.length) {
    return emptyState(
      "globe",
      "No other clusters",
      "A connected cluster appears here once it publishes a file.",
    );
  }
  return table(clusters, (cluster) => cluster.id, [
    { title: "Cluster", kind: "name", cell: (cluster) => link(cluster, friends) },
    { title: "State", cell: (cluster) => badge(...STATES[cluster.state]) },
    { title: "Peers", kind: "number", cell: (cluster) => number(cluster.peers) },
    { title: "Public files", kind: "number", cell: (cluster) => number(cluster.entries) },
    {
      title: "Catalog age",
      kind: "number",
      cell: ({ age_ms }) => (age_ms === null ? "Unknown" : duration(age_ms)),
    },
  ]);
}

/**
 * Returns the user's name for a friend, and otherwise what the cluster calls itself.
 * @param {import("../../api/types.js").ClusterName} cluster
 * @param {Friend[]} friends
 */
export function clusterLabel({ id, name }, friends) {
  const friend = friends.find((friend) => friend.id === id);
  return friend ? `Friend ${friend.name}` : name || "(no name)";
}

/**
 * Cluster names are not unique, so part of the id is shown too.
 * @param {import("../../api/types.js").ClusterName} cluster
 * @param {Friend[]} friends
 */
function link(cluster, friends) {
  const { id } = cluster;
  return html`<div class="entry">
    ${icon("globe")}
    <a href=${withQuery("#/search", { cluster: id })}
      >${userText(clusterLabel(cluster, friends))}</a
    >
    <code class="muted" title=${id}>…${id.slice(-10)}</code>
  </div>`;
}
