// Adding and replacing machines and disks, and what the console says about safety.

import { expect, test, testWithOwnCluster } from "../support/fixtures.js";
import { seededBytes } from "../support/samples.js";
import { controlFeed } from "../support/status.js";

const twoPeers = testWithOwnCluster(2);
const threePeers = testWithOwnCluster(3);

/** Starts a daemon with the flags of the command on the page, without installing a service. */
async function join({ page, cluster }, name) {
  const command = await page.getByLabel("Join command").inputValue();
  const flags = command.replace("sudo shoald setup ", "").replace(/ --port \d+/, "");
  cluster.startDaemon("--name", name, ...flags.split(" "));
}

twoPeers(
  "a witness joins, and uploads continue with one copy",
  async ({ ui, page, cluster, expectedErrors }) => {
    await cluster.api("PUT", "buckets/home");
    await ui.signIn("cluster");
    await expect(ui.health).toContainText("Copies of your files share one machine");
    await ui.click("Add a machine");
    await ui.submit("Show the command");
    await page.getByLabel("Add it as a witness").check();
    await expect(page.getByLabel("Join command")).toHaveValue(/ --witness$/);
    await ui.capture("add");
    await join(ui, "small");
    await expect(ui.dialog).toContainText("small has joined as a witness");
    await ui.submit("Allow degraded writes");
    await ui.submit("Allow");
    await expect(ui.dialog).toContainText("Degraded writes are on");
    await ui.complete("Done");
    await expect(ui.region("Peer small")).toContainText("Witness");
    await ui.click("Show details");
    await expect(ui.region("Totals")).toContainText("3 of 3 voters");

    expectedErrors.push(/status of 50[34]/);
    const { peers } = await cluster.api("GET", "endpoints");
    const witness = ui.through({ http: peers.find(({ name }) => name === "small").url });
    await cluster.api("PUT", "buckets/papers", { index_contents: true });
    await expect
      .poll(() => witness.cluster.api("GET", "buckets/papers").catch(() => ({})))
      .toMatchObject({ index_contents: true });
    await witness.open("unreadable");
    await expect(ui.region("Unreadable files")).toContainText("This machine cannot search");
    await witness.open("search", { q: "holiday" });
    await expect(ui.region("Results").getByRole("link")).toHaveText([/^a0 /, /^a1 /]);
    await page.getByRole("link", { name: /^a0 / }).click();
    await expect(ui.region("Results")).toContainText("No matching files");
    await expect(page.getByLabel("Search terms")).toHaveValue("holiday");

    await ui.open("folder", { bucket: "home" });
    await expect(ui.button("Upload files")).toBeVisible();
    await cluster.kill("a1");
    await ui.upload("small.bin", seededBytes("small", 200_000));
    await ui.upload("parts.bin", seededBytes("parts", 9 * 2 ** 20));
    await expect(ui.uploads).toContainText("2 files have one copy for now");
    await page.reload();
    await expect(page.getByRole("status", { name: "Cluster warning" })).toContainText(
      "one copy for now",
    );
  },
);

threePeers(
  "the machine that serves the console is replaced by one of the same name",
  async ({ ui, page, cluster, expectedErrors }) => {
    expectedErrors.push(/status of 50[34]/);
    const content = seededBytes("kept", 200_000);
    await cluster.put("home", "kept", content);
    await ui.signIn("cluster");
    await ui.click("Replace", ui.region("Peer a0"));
    await ui.complete("Start");
    await ui.click("Show the command");
    await expect(page.getByLabel("Join command")).toHaveValue(/ --zone \S+$/);
    await join(ui, "a0");
    await page.reload();
    await ui.click("Move the files");
    await expect(ui.dialog).toContainText("Move the files off a0");
    await ui.complete("Move the files");
    await expect(page.getByRole("alert")).toContainText("The old machine serves this page");
    await ui.capture("replace");
    await page.getByRole("link", { name: /^a1 / }).click();
    await ui.click("Remove the old machine");
    await ui.complete("Remove");
    // All peers run on this machine.
    await expect(page.getByText("one failure could still lose files")).toBeVisible();

    const survivor = ui.through(cluster.nodes[1]).cluster;
    const { peers } = await survivor.api("GET", "cluster");
    expect(peers.map(({ name }) => name).sort()).toEqual(["a0", "a1", "a2"]);
    expect(peers.map(({ peer_id }) => peer_id)).not.toContain(cluster.nodes[0].peer_id);
    expect(content.equals(await survivor.read("home", "kept"))).toBe(true);
  },
);

threePeers("a part-time machine that is off is no fault", async ({ ui, page, cluster }) => {
  await cluster.put("home", "kept", seededBytes("kept", 200_000));
  const [name, other] = [...(await cluster.followers()), "a0"];
  const peer = ui.region(`Peer ${name}`);
  async function mark(label, card) {
    await ui.click(label, card);
    await ui.submit(label);
  }
  await ui.signIn("cluster", { details: true });
  await ui.click("Add a machine");
  await ui.submit("Show the command");
  await page.getByLabel("Add it as part-time").check();
  await expect(page.getByLabel("Join command")).toHaveValue(/ --port \d+ --part-time$/);
  await ui.screenshot("add-part-time");
  await ui.complete("Done");

  await mark("Mark part-time", peer);
  await expect(peer.locator(".badge")).toHaveText(["Part-time", "Online"]);
  await mark("Mark part-time", ui.region(`Peer ${other}`));
  await expect(ui.dialog).toContainText(/Without the part-time machines.*uploads stop/);
  await ui.screenshot("night-warning");
  await ui.complete("Done");
  // The cluster needs a moment to move its votes, and cannot lose a voter meanwhile.
  await expect(ui.region("Totals")).toContainText("1 of 1 voter");
  await mark("Mark always on", ui.region(`Peer ${other}`));
  await expect(ui.region("Totals")).toContainText("3 of 3 voters");
  await expect(ui.dialog).toBeHidden();

  await cluster.kill(name);
  await expect(ui.health).toContainText("Healthy: only 1 part-time peer is off");
  await expect(peer.locator(".badge.neutral")).toHaveText(["Part-time", "Off"]);
  await expect(ui.region("Totals")).toContainText("1 part-time machine off");
  await expect(ui.region("Repair")).not.toContainText(/offline|Reduced/);
  await ui.capture("night");
  await ui.screenshot("night", true);
  await ui.click("Replace", peer);
  await expect(ui.dialog).toContainText("no reason to replace it");
  await ui.complete("Start");
  await ui.click("Show the command");
  await expect(page.getByLabel("Join command")).toHaveValue(/ --part-time$/);
  await ui.open("object", { bucket: "home", key: "kept" });
  await expect(ui.region("Details")).toContainText(`${name} (off, not checked)`);
  await expect(ui.region("Details")).toContainText("until the others are on");
  await ui.screenshot("file-at-night");
});

test("a part-time machine that is off for too long is offline", async ({ ui, page, cluster }) => {
  const status = await cluster.api("GET", "status");
  const peer = status.peers.find(({ name }) => name === "a1");
  Object.assign(peer, { state: "dead", reachable: false, stats: null });
  status.attendance = { [peer.peer_id]: { part_time: true, overdue: true } };
  const publish = await controlFeed(page);
  await ui.signIn("cluster", { details: true });
  await publish(status);
  await expect(ui.region("Peer a1").locator(".badge")).toHaveText(["Part-time", "Offline"]);
  await expect(ui.region("Repair")).toContainText("With 1 peer offline");
});

test("removing an offline machine needs consent and other copies, and is never forced", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  expectedErrors.push(/status of 409/);
  const status = await cluster.api("GET", "status");
  const old = status.peers.find(({ name }) => name === "a1");
  Object.assign(old, { state: "dead", reachable: false, stats: null });
  const check = { problems: [{ state: "unavailable" }], checked: 1, unreachable_peers: ["a1"] };
  await page.route("**/api/v1/fsck?*", (route) => route.fulfill({ json: check }));
  const removals = [];
  await page.route("**/api/v1/cluster/peers/*", (route, request) => {
    removals.push(request.url());
    return route.fulfill({ status: 409, json: { detail: "a1 holds the only copy" } });
  });
  const publish = await controlFeed(page);
  await ui.signIn("replace", { peer: old.peer_id, successor: cluster.nodes[2].peer_id });
  const step = ui.region("Remove the old machine");
  for (const risk of [{ single_copies: true }, { state: "unavailable" }]) {
    await publish({ ...status, safety: { ...status.safety, ...risk } });
    await expect(step).toContainText("Turn it on, because it may have the only copies");
    await expect(step).not.toContainText("Shoal rebuilds");
    await publish(status);
    await expect(step).toContainText("Shoal rebuilds");
  }

  await ui.click("Remove the old machine");
  await ui.submit("Remove");
  await expect(ui.dialog).toContainText("Confirm that the machine is gone");
  await page.getByLabel("This machine is gone for good").check();
  await ui.submit("Remove");
  await expect(ui.dialog).toContainText("Nothing was removed");
  check.problems = [];
  await ui.submit("Remove");
  await expect(ui.dialog).toContainText("a1 holds the only copy");
  expect(removals).toEqual([`${cluster.url}/api/v1/cluster/peers/${old.peer_id}`]);
});

test("a disk is safe again only once it is swapped and repaired", async ({ ui, page, cluster }) => {
  const status = await cluster.api("GET", "status");
  const [disk] = status.peers.find(({ name }) => name === "a0").stats.disks;
  disk.path = "/mnt/Ann's disk";
  Object.assign(status.safety, { complete: true, state: "safe" });
  const publish = await controlFeed(page);
  await ui.signIn("cluster");
  await publish(status);
  await ui.click("Replace", ui.region("Peer a0"));
  await page.getByLabel("What to replace").selectOption(disk.path);
  await ui.complete("Start");
  await page.getByLabel("Folder on the new disk").fill("/mnt/new");
  await expect(page.getByLabel("Replace command")).toHaveValue(
    String.raw`sudo shoald setup --replace-disk '/mnt/Ann'\''s disk' --with /mnt/new`,
  );
  await ui.goTo("Cluster");
  await ui.link("Continue the replacement").click();
  disk.path = "/mnt/new";
  await publish({ ...status, safety: { ...status.safety, complete: false } });
  await expect(ui.region("Restore all copies")).toBeVisible();
  await publish(status);
  await expect(page.getByText("Safe again.")).toBeVisible();
});

for (const state of ["failed", "missing"]) {
  test(`a ${state} disk is preselected, and stays if it returns`, async ({ ui, page, cluster }) => {
    const status = await cluster.api("GET", "status");
    const { disks } = status.peers.find(({ name }) => name === "a0").stats;
    const disk = { ...disks[0], path: "/mnt/usb", state };
    disks.push(disk);
    const publish = await controlFeed(page);
    await ui.signIn("cluster");
    await publish(status);
    await expect(ui.region("Peer a0")).toContainText(disk.path);
    await ui.click("Replace", ui.region("Peer a0"));
    await expect(ui.dialog.locator("option:checked")).toHaveText(`The disk at /mnt/usb (${state})`);
    await ui.complete("Start");
    await expect(ui.region("Swap the disk").locator("p").first()).toContainText(
      state === "missing" ? "Reconnect it, mount it and restart Shoal" : "mount the new disk",
    );
    disk.state = "online";
    status.safety.complete = true;
    await publish(status);
    await expect(ui.region("Finished")).toContainText("Leave the disk at /mnt/usb connected");
  });
}

test("the cluster page lists the daemon's findings as text", async ({ ui, page, cluster }) => {
  const status = await cluster.api("GET", "status");
  const message = "<b> is not covered";
  const since_ms = status.time_ms - 600_000;
  status.findings.push({ severity: "failure", message, remedy: "Run `this`.", since_ms });
  const publish = await controlFeed(page);
  await ui.signIn("cluster");
  await publish(status);
  const items = ui.region("Needs attention").getByRole("listitem");
  await expect(items).toHaveCount(status.findings.length);
  await expect(items.last()).toContainText(`${message} (for 10 min)`);
  await expect(items.last().locator("code")).toHaveText("this");
  await ui.inspect("findings");
});

test("the banner shows findings, and only a warning can be hidden", async ({
  ui,
  page,
  cluster,
}) => {
  const status = await cluster.api("GET", "status");
  const finding = (check, severity) => ({ check, severity, subject: "", message: `<b> ${check}` });
  status.health.state = "healthy";
  status.safety.single_copies = false;
  status.findings = [finding("clock", "warning"), finding("relay", "unknown")];
  await page.route("**/api/v1/status", (route) => route.fulfill({ json: status }));
  const banner = page.getByRole("status", { name: "Cluster warning" });
  await ui.signIn("settings");
  await expect(banner).toContainText("Needs attention: <b> clock.");
  await ui.inspect("finding-banner");
  await banner.getByRole("button").click();
  await expect(banner).toBeHidden();

  status.findings.unshift(finding("certificate", "warning"));
  await page.reload();
  await expect(banner).toContainText("certificate (and 1 other finding)");
  await banner.getByRole("button").click();
  status.findings[0].severity = "failure";
  await page.reload();
  await expect(banner).toContainText("certificate");
  await expect(banner.getByRole("button")).toHaveCount(0);
});
