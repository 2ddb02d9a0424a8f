// The receivers of alerts.

import { expect, testWithOwnCluster } from "../support/fixtures.js";

const own = testWithOwnCluster(1);

// Every receiver is the peer itself, which accepts only the heartbeat.
own("receivers are added, tested and removed", async ({ ui }) => {
  await ui.signIn("alerts");
  const { origin, host } = new URL(ui.page.url());
  await ui.click("Add URL");
  await ui.dialog.getByLabel("Format").selectOption("heartbeat");
  await ui.inspect("add-url");
  await ui.complete("Add", { URL: `${origin}/healthz` });
  await ui.click("Test");
  await expect(ui.page.getByText("The test was sent")).toBeVisible();

  await ui.click("Add e-mail");
  await ui.inspect("add-mail");
  await ui.complete("Add", { "Send to": "ann+shoal@example.com", "Mail server": host });
  await expect(ui.page.getByText("ann+shoal@example.com through")).toBeVisible();
  await ui.click(`Remove ${origin}`);
  await ui.complete("Remove");
  await expect(ui.button("Test")).toHaveCount(1);

  await ui.click("Add URL");
  await ui.complete("Add", { URL: `${origin}/healthz` });
  await ui.button("Test").nth(1).click();
  await expect(ui.page.getByText("Failing")).toBeVisible();
  await ui.inspect("alerts");
});
