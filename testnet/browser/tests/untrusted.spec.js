// Names, tags, catalog entries and file contents are data, whatever they contain.

import { request } from "node:http";
import { once } from "node:events";
import { expect, test } from "../support/fixtures.js";
import { svg } from "../support/samples.js";

const MARKUP = `"><img id=injected src=x onerror=alert(1)>`;
const SCRIPT = `<script>document.documentElement.id = "injected"; alert(1)</script>`;

test("markup in names, tags and catalog entries stays text", async ({
  ui,
  page,
  cluster,
  remote,
}) => {
  const key = `marmalade ${MARKUP}`;
  const options = { tags: [`<b>=${MARKUP}`], type: `text/${MARKUP}`, publish: true };
  await cluster.put("markup", key, MARKUP, options);
  await remote.put("markup", key, "remote", options);
  async function expectText(locator, text) {
    await expect(locator).toContainText(text);
    await expect(page.locator("#injected")).toHaveCount(0);
  }

  await ui.signIn("folder", { bucket: "markup" });
  await ui.upload(MARKUP, "x");
  await expectText(ui.uploads, MARKUP);
  await ui.act("Delete", key);
  await expectText(ui.dialog, key);
  await ui.complete("Cancel");
  await ui.link(key).click();
  await expectText(ui.region("Tags"), `<b>=${MARKUP}`);
  await expectText(ui.region("Preview"), MARKUP);

  await expect.poll(() => cluster.hitCount("marmalade")).toBe(2);
  await ui.open("search", { q: "marmalade onerror" });
  const hit = page.getByRole("listitem").filter({ hasText: "Cluster b" });
  await expectText(hit, key);
  await expectText(hit, `<b>=${MARKUP}`);
});

test("uploaded HTML and SVG run no scripts", async ({ ui, page, cluster, expectedErrors }) => {
  await cluster.put("active", "page.html", SCRIPT, { type: "text/html", publish: true });
  await cluster.put("active", "image.svg", svg(SCRIPT), { type: "image/svg+xml", publish: true });
  await ui.signIn("object", { bucket: "active", key: "page.html" });
  await expect(page.locator("pre")).toHaveText(SCRIPT);
  await ui.open("object", { bucket: "active", key: "image.svg" });
  await expect(ui.region("Preview").locator("img")).toHaveJSProperty("naturalWidth", 640);

  expectedErrors.push(/Blocked script execution/);
  for (const route of ["api/v1/objects", "public"]) {
    for (const key of ["page.html", "image.svg"]) {
      const response = await page.goto(`${cluster.url}/${route}/active/${key}`);
      expect(response.status()).toBe(200);
      const state = await page.evaluate(() => ({ id: document.documentElement.id, origin }));
      expect(state).toEqual({ id: "", origin: "null" });
    }
  }
});

test("awkward keys address the right object", async ({ ui, page, cluster }) => {
  const keys = [
    "x#y?z=1&w",
    "%78 +100%",
    "d/../x",
    "./x",
    "/x",
    "d//x",
    "d\\..\\x",
    "x/",
    " x\n",
    "\u202etxt.exe",
    "w".repeat(1024),
  ];
  await cluster.put("awkward", "x", "bystander");
  await page.setViewportSize({ width: 390, height: 844 });
  await ui.signIn();
  for (const [index, key] of keys.entries()) {
    const content = `content ${index}.`;
    await cluster.put("awkward", key, content, { publish: true });
    await ui.open("files");
    await ui.open("folder", { bucket: "awkward" });
    for (const part of key.split(/(?<=\/)/).concat(key.endsWith("/") ? "(no name)" : [])) {
      const name = part.replace(/\/$/, "") || "(no name)";
      const shown = name.replace("\n", "\\u000a").replace("\u202e", "\\u202e");
      await page
        .getByRole("table")
        .getByRole("link", { name: shown, exact: true })
        .and(page.locator(':not([href$="key=x"])'))
        .click();
    }
    await expect(ui.region("Preview")).toContainText(content);
    await ui.expectNoOverflow();
    expect((await ui.download(() => ui.click("Download"))).bytes.toString()).toBe(content);
    const link = await page.getByLabel("Public link").inputValue();
    expect(await (await fetch(link)).text()).toBe(content);
    await ui.act("Delete");
    await ui.complete("Delete");
    await expect(ui.button("Upload files")).toBeVisible();
    // The file's folder stays.
    const folder = key.endsWith("/") ? "" : key.slice(0, key.lastIndexOf("/") + 1);
    const markers = folder ? [folder] : [];
    expect(await cluster.keys("awkward")).toEqual([...markers, "x"].sort());
    if (folder) await cluster.api("DELETE", `objects/awkward/${encodeURIComponent(folder)}`);
  }
});

test("a key that browsers cannot address is refused, and can be renamed", async ({
  ui,
  cluster,
}) => {
  // Unlike fetch, node:http sends the path as it is.
  const options = {
    method: "PUT",
    path: "/api/v1/objects/dots/%2E%2E",
    headers: { Authorization: `Bearer ${cluster.token}` },
  };
  const [response] = await once(request(cluster.url, options).end("dots"), "response");
  expect(response.resume().statusCode).toBe(201);

  await ui.signIn("object", { bucket: "dots", key: ".." });
  await expect(ui.page.getByRole("alert")).toContainText("Browsers cannot address");
  await ui.open("folder", { bucket: "dots" });
  await ui.act("Delete", "..");
  await ui.submit("Delete");
  await expect(ui.dialog).toContainText("Browsers cannot address");
  await ui.complete("Cancel");
  await ui.act("Rename", "..");
  await ui.complete("Rename", { "New name": "plain" });
  expect(await cluster.text("dots", "plain")).toBe("dots");
});
