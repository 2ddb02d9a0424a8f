// Lets the first page of a tab load its main content before anything that only decorates it.
// Otherwise both would compete for the browser's six connections.

import { redrawNow } from "./view.js";

/** During an outage the content may never arrive, and the cluster's warning must still appear. */
const WAIT_MS_MAX = 2000;

/** @type {Promise<unknown>[] | undefined} */
let loads = [];
let markShown = () => {};

/** @type {Promise<void>} */
export const firstPageShown = new Promise((resolve) => (markShown = resolve));

/**
 * Makes `firstPageShown` wait for a load, if the first page is being opened.
 * @param {Promise<unknown>} load
 */
export function addFirstLoad(load) {
  loads?.push(load);
}

/** Resolves `firstPageShown`, once the page that was just opened has loaded. */
export async function finishStartup() {
  const loaded = Promise.allSettled(loads ?? []);
  loads = undefined;
  await Promise.race([loaded, new Promise((resolve) => setTimeout(resolve, WAIT_MS_MAX))]);
  markShown();
  redrawNow();
}
