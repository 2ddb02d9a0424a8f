// The page that guides the replacement of a machine or a disk until the files are safe again.

import { otherAddresses } from "../../../api/addresses.js";
import { html, nothing } from "../../../lib/lit.js";
import { currentRoute, saveQuery } from "../../../lib/routes.js";
import { addressLinks } from "../../../ui/connection.js";
import {
  button,
  card,
  notice,
  pageHeader,
  spinner,
  success,
  userText,
} from "../../../ui/elements.js";
import { StatusFeed } from "../feed.js";
import { findPeer } from "../members.js";
import { safetyBanner } from "../safety.js";
import {
  diskState,
  forgetPlan,
  parsePlan,
  planLink,
  rememberPlan,
  rememberedPlan,
  stepOf,
  updatedPlan,
} from "./plan.js";
import { createJoinStep, createSwapStep, drainStep, removeStep, repairStep } from "./steps.js";

/** @import { Status } from "../../../api/types.js" */
/** @import { Plan, Step } from "./plan.js" */

/** @type {Record<Step, string>} */
const TITLES = {
  join: "Add the new machine",
  drain: "Move the files",
  remove: "Remove the old machine",
  swap: "Swap the disk",
  repair: "Restore all copies",
  done: "Finished",
};
/** @type {Step[]} */
const MACHINE_STEPS = ["join", "drain", "remove", "repair", "done"];
/** @type {Step[]} */
const DISK_STEPS = ["swap", "repair", "done"];

/** @type {import("../../../lib/routes.js").Page} */
export function replacePage(params, signal) {
  let plan = parsePlan(params);
  const title = plan.disk ? "Replace a disk" : "Replace a machine";
  if (!plan.peer) {
    return () =>
      pageHeader(title, html`<p>Choose one on the <a href="#/cluster">Cluster page</a>.</p>`);
  }
  rememberPlan(plan);
  const feed = new StatusFeed(signal, (status) => {
    save(updatedPlan(plan, status));
    if (stepOf(plan, status) === "done") forgetPlan(plan);
  });
  const views = {
    join: createJoinStep((successor) => save({ ...plan, successor })),
    drain: drainStep,
    remove: removeStep,
    swap: createSwapStep(),
  };

  /** @param {Plan} next */
  function save(next) {
    if (planLink(next) === planLink(plan) || currentRoute().name !== "replace") return;
    plan = next;
    saveQuery(plan);
    rememberPlan(plan);
  }

  function close() {
    forgetPlan(plan);
    location.hash = "#/cluster";
  }

  /**
   * @param {Step} step
   * @param {Status} status
   */
  function instructions(step, status) {
    const old = findPeer(plan.peer, status);
    if (step === "done") {
      const verdict =
        status.safety?.state === "safe"
          ? html`<b>Safe again.</b> Every file has all its copies.`
          : html`<b>Repair has finished,</b> but one failure could still lose files.`;
      // The disk at the old path may be the old disk, reconnected.
      if (old && diskState(plan, old)) {
        return success(html`${verdict} Leave the disk at ${userText(plan.disk)} connected.`);
      }
      const next = plan.disk
        ? "take out the old disk, unless it also holds the system or Shoal's data directory"
        : "turn off the old machine";
      return success(html`${verdict} You can ${next}.`);
    }
    // Swapping a disk needs no quorum, and may be what restores it.
    if (!status.health.quorum && step !== "swap") {
      return html`<p>The replacement continues when most of the machines can be reached.</p>`;
    }
    return step === "repair" || !old ? repairStep(status) : views[step]({ plan, old, status });
  }

  /** @param {Status} status */
  function content(status) {
    const step = stepOf(plan, status);
    const isOnOldMachine = !plan.disk && status.peer_id === plan.peer;
    const old = findPeer(plan.peer, status);
    // A removed peer is cut off at once, possibly before it learns why, and reports an outage.
    if (isOnOldMachine && (!old || (old.drained && !status.health.quorum))) {
      return handOver(
        plan,
        "It is no longer in touch with the cluster. If you have removed it, turn it off.",
      );
    }
    const steps = (plan.disk ? DISK_STEPS : MACHINE_STEPS).map(
      (name) => html`<li aria-current=${name === step ? "step" : nothing}>${TITLES[name]}</li>`,
    );
    return html`<ol class="steps" aria-label="Steps">
        ${steps}
      </ol>
      ${isOnOldMachine && step !== "join" ? handOver(plan, "It cannot show the progress once it is removed.") : nothing}
      ${card(TITLES[step], html`<div class="padded stack">${instructions(step, status)}</div>`)}
      ${safetyBanner(status)}`;
  }

  function body() {
    if (feed.disconnected) return notice("bad", "Live updates have stopped. Reconnecting…");
    return feed.latest ? content(feed.latest) : spinner();
  }

  return () => [
    pageHeader(
      title,
      "You can leave this page and continue from the Cluster page.",
      button("Close guide", close),
    ),
    body(),
  ];
}

/**
 * @param {Plan} plan
 * @param {string} consequence
 */
function handOver(plan, consequence) {
  return notice(
    "warn",
    html`<p><b>The old machine serves this page.</b> ${consequence}</p>
      ${addressLinks(otherAddresses(plan.peer))}`,
  );
}

/** Leads from the cluster page back to an unfinished replacement. */
export function replacementReminder() {
  const plan = rememberedPlan();
  if (!plan) return nothing;
  return notice(
    "info",
    html`<p>
      You started to replace a ${plan.disk ? "disk" : "machine"}.
      <a href=${planLink(plan)}>Continue the replacement</a>
    </p>`,
  );
}
