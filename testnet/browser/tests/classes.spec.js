// Choosing a storage class, and following a conversion.

import { randomBytes } from "node:crypto";
import { expect, testWithOwnCluster } from "../support/fixtures.js";

const test = testWithOwnCluster(3);

const choose = (ui, name) => ui.dialog.getByLabel("Storage class").selectOption(name);

test("a class is described before it is confirmed, and its conversion is followed", async ({
  ui,
  cluster,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 409.*buckets\/photos/);
  await ui.signIn("buckets");
  await ui.click("New bucket");
  await choose(ui, "4+2");
  await expect(ui.dialog).toContainText("Not available: class 4+2 needs 6 peers");
  await ui.submit("Create", { Name: "photos" });
  await expect(ui.dialog.getByRole("alert")).toContainText("needs 6 peers");
  expect((await cluster.api("GET", "buckets")).buckets).toEqual([]);

  await ui.page.keyboard.press("Escape");
  await expect(ui.dialog).toContainText("Discard what you entered?");
  await choose(ui, "2+1");
  await expect(ui.dialog.getByRole("alert")).toHaveCount(0);
  await expect(ui.dialog).toContainText("1.5 times their size and tolerates the loss of 1 peer");
  await expect(ui.dialog).toContainText("3 times the size and tolerate the loss of 2 peers");
  await ui.capture("new-bucket");
  await ui.complete("Create");
  await expect(ui.row("photos")).toContainText("2+1");

  await ui.click("Edit photos");
  await choose(ui, "replicated");
  await ui.capture("edit-bucket");
  await ui.complete("Save");
  await expect(ui.row("photos")).toContainText("Replicated");

  // Pausing garbage collection holds the conversion.
  await cluster.api("PUT", "cluster/gc", { paused: true });
  const content = randomBytes(1 << 20);
  await cluster.put("photos", "large", content);
  await ui.row("photos").getByRole("link").last().click();
  await ui.click("Change class");
  await choose(ui, "2+1");
  await expect(ui.dialog).toContainText("Existing files are converted in the background");
  await ui.complete("Save");
  const card = ui.region("Storage class");
  await expect(card).toContainText("1 version (1 MiB) left");
  await expect(card).toContainText("garbage collection to be resumed");
  await ui.capture("bucket");

  await ui.goTo("Buckets");
  await expect(ui.row("photos")).toContainText("Waiting");
  await ui.capture("buckets");
  await cluster.api("PUT", "cluster/gc", { paused: false });
  await expect(ui.row("photos").getByRole("progressbar")).toBeHidden();
  await ui.row("photos").getByRole("link").last().click();
  await expect(card).toContainText("Every file is in this class.");
  expect((await cluster.read("photos", "large")).equals(content)).toBe(true);
});
