// Whether the files are safe, and the problems with certificates and names that peers report.

import { date, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { notice } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { peerName } from "./members.js";

/** @import { Certificate, Status } from "../../api/types.js" */

/** @type {Record<string, string>} */
const TONES = {
  safe: "good",
  healthy: "good",
  repairing: "info",
  unavailable: "bad",
  data_lost: "bad",
};

/**
 * Shows a message of the daemon, which puts commands between backticks.
 * @param {string} text
 */
function message(text) {
  return visible(text)
    .split("`")
    .map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));
}

/** @param {Status} status */
export function safetyBanner({ safety, health }) {
  const { state, summary } = safety ?? health;
  const needsAttention = state === "safe" && health.state !== "healthy";
  const tone = needsAttention ? "warn" : (TONES[state] ?? "warn");
  return html`<div class="notice health ${tone}" role="status" aria-label="Health">
    ${icon(tone === "good" ? "check" : "warning")}
    <div>
      <p>${message(summary)}</p>
      ${safety ? html`<small>${message(health.summary)}</small>` : nothing}
    </div>
  </div>`;
}

/**
 * @param {Certificate} certificate
 * @param {number} nowMs
 */
function overdueText({ kind, domain, expires_ms }, nowMs) {
  const expiry = `${expires_ms > nowMs ? "expires" : "expired"} on ${date(new Date(expires_ms).toJSON())}`;
  if (kind === "root") {
    return `The cluster's root certificate ${expiry}. Run \`shoal cluster ca --replace\`.`;
  }
  if (kind === "file") return `The certificate file ${expiry}. Replace it with a new one.`;
  return `The certificate${domain && ` for ${domain}`} was not renewed and ${expiry}. Run \`shoal doctor\`.`;
}

/**
 * Shows each problem once, with the peers that report it.
 * @param {Status} status
 */
export function problemNotices({ peers, peer_details, time_ms }) {
  /** @type {Map<string, string[]>} */
  const reporters = new Map();
  for (const peer of peers) {
    const {
      certificates = [],
      tls_problems = [],
      local_name_problem,
    } = peer_details?.[peer.peer_id] ?? {};
    const overdue = certificates
      .filter(({ overdue_ms }) => overdue_ms <= time_ms)
      .map((certificate) => overdueText(certificate, time_ms));
    for (const problem of [...overdue, ...tls_problems, local_name_problem]) {
      if (problem) reporters.set(problem, [...(reporters.get(problem) ?? []), peerName(peer)]);
    }
  }
  return [...reporters].map(([problem, names]) =>
    notice("warn", html`<b>${names.join(", ")}:</b> ${message(problem)}`),
  );
}
