// What an administrator still has to set up, according to the cluster's present state.

import { listUsers } from "../../api/access.js";
import { listAlerts } from "../../api/alerts.js";
import { getStatus } from "../../api/cluster.js";
import { currentSession } from "../../api/session.js";
import { visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { SecondaryResource } from "../../lib/resource.js";
import { readStored, store } from "../../lib/storage.js";
import { redraw } from "../../lib/view.js";
import { badge, card, iconButton, loaded } from "../../ui/elements.js";

/** @typedef {{ label: string, route: string, isDone: boolean, reason: string }} Step */

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Step[]>}
 */
async function loadSteps(signal) {
  const { health, safety, findings, attendance } = await getStatus(signal);
  // The banner reports the outage, and no step could be taken.
  if (!health.quorum) return [];
  const [{ receivers }, { users }] = await Promise.all([
    listAlerts(signal),
    listUsers(undefined, signal),
  ]);
  const partTime = Object.values(attendance).filter(({ part_time }) => part_time).length;
  const alertProblem = findings?.find(({ check }) => ["alerts", "lone-machine"].includes(check));
  return [
    {
      label: "Add machines",
      route: "cluster",
      isDone: health.voters >= 3,
      reason: `With three, Shoal keeps working when one fails. You have ${health.peers - partTime}${partTime ? " always on" : ""}.`,
    },
    {
      label: "Set up alerts",
      route: "alerts",
      isDone: !alertProblem && receivers.some(({ format }) => format !== "heartbeat"),
      reason: alertProblem
        ? `Not done: ${visible(alertProblem.message)}.`
        : "Until then, nobody is told when a machine or a disk fails.",
    },
    {
      label: "Invite people",
      route: "users",
      isDone: users.filter(({ disabled_by }) => !disabled_by).length > 1,
      reason: "Each person gets their own private files.",
    },
    {
      label: "Keep a second copy",
      route: "cluster",
      isDone: Boolean(safety?.failures_tolerated),
      reason: "Keep your originals until Shoal has every file on a second machine.",
    },
  ];
}

/** @param {Step} step */
function stepView({ label, route, isDone, reason }) {
  return html`<li>
    <a href="#/${route}">${label}</a>
    ${isDone ? badge("Done", "good") : html`<small>${reason}</small>`}
  </li>`;
}

/** @param {AbortSignal} signal */
export function checklist(signal) {
  const key = `shoal-checklist-hidden-${currentSession()?.cluster.id}`;
  let steps = readStored(key) ? undefined : new SecondaryResource(signal, loadSteps);
  function hide() {
    store(key, "true");
    steps = undefined;
    redraw();
  }
  return () => {
    if (!steps?.error && !steps?.value?.some(({ isDone }) => !isDone)) return nothing;
    return card(
      "Finish setting up",
      loaded(
        steps,
        "the checklist",
        (all) =>
          html`<ul class="checklist padded">
            ${all.map(stepView)}
          </ul>`,
      ),
      iconButton("close", "Hide the checklist", hide),
    );
  };
}
