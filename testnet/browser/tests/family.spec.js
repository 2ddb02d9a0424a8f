// One user's way from an invitation to a shared album, across three peers.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { inviteNewUser } from "../support/invitations.js";
import { photo } from "../support/samples.js";
import { expectArchive } from "../support/zip.js";

const test = testWithOwnCluster(3);

const PASSWORD = "a long walk by the sea";
const LINK_PASSWORD = "for the grandparents";

test("an invited user uploads, organises, restores and shares photos", async ({
  ui,
  page,
  visitor,
  cluster,
  expectedErrors,
}) => {
  const [survivor, issuer, other] = cluster.nodes;
  const photos = {};
  for (let index = 1; index <= 6; index += 1) photos[`IMG_${index}.jpg`] = await photo(page, index);
  const chosen = ["IMG_2.jpg", "IMG_3.jpg", "IMG_5.jpg"];
  const others = Object.keys(photos).filter((name) => !chosen.includes(name));
  const organised = [...others, ...chosen.map((name) => `beach/${name}`)];
  let link;
  let home;

  await test.step("invite a user, who sets a password", async () => {
    await ui.through(issuer).signIn("users");
    const { link: invitation } = await inviteNewUser(ui, "maria");
    await ui.complete("Done");
    await expect(ui.row("maria")).toContainText("Restricted");
    await ui.click("Sign out");
    await expect(ui.button("Sign in")).toBeVisible();

    await page.goto(invitation);
    await page.getByLabel("New password").fill(PASSWORD);
    await page.getByLabel("Repeat it").fill(PASSWORD);
    await ui.expectAccessible();
    await ui.click("Set password");
    await expect(page.getByRole("banner")).toContainText("maria");
  });

  await test.step("upload photos and view the grid", async () => {
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("My files");
    home = (await (await page.request.get(`${issuer.http}/api/v1/home`)).json()).bucket;
    await ui.choose(
      "Upload files",
      Object.entries(photos).map(([name, buffer]) => ({ name, buffer, mimeType: "image/jpeg" })),
    );
    await expect(ui.uploads).toContainText("6 of 6 files uploaded");
    await ui.closeUploads();
    await ui.click("Show as grid");
    await expect(page.locator('.grid img[src*="/thumbnails/"]')).toHaveCount(6);
    await ui.expectAccessible();
  });

  await test.step("move some into a new folder", async () => {
    await ui.select(...chosen);
    await ui.click("Move 3 selected");
    await ui.pickFolder("New folder");
    await ui.submit("Create", { Name: "beach" });
    await expect(page.getByRole("group", { name: "Destination" })).toContainText("beach");
    await ui.expectAccessible();
    await ui.complete("Move here");
    expect(await cluster.keys(home)).toEqual(organised);
  });

  await test.step("delete the folder and restore it", async () => {
    await ui.select("beach/");
    await ui.click("Delete 1 selected");
    await expect(ui.dialog).toContainText("30 days");
    await ui.complete("Delete");
    expect(await cluster.keys(home)).toEqual(others);
    await ui.act("Deleted files");
    await expect(ui.button("Restore beach")).toBeVisible();
    await ui.expectAccessible();
    await ui.click("Restore beach");
    await ui.complete("Restore");
    expect(await cluster.keys(home)).toEqual(organised);
    await ui.click("Browse files");
  });

  await test.step("share it with a password", async () => {
    await ui.select("beach/");
    await ui.click("Share 1 selected");
    await ui.expectAccessible();
    await ui.click("Link options", ui.dialog);
    await ui.submit("Create link", { Password: LINK_PASSWORD });
    const field = ui.dialog.getByRole("textbox", { name: "Link", exact: true });
    link = other.http + new URL(await field.inputValue()).pathname;
    await ui.complete("Done");
  });

  await test.step("download it, as its owner and signed out through another peer", async () => {
    const expected = Object.fromEntries(chosen.map((name) => [name, photos[name]]));
    expectArchive((await ui.download(() => ui.click("Download 1 selected"))).bytes, expected);

    await visitor.page.goto(link);
    await expect(visitor.page.locator("body")).not.toContainText("IMG_");
    await visitor.expectAccessible();
    await visitor.page.getByLabel("Password").fill(LINK_PASSWORD);
    await visitor.click("Open");
    await expect(visitor.link("IMG_2.jpg")).toBeVisible();
    await visitor.expectAccessible();
    const { name, bytes } = await visitor.download(() => visitor.link("Download as ZIP").click());
    expect(name).toBe("beach.zip");
    expectArchive(bytes, expected);
  });

  await test.step("keep the session after its peer dies", async () => {
    // The open page would log its failed requests to that peer.
    await page.goto("about:blank");
    await cluster.kill(issuer.name);
    await expect(async () => {
      await cluster.put("probe", "after-election", "");
      expect((await fetch(link)).status).toBeLessThan(500);
    }).toPass();
    await ui.through(survivor).open("folder", { bucket: home, prefix: "beach/" });
    await expect(page.getByRole("banner")).toContainText("maria");
    await expect(page.locator('tbody img[src*="/thumbnails/"]')).toHaveCount(3);
    await expect(page.getByRole("status", { name: "Cluster warning" })).toContainText(
      "Tell your administrator",
    );
    await ui.expectAccessible();
  });

  await test.step("remove the link", async () => {
    await ui.link("Shared").click();
    await ui.link("Shared by me").click();
    await ui.click("Remove link to beach");
    await ui.complete("Remove");
    await expect(page.getByText("No links")).toBeVisible();
    await ui.expectAccessible();

    expectedErrors.push(/status of 404.*\/s\//);
    expect((await visitor.page.goto(link)).status()).toBe(404);
    await expect(visitor.page.getByRole("heading")).toHaveText("This link is not available");
    expect((await visitor.page.request.get(`${link}?download`)).status()).toBe(404);
  });
});
