// S3 keys.

import { createHmac } from "node:crypto";
import { expect, test, testWithOwnCluster } from "../support/fixtures.js";

/** Lists buckets with a version 2 signature, and returns the response body. */
async function listBuckets(endpoint, accessKey, secretKey) {
  const date = new Date().toUTCString();
  const signature = createHmac("sha1", secretKey).update(`GET\n\n\n${date}\n/`).digest("base64");
  const headers = { Date: date, Authorization: `AWS ${accessKey}:${signature}` };
  return (await fetch(endpoint, { headers })).text();
}

test("an S3 key is shown once and works until it is revoked", async ({ ui, page, cluster }) => {
  for (const name of ["nightly", "not-nightly"]) await cluster.api("PUT", `buckets/${name}`);
  await ui.signIn("tokens");
  await ui.click("New S3 key");
  await expect(ui.dialog.getByLabel("Bucket", { exact: true })).toHaveAttribute("required");
  await ui.inspect("new-s3-key");
  await ui.submit("Create", { Label: "nightly backup", Bucket: "nightly" });
  const accessKey = await page.getByLabel("Access key", { exact: true }).inputValue();
  const secretKey = await page.getByLabel("Secret key", { exact: true }).inputValue();
  const endpoint = cluster.nodes[0].s3;
  await expect(page.getByLabel("Endpoint")).toHaveValue(endpoint);
  for (const client of ["AWS CLI", "rclone"]) {
    const text = await page.getByLabel(`${client} configuration`).inputValue();
    for (const value of [endpoint, accessKey, secretKey]) expect(text).toContain(` = ${value}`);
  }
  await ui.inspect("s3-key");
  await ui.complete("Done");
  await expect(ui.row("nightly backup")).toContainText(accessKey);
  expect(await page.content()).not.toContain(secretKey);
  const list = () => listBuckets(cluster.nodes[1].s3, accessKey, secretKey);
  expect(await list()).toContain("ListAllMyBucketsResult");
  expect(await list()).not.toContain("not-nightly");
  await expect(ui.row("nightly backup")).toContainText("Only nightly");

  await ui.click("Revoke", ui.row("nightly backup"));
  await ui.complete("Revoke");
  await expect(ui.row("nightly backup")).toBeHidden();
  expect(await list()).toContain("InvalidAccessKeyId");
});

testWithOwnCluster(1, ["--s3=off"])("the key dialog says that S3 is off", async ({ ui, page }) => {
  await ui.signIn("tokens");
  await ui.click("New S3 key");
  await ui.dialog.getByLabel("Access", { exact: true }).selectOption("own-files");
  await ui.submit("Create");
  await expect(page.getByRole("alert")).toContainText("S3 is off on this peer");
  await expect(page.getByLabel("rclone configuration")).toBeHidden();
  await page.getByLabel("Endpoint").fill("https://s3.example.net");
  await expect(page.getByLabel("rclone configuration")).toHaveValue(
    /endpoint = https:..s3.example.net\n/,
  );
});

test("testnet.json has the keys of the administrator and a restricted user", async ({
  cluster,
}) => {
  const { nodes, state } = cluster;
  await cluster.put("admin-only", "note", "text");
  expect(await listBuckets(nodes[0].s3, state.access_key, state.secret_key)).toContain(
    "admin-only",
  );
  const restricted = await listBuckets(nodes[0].s3, state.alt_access_key, state.alt_secret_key);
  expect(restricted).toContain("ListAllMyBucketsResult");
  expect(restricted).not.toContain("admin-only");
});
