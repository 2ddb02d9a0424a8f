// Restricted users, grants, token expiry, the audit log and cluster settings.

import { expect, test } from "../support/fixtures.js";
import { inviteNewUser } from "../support/invitations.js";

test("an administrator restricts a user, grants access and reads the audit log", async ({
  ui,
  page,
  cluster,
}) => {
  await cluster.put("contracts", "a.txt", "a");
  await ui.signIn("users");
  await inviteNewUser(ui, "contractor");
  await ui.complete("Done");
  const row = ui.row("contractor");
  await expect(row).toContainText("Restricted");
  await ui.act("Unrestrict", "contractor");
  await ui.complete("Unrestrict");
  await expect(row).toContainText("Unrestricted");
  await ui.act("Restrict", "contractor");
  await ui.complete("Restrict");

  await ui.act("New token", "contractor");
  await ui.dialog.getByLabel("Expires").selectOption("In 30 days");
  await ui.submit("Create", { Label: "temporary" });
  await expect(page.getByLabel("Token", { exact: true })).toBeVisible();
  await ui.complete("Done");
  const { tokens } = await cluster.api("GET", "tokens");
  const { created, expires } = tokens.find(({ label }) => label === "temporary");
  expect(Date.parse(expires) - Date.parse(created)).toBe(30 * 86_400_000);

  await ui.act("Grants", "contractor");
  await ui.click("New grant");
  await ui.complete("Save", { Bucket: "contracts" });
  await ui.goTo("Buckets");
  await ui.click("Access to contracts");
  await ui.click("Change", row);
  await ui.dialog.getByLabel("Access").selectOption("Read and write");
  await ui.complete("Save");
  await expect(row).toContainText("Read and write");
  await ui.expectAccessible();
  await ui.screenshot("grants");
  await ui.click("Revoke", row);
  await ui.complete("Revoke");
  await expect(page.getByText("No grants")).toBeVisible();

  await cluster.api("POST", "tokens", { user: "contractor", label: "lapsed", expires_in_ms: 1 });
  await ui.goTo("Tokens");
  await expect(ui.row("lapsed")).toContainText("Expired");

  await ui.goTo("Audit");
  await expect(row).toContainText([
    "valid for 1ms",
    "revoke the access",
    "write access",
    "read access",
    "valid for 30d",
    "contractor restricted",
    "contractor unrestricted",
    "invit",
    "create restricted user",
  ]);
  await ui.expectAccessible();
  await ui.screenshot("audit");
  await page.setViewportSize({ width: 390, height: 900 });
  await ui.expectNoOverflow();
});

test("an administrator sets and removes a user's quota", async ({ ui, page, cluster }) => {
  await cluster.api("POST", "users", { name: "tenant", restricted: true });
  const quota = () => cluster.api("GET", "users/tenant/quota");
  await ui.signIn("users");
  await ui.link("tenant").click();
  await expect(ui.link("People")).toHaveAttribute("aria-current", "page");
  const storage = ui.region("Storage");
  const [size, buckets] = [storage.getByLabel("Quota"), storage.getByLabel("Bucket limit")];
  async function save(text) {
    await size.fill(text);
    await ui.click("Save");
  }
  await save("1.5");
  await expect(page.getByText("Enter a size with its unit")).toBeVisible();
  await buckets.fill("0");
  for (const [typed, shown, quota_bytes] of [
    ["1.5gib", "1.5 GiB", 1.5 * 2 ** 30],
    ["1234567 B", "1234567 B", 1_234_567],
    ["50G", "50 GiB", 50 * 2 ** 30],
    ["0.7K", "716 B", 716],
    ["4.1MB", "4.1 MB", 4_100_000],
    ["2000000", "2 MB", 2_000_000],
    ["10 MB", "10 MB", 10_000_000],
  ]) {
    await save(typed);
    await expect(storage).toContainText(`0 B of ${shown} used`);
    expect(await quota()).toMatchObject({ quota_bytes, quota_buckets: 0 });
  }

  await page.reload();
  await expect(size).toHaveValue("10 MB");
  await expect(buckets).toHaveValue("0");
  await ui.inspect("quota");
  await buckets.fill("");
  await save("");
  await expect(storage).toContainText("0 B used");
  expect(await quota()).toMatchObject({ quota_bytes: null, quota_buckets: null });
});

test("a restricted user works in granted buckets and sees no others", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  for (const bucket of ["payroll", "handbook", "workspace"]) {
    await cluster.put(bucket, "narwhal.txt", `text in ${bucket}`);
  }
  await cluster.api("POST", "users", { name: "intern", restricted: true });
  await cluster.api("PUT", "grants/handbook/intern", { access: "read" });
  await cluster.api("PUT", "grants/workspace/intern", { access: "write" });
  const { token } = await cluster.api("POST", "tokens", { user: "intern" });
  await expect.poll(() => cluster.hitCount("narwhal")).toBe(3);

  await ui.signIn("files", {}, token);
  await expect(page.locator(".card.bucket")).toContainText([/handbook[^]*Read-only/, "workspace"]);
  await expect(page.locator(".card.bucket")).toHaveCount(2);
  await ui.link("Settings").click();
  await expect(ui.tool("Tokens")).toBeVisible();
  await expect(ui.tool("Audit")).toBeHidden();
  await ui.open("search", { q: "narwhal" });
  await expect(page.getByText("2 results")).toBeVisible();
  await expect(page.locator("body")).not.toContainText("payroll");
  await ui.open("object", { bucket: "handbook", key: "narwhal.txt" });
  await expect(page.getByText("text in handbook")).toBeVisible();

  await ui.open("folder", { bucket: "workspace" });
  await ui.upload("draft.txt", "mine");
  await expect(ui.link("draft.txt")).toBeVisible();
  expect(await cluster.text("workspace", "draft.txt")).toBe("mine");
  await ui.goTo("Buckets");
  await expect(ui.row("workspace")).toBeVisible();
  await expect(ui.row("workspace").getByRole("button")).toHaveCount(0);

  expectedErrors.push(/status of 404.*payroll/);
  await ui.open("folder", { bucket: "payroll" });
  await expect(page.getByRole("alert")).toContainText("does not exist");
});

test("the cluster page shows settings and resumes garbage collection", async ({ ui, cluster }) => {
  const { feature_level, members } = await cluster.api("PUT", "cluster/gc", { paused: true });
  await ui.signIn("cluster", { details: true });
  const settings = ui.region("Settings");
  await expect(settings).toContainText(new RegExp(`Feature level\\s*${feature_level}`));
  await expect(settings).toContainText("Paused");
  await expect(ui.region("Versions").getByRole("row")).toHaveCount(members.length + 1);
  await expect(ui.button("Upgrade")).toBeHidden();
  await ui.click("Resume collection");
  await ui.complete("Resume");
  await expect(settings).toContainText("Running");
  expect(await cluster.api("GET", "cluster/settings")).toMatchObject({ gc_paused: false });
});
