// The trash, its period, and restoring a folder to an earlier time.

import { expect, test } from "../support/fixtures.js";
import { createMember } from "../support/members.js";

const DAY_MS = 86_400_000;

async function putAll(cluster, bucket, keys) {
  for (const key of keys) await cluster.put(bucket, key, `content of ${key}`);
}

async function deleteAll(cluster, bucket, keys) {
  for (const key of keys) await cluster.api("DELETE", `objects/${bucket}/${key}`);
}

/** Waits for the next whole second, and returns it as the value of a `datetime-local` input. */
async function nextSecond(page) {
  const ms = Math.ceil((Date.now() + 1) / 1000) * 1000;
  await expect.poll(() => Date.now()).toBeGreaterThan(ms);
  const offset = await page.evaluate((ms) => new Date(ms).getTimezoneOffset(), ms);
  return new Date(ms - offset * 60_000).toISOString().slice(0, 19).replace(/:00$/, "");
}

test("a new bucket keeps deleted files for 30 days, and the owner can change that", async ({
  ui,
  cluster,
}) => {
  await ui.signIn("buckets");
  await ui.click("New bucket");
  await expect(ui.dialog).toContainText(/kept for 30 days.*Only you and the administrators/s);
  await ui.complete("Create", { Name: "trash-period" });
  await ui.open("bucket", { name: "trash-period" });
  await expect(ui.region("Trash")).toContainText("Kept for 30 days.");
  await ui.click("Change period");
  await ui.inspect("trash-period");
  await ui.complete("Save", { "Days to keep deleted files": "90" });
  await expect(ui.region("Trash")).toContainText("Kept for 90 days.");
  expect((await cluster.api("GET", "buckets/trash-period")).keep_deleted_ms).toBe(90 * DAY_MS);
});

test("the owner takes history out of the quota", async ({ ui, cluster }) => {
  await cluster.api("PUT", "buckets/thinned");
  await ui.signIn("files");
  await ui.open("bucket", { name: "thinned" });
  await ui.click("Thin history");
  await ui.complete("Thin history");
  await expect(ui.region("History")).toContainText("outside the quota");
  expect((await cluster.api("GET", "buckets/thinned")).thin_history).toBe(true);
});

test("files and folders are restored from the trash, or deleted permanently", async ({
  ui,
  cluster,
}) => {
  const bucket = "trash-files";
  const keys = ["notes.txt", "old.txt", "photos/2025/a.jpg", "photos/b.jpg"];
  await cluster.api("PUT", `buckets/${bucket}`, { keep_deleted_ms: 30 * DAY_MS });
  await putAll(cluster, bucket, keys);
  await deleteAll(cluster, bucket, keys);
  await ui.signIn("trashes");
  await expect(ui.page.getByRole("heading", { name: "Trash" })).toBeVisible();
  await ui.inspect("trash-buckets");
  await ui.open("trash", { bucket });
  await expect(ui.row("notes.txt")).toContainText("29 days");
  await ui.inspect("trash");

  await ui.click("Restore notes.txt");
  await expect(ui.row("notes.txt")).toHaveCount(0);
  await ui.click("Restore photos");
  await ui.complete("Restore");
  await ui.click("Delete old.txt permanently");
  await ui.complete("Delete permanently");
  await expect(ui.page.getByText("This folder has no deleted files")).toBeVisible();
  expect(await cluster.keys(bucket)).toEqual(keys.filter((key) => key !== "old.txt"));
  expect(await cluster.text(bucket, "photos/b.jpg")).toBe("content of photos/b.jpg");

  await deleteAll(cluster, bucket, keys);
  await ui.open("buckets");
  await ui.click(`Delete ${bucket}`);
  await ui.dialog.getByLabel("Delete the files in its trash permanently").check();
  await ui.complete("Delete");
  await expect(ui.row(bucket)).toHaveCount(0);
});

test("ticked files are restored together, from a deleted folder or several buckets", async ({
  ui,
  page,
  cluster,
}) => {
  const [bucket, other] = ["trash-ticked", "trash-ticked-too"];
  const scans = ["a", "b", "c", "d", "e"].map((name) => `Scans/${name}.pdf`);
  await putAll(cluster, bucket, scans);
  await putAll(cluster, other, ["ticked.txt"]);
  await deleteAll(cluster, bucket, scans);
  await deleteAll(cluster, other, ["ticked.txt"]);
  await ui.signIn("trash");
  await ui.link("Scans").click();
  await ui.select("c.pdf");
  await page.getByLabel("Select a.pdf").click({ modifiers: ["Shift"] });
  await ui.inspect("trash-ticked");
  await ui.click("Restore 3 selected");
  await expect(page.getByText("Restored 3 files")).toBeVisible();
  expect(await cluster.keys(bucket)).toEqual(scans.slice(0, 3));
  await expect(ui.row(".pdf")).toHaveCount(2);
  await page.getByLabel("Select all").check();
  await expect(ui.button("Restore 2 selected")).toBeVisible();

  await ui.link("Trash").click();
  await ui.select("Scans", "ticked.txt");
  await ui.capture("trash-ticked-overview");
  await ui.click("Restore 2 selected");
  await expect(ui.link("ticked.txt")).toBeHidden();
  expect(await cluster.keys(bucket)).toEqual(scans);
  expect(await cluster.keys(other)).toEqual(["ticked.txt"]);
});

test("files that were deleted before a link was made return only on request", async ({
  ui,
  page,
  cluster,
}) => {
  const bucket = "trash-weeded";
  await putAll(cluster, bucket, ["Album/kept", "Album/mistake", "Album/weeded"]);
  await deleteAll(cluster, bucket, ["Album/weeded"]);
  await cluster.api("POST", "shares", { bucket, key: "Album/" });
  await deleteAll(cluster, bucket, ["Album/mistake"]);
  await ui.signIn("trash", { bucket, prefix: "Album/" });
  await ui.select("mistake", "weeded");
  await ui.click("Restore 2 selected");
  await expect(ui.dialog.getByRole("listitem")).toHaveText(["Album/weeded"]);
  await ui.inspect("trash-new-readers");
  await ui.complete("Continue");
  await expect(page.getByText("Restored 1 file")).toBeVisible();
  expect(await cluster.keys(bucket)).not.toContain("Album/weeded");

  await ui.select("weeded");
  await ui.click("Restore 1 selected");
  await ui.dialog.getByLabel("Restore them too").check();
  await ui.complete("Continue");
  await expect.poll(() => cluster.keys(bucket)).toContain("Album/weeded");
});

test("each deletion is undone, restored or removed on its own", async ({ ui, page, cluster }) => {
  const bucket = "trash-deletions";
  const kept = ["Recipes/cakes/plum.txt", "Recipes/soup.txt"];
  await putAll(cluster, bucket, ["Recipes/burnt.txt", ...kept]);
  async function remove(prefix, name) {
    await ui.open("folder", { bucket, prefix });
    await ui.act("Delete", name);
    await ui.complete("Delete");
  }
  await ui.signIn();
  await remove("Recipes/", "burnt.txt");
  await remove("", "Recipes/");
  await ui.screenshot("undo");
  await ui.click("Undo");
  await expect(page.getByText("Restored 2 files")).toBeVisible();
  expect(await cluster.keys(bucket)).toEqual(kept);

  await remove("", "Recipes/");
  await ui.act("Deleted files");
  await expect(ui.row("Recipes")).toHaveText([/2 files.*60 B.*admin/s, /burnt\.txt.*28 B.*admin/s]);
  await ui.capture("deletions");
  await ui.click("Restore Recipes");
  await ui.complete("Restore");
  expect(await cluster.keys(bucket)).toEqual(kept);

  await remove("", "Recipes/");
  await ui.act("Deleted files");
  await ui.click("Delete Recipes permanently");
  await ui.complete("Delete permanently");
  await expect(ui.row("Recipes")).toHaveText([/burnt/]);
});

test("a deleted folder is restored in parts, and the trash is emptied at once", async ({
  ui,
  page,
  cluster,
}) => {
  const bucket = "trash-parts";
  await putAll(cluster, bucket, ["A/", "A/1", "A/2", "A/sub/3", "A/sub/earlier", "B/1"]);
  await deleteAll(cluster, bucket, ["A/sub/earlier", "B/1"]);
  await cluster.api("POST", "operations?wait_ms=20000", {
    op: "delete",
    folder: { bucket, prefix: "A/" },
  });
  await ui.signIn("trash", { bucket, prefix: "A/" });
  await ui.select("sub", "1", "(this folder)");
  await ui.click("Restore 3 selected");
  await expect(page.getByText("Restored 2 files")).toBeVisible();
  expect(await cluster.keys(bucket)).toEqual(["A/", "A/1", "A/sub/3"]);

  await ui.open("trash", { bucket });
  const changes = [];
  page.on("request", (request) => request.method() === "POST" && changes.push(request));
  await ui.click("Empty trash");
  await ui.complete("Delete permanently");
  await expect(page.getByText("Permanently deleted 3 files")).toBeVisible();
  await expect(page.getByText("This folder has no deleted files")).toBeVisible();
  expect(changes).toHaveLength(1);
});

test("a folder's restore leaves out the files that would gain readers", async ({
  ui,
  page,
  cluster,
}) => {
  const bucket = "trash-weeded-folder";
  await putAll(cluster, bucket, ["Album/kept", "Album/weeded/1"]);
  await cluster.api("POST", "operations?wait_ms=20000", {
    op: "delete",
    folder: { bucket, prefix: "Album/weeded/" },
  });
  await cluster.api("POST", "shares", { bucket, key: "Album/" });
  await ui.signIn("trash", { bucket });
  await ui.click("Restore all");
  await ui.submit("Restore");
  await ui.complete("Continue");
  await expect(page.getByText("1 skipped (Album/weeded/1)")).toBeVisible();

  await ui.click("Restore Album/weeded");
  await ui.submit("Restore");
  await ui.dialog.getByLabel("Restore them too").check();
  await ui.complete("Continue");
  expect(await cluster.keys(bucket)).toContain("Album/weeded/1");
});

test("deletions are told apart by record, or by person and pause, up to a limit", async ({
  ui,
  page,
  cluster,
}) => {
  const bucket = "trash-large";
  await putAll(cluster, bucket, ["a/file"]);
  await deleteAll(cluster, bucket, ["a/file"]);
  const [real] = (await cluster.api("GET", `trash/${bucket}`)).objects;
  const file = (second, deleted_by) => {
    const deleted = new Date(second * 1000).toISOString();
    return { ...real, key: `a/b/${second}`, marker: String(second * 10), deleted, deleted_by };
  };
  let objects = [file(1, "ann"), file(2, "ann"), file(2.5, "bob"), file(3, "ann"), file(9, "ann")];
  await page.route(/trash-large\?limit=1000/, (route) =>
    route.fulfill({ json: { objects, prefixes: [], next: null } }),
  );
  await ui.signIn("trash", { bucket });
  await expect(ui.row("a/")).toHaveText([/a\/b\/9/, /a\/b\s*3 files/, /bob/]);
  // A recorded deletion is one row despite its pauses, and takes no other file.
  const recorded = (second) => ({ ...file(second, "ann"), deletion: "5", deleted_folder: "a/" });
  objects = [recorded(1), file(2, "ann"), recorded(3), recorded(9)];
  await ui.click("Refresh");
  await expect(page.locator("tbody tr")).toHaveText([/^\s*a\s*3 files/, /a\/b\/2/]);
  objects = Array(20_001).fill(real);
  await ui.click("Refresh");
  await expect(page.getByRole("alert")).toContainText("listed by name");
  await expect(ui.button("Restore a")).toBeVisible();
});

test("the trash says where a deleted file is whose name was taken", async ({ ui, cluster }) => {
  const member = await createMember(cluster, "reuser");
  const bucket = member.home;
  await putAll(member, bucket, ["report.txt", "draft.txt"]);
  await deleteAll(member, bucket, ["report.txt"]);
  const from = { bucket, key: "draft.txt" };
  await member.api("POST", `objects/${bucket}/report.txt`, { op: "move", from });

  await ui.signIn("trash", { bucket }, member.token);
  const reused = ui.region("Deleted files whose names are in use again");
  await expect(reused).toContainText("My files/report.txt");
  await ui.link("Trash").click();
  await expect(ui.button("Show by folder")).toBeVisible();
  await expect(reused).toContainText(/report\.txt.*deleted by reuser/s);
  await ui.inspect("trash-reused");
  const saved = await ui.download(() => ui.click("Download the deleted My files/report.txt"));
  expect(saved.bytes.toString()).toBe("content of report.txt");
  await reused.getByRole("link").click();
  await ui.button("Restore", ui.row("21 B")).click();
  await ui.complete("Restore");
  expect(await member.text(bucket, "report.txt")).toBe("content of report.txt");
});

test("a folder returns to an earlier time after a preview", async ({ ui, cluster, page }) => {
  const bucket = "trash-rewind";
  const keys = ["work/lost.txt", "work/renamed.txt", "work/replaced.txt"];
  await putAll(cluster, bucket, keys);
  const time = await nextSecond(page);
  await cluster.put(bucket, "work/replaced.txt", "ciphertext");
  await cluster.put(bucket, "outside.txt", "stays");
  const from = { bucket, key: "work/renamed.txt" };
  await cluster.api("POST", `objects/${bucket}/work/renamed.locked`, { op: "move", from });
  const { version: marker } = await cluster.api("DELETE", `objects/${bucket}/work/lost.txt`);
  await cluster.api("POST", `trash/${bucket}`, { op: "purge", key: "work/lost.txt", marker });

  await ui.signIn("folder", { bucket, prefix: "work/" });
  await ui.act("Restore to a time");
  await ui.inspect("rewind-time");
  await ui.submit("Preview", { Time: time });
  await expect(ui.dialog).toContainText("2 files to restore");
  await expect(ui.dialog).toContainText("1 file to keep");
  await expect(ui.dialog.getByRole("alert")).toContainText(/no longer retained.*lost\.txt/s);
  await ui.inspect("rewind-preview");
  expect(await cluster.text(bucket, "work/replaced.txt")).toBe("ciphertext");

  await ui.complete("Restore");
  await expect(ui.row("renamed.txt")).toBeVisible();
  expect(await cluster.keys(bucket)).toEqual([
    "outside.txt",
    "work/renamed.locked",
    ...keys.slice(1),
  ]);
  for (const key of keys.slice(1)) {
    expect(await cluster.text(bucket, key)).toBe(`content of ${key}`);
  }
});

test("a restore to a time names the files that were moved in, and keeps them", async ({
  ui,
  cluster,
  page,
}) => {
  const bucket = "trash-moved-in";
  await putAll(cluster, bucket, ["old.txt", "work/plan.txt"]);
  const time = await nextSecond(page);
  const from = { bucket, key: "old.txt" };
  await cluster.api("POST", `objects/${bucket}/work/old.txt`, { op: "move", from });
  await putAll(cluster, bucket, ["work/new.txt"]);

  await ui.signIn("folder", { bucket, prefix: "work/" });
  await ui.act("Restore to a time");
  await ui.submit("Preview", { Time: time });
  await expect(ui.dialog.getByRole("list", { name: "moved here" })).toHaveText("work/old.txt");
  await expect(ui.dialog).toContainText("1 file to move to the trash");
  await ui.complete("Restore");
  expect(await cluster.keys(bucket)).toEqual(["work/old.txt", "work/plan.txt"]);
});

test("undoing a row of the activity keeps a colleague's later edit", async ({ ui, cluster }) => {
  const bucket = "trash-activity";
  const keys = ["work/a.txt", "work/b.txt", "work/<i>.txt"];
  await putAll(cluster, bucket, keys);
  const vandal = await createMember(cluster, "vandal");
  await cluster.api("PUT", `grants/${bucket}/vandal`, { access: "write" });
  for (const key of keys) await vandal.put(bucket, key, "ciphertext");
  await cluster.put(bucket, "work/b.txt", "typed again");

  await ui.signIn("folder", { bucket, prefix: "work/" });
  await ui.act("Activity");
  await expect(ui.dialog.getByRole("row", { name: "vandal" })).toContainText(/3 changed.*\.txt/s);
  await ui.inspect("activity");
  await ui.click("Undo 3 changed by vandal");
  await expect(ui.dialog).toContainText("2 files to restore");
  await expect(ui.dialog).toContainText(/1 file to leave unchanged.*b\.txt: admin has changed it/s);
  await ui.click("Restore", ui.dialog);
  await expect(ui.page.getByText("Undid the changes to 2 files")).toBeVisible();
  const texts = await Promise.all(keys.map((key) => cluster.text(bucket, key)));
  expect(texts).toEqual([`content of ${keys[0]}`, "typed again", `content of ${keys[2]}`]);
});

test("a complete restore replaces a newer folder with its file", async ({ ui, cluster, page }) => {
  const bucket = "trash-complete";
  await putAll(cluster, bucket, ["work/notes"]);
  const time = await nextSecond(page);
  await cluster.api("DELETE", `objects/${bucket}/work/notes`);
  await cluster.put(bucket, "work/notes/a", "newer");

  await ui.signIn("folder", { bucket, prefix: "work/" });
  await ui.act("Restore to a time");
  await ui.submit("Preview", { Time: time });
  await expect(ui.dialog).toContainText("1 file to move to the trash");
  await ui.complete("Restore");
  expect(await cluster.keys(bucket)).toEqual(["work/notes"]);
});

test("a restore takes links back and names those that end", async ({ ui, cluster, page }) => {
  const bucket = "trash-links";
  await putAll(cluster, bucket, ["work/menu", "work/tax"]);
  await cluster.api("POST", "shares", { bucket, key: "work/menu" });
  const time = await nextSecond(page);
  for (const key of ["work/menu", "work/tax"]) {
    await cluster.api("POST", `objects/${bucket}/${key}2`, { op: "move", from: { bucket, key } });
  }
  for (const key of ["work/tax", "work/new"]) {
    await cluster.put(bucket, key, "for everyone");
    await cluster.api("POST", "shares", { bucket, key });
  }

  await ui.signIn("folder", { bucket, prefix: "work/" });
  await ui.act("Restore to a time");
  await ui.submit("Preview", { Time: time });
  await expect(ui.dialog).toContainText("ends the links to work/tax");
  await ui.complete("Restore");
  await expect(page.getByText("work/new leads nowhere")).toBeVisible();
  const { shares } = await cluster.api("GET", `shares?bucket=${bucket}`);
  expect(shares.map(({ state }) => state)).toEqual(["active", "ended", "missing"]);
});
