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

/**
 * The commands in remedies for which the cluster's page has a button.
 * @type {[command: RegExp, label: string][]}
 */
const BUTTONS = [
  [/^shoal cluster invite$/, "Add a machine"],
  [/^shoal cluster replace\b/, "Replace"],
  [/^shoal cluster remove \S+$/, "Remove"],
  [/^shoal cluster drain \S+$/, "Drain"],
  [/^shoal cluster set \S+ --part-time$/, "Mark part-time"],
  [/^shoal cluster upgrade$/, "Upgrade"],
  [/^shoal gc --resume$/, "Resume collection"],
];

/** @param {string} remedy */
function withButtons(remedy) {
  return remedy.replace(/(?:\b([Rr])un )?`([^`]*)`/g, (whole, initial, command) => {
    const label = BUTTONS.find(([pattern]) => pattern.test(command))?.[1];
    const verb = { R: "Choose ", r: "choose " }[String(initial)] ?? "";
    return label ? `${verb}“${label}”` : whole;
  });
}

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
        <small>${daemonText(withButtons(remedy ?? ""))}</small>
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
