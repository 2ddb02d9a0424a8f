// Fixtures. Every test fails on an uncaught exception, an alert or an unexpected console error.

import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test as base, expect } from "@playwright/test";
import { withClusters } from "./network.js";
import { Console } from "./console.js";

export const SOURCE_DIR = fileURLToPath(new URL("../../../node/console", import.meta.url));

export { expect };

/** The browser logs these as errors, but they are how the change feed declines to continue. */
const FEED_REFUSAL = /status of (403|404|410) .*\/api\/v1\/changes\//;

/** Returns a set that receives the URLs of the requests that overlap a sign-out. */
function racingSignOut(context) {
  const pending = new Set();
  const urls = new Set();
  const isSignOut = (request) =>
    request.method() === "DELETE" && request.url().endsWith("/session");
  context.on("request", (request) => {
    pending.add(request);
    if ([...pending].some(isSignOut)) pending.forEach((it) => urls.add(it.url()));
  });
  context.on("requestfinished", (request) => pending.delete(request));
  context.on("requestfailed", (request) => pending.delete(request));
  return urls;
}

/** Returns a list that receives a context's exceptions, alerts and unexpected console errors. */
function collectErrors(context, expectedErrors) {
  const errors = [];
  const mayLackSession = racingSignOut(context);
  context.on("console", (message) => {
    if (message.type() !== "error") return;
    const text = `${message.text()} (${message.location().url})`;
    if (FEED_REFUSAL.test(text)) return;
    if (text.includes("status of 401") && mayLackSession.has(message.location().url)) return;
    if (!expectedErrors.some((pattern) => pattern.test(text))) errors.push(text);
  });
  context.on("weberror", (failure) => errors.push(failure.error().stack));
  context.on("dialog", (dialog) => {
    errors.push(`${dialog.type()}: ${dialog.message()}`);
    return dialog.dismiss();
  });
  return errors;
}

/** With `CONSOLE_FROM_DISK`, replaces the scripts and styles that are embedded in every peer. */
async function serveFromDisk(context, cluster) {
  if (!process.env.CONSOLE_FROM_DISK) return;
  // Any port matches, because a test may add peers.
  await context.route(`${cluster.url.replace(/\d+$/, "*")}/console/**`, (route, request) => {
    const path = new URL(request.url()).pathname.replace(/^\/console(\/[\da-f]{16})?/, "");
    return route.fulfill({ path: join(SOURCE_DIR, path) });
  });
}

/** Returns a fixture for a browser with its own cookies. */
function otherBrowser(options) {
  return async ({ cluster, browser, expectedErrors }, use) => {
    const context = await browser.newContext(options);
    const errors = collectErrors(context, expectedErrors);
    await serveFromDisk(context, cluster);
    await use(new Console(await context.newPage(), cluster));
    await context.close();
    expect(errors).toEqual([]);
  };
}

export const test = base.extend({
  // Shared by all tests, which must use their own buckets and leave every peer running.
  // Their audience is chosen at once, so that no test depends on which one publishes first.
  clusters: [
    ({}, use) =>
      withClusters([3, 1], 0, async (clusters) => {
        for (const cluster of clusters) await cluster.openToEveryone();
        await use(clusters);
      }),
    { scope: "worker" },
  ],
  cluster: ({ clusters }, use) => use(clusters[0]),
  remote: ({ clusters }, use) => use(clusters[1]),

  /** Patterns of the console errors that a test provokes on purpose. */
  expectedErrors: ({}, use) => use([]),

  async ui({ cluster, context, page, expectedErrors }, use) {
    const errors = collectErrors(context, expectedErrors);
    await serveFromDisk(context, cluster);
    await use(new Console(page, cluster));
    expect(errors).toEqual([]);
  },

  /** A second browser, which shares no cookies with the first. */
  visitor: otherBrowser({}),
  phone: otherBrowser({ viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true }),
});

/** Returns a `test` whose every case gets a new cluster that it may damage. */
export function testWithOwnCluster(peers, flags = []) {
  return test.extend({
    cluster: ({}, use) => withClusters([peers], 50, ([cluster]) => use(cluster), flags),
  });
}
