// The banner that every page shows while the cluster is degraded or full.

import { apiUrl, request } from "../api/client.js";
import { currentSession, isTechnical, sessionEvents } from "../api/session.js";
import { visible } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { Resource } from "../lib/resource.js";
import { every } from "../lib/view.js";
import { icon } from "./icons.js";

/** @import { Status } from "../api/types.js" */
/** @typedef {{ tone: "warn" | "bad", title: string, detail: string }} Warning */

/** It polls, because an event stream would take one of the six connections that all tabs share. */
const POLL_MS = 15_000;

/** @type {Resource<Warning | undefined> | undefined} */
let latest;
let polling = new AbortController();

sessionEvents.addEventListener("change", () => {
  polling.abort();
  polling = new AbortController();
  latest = currentSession() && new Resource(polling.signal, check);
  if (!latest) return;
  const { poll } = latest;
  every(POLL_MS, polling.signal, poll);
  window.addEventListener("online", poll, { signal: polling.signal });
  document.addEventListener("visibilitychange", () => document.hidden || poll(), {
    signal: polling.signal,
  });
});

/**
 * @param {AbortSignal} signal
 * @returns {Promise<Warning | undefined>}
 */
async function check(signal) {
  return warningOf(await request("GET", apiUrl(["status"]), { signal }));
}

/**
 * @param {Status} status
 * @returns {Warning | undefined}
 */
function warningOf({ health, capacity, safety }) {
  const detail = isTechnical() ? health.summary : "Tell your administrator if this continues.";
  if (health.state === "unavailable") {
    return { tone: "bad", title: "Changes cannot be saved.", detail };
  }
  if (health.lost_objects) return { tone: "bad", title: "Some files cannot be read.", detail };
  if (safety?.single_copies) {
    const more = capacity?.state === "full" ? " The cluster is full." : "";
    return {
      tone: "warn",
      title: "Some files have one copy for now.",
      detail:
        (isTechnical() ? safety.summary : "Keep your originals until this message is gone.") + more,
    };
  }
  if (capacity?.state === "full") {
    const remedy = "Uploads fail until files are removed or storage is added.";
    return { tone: "bad", title: "The cluster is full.", detail: remedy };
  }
  if (capacity?.state === "reduced") {
    const effect = "New files are stored with less redundancy than configured.";
    const more = health.peers_online < health.peers ? ` ${detail}` : "";
    return { tone: "warn", title: "The cluster is running out of space.", detail: effect + more };
  }
  if (health.state === "degraded") {
    return { tone: "warn", title: "The cluster needs attention.", detail };
  }
  return undefined;
}

/** @param {string} section The Cluster section shows the same facts live. */
export function clusterWarning(section) {
  const warning = latest?.value;
  if (!warning || section === "Cluster") return nothing;
  return html`<div class="notice ${warning.tone}" role="status" aria-label="Cluster warning">
    ${icon("warning")}
    <p>
      <strong>${warning.title}</strong> ${visible(warning.detail)}
      ${isTechnical() ? html`<a href="#/cluster">See details</a>` : nothing}
    </p>
  </div>`;
}
