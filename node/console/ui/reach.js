// Says where a link works, judging by its host. Keep the rules equal to `cli/base/src/reach.rs`.

import { linkOrigin, trustUrl } from "../api/addresses.js";
import { isLoopback } from "../lib/listeners.js";
import { html, nothing } from "../lib/lit.js";
import { notice } from "./elements.js";

const PRIVATE_HOSTS = [
  /^[^.:]+$|\.(lan|home|internal|localdomain|home\.arpa|fritz\.box|ts\.net)$/,
  /^(10|192\.168|169\.254|172\.(1[6-9]|2\d|3[01]))\.[\d.]+$/,
  // 100.64.0.0/10, which mesh VPNs use.
  /^100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7])\.[\d.]+$/,
  /^\[f([cd]\w|e[89ab])\w:/,
];

/** @param {string} host */
function reachOf(host) {
  if (host.endsWith(".local")) return "only on your home or office network";
  if (PRIVATE_HOSTS.some((pattern) => pattern.test(host))) return "only on your own network or VPN";
  return `wherever ${host} can be reached`;
}

/** @param {{ explainsTrust?: boolean }} page Whether the page already leads to the trust page. */
export function linkReach({ explainsTrust } = {}) {
  const host = new URL(linkOrigin()).hostname.replace(/\.$/, "");
  const trust = !explainsTrust && trustUrl();
  return html`<div class="reach">
    ${isLoopback(host) ? notice("warn", "This address works only on this computer. For others, replace its host with a peer's address.") : html`<p>This address works ${reachOf(host)}.</p>`}
    ${trust ? html`<p>A visitor gets a certificate warning until they set up their device. Send them the trust page and fingerprint from <a href="#/devices">Connect a device</a>.</p>` : nothing}
    <details>
      <summary>Use it from outside</summary>
      <p>
        Your own devices need a VPN, such as WireGuard, and other people need a public address. An
        administrator finds the steps in the manual, in <code>docs/using/outside-access.md</code>.
      </p>
    </details>
  </div>`;
}
