// A peer's disks, and the space that compression saves.

import { bytes } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { badge, userText } from "../../ui/elements.js";

/** @import { Disk, PeerStats } from "../../api/types.js" */

/** @param {Disk} disk */
function stateBadge({ state }) {
  if (state === "online") return badge("Online", "good");
  if (state === "failed") return badge("Failed", "bad");
  if (state === "missing") return badge("Missing", "bad");
  if (state === "full") return badge("Full", "warn");
  if (state === "unknown") return badge("Not responding", "warn");
  if (state === "read_only") return badge("Read-only", "warn");
  return badge(state === "drained" ? "Drained" : "Draining", "info");
}

/** @param {Disk} disk */
function diskRow(disk) {
  const free = disk.free_bytes === null ? "" : `, ${bytes(disk.free_bytes)} free`;
  return html`<li>
    <span class="grow">
      ${userText(disk.path)}
      <small>${disk.error ? userText(disk.error) : `${bytes(disk.used_bytes)} used${free}`}</small>
    </span>
    ${stateBadge(disk)}
  </li>`;
}

/** @param {PeerStats} stats */
export function storage(stats) {
  const { logical_bytes: logical, stored_bytes: stored, missing_bytes: missing, disks } = stats;
  const parts = [];
  if (logical !== null && stored !== null && (stats.compresses || stored < logical)) {
    parts.push(html`<small>Blocks: ${bytes(logical)} logical, ${bytes(stored)} stored</small>`);
  }
  if (disks.length > 1 || disks.some((disk) => disk.error)) {
    parts.push(
      html`<ul class="peer-disks" aria-label="Disks">
        ${disks.map(diskRow)}
      </ul>`,
    );
  }
  return [parts, missing ? html`<small>${bytes(missing)} left to refill</small>` : nothing];
}
