// Shares with users and groups: the dialog and the Shared page.

import { expect, test } from "../support/fixtures.js";
import { createMember } from "../support/members.js";
import { s3Client } from "../support/s3.js";
import { createLink, removeLink, removePerson, shareWith } from "../support/sharing.js";

/** Creates a restricted user and returns their token. */
async function createUser(cluster, name) {
  await cluster.api("POST", "users", { name, restricted: true });
  return (await cluster.api("POST", "tokens", { user: name })).token;
}

test("a folder is shared with a user and a group, changed and revoked", async ({
  ui,
  page,
  visitor,
  cluster,
}) => {
  const folder = "<b>Soups & stews";
  await cluster.put("cookbook", `${folder}/leek.txt`, "leek");
  await cluster.put("cookbook", "diary.txt", "private");
  const token = await createUser(cluster, "noor");
  await cluster.api("POST", "groups", { name: "cooks" });
  await ui.signIn("folder", { bucket: "cookbook" });
  await ui.act("Share", `${folder}/`);

  await ui.submit("Share", { "Person or group": "nobody-here" });
  await expect(ui.dialog.getByRole("alert")).toContainText("nobody-here");
  await shareWith(page, "noor");
  await shareWith(page, "cooks", "Can edit");
  await ui.dialog.getByLabel("Access of noor").selectOption("write");
  await expect
    .poll(async () => (await cluster.api("GET", "file-grants?bucket=cookbook")).grants)
    .toMatchObject([
      { user: "noor", access: "write" },
      { group: "cooks", access: "write" },
    ]);
  await createLink(page);
  await ui.inspect("share-people");
  await removeLink(page);
  await removePerson(page, "cooks (group)");
  await ui.complete("Done");

  await visitor.signIn("shared", {}, token);
  await expect(visitor.row(folder)).toContainText("Can edit");
  await expect(visitor.page.getByRole("main")).not.toContainText(/bucket|cookbook|diary/i);
  await visitor.expectAccessible();
  await visitor.link(folder).click();
  await expect(visitor.link("leek.txt")).toBeVisible();
  await visitor.open("shared");

  await ui.open("object", { bucket: "cookbook", key: `${folder}/leek.txt` });
  await expect(ui.region("Sharing")).toContainText("Shared with noor.");
  await ui.click("Share", ui.region("Sharing"));
  await expect(ui.region("People")).toContainText(`Can edit everything in ${folder}`);
  await ui.open("shared", { by: "me", bucket: "cookbook" });
  await expect(ui.row("noor")).toContainText("Active");
  await ui.expectAccessible();
  await ui.click(`Stop sharing ${folder} with noor`);
  await ui.complete("Stop sharing");
  await expect(page.getByText("No people or groups")).toBeVisible();
  await visitor.page.reload();
  await expect(visitor.page.getByText("Nothing is shared with you")).toBeVisible();
});

test("Done shares with a full match, and otherwise stays open and says why", async ({
  ui,
  cluster,
}) => {
  await cluster.put("letters", "Post/a.txt", "a");
  for (const name of ["benedikt", "Oda", "quentin"]) await createUser(cluster, name);
  for (const name of ["penpals", "ODA"]) await cluster.api("POST", "groups", { name });
  const given = async () =>
    (await cluster.api("GET", "file-grants?bucket=letters")).grants
      .map(({ user, group, access }) => `${user ?? group} ${access}`)
      .sort();
  await ui.signIn("folder", { bucket: "letters" });
  await ui.act("Share", "Post/");
  for (const [name, reason] of [
    ["bene", "No person or group is called “bene”"],
    ["<b>no one", "No person or group is called “<b>no one”"],
    ["oda", "Several names match “oda”"],
    ["Admin", "That is your own name"],
  ]) {
    await ui.submit("Done", { "Person or group": name });
    await expect(ui.dialog.getByRole("alert")).toContainText(reason);
  }
  await ui.inspect("share-no-match");

  await test.step("a correction typed while the list reloads keeps the dialog open", async () => {
    let release;
    const released = new Promise((resolve) => (release = resolve));
    const hold = (route) => released.then(() => route.continue());
    await ui.page.route("**/file-grants?*", hold, { times: 1 });
    await ui.submit("Done", { "Person or group": "bened" });
    await expect(ui.dialog.getByRole("alert")).toContainText("“bened”");
    await ui.dialog.getByLabel("Person or group").fill("benedi");
    release();
    await ui.expectAccessible();
    await expect(ui.dialog).toBeVisible();
  });
  await ui.complete("Done", { "Person or group": " " });
  await ui.act("Share", "Post/");
  await ui.dialog.getByLabel("Person or group").fill("quentin");
  await ui.page.keyboard.press("Escape");
  await expect(ui.dialog.getByRole("alert")).toContainText("Discard what you entered?");
  await ui.page.keyboard.press("Escape");
  await expect(ui.dialog).toBeHidden();
  expect(await given()).toEqual([]);

  for (const name of ["Benedikt ", "Oda", "PenPals"]) {
    await ui.act("Share", "Post/");
    await ui.complete("Done", { "Person or group": name });
  }
  await ui.act("Share", "Post/");
  await ui.dialog.getByLabel("Person or group").fill("Qu");
  await ui.click("quentin", ui.dialog);
  await ui.dialog.getByLabel("Access", { exact: true }).selectOption("write");
  await ui.click("Share", ui.dialog);
  await ui.complete("Done");
  expect(await given()).toEqual(["Oda read", "benedikt read", "penpals read", "quentin write"]);
  expect((await cluster.api("GET", "grants?bucket=letters")).grants).toEqual([]);
});

test("a click picks a person or a group, and a second click drops them", async ({
  ui,
  cluster,
}) => {
  await cluster.put("picks", "Plans/a.txt", "a");
  for (const name of ["ulla", "ulrik", "ulva", "zeno"]) await createUser(cluster, name);
  await cluster.api("POST", "groups", { name: "ulysses" });
  const given = async () =>
    (await cluster.api("GET", "file-grants?bucket=picks")).grants.map((it) => it.user ?? it.group);
  const choices = ui.dialog.getByRole("group", { name: "Suggestions" });
  async function pick(prefix, ...names) {
    await ui.dialog.getByLabel("Person or group").fill(prefix);
    await expect(choices.getByRole("button", { pressed: false })).toHaveText(
      prefix === "ul" ? [/ulysses/, /ulla/, /ulrik/, /ulva/] : [/zeno/],
    );
    for (const name of names) await ui.click(name, choices);
  }
  await ui.signIn("folder", { bucket: "picks" });
  await ui.act("Share", "Plans/");
  await pick("ul", "ulla", "ulla");
  await ui.complete("Done");
  await ui.act("Share", "Plans/");
  await pick("ul", "ulla");
  await ui.complete("Cancel");
  expect(await given()).toEqual([]);

  await ui.act("Share", "Plans/");
  await pick("ul", "ulla", "ulrik", "ulysses (group)");
  await pick("zen", "zeno");
  await expect(choices.getByRole("button", { pressed: true })).toHaveCount(4);
  await ui.screenshot("picked");
  await ui.complete("Done");
  expect(await given()).toEqual(["ulla", "ulrik", "ulysses", "zeno"]);
});

test("a setting decides whether users can pick each other", async ({ ui, visitor, cluster }) => {
  const sharer = await createMember(cluster, "aase");
  await createUser(cluster, "aapo");
  await sharer.put(sharer.home, "list.txt", "milk");
  async function toggle(state) {
    await ui.click("Edit", ui.region("Settings"));
    await ui.dialog.getByLabel("List people when sharing").setChecked(state === "On");
    await ui.inspect("cluster-settings");
    await ui.complete("Save");
    await expect(ui.region("Settings")).toContainText(new RegExp(`when sharing\\s*${state}`));
  }
  await ui.signIn("cluster", { details: true });
  await visitor.signIn("files", {}, sharer.token);

  await toggle("Off");
  await visitor.act("Share", "list.txt");
  await expect(visitor.dialog).toContainText("type their full user name");
  await visitor.complete("Done");

  await toggle("On");
  await visitor.act("Share", "list.txt");
  await visitor.click("aapo", visitor.dialog);
  await visitor.complete("Done");
  expect((await sharer.api("GET", "file-grants")).grants).toMatchObject([{ user: "aapo" }]);
});

test("sharing for editing warns if the bucket has no trash", async ({ ui, page, cluster }) => {
  const s3 = await s3Client(cluster);
  await s3.put("no-trash", "");
  await s3.put("no-trash/a", "a");
  await createUser(cluster, "eraser");
  await ui.signIn("folder", { bucket: "no-trash" });
  await ui.act("Share", "a");
  await shareWith(page, "eraser", "Can edit");
  await expect(ui.region("People").getByRole("alert")).toContainText("cannot be restored");
});

test("a recipient opens a shared file and leaves the share", async ({ ui, page, cluster }) => {
  await cluster.put("minutes", "2024/may.txt", "The motion was carried.");
  const token = await createUser(cluster, "piet");
  const share = { bucket: "minutes", key: "2024/may.txt", user: "piet", access: "read" };
  await cluster.api("POST", "file-grants", share);
  await ui.signIn("shared", {}, token);
  await ui.link("may.txt").click();
  await expect(page.getByText("The motion was carried.")).toBeVisible();
  await expect(ui.button("Share")).toBeHidden();
  await ui.open("shared");
  await ui.click("Leave may.txt");
  await ui.complete("Leave");
  await expect(page.getByText("Nothing is shared with you")).toBeVisible();
  expect(await cluster.keys("minutes")).toEqual(["2024/may.txt"]);
});

test("a folder shared twice is listed once, and a group's share can only be hidden", async ({
  ui,
  cluster,
}) => {
  await cluster.put("choir", "Scores/alto.txt", "la");
  const token = await createUser(cluster, "solveig");
  await cluster.api("POST", "groups", { name: "singers" });
  await cluster.api("PUT", "groups/singers/members/solveig");
  const folder = { bucket: "choir", key: "Scores/" };
  await cluster.api("POST", "file-grants", { ...folder, group: "singers", access: "read" });
  await cluster.api("POST", "file-grants", { ...folder, user: "solveig", access: "write" });
  await ui.signIn("shared", {}, token);
  await expect(ui.row("Scores")).toHaveText([/Can edit/]);
  await ui.click("Leave Scores");
  await ui.complete("Leave");
  await expect(ui.row("Scores")).toHaveText([/Can view/]);
  await expect(ui.button("Leave Scores")).toBeHidden();

  await ui.click("Hide Scores");
  await expect(ui.row("Scores")).toBeHidden();
  await ui.click("Show 1 hidden share");
  await ui.capture("hidden-share");
  await ui.click("Unhide Scores");
  await expect(ui.button("Hide Scores")).toBeVisible();
});
