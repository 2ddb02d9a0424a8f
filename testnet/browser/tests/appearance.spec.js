// Every page in both themes at phone and desktop width: accessibility, overflow and a screenshot.

import { expect, test } from "../support/fixtures.js";
import { seededBytes, svg, wav } from "../support/samples.js";

const bucket = "field-survey";

test.beforeAll(async ({ clusters: [cluster, remote] }) => {
  const tags = ["region=north coast", "season=winter"];
  await remote.put("charts", "2024/harbour-approach.svg", svg(), {
    type: "image/svg+xml",
    tags,
    publish: true,
  });
  await cluster.put(bucket, "harbour.svg", svg(), { type: "image/svg+xml" });
  await cluster.put(bucket, "harbour.svg", svg("<g/>"), {
    type: "image/svg+xml",
    tags,
    publish: true,
  });
  await cluster.put(bucket, "hydrophone.wav", wav(), { type: "audio/wav" });
  for (const key of [
    "notes.txt",
    "sonar/1.dat",
    "photos/1.raw",
    "salinity-and-temperature-by-station.csv",
  ]) {
    await cluster.put(bucket, key, seededBytes(key, key.length * 20_000));
  }
  await cluster.api("PATCH", `buckets/${bucket}`, { quota_bytes: 4 * 2 ** 20, keep_versions: 10 });
  await cluster.api("POST", "locks/nightly-backup", {
    op: "acquire",
    owner: "scheduler",
    ttl_ms: 600_000,
  });
  await cluster.api("POST", "cluster/invites", { label: "rack 4" });
  await expect.poll(() => cluster.hitCount("harbour")).toBe(2);
});

test("pages are accessible and fit the screen", async ({ ui, page, cluster, expectedErrors }) => {
  async function inspect(name, text) {
    await expect(page.locator("body")).toContainText(text);
    await ui.inspect(name);
  }

  await ui.open("places");
  await inspect("sign-in", "API token");
  await ui.enterToken(cluster.token);
  await inspect("files", bucket);
  await ui.open("folder", { bucket });
  await ui.upload("notes.txt", "new");
  await inspect("folder", "would be overwritten");
  await ui.click("Skip all");
  await ui.closeUploads();
  await ui.open("object", { bucket, key: "harbour.svg" });
  await inspect("object", "Versions");
  await ui.open("search", { q: "harbor" });
  await inspect("search", "2 results");
  await ui.open("cluster");
  await inspect("cluster", "Machines online");
  await expect(page.getByText("Stolen jobs")).toHaveCount(0);
  await ui.click("Show details");
  await expect(page.getByText("Stolen jobs")).toHaveCount(3);
  await inspect("cluster-details", "nightly-backup");
  await ui.open("settings");
  await inspect("settings", "Developer tools");
  await ui.open("users");
  await inspect("users", "Role");
  await ui.open("tokens");
  await inspect("tokens", "Revoke");
  await ui.open("buckets");
  await inspect("buckets", "Versions kept");
  await ui.click(`Edit ${bucket}`);
  await inspect("dialog", "Size quota");
  expectedErrors.push(/status of 404.*(objects|buckets)\/missing/);
  await ui.open("folder", { bucket: "missing" });
  await inspect("error", "Cannot load this folder");

  await page.setViewportSize({ width: 390, height: 900 });
  await ui.link("Search").click();
  await expect(page.getByText("Type to search")).toBeVisible();
  await expect(ui.link("Search")).toHaveAttribute("aria-current", "page");
});
