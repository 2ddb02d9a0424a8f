// Load figures with a small chart of their recent values.

import { bytes, number } from "../../lib/format.js";
import { html } from "../../lib/lit.js";

/** @import { PeerStats } from "../../api/types.js" */

/**
 * @typedef {object} Metric
 * @property {string} label
 * @property {(stats: PeerStats) => number | null} of
 * @property {(value: number) => string} format
 * @property {number} scaleMin Lowest top of the chart, so that idle noise does not look like load.
 */

/** @satisfies {Record<string, Metric>} */
export const METRICS = {
  clientRequests: {
    label: "Client requests",
    of: (stats) => stats.requests_per_s,
    format: (value) => `${number(value)}/s`,
    scaleMin: 5,
  },
  peerRequests: {
    label: "Peer requests",
    of: (stats) => stats.peer_requests_per_s,
    format: (value) => `${number(value)}/s`,
    scaleMin: 5,
  },
  throughput: {
    label: "Throughput",
    of: (stats) => stats.bytes_in_per_s + stats.bytes_out_per_s,
    format: (value) => `${bytes(value)}/s`,
    scaleMin: 256 * 1024,
  },
  queue: { label: "Queue depth", of: (stats) => stats.queue_depth, format: number, scaleMin: 5 },
  cache: {
    label: "Cache hit rate",
    of: (stats) => stats.cache_hit_rate,
    format: (value) => `${Math.round(value * 100)}%`,
    scaleMin: 1,
  },
  stolen: { label: "Stolen jobs", of: (stats) => stats.jobs_stolen, format: number, scaleMin: 5 },
};

/**
 * @param {string} label
 * @param {string} value
 * @param {unknown} detail
 */
export function figure(label, value, detail) {
  return html`<div class="figure"><small>${label}</small><strong>${value}</strong>${detail}</div>`;
}

/**
 * @param {Metric} metric
 * @param {(number | null)[]} series Oldest first; null where there was no sample.
 */
export function chart({ label, format, scaleMin }, series) {
  const latest = series.at(-1) ?? null;
  const values = series.map((value) => value ?? 0);
  if (values.length === 1) values.push(...values);
  const top = Math.max(scaleMin, ...values);
  const points = values
    .map((value, index) => `${index / (values.length - 1)},${1 - value / top}`)
    .join(" ");
  const sparkline = html`<svg
    class="sparkline"
    viewBox="0 0 1 1"
    preserveAspectRatio="none"
    aria-hidden="true"
  >
    <polygon points="0,1 ${points} 1,1"></polygon>
    <polyline points=${points}></polyline>
  </svg>`;
  return figure(label, latest === null ? "–" : format(latest), sparkline);
}
