// Thumbnails, the grid, the viewer, and stepping through a folder's files.

import { expect, test } from "../support/fixtures.js";
import { asPortrait, photo, svg, webm, withSegment } from "../support/samples.js";
import { expectViewed, swipe as swipeViewer, viewerOf } from "../support/viewer.js";

const tileOf = (ui, name) => ui.page.getByRole("listitem").filter({ has: ui.link(name) });

test("the grid shows upright thumbnails, and icons for other files", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  const jpeg = await photo(page, 1);
  const files = {
    "wide.jpg": jpeg,
    "tall.jpg": asPortrait(jpeg),
    "chart.png": await photo(page, 2, { type: "image/png" }),
    "a name that is much too long for its tile.webp": await photo(page, 3, { type: "image/webp" }),
    "drawing.svg": svg(),
    "broken.jpg": "not a photo",
    "notes.txt": "text",
    "older/a.txt": "text",
  };
  for (const [key, body] of Object.entries(files)) {
    await cluster.put("album", key, body, { type: "application/octet-stream" });
  }
  expectedErrors.push(/status of 400.*thumbnails\/album\/broken/);
  await ui.signIn("folder", { bucket: "album" });
  await expect(page.locator("tbody img")).toHaveCount(5);
  await ui.inspect("list");
  await ui.click("Show as grid");
  await page.reload();

  for (const [name, width] of [
    ["wide.jpg", 400],
    ["tall.jpg", 300],
    ["chart.png", 400],
    ["a name that is much too long for its tile.webp", 400],
    ["drawing.svg", 640],
  ]) {
    await expect(tileOf(ui, name).locator("img")).toHaveJSProperty("naturalWidth", width);
  }
  await expect(tileOf(ui, "broken.jpg").locator(".icon-image")).toBeVisible();
  await ui.inspect("grid");

  await ui.link("older").focus();
  for (const key of ["ArrowRight", "Space", "End", "Shift+Space"]) await page.keyboard.press(key);
  await expect(page.getByRole("group", { name: "Selection" })).toContainText("7 selected");
  await ui.link("notes.txt").click();
  await expect(ui.button("Delete 6 selected")).toBeVisible();
  await ui.inspect("selection");
  await page.keyboard.press("Escape");
  await expect(page.getByRole("checkbox", { checked: true })).toHaveCount(0);
});

test("only thumbnails on the screen are requested", async ({ ui, page, cluster }) => {
  const jpeg = await photo(page, 4, { width: 64, height: 48 });
  await Promise.all(
    Array.from({ length: 90 }, (_, index) => cluster.put("contact-sheet", `${index}.jpg`, jpeg)),
  );
  const requested = new Set();
  page.on("request", (request) =>
    requested.add(/thumbnails.*\/(\d+)\.jpg/.exec(request.url())?.[1]),
  );
  await ui.signIn("folder", { bucket: "contact-sheet" });
  await ui.click("Show as grid");
  await expect(tileOf(ui, "17.jpg").locator("img")).toBeVisible();
  await page.evaluate(() => window.scrollTo(0, document.body.scrollHeight));
  await expect(tileOf(ui, "89.jpg").locator("img")).toBeVisible();
  expect([requested.has("89"), requested.has("45")]).toEqual([true, false]);
});

test("the preview steps through the folder in its order", async ({ ui, page, cluster }) => {
  const large = await photo(page, 5, { width: 3000, height: 2000 });
  for (const name of ["p10", "p9", "P2"]) {
    await cluster.put("slides", `${name}.jpg`, withSegment(large, 0xfe, Buffer.from(name)));
  }
  const preview = ui.region("Preview");
  async function expectShown(name, position) {
    await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);
    await expect(preview).toContainText(`${position} of 3`);
    await expect(preview.locator("img")).toHaveJSProperty("naturalWidth", 1500);
  }
  async function swipe(from, to) {
    const touch = (clientX) => [{ identifier: 0, clientX, clientY: 300 }];
    await preview.locator("img").dispatchEvent("touchstart", { touches: touch(from) });
    await preview.locator("img").dispatchEvent("touchend", { changedTouches: touch(to) });
  }

  await ui.signIn("folder", { bucket: "slides" });
  await ui.link("P2.jpg").click();
  await expect(await expectViewed(page, "P2.jpg")).toHaveJSProperty("naturalWidth", 1500);
  await ui.click("Details");
  await expectShown("P2.jpg", 1);
  await expect(ui.button("Previous file")).toBeDisabled();
  await ui.click("Next file");
  await expectShown("p9.jpg", 2);
  await expect(ui.button("Next file")).toBeFocused();
  await ui.inspect("preview");
  await page.keyboard.press("ArrowRight");
  await expectShown("p10.jpg", 3);
  await swipe(100, 300);
  await expectShown("p9.jpg", 2);
  await page.reload();
  await expectShown("p9.jpg", 2);
  await page.goBack();
  await expect(ui.button("Upload files")).toBeVisible();
});

test("undoing a deletion brings the photo back into the viewer", async ({ ui, page, cluster }) => {
  await cluster.putCopies("undone", ["a.jpg", "b.jpg", "c.jpg"], await photo(page, 7));
  const viewer = viewerOf(page);
  await ui.signIn("folder", { bucket: "undone" });
  await ui.link("b.jpg").click();
  // The second deletion needs the version that the first undo made.
  for (let round = 0; round < 2; round += 1) {
    await ui.click("More actions", viewer);
    await page.getByRole("menuitem", { name: "Delete" }).click();
    await ui.submit("Delete");
    await expect(viewer).toContainText("2 of 2");
    await ui.click("Undo", viewer);
    await expect(viewer).toContainText("2 of 3");
    await page.keyboard.press("ArrowLeft");
    await expectViewed(page, "a.jpg");
    await page.keyboard.press("ArrowRight");
    await expectViewed(page, "b.jpg");
  }
});

test("the viewer steps through a folder's photos and videos, and Back closes it", async ({
  ui,
  page,
  cluster,
  expectedErrors,
}) => {
  const jpeg = await photo(page, 6);
  const files = {
    "a.jpg": jpeg,
    "b.txt": "text",
    "c.jpg": asPortrait(jpeg),
    "d.webm": await webm(page),
    "e.heic": "not a photo",
  };
  for (const [key, body] of Object.entries(files)) await cluster.put("viewed", key, body);
  expectedErrors.push(/status of 400.*thumbnails\/viewed\/e\.heic/);
  const viewer = viewerOf(page);
  await ui.signIn("search");
  await ui.open("folder", { bucket: "viewed" });
  await ui.link("a.jpg").click();
  await expectViewed(page, "a.jpg");
  await expect(viewer).toContainText("1 of 4");
  await expect(ui.button("Previous", viewer)).toBeDisabled();
  await ui.expectAccessible();
  expect(await ui.download(() => ui.click("Download", viewer))).toEqual({
    name: "a.jpg",
    bytes: jpeg,
  });
  await ui.click("Share", viewer);
  await expect(page.getByRole("dialog", { name: "Share file" })).toBeVisible();
  await page.keyboard.press("Escape");
  await expect(ui.button("Share", viewer)).toBeFocused();

  await page.keyboard.press("ArrowRight");
  await expectViewed(page, "c.jpg");
  await swipeViewer(page, -150);
  await expect(viewer.locator("video")).toHaveJSProperty("ended", true);
  await ui.click("Next", viewer);
  await expect(viewer.getByRole("alert")).toContainText("Cannot show this photo");
  await page.goBack();
  await expect(ui.link("e.heic")).toBeFocused();

  // No way of closing it leaves an entry in the history.
  for (const close of [
    () => page.keyboard.press("Escape"),
    () => ui.click("Close", viewer),
    () => swipeViewer(page, 0, 200),
  ]) {
    await ui.link("a.jpg").press("Enter");
    await expectViewed(page, "a.jpg");
    await close();
    await expect(ui.link("a.jpg")).toBeFocused();
  }
  await page.goBack();
  await expect(page).toHaveURL(/#\/search/);
});
