// Browsing, uploading and changing files.

import { mkdir } from "node:fs/promises";
import { expect, test } from "../support/fixtures.js";
import { svg, wav, webm, writeTree } from "../support/samples.js";

test("overwrite, restore, tag, publish, and open the link signed out", async ({
  ui,
  page,
  cluster,
}) => {
  await cluster.put("drafts", "plan.txt", "first");
  await ui.signIn("folder", { bucket: "drafts" });
  await ui.upload("plan.txt", "second");
  await expect(ui.uploads).toContainText("1 file would be overwritten");
  expect(await cluster.text("drafts", "plan.txt")).toBe("first");
  await ui.click("Replace");
  await expect(ui.uploads).toContainText("1 of 1 file uploaded");
  await ui.closeUploads();

  await ui.act("Version history", "plan.txt");
  await expect(ui.region("Preview")).toContainText("second");
  await expect(page.getByRole("heading", { level: 2 }).first()).toHaveText("Versions");
  await ui.capture("version-history");
  await ui.click("Restore");
  await ui.complete("Restore");
  await expect(ui.region("Preview")).toContainText("first");
  await ui.act("Download as…");
  const saved = await ui.download(() => ui.complete("Download", { "File name": "Plän 2.txt" }));
  expect(saved).toEqual({ name: "Plän 2.txt", bytes: Buffer.from("first") });
  await page.getByRole("button", { name: "Delete version" }).first().click();
  await ui.complete("Delete");
  await expect(ui.button("Restore")).toHaveCount(1);

  await ui.click("Edit tags");
  await ui.complete("Save", { "Tag 1 name": "stage", "Tag 1 value": "final" });
  await expect(ui.region("Tags")).toContainText("stage=final");
  await ui.click("Publish");
  await ui.complete("Publish");
  const link = await page.getByLabel("Public link").inputValue();
  await ui.click("Sign out");
  await expect(ui.button("Sign in")).toBeVisible();
  expect(await page.context().cookies()).toEqual([]);
  expect(await (await page.goto(link)).text()).toBe("first");

  await ui.signIn("object", { bucket: "drafts", key: "plan.txt" });
  await ui.click("Unpublish");
  await ui.complete("Unpublish");
  expect((await page.request.get(link)).status()).toBe(404);
});

test("uploads can be cancelled and retried, and never replace an unseen write", async ({
  ui,
  cluster,
  expectedErrors,
}, info) => {
  await cluster.api("PUT", "buckets/races");
  await ui.signIn("folder", { bucket: "races" });
  const started = ui.page.waitForRequest(/slow\.txt$/);
  let release = await ui.holdUploads(/slow\.txt$/);
  await ui.choose(
    "Upload folder",
    await writeTree(info.outputPath("picked"), { "slow.txt": "slow" }),
  );
  await started;
  await ui.click("Cancel");
  await expect(ui.uploads).toContainText("Cancelled");
  release();
  expect(await cluster.keys("races")).toEqual([]);
  await ui.click("Retry");
  await expect(ui.link("picked")).toBeVisible();
  expect(await cluster.text("races", "picked/slow.txt")).toBe("slow");

  expectedErrors.push(/status of 412/);
  release = await ui.holdUploads(/raced\.txt$/);
  await Promise.all([ui.page.waitForRequest(/raced\.txt$/), ui.upload("raced.txt", "mine")]);
  await cluster.put("races", "raced.txt", "theirs");
  release();
  await expect(ui.uploads).toContainText("Already exists: 6 B");
  await cluster.put("races", "raced.txt", "theirs again");
  await ui.click("Replace");
  await expect(ui.uploads).toContainText("Already exists: 12 B");
  await ui.click("Skip");
  expect(await cluster.text("races", "raced.txt")).toBe("theirs again");
});

for (const renamer of ["this tab", "someone else"]) {
  test(`an upload follows a folder that ${renamer} renames`, async ({
    ui,
    page,
    cluster,
  }, info) => {
    const bucket = `followed-${renamer.replace(" ", "-")}`;
    await cluster.api("PUT", `buckets/${bucket}`);
    const names = Array.from({ length: 12 }, (_, n) => `${10 + n}.txt`);
    const files = Object.fromEntries(names.map((name) => [name, name]));
    const tree = await writeTree(info.outputPath("Trip"), files);
    await ui.signIn("folder", { bucket });
    // Two files arrive before the rename, three are on their way, and the others are waiting.
    const sent = [];
    let release;
    const released = new Promise((resolve) => (release = resolve));
    await page.route(/objects\/.*\.txt$/, async (route, request) => {
      if (request.method() === "PUT" && sent.push(request.url()) > 2) await released;
      await route.continue();
    });
    await Promise.all([page.waitForResponse(/operations$/), ui.choose("Upload folder", tree)]);
    await expect.poll(() => sent.length).toBe(5);

    if (renamer === "this tab") {
      await ui.act("Rename", "Trip/");
      await ui.complete("Rename", { "New name": "Oslo" });
    } else {
      const [folder, to] = ["Trip/", "Oslo/"].map((prefix) => ({ bucket, prefix }));
      await cluster.api("POST", "operations?wait_ms=20000", { op: "move", folder, to });
    }
    await expect(ui.uploads).toContainText("Oslo/");
    release();
    await expect.poll(() => cluster.keys(bucket)).toEqual(names.map((name) => `Oslo/${name}`));
    expect(sent.filter((url) => url.includes("Oslo"))).toHaveLength(7);
    await expect(ui.link("Trip")).toBeHidden();
  });
}

test("a dropped tree keeps its empty folders", async ({ ui, page, cluster }, info) => {
  await cluster.put("trees", "tree/taken", "a file");
  const tree = await writeTree(info.outputPath("tree"), { "full/a.txt": "a" });
  const bare = info.outputPath("bare");
  for (const path of [bare, `${tree}/deep/empty`, `${tree}/taken`]) {
    await mkdir(path, { recursive: true });
  }
  await ui.signIn("folder", { bucket: "trees" });
  await ui.drop(bare);
  await expect(ui.link("bare")).toBeVisible();
  await ui.drop(bare, tree);
  await expect(page.getByText("Skipped 1 item")).toContainText("tree/taken is a file");
  await expect
    .poll(() => cluster.keys("trees"))
    .toEqual(["bare/", "tree/deep/empty/", "tree/full/a.txt", "tree/taken"]);
});

test("the pages of a folder share one request", async ({ ui, page, cluster }) => {
  for (let start = 100; start < 205; start += 15) {
    await Promise.all(
      Array.from({ length: 15 }, (_, index) => cluster.put("paged", `n${start + index}`, "x")),
    );
  }
  const listings = [];
  page.on("request", (request) => request.url().includes("/objects/") && listings.push(request));
  await ui.signIn("folder", { bucket: "paged" });
  const rows = page.locator("tbody tr");
  await expect(rows).toHaveCount(100);
  await ui.click("Next");
  await expect(rows).toHaveCount(5);
  expect(listings).toHaveLength(1);

  await ui.link("n204").click();
  await expect(ui.region("Details")).toBeVisible();
  await page.goBack();
  await expect(rows).toHaveCount(5);
  await ui.click("Previous");
  await expect(rows).toHaveCount(100);
  await page.getByLabel("Filter by name").fill("n11");
  await expect(rows).toHaveCount(10);
});

test("the name filter ignores case and Unicode form", async ({ ui, page, cluster }) => {
  const keys = ["Letter.docx", "letter.txt", "LETTERS/a", "lever", "\u00c9t\u00e9", "e\u0301tude"];
  for (const key of keys) await cluster.put("spelled", key, "x");
  await ui.signIn("folder", { bucket: "spelled" });
  for (const [name, rows] of Object.entries({ letter: 3, "\u00e9T": 2, "LETTER.D": 1 })) {
    await page.getByLabel("Filter by name").fill(name);
    await expect(page.locator("tbody tr")).toHaveCount(rows);
  }
});

test("rename and delete ask first and touch only what was chosen", async ({
  ui,
  page,
  cluster,
}) => {
  for (const key of ["a", "b", "dir/1", "dir/sub/2", "dir2/1"]) await cluster.put("tidy", key, key);
  await ui.signIn("folder", { bucket: "tidy" });
  await ui.act("Rename", "a");
  await ui.submit("Rename", { "New name": "b" });
  await expect(ui.dialog).toContainText("already exists");
  expect(await cluster.text("tidy", "b")).toBe("b");
  await ui.complete("Replace");
  expect(await cluster.text("tidy", "b")).toBe("a");

  await ui.act("Rename", "dir/");
  await ui.submit("Rename", { "New name": "dir/inner" });
  await expect(ui.dialog).toContainText("cannot contain a slash");
  await ui.submit("Rename", { "New name": "dir2" });
  await expect(ui.dialog).toContainText("1 name already taken");
  await ui.submit("Cancel");
  await expect(ui.dialog).toContainText("Nothing was changed");
  await ui.complete("Rename", { "New name": "new" });

  await ui.button("Actions for new").press("Enter");
  for (const key of ["End", "Enter"]) await page.keyboard.press(key);
  await expect(ui.button("Cancel")).toBeFocused();
  await page.keyboard.press("Escape");
  await expect(ui.button("Actions for new")).toBeFocused();
  expect(await cluster.keys("tidy")).toEqual(["b", "dir2/1", "new/1", "new/sub/2"]);

  await page.getByLabel("Select all").check();
  await page.getByLabel("Select dir2").uncheck();
  await ui.click("Delete 2 selected");
  await ui.complete("Delete");
  expect(await cluster.keys("tidy")).toEqual(["dir2/1"]);

  await ui.open("object", { bucket: "tidy", key: "new/1" });
  await expect(page.getByRole("alert")).toContainText("This file was deleted");
  await ui.click("Restore");
  await ui.complete("Restore");
  expect(await cluster.text("tidy", "new/1")).toBe("dir/1");
});

test("images, audio, video, text and PDF have previews @pdf", async ({ ui, page, cluster }) => {
  await page.setContent("<h1>Tide tables</h1>");
  const [pdf, video] = [await page.pdf(), await webm(page)];
  await ui.signIn();
  const preview = ui.region("Preview");
  async function show(key, body, type = "application/octet-stream") {
    await cluster.put("media", key, body, { type });
    await ui.open("object", { bucket: "media", key });
  }

  await show("drawing", svg(), "image/svg+xml");
  await expect(preview.locator("img")).toHaveJSProperty("naturalWidth", 640);
  await show("sound.wav", wav());
  await expect(preview.locator("audio")).toHaveJSProperty("duration", 1);
  await show("clip", video, "video/webm");
  await expect(preview.locator("video")).toHaveJSProperty("videoWidth", 300);
  await show("long.log", "fifteen letters\n".repeat(65_536));
  await expect(preview).toContainText("Showing the first 128 KiB of 1 MiB");
  expect((await preview.locator("pre").textContent()).length).toBe(128 * 1024);
  await show("program", Buffer.alloc(64));
  await expect(preview).toContainText("binary file");
  await show("tides.pdf", pdf);
  const viewer = () => page.frame({ url: /^chrome-extension:/ });
  await expect.poll(() => viewer() !== null).toBe(true);
  await expect(viewer().locator("#pagelength")).toHaveText("1");
});
