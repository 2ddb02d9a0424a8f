// The console of an ordinary user: their home, received shares, and no storage terms.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { createMember, shareFromHome } from "../support/members.js";

const test = testWithOwnCluster(1);

/** Waits for `text`, then checks all that the page shows or tells a screen reader. */
async function expectPlainWords(page, text) {
  const body = page.locator("body");
  await expect(body).toContainText(text);
  await expect(page.getByText("Loading…")).toHaveCount(0);
  const spoken = (await body.ariaSnapshot()).replace(/\/url: .*/g, "");
  expect.soft(`${await body.innerText()}\n${spoken}`).not.toMatch(/\b(bucket|CID|replica|class)/i);
}

test("a user works in My files without meeting a storage term", async ({
  ui,
  page,
  cluster,
  request,
  expectedErrors,
}) => {
  const nora = await createMember(cluster, "nora");
  await cluster.put("office", "rota.txt", "Monday");
  await cluster.api("PUT", "grants/office/nora", { access: "read" });
  const check = (text) => expectPlainWords(page, text);

  await test.step("files, uploads and versions", async () => {
    await ui.signIn("files", {}, nora.token);
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("My files");
    await expect(page.getByRole("banner").getByRole("link")).toHaveText([
      "Files",
      "Photos",
      "Shared",
      "Trash",
      "Search",
      "Settings",
    ]);
    await check("This folder is empty");
    await ui.click("New folder");
    await ui.complete("Create", { Name: "Family Photos" });
    await expect(ui.link("Family Photos")).toBeVisible();
    await ui.upload("picnic.txt", "first");
    await expect(ui.link("picnic.txt")).toBeVisible();
    await ui.closeUploads();
    await ui.upload("picnic.txt", "second");
    await check("would be overwritten");
    await ui.click("Replace");
    await check("1 of 1 file uploaded");
    await ui.closeUploads();
    await ui.openMenu();
    await check("Download as ZIP");
    await page.keyboard.press("Escape");
    await ui.link("picnic.txt").click();
    await ui.click("Restore");
    await check("become the current version");
    await ui.complete("Cancel");
    await ui.act("Move");
    await ui.pickFolder("All folders");
    await ui.submit("Move here");
    await check("Open a folder first");
    await ui.pickFolder("My files");
    await ui.complete("Move here");
    expect(await nora.keys(nora.home)).toEqual(["Family Photos/", "picnic.txt"]);
  });

  await test.step("search, trash and other folders", async () => {
    await expect
      .poll(async () => (await nora.api("GET", "search?q=picnic")).hits)
      .toMatchObject([{ key: "picnic.txt" }]);
    await ui.open("search", { q: "picnic" });
    await check("My files/picnic.txt");
    await page.getByLabel("Search terms").fill("zeppelin");
    await check("No matching files");
    await ui.open("unreadable");
    await check("No unreadable files");
    await ui.link("Files").click();
    await ui.act("Delete", "picnic.txt");
    await check("30 days");
    await ui.complete("Delete");
    await ui.link("Trash").click();
    await ui.click("Empty trash");
    await check("cannot be undone");
    await ui.complete("Cancel");
    await ui.link("Files").click();
    await ui.link("Other folders").click();
    await check("Owned by admin");
    await page.getByRole("link", { name: "office" }).click();
    await check("rota.txt");
  });

  await test.step("a device password opens the camera upload address", async () => {
    await ui.link("Settings").click();
    await check("Developer tools");
    await ui.tool("Connect a device").click();
    await expect(page.getByLabel("WebDAV address")).toHaveValue(`${cluster.url}/dav/`);
    await expect(page.getByLabel("Sync command")).toHaveValue(
      `shoal folder add Shoal shoal://${nora.home}`,
    );
    const camera = ui.region("Camera upload");
    await ui.click("Create device password", camera);
    await ui.complete("Create");
    await check("shown only once");
    await ui.expectAccessible();
    const value = (label) => camera.getByLabel(label).inputValue();
    const login = btoa(`${await value("User name")}:${await value("Device password")}`);
    await request.put(`${await value("Server address")}snap.txt`, {
      headers: { Authorization: `Basic ${login}` },
      data: "snap",
    });
    expect(await nora.text(nora.home, "snap.txt")).toBe("snap");

    const devices = ui.region("Your devices");
    await expect(devices.getByRole("row")).toHaveText([/Device/, /My phone/]);
    await ui.screenshot("devices", true);
    await ui.click("Revoke", devices);
    await ui.complete("Revoke");
    await check("No devices");
    expect((await nora.api("GET", "tokens")).tokens).toMatchObject([{ label: "Laptop" }]);
  });

  await test.step("errors and banners", async () => {
    expectedErrors.push(/Failed to load.*(extra\.txt|missing|trash)/);
    await cluster.api("PATCH", `buckets/${nora.home}`, { quota_objects: 1 });
    await ui.link("Files").click();
    await ui.upload("extra.txt", "too much");
    await check("8 B · The limit of 1 file is reached");
    await cluster.api("PATCH", `buckets/${nora.home}`, { quota_objects: 0, quota_bytes: 1000 });
    await ui.closeUploads();
    await ui.upload("extra.txt", "x".repeat(2048));
    await check("2 KiB · The storage limit of 1 kB is too small");
    await ui.open("folder", { bucket: "missing" });
    await check("This folder does not exist");

    const detail = "2 blocks have too few replicas";
    const status = await cluster.api("GET", "status");
    Object.assign(status.health, { state: "degraded", summary: detail });
    await page.route("**/api/v1/status", (route) => route.fulfill({ json: status }));
    await page.route("**/api/v1/trash/*", (route) =>
      route.fulfill({ status: 503, json: { detail } }),
    );
    await ui.open("trash");
    await page.reload();
    await check("needs attention");
    await check("not available right now");
  });
});

test("a recipient starts at the share and is offered only what it allows", async ({
  ui,
  page,
  visitor,
  cluster,
}) => {
  const olga = await createMember(cluster, "olga");
  const piet = await createMember(cluster, "piet");
  for (const key of ["Trip/Day 1/plan.txt", "Recipes/soup.txt", "budget.txt", "diary.txt"]) {
    await olga.put(olga.home, `Personal/${key}`, "by Olga");
  }
  await olga.put(olga.home, "Personal/Trip/", "");
  await shareFromHome(olga, "Personal/Trip/", piet, "write");
  await shareFromHome(olga, "Personal/Recipes/", piet, "read");
  await shareFromHome(olga, "Personal/budget.txt", piet, "write");
  const bucket = olga.home;
  const path = page.getByRole("navigation", { name: "Path" }).getByRole("link");
  async function expectMenu(name, actions) {
    await expect(await ui.openMenu(name)).toHaveText(actions);
    await page.keyboard.press("Escape");
    await expect(page.getByRole("button", { name: /^(Share|Publish|Delete version)/ })).toHaveCount(
      0,
    );
    await expect(page.locator("body")).not.toContainText("Personal");
    await expectPlainWords(page, "Shared with me");
  }

  await ui.signIn("folder", { bucket, prefix: "Personal/Recipes/" }, piet.token);
  await expectMenu("soup.txt", ["Download", "Copy"]);
  await expectMenu(undefined, ["Download as ZIP"]);
  await expect(ui.button("Upload files")).toBeHidden();
  await ui.link("soup.txt").click();
  await expect(ui.region("Preview")).toContainText("by Olga");
  await ui.act("Copy");
  await ui.complete("Copy here");
  expect(await piet.keys(piet.home)).toEqual(["soup.txt"]);

  await ui.open("object", { bucket, key: "Personal/budget.txt" });
  await expect(path).toHaveText(["Shared with me"]);
  const chooser = page.waitForEvent("filechooser");
  await ui.act("Upload new version");
  await (
    await chooser
  ).setFiles({ name: "new.txt", mimeType: "text/plain", buffer: Buffer.from("by Piet") });
  await ui.click("Replace");
  await expect(ui.region("Preview")).toContainText("by Piet");
  await expectMenu(undefined, ["Download as…", "Copy", "Upload new version"]);

  await ui.open("folder", { bucket, prefix: "Personal/Trip/Day 1/" });
  await expect(path).toHaveText(["Shared with me", "Trip", "Day 1"]);
  await ui.upload("map.txt", "north");
  await expectMenu("map.txt", ["Download", "Copy", "Move", "Rename", "Version history", "Delete"]);
  await ui.act("Rename", "map.txt");
  await ui.complete("Rename", { "New name": "route.txt" });
  expect(await olga.text(bucket, "Personal/Trip/Day 1/route.txt")).toBe("north");

  await test.step("the share follows a move of its folder", async () => {
    await ui.link("Files").click();
    await visitor.signIn("folder", { bucket, prefix: "Personal/" }, olga.token);
    await visitor.act("Move", "Trip/");
    await visitor.pickFolder("My files");
    const changes = [];
    visitor.page.on(
      "request",
      (request) => request.method() !== "GET" && changes.push(new URL(request.url()).pathname),
    );
    await visitor.complete("Move here");
    expect(changes.filter((path) => !path.endsWith("%2F"))).toEqual(["/api/v1/operations"]);
    await ui.open("folder", { bucket, prefix: "Trip/Day 1/" });
    await expect(ui.link("route.txt")).toBeVisible();
  });
});

test("Recent and Trash cover every place that a person uses", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  const ada = await createMember(cluster, "ada");
  const ben = await createMember(cluster, "ben");
  await ben.put(ben.home, "Private/Trip/his.txt", "his");
  await shareFromHome(ben, "Private/Trip/", ada, "write");
  const files = [
    [ada.home, "Taxes/2030.ods"],
    ["notes", "readme.md"],
    [ben.home, "Private/Trip/map.pdf"],
  ];
  for (const [bucket, key] of files) await ada.put(bucket, key, key);
  await ben.put(ben.home, "diary.txt", "private");
  await expect.poll(() => ben.hitCount("diary")).toBe(1);
  const rows = page.locator("tbody tr");

  await ui.signIn("files", {}, ada.token);
  await ui.link("Recent").click();
  await expect(rows).toHaveText([
    /map\.pdf\s*Trip/,
    /readme\.md\s*notes/,
    /2030\.ods\s*My files\/Taxes/,
    /his\.txt/,
  ]);
  await expect(ui.row("2030.ods").locator(".icon-sheet")).toBeVisible();
  await ui.inspect("recent");
  await ui.link("Trash").click();
  await expect(page.getByText("Your trash is empty")).toBeVisible();

  await ben.api("DELETE", `objects/${ben.home}/Private/Trip/his.txt`);
  for (const [bucket, key] of files) await ada.api("DELETE", `objects/${bucket}/${key}`);
  await page.reload();
  await expect(rows).toHaveText([
    /map\.pdf\s*Trip.*29 days/s,
    /readme\.md\s*notes.*29 days/s,
    /2030\.ods\s*My files.*29 days/s,
  ]);
  await expect(page.getByRole("main")).not.toContainText("Private");
  await expect(ui.button("Empty trash")).toBeHidden();
  await ui.inspect("trash-overview");
  await ui.click("Restore map.pdf");
  await expect(rows).toHaveCount(2);
  await ui.click("Restore Taxes/2030.ods");
  await expect(rows).toHaveCount(1);

  expectedErrors.push(/status of 503.*trash/);
  await page.route("**/api/v1/trash/notes?*", (route) => route.fulfill({ status: 503, json: {} }));
  await page.reload();
  await expect(page.getByRole("alert")).toContainText(/not checked.*notes/s);
  await expect(page.getByRole("main")).not.toContainText("empty");
  await ui.inspect("trash-unchecked");
});

test("New folder at the top level creates the folder in My files, and says so", async ({
  ui,
  page,
  cluster,
}) => {
  await cluster.put("office", "rota.txt", "Monday");
  const buckets = async () => (await cluster.api("GET", "buckets")).buckets.map(({ name }) => name);
  await ui.signIn();
  await ui.click("New folder");
  await expect(ui.button("New bucket")).toBeHidden();
  await expect(ui.dialog).toContainText("created in My files");
  await ui.inspect("new-home-folder");
  await ui.submit("Create", { Name: ".." });
  await expect(ui.dialog.getByRole("alert")).toContainText("cannot be named");
  expect(await buckets()).toEqual(["office"]);
  await ui.complete("Create", { Name: "Family" });
  await expect(page.getByText("Created Family in My files")).toBeVisible();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Family");

  await ui.open("places");
  await ui.click("New folder");
  await ui.complete("Create", { Name: "Family" });
  await expect(page.getByText("Family already exists in My files")).toBeVisible();

  await ui.open("folder", { bucket: "office" });
  await ui.act("Copy", "rota.txt");
  await ui.pickFolder("All folders", "New folder");
  await ui.submit("Create", { Name: "Work" });
  await ui.complete("Copy here");
  expect(await cluster.keys("home-admin")).toEqual(["Family/", "Work/rota.txt"]);
  expect(await buckets()).toEqual(["home-admin", "office"]);
});

test("renaming a folder leaves Recent files as it was", async ({ ui, page, cluster }) => {
  const ada = await createMember(cluster, "ada");
  for (const key of ["Taxes/old.txt", "new.txt"]) await ada.put(ada.home, key, key);
  await ui.signIn("files", {}, ada.token);
  await ui.act("Rename", "Taxes/");
  await ui.complete("Rename", { "New name": "Archive" });
  await expect.poll(() => ada.hitCount("archive old")).toBe(1);
  await ui.link("Recent").click();
  await expect(page.locator("tbody tr")).toHaveText([/new\.txt/, /old\.txt\s*My files\/Archive/]);
});
