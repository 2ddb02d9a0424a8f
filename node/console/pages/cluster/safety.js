// Whether the files are safe, and what needs attention.

import { duration } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { badge, card, daemonText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";

/** @import { Finding, Status } from "../../api/types.js" */

/** @type {Record<string, string>} */
const TONES = {
  safe: "good",
  healthy: "good",
  repairing: "info",
  unavailable: "bad",
  data_lost: "bad",
};

/** @type {Record<string, [string, "bad" | "warn"]>} */
const SEVERITIES = { failure: ["Failure", "bad"], warning: ["Warning", "warn"] };

/** @param {Status} status */
export function safetyBanner({ safety, health, findings }) {
  const { state, summary } = safety ?? health;
  const needsAttention = state === "safe" && (health.state !== "healthy" || findings?.length);
  const tone = needsAttention ? "warn" : (TONES[state] ?? "warn");
  return html`<div class="notice health ${tone}" role="status" aria-label="Health">
    ${icon(tone === "good" ? "check" : "warning")}
    <div>
      <p>${daemonText(summary)}</p>
      ${safety ? html`<small>${daemonText(health.summary)}</small>` : nothing}
    </div>
  </div>`;
}

/**
 * Lists the daemon's findings, which are also those of `shoal doctor` and the alerts.
 * @param {Status} status
 */
export function findingList({ findings, time_ms }) {
  if (!findings?.length) return nothing;
  /** @param {Finding} finding */
  const item = ({ severity, since_ms, message: text, remedy }) => {
    const [label, tone] = SEVERITIES[severity] ?? ["Unknown", "info"];
    const ageMs = time_ms - (since_ms ?? time_ms);
    const age = ageMs < 60_000 ? "" : ` (for ${duration(ageMs)})`;
    return html`<li>
      ${badge(label, tone)}
      <div>
        <p>${daemonText(text)}${age}</p>
        <small>${daemonText(remedy ?? "")}</small>
      </div>
    </li>`;
  };
  return card(
    "Needs attention",
    html`<ul class="findings padded">
      ${findings.map(item)}
    </ul>`,
  );
}
