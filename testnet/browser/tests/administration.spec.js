// Sessions, users, tokens, buckets and quotas.

import { expect, test } from "../support/fixtures.js";
import { inviteNewUser } from "../support/invitations.js";

test("the session is hidden from scripts and needs the CSRF header", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 401.*session/, /status of 403.*forged/);
  await ui.open("files");
  await ui.enterToken("wrong");
  await expect(page.getByRole("alert")).toContainText("not valid");
  await ui.enterToken(cluster.token);
  await ui.click("Use dark theme");
  await page.reload();
  await expect(ui.button("Use light theme")).toBeVisible();

  const stored = await page.context().storageState();
  expect(stored.cookies).toMatchObject([{ httpOnly: true, sameSite: "Strict" }]);
  expect(JSON.stringify(stored)).not.toContain(cluster.token);
  const status = await page.evaluate(
    async () => (await fetch("/api/v1/buckets/forged", { method: "PUT" })).status,
  );
  expect(status).toBe(403);
});

test("an administrator manages users, tokens and buckets", async ({ ui, page, cluster }) => {
  await ui.signIn("users");
  await inviteNewUser(ui, "builder");
  await ui.complete("Done");
  await ui.act("New token", "builder");
  await ui.submit("Create", { Label: "pipeline" });
  const headers = {
    Authorization: `Bearer ${await page.getByLabel("Token", { exact: true }).inputValue()}`,
  };
  const whoami = async () => (await fetch(`${cluster.url}/api/v1/whoami`, { headers })).json();
  await ui.click("Copy");
  await expect(ui.dialog).toContainText("Copied");
  await ui.complete("Done");
  expect(await whoami()).toMatchObject({ name: "builder", role: "user" });

  await ui.goTo("Buckets");
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route("**/api/v1/classes", (route) => released.then(() => route.continue()));
  await ui.click("New bucket");
  // The text about the class would move the button when it arrives.
  await expect(ui.dialog).toContainText("Deleted files are kept");
  await expect(ui.button("Create")).toBeHidden();
  release();
  await expect(ui.dialog).toContainText("tolerate the loss");
  await ui.complete("Create", { Name: "artifacts" });
  await ui.click("Edit artifacts");
  await ui.submit("Save", { Owner: "builder", "Size quota": "1.5 GiB", "File quota": "0" });
  await expect(ui.dialog).toContainText("greater than zero");
  await ui.complete("Save", { "File quota": "7" });
  await expect(ui.row("artifacts")).toContainText("0 B of 1.5 GiB");
  await ui.click("Edit artifacts");
  await ui.complete("Save", { "File quota": "", "Versions to keep": "3" });
  expect(await cluster.api("GET", "buckets/artifacts")).toMatchObject({
    owner: "builder",
    quota_bytes: 1.5 * 2 ** 30,
    quota_objects: null,
    keep_versions: 3,
  });
  await ui.click("Edit artifacts");
  await ui.complete("Save", { "Size quota": "" });
  expect((await cluster.api("GET", "buckets/artifacts")).quota_bytes).toBeNull();
  await ui.click("Delete artifacts");
  await ui.complete("Delete");
  await expect(ui.row("artifacts")).toBeHidden();

  await ui.goTo("Tokens");
  await ui.click("Revoke", ui.row("pipeline"));
  await ui.complete("Revoke");
  expect(await whoami()).toMatchObject({ status: 401 });
  await ui.link("People").click();
  await ui.act("Delete", "builder");
  await ui.complete("Delete");
  await expect(ui.row("builder")).toBeHidden();
});

test("a user sees only the controls they may use", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  await cluster.api("POST", "users", { name: "analyst", restricted: false });
  const { token, id } = await cluster.api("POST", "tokens", { user: "analyst" });
  await cluster.api("PUT", "buckets/reference", { private: false });
  await cluster.put("reference", "guide.txt", "read me");
  await cluster.put("analysis", "runs/seed.txt", "by the administrator");
  await cluster.api("PATCH", "buckets/analysis", { owner: "analyst", quota_objects: 1 });
  const buttons = page.getByRole("main").getByRole("button");

  await ui.signIn("cluster", {}, token);
  await expect(ui.health).toBeVisible();
  await ui.click("Show details");
  await expect(buttons).toHaveText(["Hide details"]);
  await expect(ui.link("People")).toBeHidden();
  await ui.open("folder", { bucket: "reference" });
  await expect(page.getByText("Read-only")).toBeVisible();
  await expect(await ui.openMenu("guide.txt")).toHaveText([
    "Download",
    "Share",
    "Copy",
    "Version history",
  ]);
  await page.keyboard.press("Escape");
  await expect(await ui.openMenu()).toHaveText([
    "Download as ZIP",
    "Activity",
    "Deleted files",
    "Bucket settings",
  ]);
  await ui.inspect("read-only");
  await expect(buttons.and(page.getByRole("button", { name: /Upload|Delete|Rename/ }))).toHaveCount(
    0,
  );

  expectedErrors.push(/Failed to load.*result\.txt/);
  await ui.open("folder", { bucket: "analysis", prefix: "runs/" });
  await ui.upload("result.txt", "42");
  await expect(ui.uploads).toContainText("1 upload failed");
  await cluster.api("PATCH", "buckets/analysis", { quota_objects: 2 });
  await ui.click("Retry all");
  await expect(ui.link("result.txt")).toBeVisible();

  // The owner filter also limits what deleting a folder removes.
  await page.getByLabel("Owner").fill("analyst");
  await expect(ui.link("seed.txt")).toBeHidden();
  await ui.link("analysis").click();
  await ui.act("Delete", "runs/");
  await ui.complete("Delete");
  await expect(page.getByText("No matching files")).toBeVisible();
  expect(await cluster.keys("analysis")).toEqual(["runs/seed.txt"]);

  expectedErrors.push(/status of 401/);
  await cluster.api("DELETE", `tokens/${id}`);
  await ui.open("tokens");
  await expect(page.getByRole("alert")).toContainText("Your session has ended");
});

test("a bucket is called private only while unrestricted users cannot read it", async ({
  ui,
  cluster,
}) => {
  await cluster.put("a-noticeboard", "note", "x");
  await ui.signIn("buckets");
  await expect(ui.row("a-noticeboard")).toContainText("Private");
  await ui.click("Edit a-noticeboard");
  await ui.dialog.getByLabel("Let unrestricted users read it").check();
  await ui.complete("Save");
  await expect(ui.row("a-noticeboard")).toContainText("Unrestricted users");
  expect((await cluster.api("GET", "buckets/a-noticeboard")).private).toBeUndefined();
  await ui.open("bucket", { name: "a-noticeboard" });
  await expect(ui.region("Visibility")).toContainText("Unrestricted users can read it");
  await ui.open("object", { bucket: "a-noticeboard", key: "note" });
  await expect(ui.region("Sharing")).toContainText("every unrestricted user can read it");
});

test("a bucket is published and unpublished as a whole", async ({ ui, page, cluster }) => {
  await cluster.api("PUT", "buckets/gallery");
  const headers = { Authorization: `Bearer ${cluster.token}` };
  await fetch(`${cluster.url}/api/v1/objects/gallery/note`, { method: "PUT", headers, body: "x" });
  await cluster.put("gallery", "single", "y", { publish: true });
  const linkStatus = async () => (await fetch(`${cluster.url}/public/gallery/note`)).status;
  await ui.signIn("buckets");
  await ui.click("Publish gallery");
  await ui.complete("Publish");
  await expect(ui.row("gallery")).toContainText("Public");
  expect(await linkStatus()).toBe(200);

  await ui.link("gallery").click();
  await expect(page.getByText("Public bucket")).toBeVisible();
  await ui.link("note").click();
  await expect(page.getByText("like every file in this bucket")).toBeVisible();

  await ui.goTo("Buckets");
  await ui.click("Unpublish gallery");
  await ui.complete("Unpublish");
  await expect(ui.row("gallery")).toContainText("Private");
  expect(await linkStatus()).toBe(404);
  expect((await fetch(`${cluster.url}/public/gallery/single`)).status).toBe(404);
});
