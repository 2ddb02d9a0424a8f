// Search as you type, across this cluster and the catalogs of others.

import { listFriends } from "../../api/friends.js";
import { listBuckets } from "../../api/objects.js";
import { loadShares } from "../../api/places.js";
import { isMissingIndex, listCatalogs, search } from "../../api/search.js";
import { isAdmin, isTechnical } from "../../api/session.js";
import { count, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { saveQuery } from "../../lib/routes.js";
import { debounce, every, withInput } from "../../lib/view.js";
import { card, emptyState, loaded, notice, pageHeader, userText } from "../../ui/elements.js";
import { pager } from "../../ui/table.js";
import { BACKLOG_POLL_MS } from "./backlog.js";
import { catalogTable, clusterLabel, incompleteNotice } from "./catalogs.js";
import {
  isReading,
  otherClustersNote,
  pendingNote,
  skippedCatalogsNote,
  skippedNote,
  truncatedNote,
  unindexedNote,
  unreadableLink,
} from "./coverage.js";
import { hitView } from "./hit.js";
import { homesChoice, searchElsewhere } from "./scope.js";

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
  const query = {
    q: params.get("q") ?? "",
    cluster: params.get("cluster") ?? "",
    homes: params.get("homes") ?? "",
  };
  const catalogs = new Resource(signal, listCatalogs);
  every(5000, signal, catalogs.poll);
  const friends = new Resource(signal, listFriends);
  const buckets = new Resource(signal, (signal) => listBuckets(undefined, signal));
  // Hits in a newly received share are shown under its name.
  new Resource(signal, loadShares);
  // Consent covers one query and is not in the address, so neither typing nor a link sends words away.
  /** @type {"contents" | "catalogs" | undefined} */
  let consent;
  // Once offered, the choice stays, so that it keeps the focus while results load.
  let offersHomes = isAdmin() && Boolean(query.homes);
  const pages = new PagedResource(signal, async (after, signal) => {
    const contents = consent === "contents";
    const ask_strangers = consent === "catalogs";
    if (!query.q.trim() && !query.cluster) return NOT_SEARCHED;
    const results = await search({ ...query, contents, ask_strangers, after }, signal);
    if (results.other_homes) offersHomes = true;
    return { ...results, hasAsked: contents };
  });
  // Only an empty result is refreshed, so that no hit moves under the pointer.
  every(BACKLOG_POLL_MS, signal, () => {
    if (!consent && !pages.value?.total && isReading(pages.value?.contents)) pages.poll();
  });

  /** @param {typeof consent} subject */
  function askOthers(subject) {
    consent = subject;
    return pages.first();
  }

  /** @param {typeof NOT_SEARCHED} results */
  const resultsWithNotes = (results) => [
    resultsView(results),
    pendingNote(results.contents),
    skippedNote(results.contents, query.homes),
    truncatedNote(results.contents),
    lacksMatch(results) ? unindexedNote(results.contents, buckets.value?.buckets ?? []) : nothing,
    otherClustersNote(results.contents, Boolean(results.hasAsked), () => askOthers("contents")),
    consent ? nothing : skippedCatalogsNote(results.clusters, () => askOthers("catalogs")),
  ];

  const run = debounce(150, signal, () => {
    saveQuery(query);
    void pages.first();
  });

  /** @param {Partial<typeof query>} change */
  function update(change) {
    Object.assign(query, change);
    consent = undefined;
    run();
  }

  /** @param {Event} event */
  function onSubmit(event) {
    event.preventDefault();
    run();
  }

  function clusterOptions() {
    const known = catalogs.value?.own ? [catalogs.value.own, ...catalogs.value.clusters] : [];
    return known.map(({ id, name }) => {
      const label = visible(clusterLabel({ id, name }, friends.value?.friends ?? []));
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
        @input=${withInput(({ value }) => update({ q: value }))}
      />
      <select
        aria-label="Cluster"
        ?hidden=${!isTechnical() && !catalogs.value?.clusters?.length}
        @change=${withInput(({ value }) => update({ cluster: value }))}
      >
        <option value="">All clusters</option>
        ${clusterOptions()}
      </select>
    </form>
    ${offersHomes ? homesChoice(query.homes, (homes) => update({ homes })) : nothing}
    <section class="card" aria-label="Results">
      ${isMissingIndex(pages.error) ? searchElsewhere() : loaded(pages, "results", resultsWithNotes)}
      ${pager(pages)}
    </section>
    ${
      isTechnical()
        ? card(
            "Known clusters",
            loaded(catalogs, "clusters", (known) =>
              catalogTable(known, friends.value?.friends ?? []),
            ),
          )
        : nothing
    }
  `;
}

/**
 * Whether no hit on this page has all of the words.
 * @param {import("../../api/types.js").SearchResults} results
 */
function lacksMatch({ hits }) {
  return hits.every((hit) => hit.match === "partial");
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
      "Type a few words, or paste a name or a sentence. Narrow the results with filters such as these.",
      [examples, unreadableLink({})],
    );
  }
  const { hits, total, took_ms, clusters } = results;
  const partial = hits.length && lacksMatch(results) ? ". Only some of your words match." : "";
  const found = `${results.total_is_lower_bound ? "At least " : ""}${count(total, "result")}`;
  return html`
    <p class="toolbar muted" role="status">${found} in ${took_ms} ms${partial}</p>
    ${results.notice ? notice("info", userText(results.notice)) : nothing}
    ${incompleteNotice(clusters)}
    ${
      hits.length
        ? html`<ul class="hits">
            ${hits.map(hitView)}
          </ul>`
        : emptyState(
            "search",
            "No matching files",
            "Try other words. New files take a few seconds to appear.",
          )
    }
  `;
}
