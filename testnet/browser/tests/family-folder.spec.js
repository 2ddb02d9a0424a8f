// A family's first shared folder, on a new cluster and without any setting.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { acceptInvitation, inviteNewUser } from "../support/invitations.js";
import { wordDocument } from "../support/zip.js";

const test = testWithOwnCluster(1);

const PASSWORD = "a long walk by the sea";
const FILE = "Holiday.docx";
const TEXT = "The ferry to Heligoland leaves at nine.";

test("two invited people use a folder that the administrator shares", async ({
  ui: admin,
  visitor: ben,
  phone: ann,
  cluster,
}) => {
  const links = {};
  const document = wordDocument(TEXT);
  const openFamily = async (person) => {
    await person.link("Shared").click();
    await expect(person.row("Family")).toContainText(/admin.*Can edit/s);
    await person.link("Family").click();
    await expect(person.page.getByRole("heading", { level: 1 })).toHaveText("Family");
  };

  await test.step("the administrator invites two people", async () => {
    await admin.signIn();
    await admin.link("Invite people").click();
    for (const name of ["ann", "ben"]) {
      links[name] = (await inviteNewUser(admin, name)).link;
      await admin.complete("Done");
    }
  });

  await test.step("makes a folder and shares it with both", async () => {
    await admin.link("Files").click();
    await admin.click("New folder");
    await admin.complete("Create", { Name: "Family" });
    await admin.link("Files").click();
    await admin.act("Share", "Family");
    await admin.dialog.getByLabel("Access", { exact: true }).selectOption("Can edit");
    await admin.click("ann", admin.dialog);
    await admin.inspect("share-family");
    await admin.click("Share", admin.dialog);
    await expect(admin.button("Remove ann")).toBeVisible();
    await admin.complete("Done", { "Person or group": "Ben" });
  });

  await test.step("one uploads from a phone", async () => {
    await acceptInvitation(ann, links.ann, PASSWORD);
    await openFamily(ann);
    await ann.upload(FILE, document, "application/octet-stream");
    await expect(ann.link(FILE)).toBeVisible();
    await ann.expectNoOverflow();
    await ann.screenshot("phone-upload");
  });

  await test.step("the other finds and previews the file", async () => {
    await acceptInvitation(ben, links.ben, PASSWORD);
    await expect.poll(() => cluster.hitCount("heligoland")).toBe(1);
    await ben.link("Search").click();
    await ben.page.getByLabel("Search terms").fill("heligoland");
    await ben.region("Results").getByRole("link", { name: FILE }).click();
    await expect(ben.region("Preview")).toContainText(TEXT);
    await ben.inspect("family-file");
  });

  await test.step("deletes it and restores it", async () => {
    await ben.act("Delete");
    await expect(ben.dialog).toContainText("30 days");
    await ben.complete("Delete");
    await expect(ann.link(FILE)).toBeHidden();
    await ben.link("Trash").click();
    await ben.click(`Restore ${FILE}`);
    await expect(ann.link(FILE)).toBeVisible();
    await openFamily(ben);
    const { bytes } = await ben.download(() => ben.act("Download", FILE));
    expect(bytes.equals(document)).toBe(true);
  });

  for (const name of ["ann", "ben"]) {
    expect((await cluster.api("GET", `grants?user=${name}`)).grants).toEqual([]);
  }
});
