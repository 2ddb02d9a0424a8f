// The instructions and controls for each step of a replacement. Every change needs a click, so
// opening a replacement's address changes nothing.

import { createInvite, isPartTime, isResting } from "../../../api/cluster.js";
import { commandLine } from "../../../lib/command.js";
import { bytes, duration } from "../../../lib/format.js";
import { html, nothing } from "../../../lib/lit.js";
import { redraw, withInput } from "../../../lib/view.js";
import { button, notice, userText, waiting } from "../../../ui/elements.js";
import { copyCommand } from "../../../ui/forms.js";
import { toastError } from "../../../ui/toast.js";
import { joinInstructions } from "../add.js";
import { distinctName, findPeer, isActive, isWitness } from "../members.js";
import { removeDialog } from "../peers.js";
import { moveFilesDialog, removeOfflineDialog, successorDialog } from "./dialogs.js";
import { diskState, isNewcomer } from "./plan.js";

/** @import { JoinTicket, Peer, Status } from "../../../api/types.js" */
/** @typedef {(context: { plan: import("./plan.js").Plan, old: Peer, status: Status }) => unknown} StepView */

/**
 * @param {string} label
 * @param {() => unknown} onClick
 */
function mainAction(label, onClick, disabled = false) {
  return html`<div class="actions">${button(label, onClick, { style: "primary", disabled })}</div>`;
}

/**
 * @param {(peerId: string) => void} chooseSuccessor
 * @returns {StepView}
 */
export function createJoinStep(chooseSuccessor) {
  /**
   * A secret, so it is not saved with the plan.
   * @type {JoinTicket | undefined}
   */
  let ticket;
  let busy = false;

  async function createTicket() {
    busy = true;
    redraw();
    try {
      ticket = await createInvite({ label: "replacement" });
    } catch (error) {
      toastError("Cannot create the command", error);
    }
    busy = false;
    redraw();
  }

  return ({ plan, old, status }) => {
    const role = {
      witness: isWitness(old, status),
      partTime: isPartTime(old, status),
      zone: old.zone,
    };
    const successor = findPeer(plan.successor, status);
    let progress = "Waiting for the new machine to join…";
    if (successor) progress = `Waiting for ${distinctName(successor, status)} to come online…`;
    else if (status.peers.some((peer) => isNewcomer(plan, peer) && isActive(peer))) {
      progress = "A machine has joined, but Shoal cannot tell whether it is the replacement.";
    }
    return html`<p>If <b>${distinctName(old, status)}</b> still works, leave it on.</p>
      ${ticket && Date.parse(ticket.expires) > status.time_ms ? joinInstructions(ticket, status, role) : mainAction("Show the command", createTicket, busy)}
      ${waiting(progress)}
      <div class="actions">
        ${button("It has already joined", () => successorDialog(old, status, chooseSuccessor))}
      </div>`;
  };
}

/** @type {StepView} */
export const drainStep = ({ plan, old, status }) => {
  const name = distinctName(old, status);
  if (old.state === "draining") {
    return waiting(`Moving the files off ${name}. Keep all machines on.`);
  }
  if (!isActive(old)) return waiting(`${name} is not responding. Checking whether it is offline…`);
  const successor = findPeer(plan.successor, status);
  return html`<p>
      <b>${successor && distinctName(successor, status)}</b> has joined. Now move the files from
      <b>${name}</b> to the other machines. You can keep using them meanwhile.
    </p>
    ${mainAction("Move the files", () => moveFilesDialog(old, name))}`;
};

/** @type {StepView} */
export const removeStep = ({ old, status }) => {
  const name = distinctName(old, status);
  const dialog = old.drained ? removeDialog : removeOfflineDialog;
  const mayHaveOnlyCopies = status.safety?.single_copies || status.safety?.state === "unavailable";
  const advice = mayHaveOnlyCopies
    ? "Turn it on, because it may have the only copies of some files. Do not erase its disks."
    : "If it still works, turn it on. Otherwise remove it, and Shoal rebuilds its files from their other copies.";
  const state = old.drained
    ? "has moved all its files to the other machines."
    : `is ${isResting(old, status) ? "part-time, and may only be off for now" : "offline"}. ${advice}`;
  return html`<p><b>${name}</b> ${state}</p>
    ${mainAction("Remove the old machine", () => dialog(old, name))}`;
};

/** @returns {StepView} */
export function createSwapStep() {
  let folder = "/mnt/new-disk/shoal";
  const onInput = withInput(({ value }) => (folder = value));
  return ({ plan, old, status }) => {
    if (status.safety?.single_copies && !plan.failed && old.stats) {
      return waiting("Some files have only one copy. Leave the disk in place until they have two.");
    }
    const words = ["sudo", "shoald", "setup", "--replace-disk", plan.disk, "--with", folder];
    const reconnect = html`<p>
      <b>First try to bring the missing disk back,</b> because it may have the only copies of some
      files. Reconnect it, mount it and restart Shoal. Replace it only if that fails.
    </p>`;
    // A peer whose only disk is missing is offline, and reports no disks.
    const isMissing = old.stats ? diskState(plan, old) === "missing" : plan.failed;
    return html`${isMissing ? reconnect : nothing}
      <p>
        Connect and mount the new disk on <b>${distinctName(old, status)}</b>, and run this in a
        terminal there. Keep the disk at ${userText(plan.disk)} until your files are safe again.
      </p>
      <div class="field">
        <label for="new-folder">Folder on the new disk</label>
        <input
          id="new-folder"
          autocapitalize="off"
          spellcheck="false"
          .value=${folder}
          @input=${onInput}
        />
      </div>
      ${folder ? copyCommand("Replace command", commandLine(...words)) : nothing}
      ${waiting("Waiting for the machine to start with its new disk…")}`;
  };
}

/** @param {Status} status */
export function repairStep(status) {
  const { health, repair } = status;
  if (health.lost_objects) {
    return notice("bad", "Some files cannot be repaired. Do not erase the old disks.");
  }
  const time = repair.left_ms ? `, about ${duration(repair.left_ms)}` : "";
  const progress = repair.bytes_missing
    ? `${bytes(repair.bytes_missing)} left to copy${time}.`
    : "Checking that every file has all its copies.";
  return waiting(`${progress} This continues if you close the page.`);
}
