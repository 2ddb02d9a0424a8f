// Searching this cluster and another one.

import { utimes, writeFile } from "node:fs/promises";
import { expect, test } from "../support/fixtures.js";
import { createMember, shareFromHome } from "../support/members.js";
import { seededBytes } from "../support/samples.js";

test("a misspelt search finds, downloads and imports another cluster's file", async ({
  ui,
  page,
  cluster,
  remote,
}) => {
  const bytes = seededBytes("remote", 2_500_000);
  await remote.put("open-data", "🐟 bathymetry.bin", bytes, {
    publish: true,
    tags: ["sea=baltic"],
    type: "application/octet-stream",
  });
  await remote.put("open-data", "private bathymetry.txt", "private");
  await cluster.api("PUT", "buckets/imports");
  await expect.poll(() => cluster.hitCount("bathymetry")).toBe(1);

  await ui.signIn("search");
  await expect(page.getByLabel("Search terms")).toBeFocused();
  await page.keyboard.type("bathymerty");
  await expect(page).toHaveURL(/q=bathymerty/);
  const hits = ui.region("Results").getByRole("listitem");
  await expect(hits.locator("mark")).toHaveText("bathymetry");
  await expect(hits).toContainText(/Cluster b · catalog \d+ \w+ old/);
  await expect(ui.region("Known clusters").getByRole("link")).toHaveText("b");

  await ui.click("Download as…");
  const saved = await ui.download(() => ui.complete("Download", { "File name": "depths.bin" }));
  expect(saved.name).toBe("depths.bin");
  expect(saved.bytes.equals(bytes)).toBe(true);

  await ui.click("Import");
  await ui.complete("Import", { Bucket: "imports", Path: "bathymetry.bin" });
  expect(bytes.equals(await cluster.read("imports", "bathymetry.bin"))).toBe(true);

  await expect.poll(() => cluster.hitCount("bathymetry")).toBe(2);
  await page.getByLabel("Search terms").fill("bathy");
  await expect(hits).toContainText("Also at");
  await page.getByRole("combobox").selectOption({ label: "a" });
  await expect(hits).not.toContainText("Also at");
  await hits.getByRole("link").click();
  await expect(ui.region("Tags")).toContainText("sea=baltic");
});

test("any text finds word forms, then partial matches", async ({ ui, page, cluster }) => {
  const ida = await createMember(cluster, "ida");
  await ida.put(ida.home, "quarry.txt", "Flint & Daughters cut slate.");
  await ui.signIn("files", {}, ida.token);
  const file = test.info().outputPath("Offer - pantry.txt");
  await writeFile(file, "Flint & Daughters sent an invoice.");
  await utimes(file, 1e9, 1e9);
  await ui.choose("Upload files", file);
  await expect.poll(() => ida.hitCount("flint")).toBe(2);
  await ui.closeUploads();

  await ui.open("search", { q: "Flint & Daughters: invoices" });
  const hits = ui.region("Results").getByRole("listitem");
  await expect(hits).toContainText(["Offer - pantry.txt", "Missing: invoices"]);
  await expect(hits.first()).not.toContainText("Missing");
  await ui.inspect("partial");
  await page.getByLabel("Search terms").fill("slate size:big");
  await expect(ui.region("Results")).toContainText("Only some of your words");
  await expect(ui.region("Results").getByRole("alert")).toContainText("size");
  await ui.capture("notice");

  await page.getByLabel("Search terms").fill("Offer - pantry.txt");
  await expect(hits.first()).toContainText(/pantry.* · Text · .*2001/s);
  const date = (await hits.first().locator("small").innerText()).split(" · ").at(-1);
  await hits.first().getByRole("link").click();
  await expect(ui.region("Details")).toContainText(date);
  await ui.capture("details");
});

test("folders open as folders, and other homes take a choice", async ({
  ui,
  visitor,
  cluster,
  remote,
}) => {
  const olaf = await createMember(cluster, "olaf");
  const runa = await createMember(cluster, "runa");
  await olaf.put(olaf.home, "Hush/Regatta Photos/start.txt", "Ready");
  await shareFromHome(olaf, "Hush/Regatta Photos/", runa, "read");
  await remote.put("club", "Regatta Photos/finish.txt", "Done", { publish: true });
  // Sharing a folder gives it a marker.
  const keys = async () =>
    (await cluster.api("GET", "search?q=regatta&homes=all")).hits.map((it) => it.key);
  await expect
    .poll(async () => (await keys()).sort())
    .toEqual([
      "Hush/Regatta Photos/",
      "Hush/Regatta Photos/start.txt",
      "Regatta Photos/finish.txt",
    ]);
  const query = { q: "Regatta Photos" };

  await visitor.signIn("search", query, runa.token);
  await expect(visitor.link("Regatta Photos/")).toBeVisible();
  await expect(visitor.page.getByRole("main")).not.toContainText(/Hush|private files/);
  await visitor.link("Regatta Photos/").click();
  await expect(visitor.link("start.txt")).toBeVisible();

  await ui.signIn("search", query);
  await ui.link("club/Regatta Photos/").click();
  await expect(ui.link("finish.txt")).toBeVisible();
  await ui.page.goBack();
  await expect(ui.link("club/Regatta Photos/")).toBeVisible();
  await expect(ui.region("Results")).not.toContainText("Hush");
  await ui.page.getByLabel("Include other people's private files").check();
  const folder = ui.link(`${olaf.home}/Hush/Regatta Photos/`);
  await expect(folder).toBeVisible();
  await ui.inspect("folders");
  await folder.click();
  await expect(ui.link("start.txt")).toBeVisible();
});

test("a stranger's large catalog is named, and gets the words only on request", async ({
  ui,
  page,
}) => {
  const asked = [];
  await page.route("**/api/v1/search?*", (route, request) => {
    const query = new URL(request.url()).searchParams;
    const asks = query.has("ask_strangers") || query.has("contents");
    if (asks) asked.push(query.get("q"));
    const clusters = [{ id: "1", name: "archive", age_ms: 1, state: asks ? "asked" : "too_large" }];
    return route.fulfill({ json: { hits: [], clusters, total: 0, next: null, took_ms: 1 } });
  });
  await ui.signIn("search", { q: "first" });
  await expect(ui.region("Results")).toContainText("searched here: archive");
  await ui.inspect("skipped-catalog");
  await ui.click("Ask these clusters");
  await expect.poll(() => asked).toEqual(["first"]);
  await Promise.all([
    page.waitForResponse(/search\?q=second/),
    page.getByLabel("Search terms").fill("second"),
  ]);
  await expect(ui.button("Ask these clusters")).toBeVisible();
  expect(asked).toEqual(["first"]);
});
