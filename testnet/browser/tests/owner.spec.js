// The administrator's own files, and what they do when a person leaves.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { createMember, shareFromHome } from "../support/members.js";
import { createLink, shareWith } from "../support/sharing.js";

const test = testWithOwnCluster(1);

test("the first sign-in opens My files with a checklist", async ({ ui, page, cluster }) => {
  const steps = ui.region("Finish setting up").getByRole("listitem");
  await cluster.api("DELETE", "users/s3-alt");
  await ui.signIn();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("My files");
  await expect(steps).toHaveText([/You have 1/, /nobody is told/, /Each person/, /originals/]);

  await createMember(cluster, "ann");
  await cluster.api("POST", "alerts", { url: `${cluster.url}/unused` });
  await cluster.api("PATCH", "buckets/home-admin", { quota_bytes: 1024 });
  for (const key of ["Trip/a", "Trip 2/a"]) await cluster.put("home-admin", key, "12345");
  await page.reload();
  await expect(steps.nth(1)).toContainText("death of the only machine");
  await cluster.api("POST", "alerts", { url: `${cluster.url}/healthz`, format: "heartbeat" });
  await page.reload();
  await expect(steps).toHaveText([/You have 1/, /Done/, /Done/, /originals/]);
  await expect(page.getByText("10 B of 1 KiB used")).toBeVisible();

  await ui.act("Share", "Trip/");
  await shareWith(page, "ann");
  await createLink(page);
  await ui.complete("Done");
  await expect(ui.row("Trip").locator(".badge")).toHaveText(["Shared", "Shared by link"]);
  await ui.capture("my-files");

  await ui.click("Share this folder");
  await expect(ui.region("Links")).toContainText("choose a file or folder inside");
  await expect(ui.region("Other homes")).toContainText("choose a folder inside");
  await expect(ui.dialog.getByRole("button")).toHaveText(["Done"]);
  await ui.complete("Done");

  await ui.click("Hide the checklist");
  await expect(steps).toHaveCount(0);
  await ui.link("Trip").click();
  await expect(page.locator(".page-header")).toContainText("Shared by link");
  await ui.open("buckets");
  await expect(ui.button("Edit home-ann")).toBeVisible();
  await expect(ui.button("Publish home-ann")).toBeHidden();
});

test("a cluster in use gets a home only on request", async ({ ui, page, cluster }) => {
  async function expectNoHome() {
    await expect(page.getByText("No folders yet")).toBeVisible();
    await expect(ui.region("Finish setting up")).toContainText("Set up alerts");
    expect(await cluster.api("GET", "home")).toMatchObject({ bucket: null });
  }
  await ui.signIn();
  await expectNoHome();
  await ui.click("Set up My files");
  await expect(ui.dialog).toContainText("only you and the administrators");
  await ui.inspect("new-home-dialog");
  await ui.complete("Set up");
  await expect(page.getByText("0 B used")).toBeVisible();

  // A removed home stays removed, even for the only user.
  await page.goto("about:blank");
  await cluster.api("DELETE", "users/s3-alt");
  await cluster.api("DELETE", "buckets/home-admin");
  await ui.open("files");
  await expectNoHome();
});

test("an administrator's keys have only the powers that were asked for", async ({
  ui,
  cluster,
}) => {
  await ui.signIn("devices");
  for (const name of ["Synced folder", "Camera upload"]) {
    await ui.click("Create device password", ui.region(name));
    if (name === "Synced folder") await ui.dialog.getByLabel("Let it administer").check();
    await ui.complete("Create");
  }
  await ui.open("tokens");
  await ui.click("New token");
  await ui.dialog.getByLabel("Only for reading metrics").check();
  await ui.submit("Create", { Label: "Prometheus" });
  await ui.complete("Done");
  await expect(ui.row("Prometheus")).toContainText("Only metrics");
  expect((await cluster.api("GET", "tokens")).tokens.slice(-3)).toMatchObject([
    { label: "My computer", scope: "admin" },
    { label: "My phone", scope: "own-files" },
    { label: "Prometheus", scope: "metrics" },
  ]);
});

test("a new password signs out devices only on request", async ({ ui, cluster }) => {
  const ann = await createMember(cluster, "ann");
  const password = { "New password": "correct horse", "Repeat it": "correct horse" };
  await ui.signIn("account", { user: "ann" });
  await ui.click("Set password");
  await ui.complete("Save", password);
  expect(await ann.keys(ann.home)).toEqual([]);
  await ui.click("Change password");
  await ui.dialog.getByLabel("Also sign out devices").check();
  await ui.complete("Save", password);
  await expect(ann.keys(ann.home)).rejects.toThrow();
});

test("a person is named, disabled, enabled, signed out and deleted", async ({ ui, cluster }) => {
  const ann = await createMember(cluster, "ann");
  const bob = await createMember(cluster, "bob");
  await ann.put(ann.home, "Plans/a", "plan");
  await shareFromHome(ann, "Plans/", bob, "read");
  await ui.signIn("account", { user: "ann" });
  await ui.click("Change display name");
  await ui.complete("Save", { "Display name": "<b>Ann" });
  await expect(ui.region("Sign-in")).toContainText("<b>Ann");
  await ui.capture("account");

  await ui.open("users");
  await ui.act("Disable", "ann");
  await ui.complete("Disable");
  await expect(ui.row("<b>Ann")).toContainText("Disabled");
  await expect(ann.keys(ann.home)).rejects.toThrow();
  await ui.capture("users");
  await ui.act("Enable", "ann");
  await ui.complete("Enable");
  expect(await ann.keys(ann.home)).toEqual(["Plans/", "Plans/a"]);

  await ui.link("ann").click();
  await ui.click("Sign out other devices");
  await ui.complete("Sign out");
  await expect(ann.keys(ann.home)).rejects.toThrow();

  await ui.open("users");
  await ui.act("Delete", "ann");
  await expect(ui.dialog).toContainText("home-ann/Plans/, shared with bob");
  await ui.complete("Cancel");
  await ui.act("Hand over", "ann");
  await ui.capture("handover");
  await ui.submit("Hand over and delete", { "Hand over to": "admin" });
  await expect(ui.dialog).toContainText("Handed over");
  await ui.complete("Done");
  await expect(ui.link("ann")).toBeHidden();
  expect(await bob.text(ann.home, "Plans/a")).toBe("plan");
});
