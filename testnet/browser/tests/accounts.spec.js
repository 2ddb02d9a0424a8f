// Invitations, passwords, sessions and groups.

import { expect, test, testWithOwnCluster } from "../support/fixtures.js";
import { createMember } from "../support/members.js";
import { acceptInvitation, inviteNewUser, readInvitation } from "../support/invitations.js";

const PASSWORD = "correct horse";

async function createUser(cluster, name) {
  await cluster.api("POST", "users", { name, restricted: true });
  await cluster.api("PUT", `users/${name}/password`, { password: PASSWORD });
}

async function enterPassword(ui, user, password) {
  await ui.page.getByLabel("User name").fill(user);
  await ui.page.getByLabel("Password", { exact: true }).fill(password);
  await ui.click("Sign in");
}

test("an invited user chooses a password, and the link works once", async ({
  ui,
  page,
  expectedErrors,
}) => {
  await ui.signIn();
  await ui.link("People").click();
  const { message, link } = await inviteNewUser(ui, "ingrid");
  expect(message.split("\n")).toEqual([
    "You are invited to Shoal. Your user name is ingrid.",
    "",
    "Open this link and choose your password:",
    link,
    expect.stringMatching(/^The link works once, until .*\d{4}.*\. Keep it private\.$/),
  ]);
  await ui.click("Copy message");
  await ui.click("Copy link");
  await expect(ui.dialog.getByText("Copied")).toHaveCount(2);
  await expect(ui.dialog.getByRole("alert")).toContainText("works only on this computer");
  await ui.inspect("invitation-link");
  await ui.complete("Done");
  await expect(ui.row("ingrid")).toContainText("Invited");
  await ui.openMenu("ingrid");
  await ui.inspect("users");

  // The administrator is still signed in, and the invitation replaces that session.
  await page.goto(link);
  await page.getByLabel("New password").fill(PASSWORD);
  await page.getByLabel("Repeat it").fill("something else");
  await ui.click("Set password");
  await expect(page.getByRole("alert")).toContainText("differ");
  await ui.inspect("invitation");
  await page.getByLabel("Repeat it").fill(PASSWORD);
  await ui.click("Set password");
  await expect(page.getByRole("banner")).toContainText("ingrid");
  expect(page.url()).not.toContain("secret");

  await ui.click("Sign out");
  await expect(ui.button("Sign in")).toBeVisible();
  expectedErrors.push(/status of 403.*invitation/, /status of 401.*session/);
  await page.goto(link);
  await expect(page.getByText("This link no longer works")).toBeVisible();
  await ui.link("Go to sign-in").click();
  await enterPassword(ui, "ingrid", "wrong password");
  await expect(page.getByRole("alert")).toContainText("wrong");
  await ui.inspect("sign-in");
  await enterPassword(ui, "ingrid", PASSWORD);
  await expect(page.getByRole("banner")).toContainText("ingrid");
});

test("a failed invitation can be repeated, but a taken name gets none", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 409.*users/, /status of 403.*invitation/);
  await createUser(cluster, "inga");
  await ui.signIn("users");
  await ui.click("Invite");
  await ui.submit("Invite", { Name: "inga" });
  await expect(ui.dialog.getByRole("alert")).toContainText("exists");
  expect((await cluster.api("GET", "users/inga")).invitation_expires).toBeNull();

  const refuse = (route) => route.fulfill({ status: 403, json: { detail: "not this time" } });
  await page.route("**/users/ivar/invitation", refuse, { times: 1 });
  await ui.submit("Invite", { Name: "ivar" });
  await expect(ui.dialog.getByRole("alert")).toContainText("not this time");
  await ui.submit("Invite");
  expect((await readInvitation(ui)).message).toContain("ivar");
});

test("an invitation lasts 7 days, or as long as chosen", async ({ ui, cluster }) => {
  async function invite(name, lifetime, fields) {
    await ui.click("Invite");
    if (lifetime) await ui.dialog.getByLabel("Invitation expires").selectOption(lifetime);
    await ui.submit("Invite", fields);
    await ui.complete("Done");
    const { invitation_expires } = await cluster.api("GET", `users/${name}`);
    return Math.round((Date.parse(invitation_expires) - Date.now()) / 86_400_000);
  }
  await ui.signIn("users");
  expect(await invite("ilse", undefined, { Name: "ilse" })).toBe(7);
  expect(await invite("imre", "In 30 days", { Name: "imre" })).toBe(30);
  await ui.link("imre").click();
  await expect(ui.button("Revoke invitation")).toBeVisible();
  expect(await invite("imre", "In 1 day")).toBe(1);
});

test("an invited administrator starts in My files", async ({ ui, cluster }) => {
  await cluster.api("POST", "users", { name: "deputy", admin: true });
  const { path } = await cluster.api("POST", "users/deputy/invitation", {});
  await acceptInvitation(ui, cluster.url + path, PASSWORD);
  await expect(ui.page.getByRole("banner")).toContainText("Administrator");
});

test("an administrator resets a forgotten password", async ({ ui, visitor, cluster, request }) => {
  await createUser(cluster, "isak");
  async function signInStatus(password) {
    const options = { headers: { "X-Shoal-CSRF": "1" }, data: { user: "isak", password } };
    return (await request.post(`${cluster.url}/api/v1/session`, options)).status();
  }
  await ui.signIn("users");
  await ui.link("isak").click();
  await ui.click("Reset password");
  const link = await ui.dialog.getByLabel("Link", { exact: true }).inputValue();
  await expect(ui.dialog.getByLabel("Message", { exact: true })).toHaveValue(/^You can reset your/);
  await ui.capture("reset-password");
  await ui.complete("Done");
  await expect(ui.button("Revoke reset link")).toBeVisible();
  expect(await signInStatus(PASSWORD)).toBe(200);
  await visitor.page.goto(link);
  await expect(visitor.page.getByRole("heading")).toHaveText("Reset your password");
  await acceptInvitation(visitor, link, "battery staple");
  expect(await signInStatus(PASSWORD)).toBe(401);
});

test("a user changes their password and revokes sessions", async ({
  ui,
  page,
  cluster,
  request,
  expectedErrors,
}) => {
  await createUser(cluster, "jonas");
  const signInElsewhere = (password) =>
    request.post(`${cluster.url}/api/v1/session`, {
      headers: { "X-Shoal-CSRF": "1", "User-Agent": "Mozilla/5.0 (iPhone) Safari/1" },
      data: { user: "jonas", password },
    });
  await signInElsewhere(PASSWORD);
  await ui.open("account");
  await enterPassword(ui, "jonas", PASSWORD);
  await expect(ui.row("This browser")).toContainText("Password");
  await ui.inspect("account");
  await ui.click("Revoke", ui.row("Safari on iPhone"));
  await ui.complete("Revoke");
  await expect(ui.row("Safari on iPhone")).toBeHidden();
  expect((await request.get(`${cluster.url}/api/v1/buckets`)).status()).toBe(401);

  expectedErrors.push(/status of 403.*password/);
  const fields = { "New password": "battery staple", "Repeat it": "battery staple" };
  await ui.click("Change password");
  await ui.submit("Save", { "Current password": "not the one", ...fields });
  await expect(ui.dialog).toContainText("The current password is missing or wrong");
  await ui.inspect("password");
  await ui.complete("Save", { "Current password": PASSWORD });
  await expect(page.getByText("Password saved")).toBeVisible();
  await page.reload();
  await expect(ui.row("This browser")).toBeVisible();
  expect((await signInElsewhere("battery staple")).status()).toBe(200);

  await ui.click("Revoke all");
  await ui.complete("Revoke all");
  await expect(ui.button("Sign in")).toBeVisible();
});

test("a revocation signs the user out in plain words", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 40[13]/);
  await createUser(cluster, "jorun");
  const revoke = () => cluster.api("DELETE", "sessions?user=jorun");
  // The peer answers 403 instead of 401 if it learns of the revocation while it handles a change.
  for (const status of [401, 403]) {
    await ui.open("tokens");
    await enterPassword(ui, "jorun", PASSWORD);
    await ui.click("New token");
    await page.route(
      (url) => url.pathname === "/api/v1/tokens",
      async (route) => {
        await revoke();
        await (status === 401 ? route.continue() : route.fulfill({ status, json: {} }));
      },
      { times: 1 },
    );
    await ui.submit("Create", { Label: "late" });
    await expect(page.getByRole("main").getByRole("alert")).toHaveText(
      "Your session has ended. Sign in again to continue.",
    );
    await expect(page.locator("body")).not.toContainText(/revoked|Bearer/);
  }
});

test("revoking a login first lists what was made with it", async ({ ui, cluster, request }) => {
  await createUser(cluster, "jutta");
  const data = { user: "jutta", password: PASSWORD, label: "Lost laptop" };
  const options = { headers: { "X-Shoal-CSRF": "1" }, data };
  const { token } = await (await request.post(`${cluster.url}/api/v1/login`, options)).json();
  const laptop = Object.assign(Object.create(cluster), { token });
  await laptop.api("POST", "s3-keys", { label: "Laptop backup" });
  await ui.open("devices");
  await enterPassword(ui, "jutta", PASSWORD);
  await ui.click("Revoke", ui.row("Lost laptop"));
  await expect(ui.dialog.getByRole("list", { name: /end too/ })).toHaveText(
    "Laptop backup, of jutta",
  );
  await ui.inspect("revoke-login");
  await ui.complete("Revoke");
  const { tokens } = await cluster.api("GET", "tokens?limit=1000");
  expect(tokens.filter(({ user }) => user === "jutta")).toEqual([]);
});

test("the next user of a tab finds nothing of the last", async ({
  ui,
  page,
  cluster,
  context,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 401/);
  const [bo, cy] = [await createMember(cluster, "bo"), await createMember(cluster, "cy")];
  await bo.put(bo.home, "Diary/secret.txt", "old");
  await ui.signIn("folder", { bucket: bo.home, prefix: "Diary/" }, bo.token);
  await ui.upload("secret.txt", "new");
  await expect(ui.uploads).toContainText("would be overwritten");
  await cluster.api("DELETE", "sessions?user=bo");
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await ui.enterToken(cy.token);
  await expect(page.getByText("This folder is empty")).toBeVisible();
  await expect(page.getByRole("banner")).toContainText("cy");
  expect(page.url() + (await page.content())).not.toMatch(/secret\.txt|Diary/);

  const otherTab = await context.newPage();
  await otherTab.goto(cluster.url);
  await ui.click("Sign out", otherTab);
  await expect(ui.button("Sign in")).toBeVisible();
});

test("one grant serves a group", async ({ ui, page, cluster }) => {
  await createUser(cluster, "karin");
  await cluster.put("recipes", "bread.txt", "flour");
  await ui.signIn("groups");
  await ui.click("New group");
  await ui.complete("Create", { Name: "household" });
  await expect(ui.link("household")).toBeVisible();
  await ui.inspect("groups");
  await ui.link("household").click();
  await ui.click("Add member");
  await ui.complete("Add", { User: "karin" });
  await expect(ui.link("karin")).toBeVisible();
  await ui.inspect("group");
  await ui.click("Grants");
  await ui.click("New grant");
  await ui.complete("Save", { Bucket: "recipes" });
  await ui.open("grants", { user: "karin" });
  await expect(ui.row("recipes")).toContainText("through @household");
  await ui.inspect("grants");

  await ui.click("Sign out");
  await expect(ui.button("Sign in")).toBeVisible();
  await ui.open("folder", { bucket: "recipes" });
  await enterPassword(ui, "karin", PASSWORD);
  await expect(ui.link("bread.txt")).toBeVisible();
  await expect(page.getByText("Read-only")).toBeVisible();
  await ui.link("Shared").click();
  await expect(ui.row("recipes")).toContainText(
    /Whole bucket, by a grant to the group household.*admin.*Can view/s,
  );
  await expect(ui.row("recipes").getByRole("button")).toHaveCount(0);
  await ui.inspect("shared-grant");
  await ui.link("recipes").click();
  await expect(ui.link("bread.txt")).toBeVisible();
  await ui.link("Settings").click();
  await expect(ui.tool("Account")).toBeVisible();
  await expect(ui.tool("Groups")).toBeHidden();
});

test("a group's page and its deletion list what it can open", async ({ ui, cluster }) => {
  const conductor = await createMember(cluster, "conductor");
  await conductor.put(conductor.home, "Scores/a.txt", "la");
  await cluster.api("POST", "groups", { name: "band" });
  await cluster.api("PUT", "buckets/rehearsals");
  await cluster.api("PUT", "grants/rehearsals/@band", { access: "read" });
  const share = { bucket: conductor.home, key: "Scores/", group: "band", access: "write" };
  await conductor.api("POST", "file-grants", share);
  const access = [
    "Can view all of rehearsals",
    "Can edit home-conductor/Scores/, shared by conductor",
  ];
  await ui.signIn("group", { name: "band" });
  await expect(ui.region("Shares and grants").getByRole("cell")).toHaveText(access);
  await ui.screenshot("group-shares");
  await ui.open("groups");
  await ui.click("Delete band");
  await expect(ui.dialog.getByRole("listitem")).toHaveText(access);
  await ui.screenshot("delete-group");
  await ui.complete("Delete");
  await expect(ui.link("band")).toBeHidden();
});

testWithOwnCluster(3)(
  "a session survives the peer that issued it",
  async ({ ui, page, cluster }) => {
    await createUser(cluster, "lena");
    await ui.open("account");
    await enterPassword(ui, "lena", PASSWORD);
    await expect(ui.row("This browser")).toBeVisible();
    await page.goto("about:blank");
    await cluster.kill("a0");
    await page.goto(`${cluster.nodes[1].http}/#/account`);
    await expect(ui.row("This browser")).toBeVisible();
    await cluster.restart("a0");
    await ui.open("account");
    await expect(ui.row("This browser")).toBeVisible();
  },
);
