// Repair and scrub progress.

import { missingPeers, startScrub } from "../../api/cluster.js";
import { isAdmin } from "../../api/session.js";
import { bytes, count, duration, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, card, facts, notice } from "../../ui/elements.js";
import { toast } from "../../ui/toast.js";
import { peerName } from "./members.js";

/** @import { Peer, Scrub, Status } from "../../api/types.js" */

/** @param {Status} status */
function repairState(status) {
  const { repair, health } = status;
  if (health.lost_objects) return badge("Data loss", "bad");
  if (repair.copies_given_up) return badge("Needs attention", "bad");
  if (repair.blocks_missing_copies) return badge("Repairing", "warn");
  // Replicas on an offline peer count as missing only once they are reassigned.
  if (missingPeers(status).length) return badge("Reduced redundancy", "warn");
  return repair.is_more ? badge("Checking") : badge("Nothing to repair", "good");
}

/** @param {Status} status */
function underReplicated(status) {
  const { repair } = status;
  const blocks = repair.blocks_missing_copies;
  const isPartial = repair.is_more || missingPeers(status).length > 0;
  if (!isPartial) return count(blocks, "block");
  return blocks ? `At least ${count(blocks, "block")}` : "Not counted yet";
}

/** @param {Status} status */
function offlineRisk(status) {
  const offline = missingPeers(status).length;
  if (!offline) return nothing;
  const text = `With ${count(offline, "peer")} offline, files have fewer copies or fragments until they are repaired. Some may be unreadable now or after one more failure. Start or replace every offline peer before you stop another.`;
  return html`<div class="padded">${notice("warn", text)}</div>`;
}

/** @param {Status} status */
export function repairCard(status) {
  const { repair } = status;
  const details = facts({
    "Under-replicated": underReplicated(status),
    "Left to copy": `${bytes(repair.bytes_missing)}${repair.left_ms ? `, about ${duration(repair.left_ms)}` : ""}`,
    Rate: `${bytes(repair.rate_bytes_per_s)}/s`,
    "Failed copies": number(repair.copies_given_up),
  });
  return card("Repair", [offlineRisk(status), details], repairState(status));
}

/** @param {Scrub} scrub */
function scrubProgress({ rate_bytes_per_s, done_millionths, left_ms }) {
  if (!rate_bytes_per_s) return left_ms ? `Next pass in ${duration(left_ms)}` : "Idle";
  return html`${number(done_millionths / 10_000)}%, about ${duration(left_ms)} left
    <progress aria-label="Scrub progress" max="1000000" value=${done_millionths}></progress>`;
}

/** @param {Status} status */
export function scrubCard({ repair: { scrub }, peers, peer_id }) {
  const details = facts({
    Scope: "All online peers",
    Progress: scrubProgress(scrub),
    Verified: bytes(scrub.bytes),
    "Completed passes": number(scrub.passes),
    "Corrupt blocks": `${number(scrub.blocks_corrupt)} found, ${number(scrub.blocks_repaired)} repaired`,
  });
  const own = peers.find((peer) => peer.peer_id === peer_id);
  return card(
    "Scrub",
    details,
    own && isAdmin()
      ? button("Scrub this peer", () => scrubDialog(own), { style: "small" })
      : nothing,
  );
}

/** @param {Peer} peer */
function scrubDialog(peer) {
  return formDialog({
    title: `Scrub ${peerName(peer)}`,
    action: "Start scrub",
    body: () =>
      html`<p>
        The peer verifies every block it stores and repairs corrupt ones. This adds disk load.
      </p>`,
    async submit() {
      await startScrub();
      toast(`Scrub started on ${peerName(peer)}`);
    },
  });
}
