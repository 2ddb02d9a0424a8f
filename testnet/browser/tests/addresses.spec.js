// The cluster's URL in links, and the other addresses that a disconnected console offers.

import { expect, test } from "../support/fixtures.js";
import { readInvitation } from "../support/invitations.js";

const CLUSTER_URL = "https://home.local:4780";

test.afterEach(({ cluster }) => cluster.api("PATCH", "cluster/options", { url: "" }));

test("share links and public links use the cluster's URL", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 400.*options/);
  await cluster.put("addressed", "a.txt", "addressed", { publish: true });
  await ui.signIn("cluster", { details: true });
  await ui.click("Edit", ui.region("Settings"));
  await ui.submit("Save", { "Cluster URL": "ftp://home.local" });
  await expect(ui.dialog.getByRole("alert")).toBeVisible();
  await ui.complete("Save", { "Cluster URL": CLUSTER_URL });
  await ui.open("object", { bucket: "addressed", key: "a.txt" });
  await expect(page.getByLabel("Public link")).toHaveValue(`${CLUSTER_URL}/public/addressed/a.txt`);
  await ui.click("Share", ui.region("Sharing"));
  await ui.submit("Create link");
  expect(await page.getByLabel("Link", { exact: true }).inputValue()).toContain(
    `${CLUSTER_URL}/s/`,
  );
  await expect(ui.dialog.getByRole("alert")).toBeHidden();
  await expect(ui.dialog).toContainText("works only on your home or office network");
  await ui.dialog.getByText("Use it from outside").click();
  await ui.capture("link-reach");
  const { shares } = await cluster.api("GET", "shares?bucket=addressed");
  await cluster.api("DELETE", `shares/${shares[0].id}`);
});

test("an address says where it works", async ({ ui, page, cluster }) => {
  await ui.signIn("devices");
  await expect(page.locator(".reach")).toContainText("only on this computer");
  for (const [host, reach] of [
    ["192.168.1.2", "own network or VPN"],
    ["[fd00::1]", "own network or VPN"],
    ["10.example", "wherever 10.example can be reached"],
  ]) {
    const json = { ...(await cluster.api("GET", "endpoints")), url: `https://${host}` };
    await page.route("**/api/v1/endpoints", (route) => route.fulfill({ json }));
    await page.reload();
    await expect(page.locator(".reach")).toContainText(reach);
  }
});

test("the trust page is offered only where the cluster's CA is needed", async ({
  ui,
  page,
  cluster,
}) => {
  const status = await cluster.api("GET", "status");
  Object.assign(status.peer_details[status.peer_id], {
    certificates: [{ kind: "peer" }],
    acme_domain: "files.example",
  });
  const endpoints = { url: CLUSTER_URL, ca_fingerprint: "ab".repeat(32), peers: [] };
  await page.route("**/api/v1/status", (route) => route.fulfill({ json: status }));
  await page.route("**/api/v1/endpoints", (route) => route.fulfill({ json: endpoints }));
  await ui.signIn("devices");
  const login = page.getByLabel("Login command");
  await expect(login).toHaveValue(`shoal login '${CLUSTER_URL}/#ca=${endpoints.ca_fingerprint}'`);
  await expect(page.getByLabel("Trust page")).toHaveValue("http://home.local:4780/trust");
  await ui.goTo("Account");
  await ui.click("Invite");
  await ui.submit("Invite");
  const { message, link } = await readInvitation(ui);
  expect(link).toContain(`${CLUSTER_URL}/#/invitation?secret=`);
  expect(message.split("\n").slice(2, -1)).toEqual([
    "First, open this page on your device and install the certificate:",
    "http://home.local:4780/trust",
    "Check that the certificate has this SHA-256 fingerprint:",
    endpoints.ca_fingerprint,
    "",
    "Then open this link and choose your password:",
    link,
  ]);
  await ui.inspect("invitation-with-trust");
  await ui.complete("Done");
  await ui.click("Revoke invitation");
  await ui.complete("Revoke");

  await ui.open("devices");
  endpoints.url = "https://files.example";
  await page.reload();
  await expect(login).toHaveValue("shoal login https://files.example");
  await expect(page.getByLabel("Trust page")).toBeHidden();
});

test("a console without its peer offers the others until it recovers", async ({
  ui,
  page,
  cluster,
  context,
  expectedErrors,
}) => {
  expectedErrors.push(/net::ERR_/);
  const endpoints = await cluster.api("GET", "endpoints");
  endpoints.url = CLUSTER_URL;
  endpoints.peers.push({ peer_id: "other", name: "other", url: "ftp://other.example" });
  await page.route("**/api/v1/endpoints", (route) => route.fulfill({ json: endpoints }));
  await ui.signIn("devices");
  await expect(page.getByLabel("Console address")).toHaveValue(CLUSTER_URL);

  const offer = page.getByRole("status", { name: "Connection" });
  const links = () => offer.getByRole("link").evaluateAll((all) => all.map(({ href }) => href));
  const origins = [CLUSTER_URL, cluster.nodes[1].http, cluster.nodes[2].http];
  await context.setOffline(true);
  await ui.open("folder", { bucket: "trip" });
  await expect.poll(links).toEqual(origins.map((origin) => `${origin}/#/folder?bucket=trip`));
  await ui.capture("disconnected");
  // The check could otherwise leave after the network returns, and the peer would refuse the secret.
  await page.route("**/api/v1/invitation/check", (route) => route.abort());
  await ui.open("invitation", { secret: "private" });
  await expect.poll(links).toEqual(origins.map((origin) => `${origin}/`));
  await context.setOffline(false);
  await expect(offer).toBeHidden();
});
