// A bucket's settings, and what policies and customer keys change elsewhere in the console.

import { createHash } from "node:crypto";
import { expect, test, testWithOwnCluster } from "../support/fixtures.js";
import { s3Client } from "../support/s3.js";

/** Creates a bucket and opens its page. Returns a reader of its settings. */
async function openBucket(ui, name) {
  await ui.cluster.api("PUT", `buckets/${name}`);
  await ui.signIn("bucket", { name });
  return (setting) => ui.cluster.api("GET", `buckets/${name}/${setting}`);
}

test("versioning and object lock warn before they are irreversible", async ({ ui }) => {
  const stored = await openBucket(ui, "deeds");
  const card = ui.region("Versions");
  await ui.click("Enable versioning");
  await expect(ui.dialog).toContainText("cannot return to the native mode");
  await ui.complete("Enable");
  await ui.click("Suspend");
  await ui.complete("Suspend");
  await expect(card).toContainText("S3 versioning suspended");
  await ui.click("Enable versioning");
  await ui.complete("Enable");

  await ui.click("Object lock");
  await expect(ui.dialog).toContainText("cannot be turned off");
  await ui.dialog.getByLabel("Default retention").selectOption("COMPLIANCE");
  await ui.submit("Enable");
  await expect(ui.dialog).toContainText("needs a period");
  await ui.inspect("object-lock");
  await ui.submit("Enable", { Period: "3" });
  await expect(ui.dialog).toContainText(/not even an administrator.* 3 days/);
  await ui.submit("Cancel");
  await expect(ui.dialog).toContainText("Nothing was changed");
  expect(await stored("object-lock")).toBeNull();
  await ui.dialog.getByLabel("Default retention").selectOption("GOVERNANCE");
  await ui.complete("Enable");
  await expect(card).toContainText("retained for 3 days in governance mode");
  await expect(ui.button("Suspend")).toBeHidden();
});

test("rules are added and removed one at a time", async ({ ui, cluster, expectedErrors }) => {
  const stored = await openBucket(ui, "exports");
  const [lifecycle, cors] = [ui.region("Lifecycle rules"), ui.region("CORS rules")];
  await ui.click("Add rule", lifecycle);
  await ui.complete("Add", { Name: "parts", "Days until unfinished uploads are aborted": "7" });
  await expect(ui.row("parts")).toBeVisible();
  await ui.click("Add rule", lifecycle);
  await ui.submit("Add", { Name: "all", "Days until files are deleted": "30" });
  await expect(ui.dialog).toContainText(/every file in the bucket.*30 days/s);
  await ui.complete("Expire files");
  await ui.click("Remove rule parts");
  await ui.complete("Remove");
  expect((await stored("lifecycle")).Rules).toEqual([
    { ID: "all", Status: "Enabled", Filter: { Prefix: "" }, Expiration: { Days: 30 } },
  ]);

  await ui.click("Add rule", cors);
  await ui.complete("Add", { Origin: "https://app.example/" });
  await expect(ui.row("https://app.example")).toContainText("GET, HEAD");
  await ui.click("Edit JSON", cors);
  expectedErrors.push(/status of 400.*exports\/cors/);
  await ui.submit("Save", { "JSON document": '{"CORSRule": []}' });
  await expect(ui.dialog.getByRole("alert")).toContainText("unknown field `CORSRule`");

  const theirs = { CORSRules: [{ AllowedOrigins: ["*"], AllowedMethods: ["GET"] }] };
  await cluster.api("PUT", "buckets/exports/cors", theirs);
  const mine = JSON.stringify(theirs).replace("GET", "PUT");
  await ui.submit("Save", { "JSON document": mine });
  await expect(ui.dialog.getByRole("alert")).toContainText("changed since it was loaded");
  await ui.complete("Cancel");
  expect(await stored("cors")).toEqual(theirs);
  await ui.click("Remove the rule for *");
  await ui.complete("Remove");
  expect(await stored("cors")).toBeNull();
});

test("a policy is checked, and confirmed if it is public", async ({
  ui,
  cluster,
  expectedErrors,
}) => {
  const stored = await openBucket(ui, "newsroom");
  const s3 = await s3Client(cluster);
  await cluster.put("newsroom", "press/a.txt", "a");
  await cluster.put("newsroom", "pressing.txt", "b");
  const [policy, block] = [ui.region("Policy"), ui.region("Public access block")];
  const editor = ui.page.getByLabel("JSON document");
  await ui.click("Edit", policy);
  await ui.submit("User reads", { Folder: "press", User: "nobody" });
  await ui.submit("Anyone downloads");
  expectedErrors.push(/status of 400.*newsroom\/policy/);
  await ui.submit("Save");
  await expect(ui.dialog.getByRole("alert")).toContainText("user nobody does not exist");
  await ui.inspect("policy-editor");
  await editor.fill((await editor.inputValue()).replaceAll("nobody", "admin"));
  await ui.submit("Save");
  await expect(ui.dialog).toContainText("anyone who can reach the cluster");
  expect(await stored("policy")).toBeNull();
  await ui.complete("Make public");
  await expect(ui.row("Everyone")).toContainText("newsroom/press/*");
  await expect(ui.region("Visibility")).toContainText("S3 access");
  expect((await stored("policy")).Statement.at(-1).Action).toEqual(["s3:GetObject"]);
  expect(await s3.anonymousStatus("newsroom/press/a.txt")).toBe(200);
  expect(await s3.anonymousStatus("newsroom/pressing.txt")).toBe(403);

  const guard = ui.page.getByLabel("Ignore the policy's public statements");
  await ui.click("Edit", block);
  await guard.check();
  await ui.inspect("block");
  await ui.complete("Save");
  await expect(block).toContainText("Ignore the policy's");
  expect(await s3.anonymousStatus("newsroom/press/a.txt")).toBe(403);
  await ui.click("Edit", block);
  await guard.uncheck();
  await ui.submit("Save");
  await expect(ui.dialog).toContainText("Files may become public");
  await ui.complete("Lift");

  await ui.open("folder", { bucket: "newsroom", prefix: "press/" });
  await expect(ui.row("a.txt")).toContainText("Public by policy");
  await ui.link("a.txt").click();
  await ui.link("the bucket's policy").click();
  await ui.click("Remove", policy);
  await ui.complete("Remove");
  expect(await s3.anonymousStatus("newsroom/press/a.txt")).toBe(403);
});

test("the preset against deletes also covers versions", async ({ ui }) => {
  const stored = await openBucket(ui, "undeletable");
  await ui.click("Edit", ui.region("Policy"));
  await ui.submit("Nobody deletes");
  await ui.complete("Save");
  expect((await stored("policy")).Statement).toMatchObject([
    { Effect: "Deny", Action: ["s3:DeleteObject", "s3:DeleteObjectVersion"] },
  ]);
});

test("a user works in the one folder that a policy allows", async ({
  ui,
  cluster,
  expectedErrors,
}) => {
  await cluster.api("POST", "users", { name: "ines", restricted: true });
  const { token } = await cluster.api("POST", "tokens", { user: "ines" });
  await openBucket(ui, "homes");
  await cluster.put("homes", "home/other/secret.txt", "secret");
  await ui.click("Edit", ui.region("Policy"));
  await ui.submit("User reads and writes", { Folder: "home/ines/", User: "ines" });
  await ui.complete("Save");
  await expect(ui.region("Policy")).toContainText("ines");
  await ui.click("Sign out");
  await expect(ui.button("Sign in")).toBeVisible();

  expectedErrors.push(/status of 403.*objects\/homes\?.*prefix=home(%2Fines)?&metadata=true\)/);
  await ui.signIn("files", {}, token);
  await ui.page.getByRole("link", { name: "homes" }).click();
  await ui.link("home").click();
  await expect(ui.link("ines")).toBeVisible();
  await expect(ui.link("other")).toBeHidden();
  await ui.link("ines").click();
  await expect(ui.page.getByText("This folder is empty")).toBeVisible();
  await ui.upload("mine.txt", "my notes");
  await ui.link("mine.txt").click();
  await expect(ui.region("Preview")).toContainText("my notes");
  await expect(ui.region("Versions")).toBeVisible();
  await ui.act("Delete");
  await ui.complete("Delete");
  await ui.act("Deleted files");
  await ui.click("Restore mine.txt");
  await expect(ui.page.getByText("This folder has no deleted files")).toBeVisible();

  // Without rights to versions, the user still works with the current one.
  const policy = await cluster.api("GET", "buckets/homes/policy");
  for (const statement of policy.Statement) {
    statement.Action = statement.Action.filter((action) => !action.includes("Version"));
  }
  await cluster.api("PUT", "buckets/homes/policy", policy);
  expectedErrors.push(/status of 403.*versions\/homes/);
  await ui.click("Browse files");
  await ui.link("mine.txt").click();
  await expect(ui.region("Preview")).toContainText("my notes");
  await expect(ui.region("Versions")).toBeHidden();
  expect((await ui.download(() => ui.click("Download"))).bytes.toString()).toBe("my notes");
  await ui.act("Delete");
  await ui.complete("Delete");
  expect(await cluster.keys("homes")).toEqual(["home/ines/", "home/other/secret.txt"]);
  await ui.open("bucket", { name: "homes" });
  await expect(ui.region("Lifecycle rules")).toContainText("No rules that you may see");
  await expect(ui.region("Policy")).toBeHidden();
});

const own = testWithOwnCluster(1, [
  "--trusted-proxy=127.0.0.1",
  "--website=127.0.0.1:0",
  "--website-domain=sites.example",
]);

own("a website keeps its redirects when its pages change", async ({ ui, cluster }) => {
  const stored = await openBucket(ui, "blog");
  const card = ui.region("Website");
  await ui.click("Enable", card);
  await expect(ui.dialog).toContainText("Private files stay private");
  await ui.complete("Save");
  const { port } = (await cluster.api("GET", "listeners")).website;
  await expect(card).toContainText(`http://blog.sites.example:${port}/`);
  const site = {
    IndexDocument: { Suffix: "home.html" },
    RoutingRules: [{ Redirect: { ReplaceKeyWith: "x" } }],
  };
  await ui.click("Edit JSON", card);
  await ui.complete("Save", { "JSON document": JSON.stringify(site) });
  await expect(card).toContainText("1 rule");
  await ui.click("Pages", card);
  await ui.complete("Save", { "Error page": "404.html" });
  expect(await stored("website")).toEqual({ ...site, ErrorDocument: { Key: "404.html" } });

  const Statement = [
    { Effect: "Allow", Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::blog/*" },
    {
      Effect: "Deny",
      NotPrincipal: { AWS: ["admin"] },
      Action: ["s3:PutObject", "s3:DeleteObject"],
      Resource: "arn:aws:s3:::blog/archive/*",
      Condition: { Bool: { "aws:SecureTransport": "false" } },
    },
  ];
  const rule = { ID: "drafts", Status: "Enabled", Prefix: "drafts/", Expiration: { Days: 30 } };
  for (const [setting, document] of Object.entries({
    policy: { Statement },
    versioning: { Status: "Enabled" },
    lifecycle: { Rules: [rule] },
    cors: { CORSRules: [{ AllowedOrigins: ["https://app.example"], AllowedMethods: ["GET"] }] },
  })) {
    await cluster.api("PUT", `buckets/blog/${setting}`, document);
  }
  await ui.page.reload();
  await expect(ui.row("Deny")).toContainText("All except admin");
  await ui.inspect("settings");
  await ui.click("Remove", card);
  await ui.complete("Remove");
  expect(await stored("website")).toBeNull();
});

own("a file with a customer key has no preview and no download", async ({ ui, page, cluster }) => {
  const s3 = await s3Client(cluster);
  const key = Buffer.alloc(32, 7);
  await s3.put("vault");
  await s3.put("vault/sealed.txt", "secret", {
    "x-forwarded-proto": "https",
    "x-amz-server-side-encryption-customer-algorithm": "AES256",
    "x-amz-server-side-encryption-customer-key": key.toString("base64"),
    "x-amz-server-side-encryption-customer-key-md5": createHash("md5").update(key).digest("base64"),
  });
  const downloads = page.getByRole("button", { name: /Download|Publish/ });
  await ui.signIn("folder", { bucket: "vault" });
  await expect(ui.row("sealed.txt")).toContainText("Customer key");
  await expect(downloads).toHaveCount(0);
  const actions = ["Copy", "Move", "Rename", "Delete"];
  await expect(await ui.openMenu("sealed.txt")).toHaveText(actions);
  await page.keyboard.press("Escape");
  await ui.link("sealed.txt").click();
  await expect(ui.region("Preview")).toContainText("encrypted with a customer key");
  await expect(downloads).toHaveCount(0);
  await ui.inspect("customer-key");
  await expect(await ui.openMenu()).toHaveText(actions);
});
