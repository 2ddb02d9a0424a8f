// Single sign-on against a mock provider.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { withProvider } from "../support/provider.js";

const test = testWithOwnCluster(1).extend({ provider: ({}, use) => withProvider(use) });

test("an administrator sets up a provider, a new user signs in and another links", async ({
  ui,
  visitor,
  cluster,
  provider,
  expectedErrors,
}) => {
  // Linking replaces the session, possibly while the callback page loads the shares and addresses.
  expectedErrors.push(/status of 403.*oidc\/finish/, /status of 401.*(session|shared|endpoints)/);
  await cluster.api("PATCH", "cluster/options", { url: cluster.url });
  await cluster.api("POST", "groups", { name: "team" });
  await ui.signIn("single-sign-on");
  await expect(ui.page.getByLabel("Redirect URI")).toHaveValue(`${cluster.url}/`);
  await ui.click("Set up");
  await ui.expectAccessible();
  await ui.submit("Save", {
    Name: "Acme",
    "Issuer URL": provider.issuer,
    "Client ID": "shoal",
    "Client secret": "walrus",
    "Quota of new users": "5 GiB",
  });
  await expect(ui.dialog.getByRole("alert")).toContainText("Either enter a required group");
  await ui.complete("Save", { "Required group": "Staff" });
  const settings = await cluster.api("GET", "oidc/provider");
  expect(settings.provider.scopes).toBe("openid profile email groups offline_access");
  await cluster.api("PATCH", "oidc/provider", { scopes: "openid profile email" });
  await ui.click("Map a group");
  await ui.complete("Save", { "Group at the provider": "Staff" });
  await expect(ui.region("Group mapping")).toContainText("Staff");
  await expect(ui.region("Provider")).toContainText(/5(\.0)?\sGiB/);

  const { page } = visitor;
  // The configured scopes release no groups, so the console returns to the provider for them.
  async function allow() {
    await visitor.link("Allow").click();
    await expect(page).toHaveURL(/scope=openid%20profile%20email%20groups&/);
    await visitor.link("Allow").click();
  }
  provider.person = { sub: "1", preferred_username: "ann", groups: ["/Staff"] };
  await visitor.open("files");
  await expect(visitor.button("Sign in with Acme")).toBeVisible();
  await visitor.expectAccessible();
  await visitor.click("Sign in with Acme");
  await visitor.link("Deny").click();
  await expect(page.getByRole("alert")).toContainText("cancelled");
  await visitor.expectAccessible();
  await visitor.link("Go to sign-in").click();
  await visitor.click("Sign in with Acme");
  await allow();
  await expect(page.getByRole("alert")).toContainText("not in the group");
  provider.person.groups = ["Staff"];
  await visitor.link("Go to sign-in").click();
  await visitor.click("Sign in with Acme");
  await allow();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("My files");
  expect(new URL(page.url()).search).toBe("");
  expect((await cluster.api("GET", "users/ann")).groups).toEqual(["team"]);
  await ui.page.reload();
  await expect(ui.region("Last refusal")).toContainText("/Staff");
  await expect(ui.page.getByText("ann: the provider issued no refresh token")).toBeVisible();
  await ui.inspect("single-sign-on");

  await page.request.delete(`${cluster.url}/api/v1/session`, { headers: { "X-Shoal-CSRF": "1" } });
  await page.reload();
  await visitor.click("Sign in with Acme");
  await expect(page).toHaveURL(/prompt=login/);

  await cluster.api("POST", "users", { name: "bob", restricted: true });
  const { token } = await cluster.api("POST", "tokens", { user: "bob" });
  await cluster.api("PUT", "users/bob/password", { password: "correct horse" });
  provider.person = { sub: "2", preferred_username: "robert", groups: ["Staff"] };
  await page.goto("about:blank");
  await page.context().clearCookies();
  await visitor.signIn("account", {}, token);
  await visitor.click("Link account");
  await visitor.submit("Continue", { "Current password": "wrong" });
  await expect(page.getByRole("dialog").getByRole("alert")).toContainText("wrong");
  await visitor.submit("Continue", { "Current password": "correct horse" });
  await allow();
  await expect(visitor.region("Single sign-on")).toContainText(provider.issuer);
  await expect(visitor.button("Set password")).toBeHidden();
  await page.goto("about:blank");

  await ui.click("Edit");
  await ui.dialog.getByLabel("Admit everyone").check();
  await ui.complete("Save", { "Required group": "" });
  await expect(ui.region("Provider")).toContainText("Everyone with an account");

  await ui.open("account", { user: "bob" });
  await ui.click("Unlink");
  await ui.complete("Unlink");
  await expect(ui.button("Set password")).toBeVisible();
  expect((await cluster.api("GET", "users/bob/oidc")).identity).toBeNull();
});
