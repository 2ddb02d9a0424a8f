// The console creates only names that `shoal sync` can restore.

import { expect, test } from "../support/fixtures.js";
import { writeTree } from "../support/samples.js";

const BAD_FOLDERS = [
  ["/apple", "cannot start with a slash"],
  ["a//b", "two slashes"],
  ["a/../b", 'cannot be named "."'],
  [".", 'cannot be named "."'],
  ["é".repeat(128), "at most 255 bytes"],
  ["plain/below", "plain is a file"],
];
const BAD_FILES = [
  ...BAD_FOLDERS,
  ["invoices/", "cannot end with a slash"],
  ["dir", "dir is a folder"],
];
const KEYS = ["dir/1", "other", "plain"];

const asNames = (cases) =>
  cases.map(([path, reason]) => [path, path.includes("/") ? "cannot contain a slash" : reason]);

async function expectRefused(ui, action, label, cases) {
  for (const [path, reason] of cases) {
    await ui.submit(action, { [label]: path });
    await expect(ui.dialog.getByRole("alert")).toContainText(reason);
  }
  await ui.complete("Cancel");
}

test("renames, new folders and uploads refuse such names", async ({ ui, cluster }, info) => {
  for (const key of KEYS) await cluster.put("naming", key, key);
  await ui.signIn("folder", { bucket: "naming" });
  await ui.act("Rename", "other");
  await expect(ui.dialog).toContainText("whole version history moves with it");
  await ui.capture("rename");
  await expectRefused(ui, "Rename", "New name", asNames(BAD_FILES));
  await ui.act("Rename", "dir/");
  await expectRefused(ui, "Rename", "New name", asNames(BAD_FOLDERS));
  await ui.click("New folder");
  await expectRefused(ui, "Create", "Name", BAD_FOLDERS);

  await ui.upload("dir", "x");
  await expect(ui.uploads).toContainText("dir is a folder");
  await ui.choose("Upload folder", await writeTree(info.outputPath("plain"), { below: "x" }));
  await expect(ui.uploads).toContainText("plain is a file");
  await ui.open("folder", { bucket: "naming", prefix: "a//" });
  await ui.upload("b", "x");
  await expect(ui.uploads).toContainText("two slashes");
  expect(await cluster.keys("naming")).toEqual(KEYS);
});

test("a rename keeps the folder and the extension", async ({ ui, page, cluster }) => {
  await cluster.put("leases", "Papers/Lease.txt", "lease");
  await ui.signIn("object", { bucket: "leases", key: "Papers/Lease.txt" });
  await ui.act("Rename");
  await page.keyboard.type("Flat");
  await ui.complete("Rename");
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Flat.txt");
  expect(await cluster.keys("leases")).toEqual(["Papers/Flat.txt"]);
});

test("an import refuses such names", async ({ ui, cluster, remote }) => {
  for (const key of KEYS) await cluster.put("importing", key, key);
  await remote.put("offers", "quince.txt", "quince", { publish: true });
  await expect.poll(() => cluster.hitCount("quince")).toBe(1);
  await ui.signIn("search", { q: "quince" });
  await ui.click("Import");
  await ui.dialog.getByLabel("Bucket").fill("importing");
  await expectRefused(ui, "Import", "Path", BAD_FILES);
  expect(await cluster.keys("importing")).toEqual(KEYS);
});
