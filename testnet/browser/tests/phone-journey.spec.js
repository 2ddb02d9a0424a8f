// On a phone, from an invitation to a folder of photos that is shared, renamed and private again.
// The peers need ffmpeg and heif-thumbnailer.

import { expect, test } from "../support/fixtures.js";
import { createMember } from "../support/members.js";
import { imageFixture, photo, takenAt } from "../support/samples.js";
import { createLink, removeLink, removePerson, shareWith } from "../support/sharing.js";
import { expectViewed, swipe } from "../support/viewer.js";

const PASSWORD = "a long walk by the sea";

test.use({ viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true });

/** Returns the files to upload, newest first. Their names sort in another order. */
async function cameraRoll(page) {
  const jpeg = takenAt(await photo(page, 1), "2021-03-05T09:00:00");
  return [
    { name: "garden.heic", month: "July 2024", buffer: await imageFixture("phone.heic") },
    { name: "party.mp4", month: "December 2023", buffer: await imageFixture("phone.mp4") },
    { name: "beach.jpg", month: "March 2021", buffer: jpeg },
  ];
}

function openSection(ui, name) {
  return ui.page.getByRole("navigation", { name: "Main" }).getByRole("link", { name }).tap();
}

async function expectUsable(ui) {
  await ui.expectAccessible();
  await ui.expectNoOverflow();
}

test("an invited user shares photos with a person and by link", async ({
  ui,
  page,
  visitor,
  cluster,
  expectedErrors,
}) => {
  const files = await cameraRoll(page);
  const recipient = await createMember(cluster, "teodor");
  let link;

  async function expectTiles(reader) {
    for (const { name } of files) {
      await expect(reader.link(name).locator('img[src*="thumbnail"]')).toBeVisible();
    }
    await expectUsable(reader);
  }

  async function signOutVisitor() {
    await visitor.page.goto("about:blank");
    await visitor.page.context().clearCookies();
  }

  /** The second phone opens the folder as the recipient, and then through the link alone. */
  async function expectSharedAs(folder) {
    await visitor.signIn("shared", {}, recipient.token);
    await visitor.link(folder).tap();
    await expect(visitor.link("party.mp4")).toBeVisible();
    await expectUsable(visitor);
    await visitor.link("beach.jpg").tap();
    await expectViewed(visitor.page, "beach.jpg");
    await signOutVisitor();

    await visitor.page.goto(link);
    await expect(visitor.page.getByRole("heading", { level: 1 })).toHaveText(folder);
    await expectTiles(visitor);
    await visitor.link("beach.jpg").tap();
    await expectViewed(visitor.page, "beach.jpg");
    await visitor.page.goto("about:blank");
  }

  await test.step("accept an invitation", async () => {
    await cluster.api("POST", "users", { name: "yasmin", restricted: true });
    const { path } = await cluster.api("POST", "users/yasmin/invitation", {
      expires_in_ms: 3_600_000,
    });
    await page.goto(cluster.url + path);
    await page.getByLabel("New password").fill(PASSWORD);
    await page.getByLabel("Repeat it").fill(PASSWORD);
    await expectUsable(ui);
    await ui.click("Set password");
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("My files");
  });

  await test.step("create a folder and upload to it", async () => {
    await ui.click("New folder");
    await ui.complete("Create", { Name: "Family Photos" });
    await expect(page.getByRole("heading", { level: 1 })).toHaveText("Family Photos");
    await ui.choose(
      "Upload files",
      files.map(({ name, buffer }) => ({ name, buffer, mimeType: "" })),
    );
    await expect(ui.uploads).toContainText("3 of 3 files uploaded");
    await expectUsable(ui);
    await ui.closeUploads();
  });

  await test.step("see the files by date", async () => {
    // The peer indexes a file shortly after its upload.
    await expect(async () => {
      const { months } = await (
        await page.request.get(`${cluster.url}/api/v1/photos/months`)
      ).json();
      expect(months.reduce((sum, { count }) => sum + count, 0)).toBe(files.length);
    }).toPass();
    await openSection(ui, "Photos");
    await expect(page.getByRole("heading", { level: 2 })).toHaveText(
      files.map(({ month }) => month),
    );
    for (const { name, month } of files) {
      await expect(ui.region(month).getByRole("link")).toHaveAccessibleName(name);
    }
    await expectTiles(ui);
    await ui.link("garden.heic").tap();
    await expectViewed(page, "garden.heic");
    await expectUsable(ui);
    await swipe(page, -150);
    await expect(ui.dialog.locator("video")).not.toHaveJSProperty("videoWidth", 0);
    await swipe(page, -150);
    await expectViewed(page, "beach.jpg");
    await page.goBack();
    await expect(ui.link("beach.jpg")).toBeFocused();
  });

  await test.step("share the folder with a person and by link", async () => {
    await openSection(ui, "Files");
    await ui.act("Share", "Family Photos/");
    await shareWith(page, recipient.name);
    link = await createLink(page);
    await expectUsable(ui);
    await ui.complete("Done");
    await expectSharedAs("Family Photos");
  });

  await test.step("rename it", async () => {
    await ui.act("Rename", "Family Photos/");
    await ui.complete("Rename", { "New name": "Our Year" });
    await expectSharedAs("Our Year");
  });

  await test.step("revoke both", async () => {
    const { shared } = await recipient.api("GET", "shared");
    await ui.act("Share", "Our Year/");
    await removePerson(page, recipient.name);
    await removeLink(page);
    await ui.complete("Done");

    await visitor.signIn("shared", {}, recipient.token);
    await expect(visitor.page.getByText("Nothing is shared with you")).toBeVisible();
    expectedErrors.push(/status of 404.*\/s\//);
    await visitor.page.goto(link);
    await expect(visitor.page.getByRole("heading")).toHaveText("This link is not available");
    await expectUsable(visitor);
    expect((await fetch(`${link}/beach.jpg?thumbnail`)).status).toBe(404);
    await expect(recipient.read(shared[0].bucket, "Our Year/beach.jpg")).rejects.toThrow(
      "not_found",
    );
  });
});
