// Moving and copying a selection.

import { expect, test, testWithOwnCluster } from "../support/fixtures.js";
import { createMember } from "../support/members.js";

async function fill(cluster, bucket, keys) {
  for (const key of keys) await cluster.put(bucket, key, `${bucket}/${key}`);
}

test("a selection moves and copies across buckets, and overwrites only on request", async ({
  ui,
  cluster,
}) => {
  await fill(cluster, "inbox", ["a.txt", "b.txt", "stays.txt", "trip/1", "trip/day/2"]);
  await fill(cluster, "shelf", ["2024/a.txt"]);
  await ui.signIn("folder", { bucket: "inbox" });
  async function start(operation, ...names) {
    await ui.select(...names);
    await ui.click(`${operation} ${names.length} selected`);
  }
  async function resolve(operation, choice) {
    await ui.pickFolder("All folders", "shelf", "2024");
    await ui.submit(`${operation} here`);
    await ui.dialog.getByLabel("What to do").selectOption(choice);
    if (choice === "both") await ui.inspect("conflict");
    expect(await cluster.text("shelf", "2024/a.txt")).toBe("shelf/2024/a.txt");
    await ui.complete("Continue");
    await expect(ui.button("Clear selection")).toBeHidden();
  }

  await start("Copy", "a.txt", "trip/");
  await expect(ui.button("trip", ui.dialog)).toBeDisabled();
  await ui.inspect("picker");
  await resolve("Copy", "both");
  const copied = ["2024/a (2).txt", "2024/a.txt", "2024/trip/1", "2024/trip/day/2"];
  expect(await cluster.keys("shelf")).toEqual(copied);

  await start("Move", "a.txt", "b.txt");
  await ui.submit("Move here");
  await expect(ui.dialog.getByRole("alert")).toContainText("already in this folder");
  await resolve("Move", "skip");
  expect(await cluster.text("shelf", "2024/b.txt")).toBe("inbox/b.txt");
  await expect(ui.link("b.txt")).toBeHidden();
  await start("Move", "a.txt");
  await resolve("Move", "replace");
  expect(await cluster.text("shelf", "2024/a.txt")).toBe("inbox/a.txt");

  await start("Copy", "trip/");
  await ui.complete("Copy here");
  await expect(ui.link("trip (2)")).toBeVisible();
  await start("Move", "trip/");
  await ui.pickFolder("New folder");
  await ui.submit("Create", { Name: "trip/inner" });
  await ui.submit("Move here");
  await expect(ui.dialog.getByRole("alert")).toContainText("inside the folder being moved");
  expect(await cluster.keys("inbox")).toEqual([
    "stays.txt",
    "trip (2)/1",
    "trip (2)/day/2",
    "trip/1",
    "trip/day/2",
  ]);
});

test("a partial failure is accounted for, and the rest can be retried", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  await fill(cluster, "halfway", ["from/1", "from/2", "from/3", "to/other"]);
  await ui.signIn("folder", { bucket: "halfway", prefix: "from/" });
  // Another client takes one name after the console has checked it.
  await page.route(
    /objects\/halfway\/to%2F2$/,
    async (route) => {
      await cluster.put("halfway", "to/2", "theirs");
      await route.continue();
    },
    { times: 1 },
  );
  expectedErrors.push(/status of 412/);
  await ui.select("1", "2", "3");
  await ui.click("Move 3 selected");
  await ui.pickFolder("halfway", "to");
  await ui.submit("Move here");
  await expect(ui.dialog.getByRole("alert")).toContainText("Moved 2 files, 1 failed");
  await expect(ui.dialog.getByRole("list", { name: "Failures" })).toContainText("from/2");
  await ui.inspect("partial-failure");

  await ui.submit("Move here");
  await ui.complete("Continue");
  await expect(page.getByText("Moved 3 files")).toBeVisible();
  expect(await cluster.text("halfway", "to/2")).toBe("theirs");
  expect(await cluster.text("halfway", "to/2 (2)")).toBe("halfway/from/2");
});

test("a folder is merged into another only on request", async ({ ui, page, cluster }) => {
  const bucket = "merging";
  await fill(cluster, bucket, ["Trip/a", "Trip2023/a", "Trip2023/b", "Years/Trip/a"]);
  await ui.signIn("folder", { bucket });
  const keys = await cluster.keys(bucket);
  async function choose(choice) {
    await expect(ui.dialog).toContainText("1 name already taken");
    await ui.dialog.getByLabel("What to do").selectOption(choice);
    await ui.complete("Continue");
  }
  async function rename(choice) {
    await ui.act("Rename", "Trip2023/");
    await ui.submit("Rename", { "New name": "Trip" });
    await choose(choice);
  }
  async function undo(result) {
    await ui.click("Undo");
    await expect(page.getByText(result)).toBeVisible();
    expect(await cluster.keys(bucket)).toEqual(keys);
  }

  await rename("both");
  expect(await cluster.keys(bucket)).toEqual([
    "Trip (2)/a",
    "Trip (2)/b",
    "Trip/a",
    "Years/Trip/a",
  ]);
  await undo("Moved back 2 files");

  await rename("skip");
  await expect(page.getByText("Moved 1 file, 1 skipped (Trip2023/a)")).toBeVisible();
  expect(await cluster.text(bucket, "Trip/a")).toBe("merging/Trip/a");
  await undo("Moved back 1 file");

  await ui.act("Copy", "Trip/");
  await ui.pickFolder("Years");
  await ui.submit("Copy here");
  await choose("both");
  expect(await cluster.keys(bucket)).toContain("Years/Trip (2)/a");
  await undo("Deleted 1 file");

  await ui.link("Trip").dragTo(ui.link("Years"));
  await choose("replace");
  await expect(page.getByText("Moved 1 file")).toBeVisible();
  await expect(ui.button("Undo")).toBeHidden();
  expect(await cluster.text(bucket, "Years/Trip/a")).toBe("merging/Trip/a");
});

test("the result of a folder's deletion names the files that were refused", async ({
  ui,
  page,
  cluster,
}) => {
  const bucket = "refusing";
  await fill(cluster, bucket, ["dir/1", "dir/kept", "dir/2"]);
  const member = await createMember(cluster, "tidier");
  await cluster.api("PUT", `grants/${bucket}/tidier`, { access: "write" });
  const Resource = `arn:aws:s3:::${bucket}/dir/kept`;
  await cluster.api("PUT", `buckets/${bucket}/policy`, {
    Version: "2012-10-17",
    Statement: [{ Effect: "Deny", Principal: "*", Action: "s3:DeleteObject", Resource }],
  });
  await ui.signIn("folder", { bucket }, member.token);
  await ui.act("Delete", "dir/");
  await ui.submit("Delete");
  await expect(ui.dialog.getByRole("alert")).toContainText("Deleted 2 files, 1 failed");
  await expect(ui.dialog.getByRole("list", { name: "Failures" })).toContainText("dir/kept");

  await cluster.api("DELETE", `buckets/${bucket}/policy`);
  await ui.complete("Delete");
  await ui.click("Undo");
  await expect(page.getByText("Restored 3 files")).toBeVisible();
});

testWithOwnCluster(3)(
  "a large folder survives a reload, a stop and a stall",
  async ({ ui, page, cluster, expectedErrors }) => {
    // The peers may have to elect a leader after a stall.
    expectedErrors.push(/status of 503/);
    const [bucket, size] = ["large", 900];
    const keysIn = (folder) => Array.from({ length: size }, (_, n) => `${folder}/${1000 + n}`);
    await cluster.putCopies(bucket, keysIn("Trip"), "x");
    await ui.signIn("folder", { bucket });
    const progress = page.getByRole("group", { name: "Change in progress" });
    /** Calls `action` as soon as the next operation has begun, before the console learns of that. */
    function onceBegun(action) {
      async function handle(route, request) {
        const response = await route.fetch({ url: request.url().split("?")[0] });
        expect((await response.json()).state).toBe("running");
        await action();
        await route.fulfill({ response });
      }
      return page.route(/operations\?wait_ms/, handle, { times: 1 });
    }
    async function whileStalled(start, action) {
      await onceBegun(() => cluster.signalAll("SIGSTOP"));
      try {
        await start();
        await expect(progress).toContainText(`of ${size} files`);
        await action();
      } finally {
        cluster.signalAll("SIGCONT");
      }
    }

    await test.step("a rename finishes after a reload", async () => {
      // The console gets the listing of that moment, and no progress, however fast the cluster is.
      let running;
      await onceBegun(async () => (running = await cluster.api("GET", "operations")));
      await page.route(/operations$/, (route) => route.fulfill({ json: running }), { times: 1 });
      let release;
      const released = new Promise((resolve) => (release = resolve));
      await page.route(/operations\/\d+/, (route) => released.then(() => route.continue()));
      await ui.act("Rename", "Trip/");
      await ui.submit("Rename", { "New name": "Oslo" });
      await expect(progress).toContainText(`of ${size} files`);
      await ui.screenshot("progress");
      await page.reload();
      await expect(progress).toContainText(`of ${size} files from large/Trip`);
      await ui.inspect("background-progress");
      release();
      await expect(page.getByText(`Moved ${size} files`)).toBeVisible();
      await expect(ui.link("Trip")).toBeHidden();
      await expect(ui.link("Oslo")).toBeVisible();
      expect(await cluster.keys(bucket)).toEqual(keysIn("Oslo"));
    });

    await test.step("one Restore returns every file of a stalled deletion", async () => {
      await ui.act("Delete", "Oslo/");
      await whileStalled(
        () => ui.submit("Delete"),
        async () => {
          await ui.complete("Hide");
          await expect(progress).toBeVisible();
          await page.waitForTimeout(3000);
        },
      );
      await expect(page.getByText(`Deleted ${size} files`)).toBeVisible();
      await ui.act("Deleted files");
      await expect(page.locator("tbody tr")).toHaveText([/Oslo\s*900 files/]);
      await ui.click("Restore Oslo");
      await ui.complete("Restore");
      expect(await cluster.keys(bucket)).toEqual(keysIn("Oslo"));
    });

    await test.step("a deletion is stopped", async () => {
      await ui.click("Browse files");
      await ui.act("Delete", "Oslo/");
      await whileStalled(
        () => ui.submit("Delete"),
        () => Promise.all([page.waitForRequest(/operations\/\d+$/), ui.click("Stop")]),
      );
      await expect(page.getByText(/Stopped\. Deleted \d+ files?/)).toBeVisible();
      expect(await cluster.keys(bucket)).toContain(keysIn("Oslo").at(-1));
    });
  },
);

test("an empty folder is stored, moved and deleted", async ({ ui, page, cluster }) => {
  await cluster.api("PUT", "buckets/hollow");
  await ui.signIn("folder", { bucket: "hollow" });
  await ui.click("New folder");
  await ui.complete("Create", { Name: "later" });
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("later");
  await expect(page.getByText("This folder is empty")).toBeVisible();
  await ui.link("hollow").click();
  await ui.act("Rename", "later/");
  await ui.complete("Rename", { "New name": "soon" });
  expect(await cluster.keys("hollow")).toEqual(["soon/"]);
  await ui.open("places");
  await expect(page.getByRole("link", { name: /^hollow/ })).toContainText("1 item");
  await ui.open("buckets");
  await expect(page.getByRole("columnheader", { name: "Items" })).toBeVisible();
  await ui.open("folder", { bucket: "hollow" });
  await ui.select("soon/");
  await page.keyboard.press("Delete");
  await ui.complete("Delete");
  expect(await cluster.keys("hollow")).toEqual([]);
});

test("a folder stays when its last file or subfolder leaves", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  const bucket = "staying";
  await fill(cluster, bucket, ["a/only", "b/1", "b/2", "c/sub/1", "d/only"]);
  await ui.signIn("folder", { bucket, prefix: "a/" });
  await ui.link("only").dragTo(ui.link(bucket));
  await expect(page.getByText("This folder is empty")).toBeVisible();
  async function remove(prefix, name) {
    await ui.open("folder", { bucket, prefix });
    await ui.act("Delete", name);
    await ui.complete("Delete");
  }
  await remove("b/", "1");
  await remove("c/", "sub/");
  expect(await cluster.keys(bucket)).toEqual(["a/", "b/2", "c/", "d/only", "only"]);

  // A quota that has no room for the marker does not prevent the deletion.
  expectedErrors.push(/Failed to load.*staying\/d%2F\)/);
  await cluster.api("PATCH", `buckets/${bucket}`, { quota_objects: 5 });
  await remove("d/", "only");
  expect(await cluster.keys(bucket)).not.toContain("d/only");
});

test("a menu works by mouse and keyboard, and stays within the window", async ({
  ui,
  page,
  cluster,
}) => {
  await fill(cluster, "menus", ["a.txt", "b.txt", "c.txt", "to/other"]);
  await ui.signIn("folder", { bucket: "menus" });
  const [menu, opener] = [page.getByRole("menu"), ui.button("Actions for a.txt")];
  const items = await ui.openMenu("a.txt");
  await expect(items).toHaveText([
    "Download",
    "Share",
    "Copy",
    "Move",
    "Rename",
    "Version history",
    "Delete",
  ]);
  await expect(opener).toHaveAttribute("aria-expanded", "true");
  await ui.inspect("menu");
  for (const [key, index] of [
    ["ArrowUp", 6],
    ["ArrowDown", 0],
    ["ArrowDown", 1],
    ["End", 6],
    ["Home", 0],
  ]) {
    await page.keyboard.press(key);
    await expect(items.nth(index)).toBeFocused();
  }
  await page.keyboard.press("Escape");
  await expect(opener).toBeFocused();
  for (const close of [
    () => opener.click(),
    () => page.getByRole("heading", { level: 1 }).click(),
    () => page.keyboard.press("Tab"),
  ]) {
    await opener.click();
    await expect(menu).toBeVisible();
    await close();
    await expect(page.locator(".menu")).toHaveCount(0);
    await expect(opener).toHaveAttribute("aria-expanded", "false");
  }

  await page.setViewportSize({ width: 390, height: 600 });
  await ui.openMenu("c.txt");
  await expect(menu).toBeInViewport({ ratio: 1 });
  await ui.open("files");
  await expect(menu).toBeHidden();
  await page.goBack();

  await ui.click("Show as grid");
  await ui.act("Move", "b.txt");
  await ui.pickFolder("to");
  await ui.complete("Move here");
  await expect(ui.link("b.txt")).toBeHidden();
  await ui.link("c.txt").click();
  await expect(ui.region("Preview")).toContainText("menus/c.txt");
  await ui.act("Copy");
  await ui.pickFolder("to");
  await ui.complete("Copy here");
  expect(await cluster.keys("menus")).toEqual([
    "a.txt",
    "c.txt",
    "to/b.txt",
    "to/c.txt",
    "to/other",
  ]);
  await ui.open("folder", { bucket: "menus", prefix: "to/" });
  expect((await ui.download(() => ui.act("Download as ZIP"))).name).toBe("to.zip");
});

test("the header of a folder takes one row of buttons on a phone", async ({
  ui,
  page,
  cluster,
}) => {
  await fill(cluster, "narrow", ["a.txt"]);
  await page.setViewportSize({ width: 390, height: 900 });
  await ui.signIn("folder", { bucket: "narrow" });
  await expect(ui.link("a.txt")).toBeVisible();
  const tops = await page
    .locator(".page-header button")
    .evaluateAll((buttons) => buttons.map((button) => button.offsetTop));
  expect(new Set(tops).size).toBe(1);
  await ui.select("a.txt");
  await ui.capture("one-selected");
});

test("every page warns when the cluster is full", async ({ ui, page, cluster }) => {
  const status = await cluster.api("GET", "status");
  await page.route("**/api/v1/status", (route) =>
    route.fulfill({ json: { ...status, capacity: { ...status.capacity, state: "full" } } }),
  );
  await ui.signIn();
  for (const route of ["files", "pins", "search", "buckets", "users"]) {
    await ui.open(route);
    await expect(page.getByRole("status", { name: "Cluster warning" })).toContainText("is full");
  }
});
