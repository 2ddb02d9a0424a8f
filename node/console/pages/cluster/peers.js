// One peer's state and load, with the actions that an administrator can take on it.

import {
  drainPeer,
  getStatus,
  isPartTime,
  isResting,
  removePeer,
  setPartTime,
} from "../../api/cluster.js";
import { isAdmin } from "../../api/session.js";
import { bytes, count, duration, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { badge, button, daemonText, notice, usageBar } from "../../ui/elements.js";
import { toast } from "../../ui/toast.js";
import { METRICS, chart } from "./charts.js";
import { storage } from "./disks.js";
import { REMOVAL_NOTE, distinctName, isWitness, peerName } from "./members.js";
import { replaceDialog } from "./replace/dialogs.js";

/** @import { Link, Peer, Status } from "../../api/types.js" */

/** @param {Peer} peer */
function stateBadge({ state, drained, reachable }) {
  if (state === "dead") return badge("Offline", "bad");
  if (state === "suspect" || !reachable) return badge("Not responding", "warn");
  if (state === "draining") return badge(drained ? "Drained" : "Draining", "info");
  return badge("Online", "good");
}

/**
 * @param {Peer} peer
 * @param {Status} status
 * @param {Status[]} [history] Adds the load, the links and the role.
 */
export function peerCard(peer, status, history) {
  const { peer_id: id, stats } = peer;
  const name = distinctName(peer, status);
  const witness = isWitness(peer, status);
  const traits = [
    peer.zone && `Zone ${visible(peer.zone)}`,
    history && (id === status.leader ? "leader" : peer.raft),
    id === status.peer_id && "serves this page",
  ].filter(Boolean);
  return html`<section class="card peer ${stats ? "" : "silent"}" aria-label="Peer ${name}">
    <header>
      <div class="grow">
        <h2 title=${id}>${name}</h2>
        <small>${traits.join(" · ")}</small>
      </div>
      ${stats?.jobs_failed ? badge(count(stats.jobs_failed, "failed job"), "warn") : nothing}
      ${witness ? badge("Witness") : nothing}
      ${isPartTime(peer, status) ? badge("Part-time") : nothing}
      ${isResting(peer, status) ? badge("Off") : stateBadge(peer)}
    </header>
    <div class="padded stack">
      ${witness ? html`<small>Stores no files. It votes, to keep the cluster available.</small>` : usage(peer)}
      ${history && [load(peer, history), links(stats?.links ?? [], status)]}
      <small
        >${stats ? `Version ${stats.version} · up ${duration(stats.uptime_s * 1000)}` : "No statistics"}</small
      >
      ${isAdmin() ? html`<div class="actions">${actions(peer, name, status)}</div>` : nothing}
    </div>
  </section>`;
}

/**
 * @param {Peer} peer
 * @param {Status[]} history
 */
function load({ peer_id }, history) {
  const samples = history.map(
    ({ peers }) => peers.find((other) => other.peer_id === peer_id)?.stats ?? null,
  );
  const charts = Object.values(METRICS).map((metric) =>
    chart(
      metric,
      samples.map((sample) => sample && metric.of(sample)),
    ),
  );
  return html`<div class="figures">${charts}</div>`;
}

/** @param {Peer} peer */
function usage({ used, capacity, stats }) {
  return html`<div>
      <small>${bytes(used)} of ${bytes(capacity)} used</small>
      ${usageBar("Capacity used", used, capacity)}
    </div>
    ${stats ? storage(stats) : nothing}`;
}

/**
 * @param {Link[]} list
 * @param {Status} status
 */
function links(list, status) {
  if (list.length === 0) return nothing;
  /** @param {string} id */
  const nameOf = (id) => {
    const peer = status.peers.find((other) => other.peer_id === id);
    return peer ? peerName(peer) : id.slice(-8);
  };
  // Sorted by name, so that rows stay in place as the times change.
  const rows = list
    .map((link) => ({ ...link, name: nameOf(link.peer_id) }))
    .sort((a, b) => a.name.localeCompare(b.name))
    .map(({ name, relayed, relay, rtt_ms: rtt }) => {
      const via = relay ? `Relayed by ${nameOf(relay)}` : "Relayed";
      return html`<li>
        <span class="grow">Link to ${name}</span>
        <span>${relayed ? badge(via, "info") : "Direct"}</span>
        <span class="rtt">${rtt === null ? "–" : `${rtt.toFixed(1)} ms`}</span>
      </li>`;
    });
  return html`<ul class="peer-links" aria-label="Links" tabindex="0">
    ${rows}
  </ul>`;
}

/**
 * @param {Peer} peer
 * @param {string} name
 * @param {Status} status
 */
function actions(peer, name, status) {
  const { quorum } = status.health;
  const partTime = isPartTime(peer, status);
  const mark = button(
    partTime ? "Mark always on" : "Mark part-time",
    () => partTimeDialog(peer, name, !partTime),
    { style: "small", disabled: !quorum },
  );
  return [
    mark,
    button("Replace", () => replaceDialog(peer, status), { style: "small" }),
    control(peer, name, quorum),
  ];
}

/**
 * Marks or unmarks a peer, and then says what stops while the part-time machines are off.
 * @param {Peer} peer
 * @param {string} name
 * @param {boolean} partTime
 */
async function partTimeDialog(peer, name, partTime) {
  const role = partTime ? "part-time" : "always on";
  const effect = partTime
    ? "A part-time machine, such as a desktop, may be off for four days before Shoal warns you and copies its files to other machines."
    : "Whenever this machine is off, Shoal will warn you and soon copy its files to other machines.";
  const isMarked = await formDialog({
    title: `Mark ${name} as ${role}`,
    action: `Mark ${role}`,
    body: () => html`<p>${effect} Some files may move between machines now.</p>`,
    submit: () => setPartTime(peer, partTime),
  });
  if (!isMarked) return;
  toast(`${name} is marked as ${role}`);
  // The feed's snapshot may predate the mark. If this request fails, the page lists the finding.
  const status = await getStatus().catch(() => undefined);
  const finding = status?.findings?.find(({ check, peer_id }) => check === "part-time" && !peer_id);
  if (!finding) return;
  await infoDialog("While part-time machines are off", [
    notice("warn", daemonText(`${finding.message.replace(/^./, (first) => first.toUpperCase())}.`)),
    html`<p>${daemonText(finding.remedy ?? "")}</p>`,
  ]);
}

/**
 * A running peer must be drained before it can be removed.
 * @param {Peer} peer
 * @param {string} name
 * @param {boolean} hasQuorum
 */
function control(peer, name, hasQuorum) {
  if (peer.drained || peer.state === "dead") {
    return button("Remove", () => removeDialog(peer, name), {
      style: "small",
      disabled: !hasQuorum,
    });
  }
  return button("Drain", () => drainDialog(peer, name), {
    style: "small",
    disabled: !hasQuorum || peer.state === "draining",
  });
}

/**
 * @param {Peer} peer
 * @param {string} name
 */
function drainDialog(peer, name) {
  return formDialog({
    title: `Drain ${name}`,
    action: "Drain",
    danger: true,
    body: () =>
      html`<p>
        The peer moves its data to the other peers and takes no new data. You can remove it
        afterwards. Draining cannot be cancelled.
      </p>`,
    submit: () => drainPeer(peer),
  });
}

/**
 * @param {Peer} peer
 * @param {string} name
 */
export function removeDialog(peer, name) {
  const data = peer.drained
    ? "Its data has been moved."
    : "Shoal first checks that the other machines have every file.";
  return formDialog({
    title: `Remove ${name}`,
    action: "Remove",
    danger: true,
    body: () => [
      html`<p>
        The peer leaves the cluster permanently. ${data} To rejoin, it needs an empty data directory
        and a new invitation.
      </p>`,
      REMOVAL_NOTE,
    ],
    submit: () => removePeer(peer),
  });
}
