// A request that fails, in any way, never leaves a page on "Loading…".

import { expect, test } from "../support/fixtures.js";

const bucket = "outage";
const PAGES = [
  ["files"],
  ["folder", { bucket }],
  ["object", { bucket, key: "a" }],
  ["pins"],
  ["search", { q: "a" }],
  ["unreadable"],
  ["recent"],
  ["trash"],
  ["cluster"],
  ["replace", { peer: "a" }],
  ["buckets"],
  ["bucket", { name: bucket }],
  ["grants", { bucket }],
  ["users"],
  ["shared"],
  ["friends"],
  ["remote", { origin: "a", bucket }],
  ["photos"],
  ["links"],
  ["groups"],
  ["group", { name: "a" }],
  ["account"],
  ["tokens"],
  ["audit"],
];
const FAILURES = {
  "an error": (route) => route.fulfill({ status: 503, json: { detail: "no quorum" } }),
  "a lost connection": (route) => route.abort(),
  "an empty body": (route) => route.fulfill({ body: "" }),
  "an unexpected document": (route) => route.fulfill({ json: {} }),
  "no response": () => {},
};

for (const [name, fail] of Object.entries(FAILURES)) {
  test(`every page reports ${name}`, async ({ ui, page, cluster, expectedErrors }) => {
    expectedErrors.push(/Failed to load resource|EventSource/);
    await cluster.put(bucket, "a", "a");
    await page.clock.install();
    await ui.signIn("nowhere");
    await page.route("**/api/v1/**", (route, request) =>
      request.url().endsWith("/session") ? route.continue() : fail(route),
    );
    for (const [route, query] of PAGES) {
      // Every page polls `status` and `endpoints`.
      await Promise.all([
        page.waitForRequest(/\/api\/v1\/(?!status|endpoints)/),
        ui.open(route, query),
      ]);
      if (name === "no response") await page.clock.fastForward(31_000);
      await expect(page.getByRole("alert").first(), route).toBeVisible();
      await expect(page.getByText("Loading…"), route).toHaveCount(0);
    }
    await page.unroute("**/api/v1/**");
    await ui.click("Try again");
    await expect(page.getByRole("table")).toBeVisible();
  });
}
