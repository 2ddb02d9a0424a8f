// Whether the files are safe, and the machines. Load, maintenance and settings are shown on request.
// Locks and invitations need a quorum, or stale reads, to load. The search backlog is hidden without
// a quorum.

import {
  getOptions,
  getSettings,
  listInvites,
  listLocks,
  restingPeers,
} from "../../api/cluster.js";
import { isAdmin } from "../../api/session.js";
import { bytes, count } from "../../lib/format.js";
import { html, nothing, repeat } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { saveQuery } from "../../lib/routes.js";
import { every, redraw } from "../../lib/view.js";
import {
  button,
  card,
  loaded,
  notice,
  pageHeader,
  spinner,
  usageBar,
  userText,
} from "../../ui/elements.js";
import { pager, table } from "../../ui/table.js";
import { createBacklog } from "../search/backlog.js";
import { addMachineDialog } from "./add.js";
import { METRICS, chart, figure } from "./charts.js";
import { StatusFeed } from "./feed.js";
import { inviteTable } from "./invites.js";
import { repairCard, scrubCard } from "./maintenance.js";
import { peerCard } from "./peers.js";
import { replacementReminder } from "./replace/page.js";
import { findingList, safetyBanner } from "./safety.js";
import { settingsCard, versionsCard } from "./settings.js";

/** @import { Capacity, Lock, Peer, Status } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function clusterPage(params, signal) {
  let showsDetails = params.has("details");
  const feed = new StatusFeed(signal);
  const locks = new PagedResource(signal, listLocks);
  const invites = isAdmin() ? new Resource(signal, listInvites) : undefined;
  const settings = new Resource(signal, getSettings);
  const options = new Resource(signal, getOptions);
  const hasQuorum = () => feed.latest?.health.quorum && !feed.disconnected;
  const backlog = createBacklog(signal, hasQuorum);
  every(3000, signal, () => {
    if (feed.disconnected) return;
    locks.poll();
    invites?.poll();
    if (!hasQuorum()) return;
    settings.poll();
    options.poll();
  });

  /** @param {Status} status */
  function content(status) {
    const history = showsDetails ? feed.history : undefined;
    return html`
      ${feed.disconnected ? nothing : [safetyBanner(status), findingList(status)]}
      ${isAdmin() ? replacementReminder() : nothing} ${totals(status, history)}
      <div class="tiles">
        ${repeat(
          status.peers,
          (peer) => peer.peer_id,
          (peer) => peerCard(peer, status, history),
        )}
      </div>
      ${showsDetails ? maintenance(status) : nothing}
    `;
  }

  /** @param {Status} status */
  function maintenance(status) {
    /** @type {(title: string, resource: { value: unknown, error: unknown }, body: unknown) => unknown} */
    const quorumCard = (title, resource, body) =>
      card(
        title,
        status.health.quorum || (resource.value && !resource.error)
          ? body
          : html`<p class="padded muted">Unavailable until quorum is restored.</p>`,
      );
    return html`
      <div class="halves">
        ${repairCard(status)} ${scrubCard(status)}
        ${settingsCard(settings, options, status.health.quorum)} ${versionsCard(settings)}
        ${quorumCard("Locks", locks, [loaded(locks, "locks", lockTable), pager(locks)])}
        ${
          invites &&
          quorumCard(
            "Invitations",
            invites,
            loaded(invites, "invitations", (list) => inviteTable(list.invites, invites.reload)),
          )
        }
        ${hasQuorum() ? card("Search inside documents", backlog()) : nothing}
      </div>
    `;
  }

  function toggleDetails() {
    showsDetails = !showsDetails;
    saveQuery({ details: showsDetails });
    redraw();
  }

  return () => {
    const details = button(showsDetails ? "Hide details" : "Show details", toggleDetails, {
      icon: "gauge",
    });
    const invite =
      invites &&
      button("Add a machine", () => addMachineDialog({ feed, invites, options }), {
        icon: "plus",
        style: "primary",
        disabled: !hasQuorum(),
      });
    const parts = [pageHeader("Cluster", "The machines that keep your files.", [details, invite])];
    if (feed.disconnected) {
      parts.push(
        notice(
          "bad",
          "Live updates from this peer have stopped, so this page is out of date. Reconnecting…",
        ),
      );
    }
    if (feed.latest) return [parts, content(feed.latest)];
    return [parts, feed.disconnected ? nothing : spinner()];
  };
}

/**
 * @param {Peer[]} peers
 * @param {(peer: Peer) => number | null} valueOf
 */
function sum(peers, valueOf) {
  return peers.reduce((total, peer) => total + (valueOf(peer) ?? 0), 0);
}

/**
 * @param {Status} status
 * @param {Status[]} [history] Adds the load and the voters.
 */
function totals(status, history) {
  const { health, capacity, peers, replicas } = status;
  const used = sum(peers, (peer) => peer.used);
  const charts =
    history &&
    [METRICS.clientRequests, METRICS.throughput].map((metric) =>
      chart(
        metric,
        history.map((sample) => sum(sample.peers, ({ stats }) => stats && metric.of(stats))),
      ),
    );
  const voters = `${health.voters_online} of ${count(health.voters, "voter")}`;
  const resting = restingPeers(status).length;
  const notes = [
    resting ? html`<small>${count(resting, "part-time machine")} off</small> ` : nothing,
    history && html`<small>${voters}</small> <small>Replication factor ${replicas}</small>`,
  ];
  return html`<section class="totals" aria-label="Totals">
    ${figure("Machines online", `${health.peers_online} of ${health.peers}`, notes)}
    ${capacity ? freeSpace(capacity) : figure("Storage used", bytes(used), nothing)} ${charts}
  </section>`;
}

/** @param {Capacity} capacity */
function freeSpace({ state, replicas, usable_bytes, free_bytes, limited_by }) {
  const limit = limited_by.length
    ? html`<small>Limited by ${userText(limited_by.join(", "))}</small>`
    : nothing;
  return figure(
    "Free space",
    state === "full" ? "Full" : bytes(free_bytes),
    html`<small>of ${bytes(usable_bytes)} usable with ${count(replicas, "replica")}</small>
      ${limit}${usageBar("Usable space in use", usable_bytes - free_bytes, usable_bytes)}`,
  );
}

/** @param {{ locks: Lock[] }} page */
function lockTable({ locks }) {
  if (!locks.length) return html`<p class="padded muted">No locks are held.</p>`;
  return table(locks, (lock) => lock.name, [
    { title: "Name", kind: "name", cell: (lock) => userText(lock.name) },
    { title: "Holder", cell: (lock) => userText(lock.owner) },
    { title: "Fence", kind: "number", cell: (lock) => lock.fence },
    { title: "Waiting", kind: "number", cell: (lock) => lock.waiting },
  ]);
}
