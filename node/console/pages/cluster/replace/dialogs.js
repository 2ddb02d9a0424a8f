// The questions of a replacement: what to replace, with which machine, and whether to give up an
// offline one.

import { checkFiles, drainPeer, isResting, removePeer } from "../../../api/cluster.js";
import { count, visible } from "../../../lib/format.js";
import { html, nothing } from "../../../lib/lit.js";
import { redraw } from "../../../lib/view.js";
import { formDialog } from "../../../ui/dialog.js";
import { waiting } from "../../../ui/elements.js";
import { checkbox, field, select } from "../../../ui/forms.js";
import { REMOVAL_NOTE, distinctName, isWitness } from "../members.js";
import { DISK_FAULTS, candidates, planLink, rememberedPlan } from "./plan.js";

/** @import { Peer, Status } from "../../../api/types.js" */

/**
 * Asks what to replace, and opens the replacement's page.
 * @param {Peer} peer
 * @param {Status} status
 */
export function replaceDialog(peer, status) {
  const reported = peer.stats?.disks ?? [];
  const faulty = reported.find(({ state }) => DISK_FAULTS.has(state));
  /** @type {[path: string, label: string][]} */
  const disks = reported.map(({ path, state }) => {
    const mark = DISK_FAULTS.has(state) ? ` (${DISK_FAULTS.get(state)})` : "";
    return [path, `The disk at ${visible(path)}${mark}`];
  });
  // A peer whose only disk has failed is offline, and reports none.
  const choice = disks.length
    ? select("What to replace", "disk", [["", "The whole machine"], ...disks], faulty?.path)
    : field("Folder of the failed disk", "disk", {
        optional: true,
        hint: "Leave this empty to replace the whole machine.",
      });
  return formDialog({
    title: `Replace ${distinctName(peer, status)}`,
    action: "Start",
    body: () => [
      html`<p>Shoal guides you through each step. Nothing changes until you confirm it.</p>`,
      isResting(peer, status)
        ? html`<p>This machine is part-time, so being off is no reason to replace it.</p>`
        : nothing,
      isWitness(peer, status) ? nothing : choice,
    ],
    submit(value) {
      const disk = value("disk");
      const saved = rememberedPlan();
      const isStarted = saved?.peer === peer.peer_id && saved.disk === disk;
      const failed = Boolean(disk) && !disks.length;
      location.hash = planLink(isStarted ? saved : { peer: peer.peer_id, disk, failed });
    },
  });
}

/**
 * @param {Peer} old
 * @param {Status} status
 * @param {(peerId: string) => void} choose
 */
export function successorDialog(old, status, choose) {
  /** @type {[id: string, label: string][]} */
  const choices = candidates(old, status).map((peer) => [
    peer.peer_id,
    distinctName(peer, status) + (peer.zone && `, zone ${visible(peer.zone)}`),
  ]);
  return formDialog({
    title: "Choose the new machine",
    action: "Continue",
    body: () => [
      html`<p>
        Choose the machine that you added for this. With any other, the cluster ends up one machine
        smaller.
      </p>`,
      select("New machine", "peer", [["", "Choose…"], ...choices]),
    ],
    submit(value) {
      if (!value("peer")) throw new Error("Choose a machine.");
      choose(value("peer"));
    },
  });
}

/**
 * @param {Peer} old
 * @param {string} name
 */
export function moveFilesDialog(old, name) {
  return formDialog({
    title: `Move the files off ${name}`,
    action: "Move the files",
    danger: true,
    body: () =>
      html`<p>
        The old machine moves its files to the other machines and takes no new ones. You can remove
        it afterwards. The move cannot be cancelled.
      </p>`,
    submit: () => drainPeer(old),
  });
}

/**
 * Removes an offline peer that was not drained, if every file is readable without it.
 * @param {Peer} old
 * @param {string} name
 */
export function removeOfflineDialog(old, name) {
  let checked = 0;

  /** @param {AbortSignal} signal */
  async function requireOtherCopies(signal) {
    /** @type {string | null} */
    let after = null;
    do {
      const page = await checkFiles(after, signal);
      if (page.problems.some(({ state }) => state === "unavailable")) {
        throw new Error(
          'Nothing was removed, because some files may be only on an offline machine. Turn it on again, or run "shoal fsck" to list them.',
        );
      }
      // The check has counted the old peer's own copies.
      if (page.checked && !page.unreachable_peers.includes(old.name)) {
        throw new Error(`Nothing was removed, because ${name} is responding again.`);
      }
      checked += page.checked;
      after = page.next;
      redraw();
    } while (after);
  }

  return formDialog({
    title: `Remove ${name}`,
    action: "Remove",
    danger: true,
    body: () => [
      html`<p>
        Once <b>${name}</b> is removed, it cannot return with its files. Shoal first checks that the
        other machines have them.
      </p>`,
      REMOVAL_NOTE,
      checkbox("This machine is gone for good", "gone", false),
      checked ? waiting(`Checked ${count(checked, "file")}…`) : nothing,
    ],
    async submit(value, signal) {
      if (!value("gone")) throw new Error("Confirm that the machine is gone for good.");
      await requireOtherCopies(signal).finally(() => (checked = 0));
      signal.throwIfAborted();
      await removePeer(old);
    },
  });
}
