// Searching this cluster and another one.

import { expect, test } from "../support/fixtures.js";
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
