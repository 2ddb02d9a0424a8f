// Search inside documents.

import { expect, test } from "../support/fixtures.js";

const CARD = "Search inside documents";

test("a new bucket's PDF is found by its text and opens at the page @pdf", async ({ ui, page }) => {
  await page.setContent(`<p>Cover</p><p style="break-before: page">Contents</p>
    <p style="break-before: page">Descale the samovar monthly.</p>`);
  const pdf = await page.pdf();
  await ui.signIn();
  await ui.createBucket("appliances");
  await ui.upload("kitchen.pdf", pdf, "application/pdf");
  await ui.link("kitchen.pdf").click();
  await expect(ui.region("Details")).toContainText("By name and by its text");
  await expect.poll(() => ui.cluster.hitCount("samovar")).toBe(1);

  await ui.open("search", { q: "samovar" });
  const hit = ui.region("Results").getByRole("listitem");
  await expect(hit.locator(".snippet")).toContainText(/Page 3: .*Descale the samovar monthly/);
  await expect(hit.locator("mark")).toHaveText("samovar");
  await ui.inspect("snippet");
  await hit.getByRole("link").click();
  await expect(page.getByTitle("PDF preview")).toHaveAttribute("src", /#page=3&/);
});

test("a hit in a long document opens at its passage", async ({ ui, cluster }) => {
  const filler = (lines) => "Nothing of note happened.\r\n".repeat(lines);
  // The last two are beyond the part of a file that a preview loads, and within markup.
  const files = [
    ["near.txt", "narwhal", `${filler(500)}A narwhal (1+1)\r\n\tsurfaced.\r\n${filler(500)}`],
    ["far.txt", "dugong", `${filler(9000)}A dugong surfaced.\r\n${filler(9000)}`],
    ["page.html", "manatee", `<p>${filler(500).replaceAll("\r", "<p>")}A <b>manatee</b> surfaced.`],
  ];
  await cluster.api("PUT", "buckets/logbooks", { index_contents: true });
  await ui.signIn();
  for (const [key, word, text] of files) {
    const type = key.endsWith(".html") ? "text/html" : "text/plain";
    await cluster.put("logbooks", key, text, { type });
    await expect.poll(() => cluster.hitCount(word)).toBe(1);
    await ui.open("search", { q: word });
    await ui.link(`logbooks/${key}`).click();
    const mark = ui.region("Preview").locator("mark");
    await expect(mark).toContainText(word);
    await expect(mark).toBeInViewport();
  }
});

test("an empty result leads to the switch, and snippets stay text", async ({ ui, cluster }) => {
  // An empty result links to the first few buckets by name.
  const bucket = "abstracts";
  await cluster.put(
    bucket,
    "notes.txt",
    "Seen 🐟🐟 one axolotl <img src=x onerror=alert(1)> today",
  );
  await cluster.put(bucket, "torn.pdf", "%PDF-1.4\nnothing follows", { type: "application/pdf" });
  await ui.signIn("search", { q: "axolotl" });
  const results = ui.region("Results");
  await expect(results).toContainText("search inside documents is off");
  await ui.inspect("unindexed");
  await ui.link(bucket).click();
  await ui.click("Turn on", ui.region(CARD));
  await expect(ui.dialog).toContainText("Other clusters can search the text");
  await ui.complete("Turn on");
  await expect(ui.region(CARD)).toContainText(/Searchable\s*1 file.*Skipped\s*1 file/s);
  await ui.capture("switch");

  await ui.open("search", { q: "axolotl" });
  await expect(results.locator("mark")).toHaveText("axolotl");
  await expect(results.locator(".snippet")).toContainText("<img src=x onerror=alert(1)>");
  await expect(results.locator("img")).toHaveCount(0);
  await ui.open("object", { bucket, key: "torn.pdf" });
  await expect(ui.region("Details")).toContainText("By name only, because the file is damaged");

  await ui.open("bucket", { name: bucket });
  await ui.click("Turn off", ui.region(CARD));
  await ui.complete("Turn off");
  await expect(ui.region(CARD)).toContainText("Off.");
  await expect.poll(() => cluster.hitCount("axolotl")).toBe(0);
});

test("an unreadable file is listed with its reason and read again", async ({
  ui,
  page,
  cluster,
}) => {
  const path = "shredded/<b>torn & #1.pdf";
  await cluster.api("PUT", "buckets/shredded", { index_contents: true });
  await cluster.put(...path.split("/"), "%PDF-1.4\nshreds", { type: "application/pdf" });
  await ui.signIn("bucket", { name: "shredded" });
  await ui.link("Show unreadable files").click();
  const row = ui.region("Unreadable files").getByRole("listitem");
  await expect(row).toContainText("The file is damaged");
  await ui.inspect("unreadable");
  await ui.click(`Try again: ${path}`);
  await expect(page.getByText("Reading 1 file again")).toBeVisible();
  await expect(ui.button(`Try again: ${path}`)).toBeEnabled();

  // Only a much larger cluster sends a page that is empty but not the last.
  const files = [{ bucket: "shredded", key: "late.pdf", message: "", can_retry: true }];
  await page.route(/\/api\/v1\/text-failures/, (route, request) => {
    const rest = request.url().includes("after=")
      ? { files, next: null }
      : { files: [], next: "1" };
    return route.fulfill({ json: { retried: 2, ...rest } });
  });
  await ui.open("unreadable");
  await expect(row).toContainText("late.pdf");
  await ui.click("Try all again");
  await expect(page.getByText("Reading 4 files again")).toBeVisible();
});

test("a backlog is shown until it is done", async ({ ui, page, cluster }) => {
  await cluster.api("PUT", "buckets/unread", { index_contents: true });
  const empty = await cluster.api("GET", "search?q=pangolin");
  await cluster.put("unread", "notes.txt", "a pangolin");
  await expect.poll(() => cluster.hitCount("pangolin")).toBe(1);
  // A real backlog would be gone before the page could show it.
  await page.route("**/api/v1/indexing", (route) =>
    route.fulfill({ json: { indexed: 5, pending: 1200, skipped: 0, building: false } }),
  );
  const searches = /\/api\/v1\/search\?/;
  await page.route(searches, (route) =>
    route.fulfill({ json: { ...empty, contents: { ...empty.contents, pending: 1200 } } }),
  );
  await ui.signIn("cluster", { details: true });
  await expect(ui.region(CARD)).toContainText(/Waiting to be read\s*1,200 files/);
  await ui.open("search", { q: "pangolin" });
  await expect(ui.region("Results")).toContainText("still reading 1,200 files");
  await page.unroute(searches);
  await expect(ui.region("Results").locator("mark")).toHaveText("pangolin");
});

test("other clusters get only the query that the user sends", async ({
  ui,
  page,
  cluster,
  remote,
}) => {
  await remote.api("PUT", "buckets/field-notes", { index_contents: true });
  await remote.put("field-notes", "day one.txt", "We met a quokka.", { publish: true });
  const remoteHits = async () => (await cluster.api("GET", "search?q=quokka&contents=true")).total;
  await expect.poll(remoteHits).toBe(1);
  const sent = [];
  page.on("request", (request) => {
    const params = new URL(request.url()).searchParams;
    if (params.get("contents") === "true") sent.push(params.get("q"));
  });

  await ui.signIn("search", { q: "quokka", contents: true });
  const results = ui.region("Results");
  await expect(results).toContainText("No matching files");
  await expect(results).toContainText("sends your search words");
  expect(sent).toEqual([]);
  await ui.inspect("offer");
  await ui.click("Ask other clusters");
  await expect(results.getByRole("listitem")).toContainText(/We met a quokka.*Cluster b/s);

  await page.getByLabel("Search terms").fill("diagnosis");
  await expect(results).toContainText("No matching files");
  expect(sent).toEqual(["quokka"]);
});
