// "Add a machine": creates a ticket, shows the command that uses it, and follows the join.

import { webOrigin } from "../../api/addresses.js";
import { createInvite } from "../../api/cluster.js";
import { commandLine } from "../../lib/command.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { formDialog, liveDialog } from "../../ui/dialog.js";
import { notice, success, waiting } from "../../ui/elements.js";
import { checkbox, copyCommand, field, select } from "../../ui/forms.js";
import { distinctName, findPeer, isActive, isWitness } from "./members.js";
import { degradedWritesOffer } from "./options.js";

/** @import { Invite, JoinTicket, Status } from "../../api/types.js" */

/**
 * The data that the cluster page keeps up to date.
 * @typedef {object} LiveCluster
 * @property {import("./feed.js").StatusFeed} feed
 * @property {import("../../lib/resource.js").Resource<{ invites: Invite[] }>} invites
 * @property {import("./options.js").Options} options
 */

const DEFAULT_PORT = "4780";
const KEY_HINT =
  "This cluster encrypts its disks, so replace KEY_FILE with the path of a key on that machine.";
const HOUR_MS = 3_600_000;
const VALIDITY_HOURS = { 1: "1 hour", 24: "1 day", 168: "7 days", 720: "30 days" };

/**
 * The cluster's local name needs the same port on all peers.
 * @param {Status} status
 */
function peerPort({ peer_details = {} }) {
  for (const { endpoint } of Object.values(peer_details)) {
    const origin = webOrigin(endpoint);
    if (!origin) continue;
    const { hostname, port, protocol } = new URL(origin);
    // An endpoint with a domain was configured, and may have a proxy's port.
    if (/^[\d.]+$|^\[/.test(hostname)) return port || (protocol === "https:" ? "443" : "80");
  }
  return DEFAULT_PORT;
}

/**
 * @param {JoinTicket} ticket
 * @param {Status} status
 * @param {{ witness: boolean, partTime: boolean, zone?: string }} role
 */
export function joinInstructions(
  { ticket, expires, needsKey },
  status,
  { witness, partTime, zone },
) {
  const words = ["sudo", "shoald", "setup", "--join", ticket];
  const port = peerPort(status);
  if (port !== DEFAULT_PORT) words.push("--port", port);
  if (needsKey) words.push("--encryption-key-file", "KEY_FILE");
  if (zone) words.push("--zone", zone);
  if (witness) words.push("--witness");
  if (partTime) words.push("--part-time");
  const keyHint = needsKey ? KEY_HINT : "";
  return html`<p>Install Shoal on the new machine, and run this in a terminal there. ${keyHint}</p>
    ${copyCommand("Join command", commandLine(...words))}
    <small
      >It works once, until ${date(expires)}. Keep it secret: a machine that joins can read every
      file.</small
    >`;
}

/** @param {LiveCluster} cluster */
export async function addMachineDialog(cluster) {
  /** @type {JoinTicket | undefined} */
  let ticket;
  await formDialog({
    title: "Add a machine",
    action: "Show the command",
    body: () => [
      html`<p>You will get one command to run on the new machine.</p>`,
      field("Label", "label", { optional: true, hint: "Optional. Which machine it is for." }),
      select("Valid for", "hours", Object.entries(VALIDITY_HOURS), "24"),
    ],
    async submit(value, signal) {
      const valid_ms = Number(value("hours")) * HOUR_MS;
      const created = await createInvite({ label: value("label"), valid_ms });
      await cluster.invites.reload();
      if (!signal.aborted) ticket = created;
    },
  });
  if (ticket && cluster.feed.latest) await followJoin(ticket, cluster.feed.latest, cluster);
}

/**
 * @param {JoinTicket} ticket
 * @param {Status} before
 * @param {LiveCluster} cluster
 */
function followJoin(ticket, before, { feed, invites, options }) {
  const role = { witness: false, partTime: false };

  /** @param {Event} event */
  function chooseRole(event) {
    const { name, checked } = /** @type {HTMLInputElement} */ (event.target);
    role[/** @type {keyof typeof role} */ (name)] = checked;
    redraw();
  }

  return liveDialog("Add a machine", () => {
    const status = feed.latest ?? before;
    // While this ticket is unused, a new member must have joined with another one.
    const isUnused = invites.error || invites.value?.invites.some(({ id }) => id === ticket.id);
    const joined = status.peers.filter(({ peer_id }) => !findPeer(peer_id, before));
    if (!isUnused && joined.length) {
      const progress = joined.map((peer) => {
        const name = distinctName(peer, status);
        if (!isActive(peer)) return waiting(`${name} is starting…`);
        return success(`${name} has joined${isWitness(peer, status) ? " as a witness" : ""}.`);
      });
      return [progress, degradedWritesOffer(status, options)];
    }
    const progress = isUnused
      ? "Waiting for the machine to join…"
      : "The command was used, revoked or has expired. If no machine appears, start again.";
    return html`<div @change=${chooseRole}>
        ${checkbox("Add it as a witness", "witness", false)}
        <small
          >A witness is a small third machine that stores no files. It keeps a cluster of two
          working while one is off.</small
        >
      </div>
      <div @change=${chooseRole}>
        ${checkbox("Add it as part-time", "partTime", false)}
        <small
          >For a desktop or laptop that is often off. It may be off for four days without a
          warning.</small
        >
      </div>
      ${joinInstructions(ticket, status, role)}
      ${feed.disconnected ? notice("bad", "No connection. Retrying…") : waiting(progress)}`;
  });
}
