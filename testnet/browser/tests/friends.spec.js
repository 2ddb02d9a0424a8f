// Linking two homes, publishing a folder to friends, and browsing and following it.

import { expect, test } from "../support/fixtures.js";
import {
  addFriend,
  findRemote,
  followState,
  friendRow,
  invite,
  openFolder,
  openFriends,
  publish,
} from "../support/friends.js";
import { createMember } from "../support/members.js";
import { withClusters } from "../support/network.js";
import { svg } from "../support/samples.js";

const MARKUP = "<img src=x onerror=alert(1)>";

// Friendship and the audience affect a whole cluster.
const testWithHomes = test.extend({
  homes: ({}, use) => withClusters([1, 1], 50, use),
  cluster: ({ homes }, use) => use(homes[0]),
  remote: ({ homes }, use) => use(homes[1]),
});

testWithHomes(
  "two homes link, and one follows the other's folder",
  async ({ ui, page, cluster, remote, visitor: owner, expectedErrors }) => {
    owner.cluster = remote;
    await Promise.all([cluster.openToEveryone(), remote.openToEveryone()]);
    const { bucket } = await remote.api("POST", "home");
    await remote.put(bucket, "Recipes/soup.txt", "Simmer with lovage");
    await remote.put(bucket, `Recipes/${MARKUP} #1?/lake.svg`, svg(), { type: "image/svg+xml" });
    await remote.put(bucket, "Recipes old/secret.txt", "More lovage");
    const reader = await createMember(cluster, "reader");
    const copy = "Recipes from lake/";
    await Promise.all([ui.signIn(), owner.signIn()]);

    await test.step("a revoked invitation fails, and a line-wrapped one links both", async () => {
      const revoked = await invite(owner, "town");
      await owner.click("Revoke");
      await owner.complete("Revoke");
      await ui.goTo("Friends");
      await ui.click("Accept an invitation");
      expectedErrors.push(/status of 4\d\d .*\/friends\)/);
      await ui.submit("Add friend", { Invitation: revoked, "Friend's name": "cabin" });
      await expect(ui.dialog.getByRole("alert")).toContainText(/invitation|ticket/);
      await ui.complete("Cancel");

      const ticket = await invite(owner, "town");
      await addFriend(ui, ticket.replace(/.{60}/g, "$& "), "cabin");
      await ui.act("Rename", "cabin");
      await ui.complete("Rename", { "Friend's name": "lake" });
      await expect(friendRow(ui, "lake")).toContainText("Direct connection");
      await expect(friendRow(owner, "town")).toContainText("Direct connection");
      await expect(owner.region("Open invitations")).toBeHidden();
    });

    await test.step("an ordinary user can only open a friend", async () => {
      await ui.click("Sign out");
      await ui.enterToken(reader.token);
      await openFriends(ui);
      await expect(friendRow(ui, "lake")).toBeVisible();
      await expect(page.getByRole("main").getByRole("button")).toHaveCount(0);
      await ui.link("lake").click();
      await expect(page.getByText(/Nothing is published here|No files to show yet/)).toBeVisible();
    });

    await test.step("publishing says who will see the folder", async () => {
      await owner.link("Files").click();
      await owner.act("Share", "Recipes/");
      await owner.submit("Publish");
      await expect(owner.dialog).toContainText("everyone, including strangers");
      await owner.link("Limit publishing to friends first").click();
      await owner.click("Limit to friends");
      await expect(owner.dialog.getByRole("list")).toContainText(/catalog/i);
      await owner.complete("Limit to friends");
      await owner.link("Files").click();
      expect(await publish(owner, "Recipes/")).toContain("all friends (town)");
      await expect(owner.row("Published to friends").getByRole("link")).toHaveText("Recipes");
      await owner.open("object", { bucket, key: "Recipes/soup.txt" });
      await expect(owner.region("Sharing")).toContainText("Published to friends, like every file");
      await expect(owner.page.getByLabel("Public link")).toBeHidden();
    });

    await test.step("search calls a friend by the user's name for it", async () => {
      await cluster.put("notices", "fair.txt", "Sunday", { publish: true });
      await expect.poll(() => remote.hitCount("fair")).toBe(1);
      await owner.open("search", { q: "fair" });
      await expect(owner.region("Results").getByRole("listitem")).toContainText("Friend town");
      await expect(owner.region("Known clusters").getByRole("link")).toHaveText(["Friend town"]);
    });

    await test.step("the file view shows it read-only", async () => {
      await ui.link(`${bucket}`).click();
      await expect(page.getByRole("table").getByRole("link")).toHaveText(["Recipes"]);
      await ui.link("Recipes").click();
      await ui.link(`${MARKUP} #1?`).click();
      await ui.link("lake.svg").click();
      await expect(ui.dialog.locator("img").first()).toHaveJSProperty("naturalWidth", 640);
      await page.keyboard.press("Escape");
      await ui.link("Recipes").click();
      await expect(await ui.openMenu("soup.txt")).toHaveText(["Download", "Import"]);
      await page.keyboard.press("Escape");
      await ui.capture("remote-folder");
      await page.getByLabel("Filter by name").fill("SO");
      await expect(page.getByRole("table").getByRole("link")).toHaveText(["soup.txt"]);
      await ui.link("soup.txt").click();
      await expect(ui.region("Preview")).toContainText("Simmer with lovage");
      const { name, bytes } = await ui.download(() => ui.click("Download"));
      expect([name, String(bytes)]).toEqual(["soup.txt", "Simmer with lovage"]);
    });

    await test.step("a word leads to the folder, whose copy gets later files", async () => {
      const hit = await findRemote(ui, "lovage", "soup.txt");
      await expect(ui.region("Results").getByRole("listitem")).toContainText("Friend lake");
      await ui.click("Open folder", hit);
      await ui.click("Follow");
      await expect(ui.dialog).toContainText("2 files");
      await ui.dialog.getByLabel("Size limit").fill("1 B");
      expectedErrors.push(/status of 409 .*\/follows\)/);
      await ui.dialog.getByLabel("Publish my copy to everyone").check();
      await ui.submit("Follow");
      await expect(ui.dialog.getByRole("alert")).toContainText(
        "Your friend shows these files only",
      );
      await ui.dialog.getByLabel("Publish my copy to everyone").uncheck();
      await ui.complete("Follow");
      await ui.click("Raise the limit");
      await ui.dialog.getByLabel("Size limit").fill("1 MiB");
      await ui.complete("Save");
      await expect(followState(ui, "Up to date")).toBeVisible();
      expect(openFolder(ui)).toEqual({ bucket: reader.home, prefix: copy });
      expect(await reader.text(reader.home, `${copy}soup.txt`)).toBe("Simmer with lovage");
      await remote.put(bucket, "Recipes/bread.txt", "Knead");
      await expect(ui.link("bread.txt")).toBeVisible();

      await expect.poll(() => reader.hitCount("soup")).toBe(2);
      await ui.open("search", { q: "soup" });
      await expect(hit).toContainText(/Also at/);
      await expect(ui.region("Results").getByRole("listitem")).toHaveCount(1);
    });

    await test.step("the copy outlives the publication, the friendship and the follow", async () => {
      await owner.open("shared", { by: "me" });
      await owner.click("Unpublish Recipes");
      await owner.complete("Unpublish");
      await expect(owner.region("Published folders")).toBeHidden();
      await openFriends(owner);
      await owner.act("Remove", "town");
      await owner.complete("Remove");
      await expect(owner.region("Friends")).toContainText("No friends added");
      await openFriends(ui);
      await ui.act("Stop following", "Recipes from lake");
      await ui.complete("Stop following");
      await expect(ui.region("Followed folders")).toContainText("choose Follow");
      expect(await reader.text(reader.home, `${copy}bread.txt`)).toBe("Knead");
    });
  },
);

testWithHomes(
  "the first publication chooses the audience, and widening it lists what is published",
  async ({ ui, visitor, cluster, remote }) => {
    const options = () => cluster.api("GET", "cluster/options");
    const member = await createMember(cluster, "nils");
    await member.put(member.home, "Poems/a.txt", "a");
    await visitor.signIn("files", {}, member.token);
    await visitor.act("Share", "Poems/");
    await visitor.submit("Publish");
    await expect(visitor.dialog.getByRole("alert")).toContainText("Ask an administrator");

    await cluster.put("zines", "Spring/a.txt", "a");
    const { cid } = JSON.parse(await cluster.send("POST", "content", "a pin"));
    await remote.put("poetry", "Odes/a.txt", "a", { publish: true });
    await expect.poll(() => cluster.hitCount("odes")).toBeGreaterThan(0);
    const origin = (await remote.api("GET", "cluster")).id;
    const audience = ui.dialog.getByLabel("Audience", { exact: true });
    await ui.signIn("friends");
    await expect(ui.region("What you publish")).toContainText("until an administrator chooses");
    for (const [route, query, start] of [
      ["object", { bucket: "zines", key: "Spring/a.txt" }, () => ui.click("Publish")],
      ["buckets", {}, () => ui.click("Publish zines")],
      ["pins", {}, () => ui.click("Publish", ui.row(cid))],
      ["remote", { origin, bucket: "poetry", prefix: "Odes/" }, () => ui.click("Follow")],
    ]) {
      await ui.open(route, query);
      await start();
      if (route === "remote") await ui.dialog.getByLabel("Publish my copy").check();
      await expect(audience, route).toHaveValue("");
      await ui.submit(route === "remote" ? "Follow" : "Publish");
      await expect(audience, route).toBeFocused();
      await ui.complete("Cancel");
    }
    expect(await options()).toMatchObject({ audience_pending: true });

    await ui.open("folder", { bucket: "zines" });
    await publish(ui, "Spring/", "friends");
    expect(await options()).toMatchObject({ audience: "friends" });
    await openFriends(ui);
    await ui.click("Open to everyone");
    await expect(ui.dialog.getByRole("list")).toContainText("zines/Spring/");
    await ui.inspect("widen-audience");
    await ui.complete("Open to everyone");
    await expect(ui.region("What you publish")).toContainText("Everyone can find");
  },
);

test("unpublishing a folder withdraws its single files, or says that it failed", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  const status = async (key) => (await fetch(`${cluster.url}/public/withdrawn/${key}`)).status;
  for (const key of ["Menus/a", "Menus 2/a"]) {
    await cluster.put("withdrawn", key, key, { publish: true });
  }
  await cluster.api("PUT", "buckets/withdrawn/public?prefix=Menus/");
  await ui.signIn("shared", { by: "me", bucket: "withdrawn" });
  await ui.click("Unpublish Menus");
  expectedErrors.push(/status of 503.*withdrawn/);
  const fail = (route) => route.fulfill({ status: 503, json: { detail: "no quorum" } });
  await page.route("**/objects/withdrawn/Menus*", fail, { times: 1 });
  await ui.submit("Unpublish");
  await expect(ui.dialog.getByRole("alert")).toContainText("may still be public");
  await ui.complete("Unpublish");
  expect([await status("Menus/a"), await status("Menus%202/a")]).toEqual([404, 200]);
});

test("a published folder that is renamed or deleted leaves no public name behind", async ({
  ui,
  cluster,
}) => {
  const published = async () => (await cluster.api("GET", "buckets/vacated")).public_folders;
  for (const prefix of ["a/inner/", "b/"]) {
    await cluster.put("vacated", `${prefix}note.txt`, prefix);
    await cluster.api("PUT", `buckets/vacated/public?prefix=${prefix}`);
  }
  await ui.signIn("folder", { bucket: "vacated" });
  await ui.act("Rename", "a/");
  await ui.submit("Rename", { "New name": "c" });
  await ui.complete("Stop and continue");
  expect(await published()).toEqual(["b/"]);
  await ui.act("Delete", "b/");
  await ui.submit("Delete");
  await ui.complete("Stop and continue");
  expect(await published()).toBeUndefined();
  expect(await cluster.keys("vacated")).toEqual(["c/inner/note.txt"]);

  await cluster.api("PUT", "buckets/vacated/public?prefix=c/inner/");
  await ui.open("folder", { bucket: "vacated", prefix: "c/inner/" });
  await ui.act("Delete", "note.txt");
  await ui.complete("Delete");
  // A folder that only loses its last file stays, and so does its publication.
  expect(await cluster.keys("vacated")).toEqual(["c/inner/"]);
  expect(await published()).toEqual(["c/inner/"]);
  await ui.open("folder", { bucket: "vacated", prefix: "c/" });
  await ui.act("Delete", "inner/");
  await ui.submit("Delete");
  await ui.complete("Stop and continue");
  expect(await published()).toBeUndefined();
});

test("trouble is shown with its remedy, and a stale state is not", async ({
  ui,
  page,
  expectedErrors,
}) => {
  const own = { state: "unreachable", relays: [], advice: "forward a port on the router" };
  const friends = [
    { name: "lake", id: "1", state: "relayed", relays: ["town"], advice: null },
    { name: "hill", id: "2", ...own },
  ];
  const follows = ["up_to_date", "needs_consent", "origin_silent"].map((state, id) => ({
    ...{ id: String(id), state, message: MARKUP, user: "admin", local_edits: id ? 0 : 2 },
    ...{ cluster: "lake", cluster_id: "1", from: "photos/", to: `copies/${id}/` },
    ...{ used_bytes: 2 ** 20, max_bytes: 2 ** 30 },
  }));
  await page.route("**/v1/friends", (route) =>
    route.fulfill({ json: { audience: "everyone", own, friends } }),
  );
  await page.route("**/v1/follows", (route) => route.fulfill({ json: { follows } }));
  await page.route("**/v1/follows/1/confirm", (route) =>
    route.fulfill({ json: Object.assign(follows[1], { state: "behind" }) }),
  );
  await ui.signIn("friends");
  await expect(friendRow(ui, "lake")).toContainText("Connected through town");
  await expect(friendRow(ui, "hill")).toContainText(/Not reachable\s+forward a port/);
  await expect(ui.region("Followed folders").locator(".badge")).toHaveText([
    "Up to date",
    "2 files changed here",
    "Waiting for you",
    "Cannot check for changes",
  ]);
  await expect(page.getByText(MARKUP)).toHaveCount(3);
  await ui.capture("friends");
  await ui.click("Review changes");
  await ui.complete("Accept changes");
  await expect(followState(ui, "Copying")).toBeVisible();

  expectedErrors.push(/status of 503/);
  await page.route("**/v1/follows", (route) => route.fulfill({ status: 503 }));
  await expect(page.getByText("Cannot load followed folders")).toBeVisible();
  await expect(followState(ui, "Up to date")).toBeHidden();
});

testWithHomes(
  "a home that cannot reach the inviter sends a reply",
  async ({ ui, remote, visitor: owner, expectedErrors }) => {
    owner.cluster = remote;
    await Promise.all([ui.signIn(), owner.signIn()]);
    await openFriends(owner);
    await owner.click("Invite a friend");
    const fields = { "Friend's name": "town", "Your home's address": "127.0.0.1" };
    await owner.submit("Create invitation", fields);
    await expect(owner.dialog).toContainText("only private addresses");
    const ticket = await owner.dialog.getByLabel("Invitation", { exact: true }).inputValue();
    await owner.page.goto("about:blank");
    expect((await remote.api("GET", "friends")).address).toBe("127.0.0.1");

    await remote.kill(remote.nodes[0].name);
    await openFriends(ui);
    await ui.click("Accept an invitation");
    expectedErrors.push(/status of 503 .*\/friends\)/);
    await ui.submit("Add friend", { Invitation: ticket, "Friend's name": "lake" });
    const reply = await ui.dialog.getByLabel("Reply", { exact: true }).inputValue();
    await ui.complete("Done");

    await remote.restart(remote.nodes[0].name);
    await owner.page.goto(remote.url);
    await addFriend(owner, reply, "town");
    await expect(friendRow(ui, "lake")).toContainText("Direct connection");
  },
);
