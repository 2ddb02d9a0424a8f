// Webhooks, and a bucket's notification rules.

import { expect, testWithOwnCluster } from "../support/fixtures.js";

const own = testWithOwnCluster(1);

// The bucket stays empty, so nothing is sent to the URL.
own("a webhook is created, chosen for a bucket and deleted", async ({ ui, expectedErrors }) => {
  const stored = () => ui.cluster.api("GET", "buckets/scans/notification");
  await ui.cluster.api("PUT", "buckets/scans");
  await ui.signIn("webhooks");
  await ui.click("New webhook");
  await ui.inspect("new-webhook");
  await ui.submit("Create", { Name: "indexer", URL: "https://receiver.invalid/events" });
  await expect(ui.dialog.getByRole("textbox", { name: "Signing secret" })).toHaveValue(/^whsec_/);
  await ui.inspect("secret");
  await ui.complete("Done");

  await ui.open("bucket", { name: "scans" });
  await ui.click("Add notification");
  await ui.inspect("new-rule");
  await ui.complete("Add", { Suffix: ".pdf" });
  await expect(ui.region("Notifications")).toContainText("indexer");
  expect((await stored()).QueueConfigurations[0].Filter.Key.FilterRules).toEqual([
    { Name: "suffix", Value: ".pdf" },
  ]);
  await ui.inspect("rules");

  await ui.open("webhooks");
  await expect(ui.button("Delete indexer")).toBeVisible();
  await ui.inspect("webhooks");
  await ui.click("Edit indexer");
  await ui.inspect("edit-webhook");
  const saving = ui.page.waitForRequest((request) => request.method() === "PATCH");
  await ui.dialog.getByRole("textbox", { name: "Authorization header" }).fill("Bearer t");
  await ui.complete("Save");
  expect((await saving).postDataJSON().authorization).toBe("Bearer t");
  expectedErrors.push(/status of 400.*webhooks/);
  await ui.click("Edit indexer");
  await ui.submit("Save", { URL: "https://other.invalid/events" });
  await expect(ui.dialog.getByRole("alert")).toContainText("for another server");
  await ui.complete("Save", { "Authorization header": "Bearer u" });
  await ui.click("Delete indexer");
  await expect(ui.dialog).toContainText("1 bucket rule");
  await ui.complete("Delete");
  expect(await stored()).toBeNull();
});
