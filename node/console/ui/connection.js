// Detects that the peer which serves the console is gone, and offers the cluster's other addresses.
// The content security policy forbids requests to them, so they are untested links.

import { otherAddresses, refreshAddresses } from "../api/addresses.js";
import { apiEvents } from "../api/client.js";
import { sessionEvents } from "../api/session.js";
import { html, nothing } from "../lib/lit.js";
import { currentRoute } from "../lib/routes.js";
import { firstPageShown } from "../lib/startup.js";
import { every, redraw } from "../lib/view.js";
import { userText } from "./elements.js";
import { icon } from "./icons.js";

const PROBE_INTERVAL_MS = 15_000;
const PROBE_TIMEOUT_MS = 10_000;
const RETRY_INTERVAL_MS = 2000;
const ADDRESS_REFRESH_MS = 60_000;
/** What a reverse proxy returns when the peer behind it is down. */
const GATEWAY_ERRORS = [502, 503, 504];

let isLost = false;
let isProbing = false;

/** Starts the checks, which run until the tab is closed. */
export function watchConnection() {
  const { signal } = new AbortController();
  every(PROBE_INTERVAL_MS, signal, probe);
  every(RETRY_INTERVAL_MS, signal, () => isLost && probe());
  every(ADDRESS_REFRESH_MS, signal, () => isLost || refreshAddresses());
  apiEvents.addEventListener("unreachable", probe);
  sessionEvents.addEventListener("change", () => firstPageShown.then(refreshAddresses));
}

async function probe() {
  if (isProbing) return;
  isProbing = true;
  const wasLost = isLost;
  const signal = AbortSignal.timeout(PROBE_TIMEOUT_MS);
  isLost = await fetch("/healthz", { method: "HEAD", cache: "no-store", signal }).then(
    ({ status }) => GATEWAY_ERRORS.includes(status),
    () => true,
  );
  isProbing = false;
  if (isLost === wasLost) return;
  redraw();
  // Another peer may have taken over the address.
  if (!isLost) await refreshAddresses();
}

/**
 * Links to the current page at the cluster's other addresses.
 * @param {{ name: string, url: string }[]} addresses
 */
export function addressLinks(addresses = otherAddresses()) {
  if (!addresses.length) return nothing;
  // A remembered address may have a new owner, who must not receive an invitation's secret.
  const hasSecret = currentRoute().params.has("secret");
  const route = hasSecret ? "" : location.hash;
  const links = addresses.map(
    ({ name, url }) =>
      html`<li><a href="${url}/${route}">${userText(name)} (${new URL(url).host})</a></li>`,
  );
  return html`<div>
    <p>
      You can continue at another address.
      ${hasSecret ? "Your invitation works only on this page." : "You may have to sign in again."}
    </p>
    <ul class="addresses">
      ${links}
    </ul>
  </div>`;
}

/** Returns undefined while the peer responds. */
export function connectionNotice() {
  if (!isLost) return undefined;
  return html`<div class="notice bad connection" role="status" aria-label="Connection">
    ${icon("warning")}
    <div>
      <p>
        <strong>No connection.</strong> The machine that serves this page does not respond.
        Retrying…
      </p>
      ${addressLinks()}
    </div>
  </div>`;
}
