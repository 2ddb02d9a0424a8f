// Peer failure, lost quorum and membership changes.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { seededBytes, writeTree } from "../support/samples.js";

const threePeers = testWithOwnCluster(3);
const fourPeers = testWithOwnCluster(4);

threePeers(
  "an upload survives a dead peer, and the cluster page survives lost quorum",
  async ({ ui, page, cluster, expectedErrors }, info) => {
    const files = { empty: Buffer.alloc(0), "raw/late.bin": seededBytes("late", 3_000_000) };
    for (let index = 0; index < 18; index += 1) {
      files[`day ${index % 3}/${index}.bin`] = seededBytes(index, 200_000);
    }
    const [victim] = await cluster.followers();

    await ui.signIn();
    await ui.createBucket("survey");
    // Holding one file back guarantees that the peer dies before the upload ends.
    const release = await ui.holdUploads(/late\.bin$/);
    await ui.drop(await writeTree(info.outputPath("trip"), files));
    await expect(ui.uploads).toContainText(/[1-9]\d* of 20 files uploaded/);
    await ui.goTo("Cluster");
    await expect(ui.health).toContainText(/Healthy.*1 peer can fail/);
    await expect(ui.region("Totals")).toContainText(/Free space.*usable with 3 replicas/s);
    await cluster.kill(victim);
    release();

    await expect(ui.uploads).toContainText("20 of 20 files uploaded");
    await expect(ui.region(`Peer ${victim}`)).toContainText("Offline");
    await expect(ui.health).toContainText(/Degraded.*no more peers can fail/);
    for (const [path, bytes] of Object.entries(files)) {
      expect(bytes.equals(await cluster.read("survey", `trip/${path}`)), path).toBe(true);
    }
    await ui.expectAccessible();
    await ui.screenshot("degraded");
    await ui.click("Show details");
    await expect(ui.region("Repair")).toContainText("With 1 peer offline");
    await expect(ui.region("Repair")).toContainText(/Under-replicated\s*(Not counted|At least)/);
    await ui.screenshot("repair-at-risk", true);

    const warning = page.getByRole("status", { name: "Cluster warning" });
    await expect(warning).toBeHidden();
    for (const route of ["files", "search", "tokens"]) {
      await ui.open(route);
      await expect(warning).toContainText(`1 of 3 peers is offline (${victim})`);
    }
    await ui.inspect("warning");
    await ui.link("See details").click();
    await expect(ui.health).toContainText("Degraded");
    await ui.click("Show details");

    expectedErrors.push(/status of 50[34].*(locks|invites|indexing|shared)/);
    await cluster.kill(victim === "a1" ? "a2" : "a1");
    await expect(ui.health).toContainText("no quorum");
    // A poll can reach the peer after the session has ended.
    expectedErrors.push(/status of 401.*(locks|invites|indexing|status|endpoints)/);
    await ui.click("Sign out");
    await expect(ui.button("Sign in")).toBeVisible();
    await page.reload();
    await ui.enterToken(cluster.token);
    await expect(ui.health).toContainText("no quorum");
    await expect(ui.region("Locks")).toContainText("Unavailable until quorum is restored");
    await expect(ui.button("Add a machine")).toBeDisabled();
    await ui.expectAccessible();
    await ui.screenshot("no-quorum");

    await cluster.restart(victim);
    await expect(ui.region("Locks")).toContainText("No locks are held");

    expectedErrors.push(/net::ERR_/);
    await cluster.kill("a0");
    await expect(page.getByText("Live updates from this peer have stopped")).toBeVisible();
    await expect(ui.health).toBeHidden();
  },
);

fourPeers("an administrator invites, scrubs, drains and removes", async ({ ui, page, cluster }) => {
  await cluster.api("POST", "locks/backup", { op: "acquire", owner: "nightly", ttl_ms: 600_000 });
  await ui.signIn("cluster", { details: true });
  await expect(ui.row("backup")).toContainText("nightly");

  await ui.click("Add a machine");
  await ui.submit("Show the command", { Label: "rack 7" });
  await expect(page.getByLabel("Join command")).toHaveValue(
    /^sudo shoald setup --join \S{40,} --port \d+$/,
  );
  await ui.complete("Done");
  await ui.click("Revoke", ui.row("rack 7"));
  await ui.complete("Revoke");
  await expect(ui.region("Invitations")).toContainText("No open invitations");

  await ui.click("Scrub this peer");
  await ui.complete("Start scrub");
  await expect(page.getByText("Scrub started on a0")).toBeVisible();

  const peer = ui.region(`Peer ${(await cluster.followers()).at(-1)}`);
  await ui.click("Drain", peer);
  await ui.complete("Drain");
  await expect(peer).toContainText("Drained");
  await ui.click("Remove", peer);
  await ui.complete("Remove");
  await expect(peer).toBeHidden();
  expect((await cluster.api("GET", "cluster")).peers).toHaveLength(3);
});
