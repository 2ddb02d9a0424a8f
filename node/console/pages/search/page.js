// Search as you type, across this cluster and the catalogs of others.

import { storageAddresses } from "../../api/addresses.js";
import { listFriends } from "../../api/friends.js";
import { listBuckets } from "../../api/objects.js";
import { loadShares } from "../../api/places.js";
import { isMissingIndex, listCatalogs, search } from "../../api/search.js";
import { isTechnical } from "../../api/session.js";
import { count, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { saveQuery } from "../../lib/routes.js";
import { debounce, every, withInput } from "../../lib/view.js";
import { addressLinks } from "../../ui/connection.js";
import { card, emptyState, loaded, pageHeader } from "../../ui/elements.js";
import { pager } from "../../ui/table.js";
import { BACKLOG_POLL_MS } from "./backlog.js";
import { catalogTable, incompleteNotice } from "./catalogs.js";
import {
  isReading,
  otherClustersNote,
  pendingNote,
  skippedNote,
  unindexedNote,
} from "./coverage.js";
import { hitView } from "./hit.js";

const EXAMPLES = [
  '"exact phrase"',
  "-excluded",
  "tag:year=2024",
  "type:image",
  "size:>1MB",
  "taken:2024-07",
  "owner:admin",
];

/** @type {import("../../api/types.js").SearchResults & { hasAsked?: boolean }} */
const NOT_SEARCHED = { hits: [], clusters: [], total: 0, next: null, took_ms: 0 };

/** @type {import("../../lib/routes.js").Page} */
export function searchPage(params, signal) {
  const query = { q: params.get("q") ?? "", cluster: params.get("cluster") ?? "" };
  const catalogs = new Resource(signal, listCatalogs);
  every(5000, signal, catalogs.poll);
  const friends = new Resource(signal, listFriends);
  const buckets = new Resource(signal, (signal) => listBuckets(undefined, signal));
  // Hits in a newly received share are shown under its name.
  new Resource(signal, loadShares);
  // Consent covers one query and is not in the address, so neither typing nor a link sends words away.
  let asksOthers = false;
  const pages = new PagedResource(signal, async (after, signal) => {
    const contents = asksOthers;
    if (!query.q.trim() && !query.cluster) return NOT_SEARCHED;
    return { ...(await search({ ...query, contents, after }, signal)), hasAsked: contents };
  });
  // Only an empty result is refreshed, so that no hit moves under the pointer.
  every(BACKLOG_POLL_MS, signal, () => {
    if (!asksOthers && !pages.value?.total && isReading(pages.value?.contents)) pages.poll();
  });

  function askOthers() {
    asksOthers = true;
    return pages.first();
  }

  /** @param {typeof NOT_SEARCHED} results */
  const resultsWithNotes = (results) => [
    resultsView(results),
    pendingNote(results.contents),
    skippedNote(results.contents),
    results.total ? nothing : unindexedNote(results.contents, buckets.value?.buckets ?? []),
    otherClustersNote(results.contents, Boolean(results.hasAsked), askOthers),
  ];

  const run = debounce(150, signal, () => {
    saveQuery(query);
    void pages.first();
  });

  /** @param {keyof typeof query} name */
  const update = (name) =>
    withInput(({ value }) => {
      query[name] = value;
      asksOthers = false;
      run();
    });

  /** @param {Event} event */
  function onSubmit(event) {
    event.preventDefault();
    run();
  }

  function clusterOptions() {
    const known = catalogs.value?.own ? [catalogs.value.own, ...catalogs.value.clusters] : [];
    return known.map(({ id, name }) => {
      const friend = friends.value?.friends.find((friend) => friend.id === id);
      const label = visible(friend ? `Friend ${friend.name}` : name);
      return html`<option value=${id} .selected=${id === query.cluster}>${label}</option>`;
    });
  }

  return () => html`
    ${pageHeader("Search", isTechnical() ? "Find files in this cluster and files that other clusters have published." : "")}
    <form class="search" role="search" @submit=${onSubmit}>
      <input
        type="search"
        aria-label="Search terms"
        placeholder="Search names, tags and text"
        data-initial-focus
        autocapitalize="off"
        .value=${query.q}
        @input=${update("q")}
      />
      <select
        aria-label="Cluster"
        ?hidden=${!isTechnical() && !catalogs.value?.clusters?.length}
        @change=${update("cluster")}
      >
        <option value="">All clusters</option>
        ${clusterOptions()}
      </select>
    </form>
    <section class="card" aria-label="Results">
      ${isMissingIndex(pages.error) ? searchElsewhere() : loaded(pages, "results", resultsWithNotes)}
      ${pager(pages)}
    </section>
    ${isTechnical() ? card("Known clusters", loaded(catalogs, "clusters", catalogTable)) : nothing}
  `;
}

function searchElsewhere() {
  return html`<div class="padded stack" role="alert">
    <p><b>This machine cannot search.</b> Use a machine that stores files.</p>
    ${addressLinks(storageAddresses())}
  </div>`;
}

/** @param {import("../../api/types.js").SearchResults} results */
function resultsView(results) {
  if (results === NOT_SEARCHED) {
    const examples = html`<div class="tags">
      ${EXAMPLES.map((text) => html`<code class="badge neutral">${text}</code>`)}
    </div>`;
    return emptyState(
      "search",
      "Type to search",
      "Small typos in names are tolerated. Narrow the results with filters such as these.",
      examples,
    );
  }
  const { hits, total, took_ms, clusters } = results;
  return html`
    <p class="toolbar muted" role="status">${count(total, "result")} in ${took_ms} ms</p>
    ${incompleteNotice(clusters)}
    ${
      hits.length
        ? html`<ul class="hits">
            ${hits.map(hitView)}
          </ul>`
        : emptyState(
            "search",
            "No matching files",
            "Try fewer words. New files take a few seconds to appear.",
          )
    }
  `;
}
