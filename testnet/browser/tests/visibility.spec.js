// What the console says about public access, bucket modes, object lock and lifecycle rules.

import { expect, test } from "../support/fixtures.js";
import { s3Client } from "../support/s3.js";

const PUBLIC_READ = { "x-amz-acl": "public-read" };
const OBJECT_LOCK = { "x-amz-bucket-object-lock-enabled": "true" };

test("public-read is shown and revoked, on a file and on a bucket", async ({ ui, cluster }) => {
  const s3 = await s3Client(cluster);
  await s3.put("leaflets", "", PUBLIC_READ);
  await s3.put("leaflets/map.txt", "a map", PUBLIC_READ);
  await ui.signIn("places");
  await expect(ui.page.getByRole("link", { name: "leaflets" })).toContainText("Public listing");
  await ui.open("folder", { bucket: "leaflets" });
  await expect(ui.row("map.txt")).toContainText("Public (S3)");
  await ui.link("map.txt").click();
  await expect(ui.region("Sharing")).toContainText("Public over S3");
  await expect(ui.region("Sharing")).toContainText("Anyone can see its name");
  await ui.capture("public-read-file");
  expect(await s3.anonymousStatus("leaflets/map.txt")).toBe(200);
  await ui.click("Unpublish");
  await ui.complete("Unpublish");
  await expect(ui.region("Sharing")).toContainText("Private.");
  expect(await s3.anonymousStatus("leaflets/map.txt")).toBe(403);

  await ui.goTo("Buckets");
  await expect(ui.row("leaflets")).toContainText("Public listing");
  expect(await s3.anonymousStatus("leaflets")).toBe(200);
  await ui.click("Unpublish leaflets");
  await ui.complete("Unpublish");
  await expect(ui.row("leaflets")).toContainText("Private");
  expect(await s3.anonymousStatus("leaflets")).toBe(403);
});

test("a deleted file's public versions are shown and revoked", async ({ ui, page, cluster }) => {
  const s3 = await s3Client(cluster);
  await s3.put("editions", "", OBJECT_LOCK);
  const id = (await s3.put("editions/a", "first", PUBLIC_READ)).get("x-amz-version-id");
  await ui.signIn("folder", { bucket: "editions" });
  await ui.act("Delete", "a");
  await expect(ui.dialog).toContainText("All versions stay");
  await ui.complete("Delete");
  await ui.open("object", { bucket: "editions", key: "a" });
  await expect(page.getByRole("alert")).toContainText("until they are deleted");
  await expect(ui.region("Versions")).toContainText("Public (S3)");
  await ui.capture("deleted-file");
  expect(await s3.anonymousStatus(`editions/a?versionId=${id}`)).toBe(200);
  await ui.click("Unpublish");
  await ui.complete("Unpublish");
  await expect(ui.region("Sharing")).toBeHidden();
  expect(await s3.anonymousStatus(`editions/a?versionId=${id}`)).toBe(403);

  await ui.row("Delete marker").getByRole("button").click();
  await ui.complete("Delete");
  await expect(ui.region("Preview")).toContainText("first");
});

test("a published pin is shown and revoked, as is a file with its content", async ({
  ui,
  page,
  cluster,
}) => {
  const { cid } = JSON.parse(await cluster.send("POST", "content", "pinned twin"));
  await cluster.put("twins", "twin.txt", "pinned twin");
  await cluster.api("PATCH", `content/${cid}`, { public: true });
  await ui.signIn("object", { bucket: "twins", key: "twin.txt" });
  await expect(ui.region("Sharing")).toContainText("download the content by its CID");
  await ui.goTo("Pins");
  await expect(ui.row(cid)).toContainText("Public");
  await ui.capture("pins");
  const link = await ui.link(cid).getAttribute("href");
  expect((await fetch(link)).status).toBe(200);
  await ui.click("Unpublish", ui.row(cid));
  await ui.complete("Unpublish");
  await expect(ui.row(cid)).toContainText("Private");
  expect((await fetch(link)).status).toBe(404);
  await ui.click(`Unpin ${cid}`);
  await ui.complete("Unpin");
  await expect(page.getByText("No pins")).toBeVisible();
});

test("an unversioned bucket promises no versions and no grace period", async ({ ui, cluster }) => {
  const s3 = await s3Client(cluster);
  await s3.put("scratch");
  await s3.put("scratch/a", "a");
  await ui.signIn("buckets");
  await expect(ui.row("scratch")).toContainText("Current only");
  for (const [button, text] of [
    ["Edit scratch", "keeps only the current version"],
    ["Delete scratch", "It must be empty"],
  ]) {
    await ui.click(button);
    await expect(ui.dialog).toContainText(text);
    await expect(ui.dialog).not.toContainText(/grace period|Versions to keep/);
    await ui.complete("Cancel");
  }
  await ui.link("scratch").click();
  await ui.act("Delete", "a");
  await expect(ui.dialog).toContainText("a deleted file cannot be restored");
  await ui.complete("Cancel");
  await ui.upload("a", "new");
  await expect(ui.uploads).toContainText("previous content cannot be restored");
  await ui.click("Skip");
});

test("lifecycle rules, retention and legal holds are visible", async ({ ui, cluster }) => {
  const s3 = await s3Client(cluster);
  await s3.put("ledgers", "", { ...OBJECT_LOCK, ...PUBLIC_READ });
  await s3.put(
    "ledgers?object-lock=",
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>7</Days></DefaultRetention></Rule></ObjectLockConfiguration>",
  );
  await s3.put(
    "ledgers?lifecycle=",
    "<LifecycleConfiguration><Rule><ID>old logs</ID><Status>Enabled</Status><Filter><Prefix>logs/</Prefix></Filter><Expiration><Days>30</Days></Expiration></Rule></LifecycleConfiguration>",
  );
  await cluster.api("PATCH", "buckets/ledgers", { quota_bytes: 500 * 2 ** 30, quota_objects: 1e6 });
  await s3.put("ledgers/q1.txt", "draft");
  await s3.put("ledgers/q1.txt", "final", { ...PUBLIC_READ, "x-amz-object-lock-legal-hold": "ON" });
  await ui.signIn("places");
  await expect(ui.page.getByRole("link", { name: "ledgers" })).toBeVisible();
  await ui.capture("files");
  await ui.goTo("Buckets");
  await expect(ui.row("ledgers")).toContainText("1 lifecycle rule");
  await ui.capture("buckets");
  await ui.row("ledgers").getByRole("link", { name: "S3 versioning" }).click();
  await expect(ui.region("Versions")).toContainText("retained for 7 days in governance mode");
  await expect(ui.row("old logs")).toContainText(/prefix "logs\/".*delete objects 30 days/s);
  await ui.capture("bucket");
  await ui.click("Browse files");
  await expect(ui.row("q1.txt")).toContainText(/Retained\s*Legal hold/);
  await ui.capture("folder");
  await ui.link("q1.txt").click();
  await expect(ui.region("Details")).toContainText(/Until .* \(governance mode\).*Legal hold/s);
  await expect(ui.button("Restore")).toBeVisible();
  await expect(ui.page.getByRole("button", { name: "Delete version" })).toHaveCount(0);
  await ui.capture("locked-file");
});

test("the Buckets table fits a long owner name at every width", async ({ ui, page, cluster }) => {
  const owner = "m".repeat(64);
  await cluster.api("POST", "users", { name: owner });
  // The name sorts first, because the other tests' buckets can fill a page.
  await cluster.put("0-wide-row", "a", "a");
  await cluster.api("PATCH", "buckets/0-wide-row", {
    owner,
    quota_bytes: 5e11,
    quota_objects: 1e6,
  });
  await ui.signIn("buckets");
  await expect(ui.row("0-wide-row")).toContainText(owner);
  // The content is narrowest where the columns begin, and where the sidebar appears.
  for (const width of [760, 1000]) {
    await page.setViewportSize({ width, height: 900 });
    await ui.expectNoOverflow();
  }
  await ui.capture("buckets-long-owner");
});

test("the Tokens table does not break words", async ({ ui, cluster }) => {
  await s3Client(cluster);
  await cluster.api("POST", "tokens", { expires_in_ms: 86_400_000 });
  await ui.signIn("tokens");
  const cell = ui.row("S3 key").first().locator('[data-title="User"]');
  await expect(cell).toHaveText("admin");
  const lines = await cell.evaluate((element) => {
    const range = document.createRange();
    range.selectNodeContents(element);
    return new Set([...range.getClientRects()].map(({ top }) => top)).size;
  });
  expect(lines).toBe(1);
  await cluster.api("POST", "users", { name: "w".repeat(64) });
  await cluster.api("POST", "tokens", { user: "w".repeat(64) });
  await ui.page.reload();
  await expect(ui.row("w".repeat(64))).toBeVisible();
  await ui.capture("tokens");
});
