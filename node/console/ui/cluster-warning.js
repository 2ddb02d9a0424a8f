// The banner that every page shows while the cluster is degraded or full, or has findings.

import { getStatus, missingPeers } from "../api/cluster.js";
import { currentSession, isAdmin, isTechnical, sessionEvents } from "../api/session.js";
import { count } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { SecondaryResource } from "../lib/resource.js";
import { readStored, store } from "../lib/storage.js";
import { every, redraw } from "../lib/view.js";
import { daemonText, iconButton } from "./elements.js";
import { icon } from "./icons.js";

/** @import { Status } from "../api/types.js" */
/**
 * @typedef {{ tone: "warn" | "bad", title: string, detail: string, ids?: string[] }} Warning
 *   One with `ids` can be dismissed, and returns when it has a new one.
 */

/** It polls, because an event stream would take one of the six connections that all tabs share. */
const POLL_MS = 15_000;
const DISMISSED_KEY = "shoal.dismissed-findings";

/** @type {SecondaryResource<Warning | undefined> | undefined} */
let latest;
let polling = new AbortController();

sessionEvents.addEventListener("change", () => {
  polling.abort();
  polling = new AbortController();
  latest = currentSession() && new SecondaryResource(polling.signal, check);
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
  return warningOf(await getStatus(signal));
}

/**
 * @param {Status} status
 * @returns {Warning | undefined}
 */
function warningOf(status) {
  const { health, capacity, safety, findings } = status;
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
    // A finding names its disk as the subject only if removing files would not help.
    const disk = findings?.find(
      ({ check, severity, subject }) => check === "disk-space" && severity === "failure" && subject,
    );
    const remedy = disk
      ? `Uploads fail because ${disk.message}. Removing files here does not help.`
      : "Uploads fail until files are removed or storage is added.";
    return { tone: "bad", title: "The cluster is full.", detail: remedy };
  }
  if (capacity?.state === "reduced") {
    const effect = "New files are stored with less redundancy than configured.";
    const more = missingPeers(status).length ? ` ${detail}` : "";
    return { tone: "warn", title: "The cluster is running out of space.", detail: effect + more };
  }
  if (health.state === "degraded") {
    return { tone: "warn", title: "The cluster needs attention.", detail };
  }
  // A check that could not run, as while a peer starts, has found nothing.
  const found = findings?.filter(({ severity }) => severity !== "unknown") ?? [];
  return isAdmin() ? warningOfFindings(found) : undefined;
}

/**
 * @param {import("../api/types.js").Finding[]} findings The worst comes first.
 * @returns {Warning | undefined}
 */
function warningOfFindings(findings) {
  const [worst, ...others] = findings;
  if (!worst) return undefined;
  const isFailure = worst.severity === "failure";
  const more = others.length ? ` (and ${count(others.length, "other finding")})` : "";
  return {
    tone: isFailure ? "bad" : "warn",
    title: "Needs attention:",
    detail: `${worst.message}${more}.`,
    ids: isFailure
      ? undefined
      : findings.map(({ check, subject }) => encodeURI(`${check}/${subject}`)),
  };
}

/** @param {string} section The Cluster section shows the same facts live. */
export function clusterWarning(section) {
  const warning = latest?.value;
  if (!warning || section === "Cluster") return nothing;
  const { ids } = warning;
  const dismissed = readStored(DISMISSED_KEY).split(" ");
  if (ids?.every((id) => dismissed.includes(id))) return nothing;
  function dismiss() {
    store(DISMISSED_KEY, ids?.join(" ") ?? "");
    redraw();
  }
  return html`<div class="notice ${warning.tone}" role="status" aria-label="Cluster warning">
    ${icon("warning")}
    <p class="grow">
      <strong>${warning.title}</strong> ${daemonText(warning.detail)}
      ${isTechnical() ? html`<a class="unbroken" href="#/cluster">See details</a>` : nothing}
    </p>
    ${ids && iconButton("close", "Hide until something new is found", dismiss)}
  </div>`;
}
