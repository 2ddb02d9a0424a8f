// The Photos page. Some tests mock its listings, so that a library can be large and change on demand.

import { expect, test, testWithOwnCluster } from "../support/fixtures.js";
import { createMember, shareFromHome } from "../support/members.js";
import { photo, takenAt } from "../support/samples.js";
import { expectViewed, viewerOf } from "../support/viewer.js";

// Far from UTC, where converting a date taken would change its day.
test.use({ timezoneId: "Pacific/Honolulu" });

/** Serves a library with `counts` photos per month. Changes to the result apply to later requests. */
async function mockLibrary(page, counts) {
  const library = { counts, pending: 0, listedRows: 0, isFailing: false };
  const images = await Promise.all(
    [0, 1, 2, 3, 4].map((seed) => photo(page, seed, { width: 200, height: 150 })),
  );
  await page.route("**/api/v1/thumbnails/**", (route, request) =>
    route.fulfill({
      body: images[/(\d+)\.jpg/.exec(request.url())[1] % images.length],
      contentType: "image/jpeg",
    }),
  );
  await page.route("**/api/v1/buckets/library", (route) =>
    route.fulfill({ json: { name: "library", access: "manage" } }),
  );
  await page.route("**/api/v1/photos/months?*", (route) => {
    const months = Object.entries(library.counts).map(([month, count]) => ({ month, count }));
    return route.fulfill({ json: { months, pending: library.pending } });
  });
  await page.route(/\/api\/v1\/photos\?/, (route, request) => {
    if (library.isFailing) return route.fulfill({ status: 503, json: { detail: "no leader" } });
    const { month, after = 0, limit } = Object.fromEntries(new URL(request.url()).searchParams);
    const start = Number(after);
    const end = Math.min(start + Number(limit), library.counts[month]);
    const photos = Array.from({ length: end - start }, (_, offset) => ({
      bucket: "library",
      key: `${month}_${start + offset}.jpg`,
      cid: "mock",
      size: 3e6,
      content_type: "image/jpeg",
      taken: `${month}-01T01:30:00`,
    }));
    library.listedRows += photos.length;
    return route.fulfill({ json: { photos, next: end < library.counts[month] ? `${end}` : null } });
  });
  return library;
}

test("a timeline of 50,000 photos loads only what is near the screen", async ({ ui, page }) => {
  const library = await mockLibrary(page, {
    "2024-07": 10,
    "2024-01": 47_000,
    "2019-05": 490,
    "2018-02": 2499,
    "2001-12": 1,
  });
  const picker = page.getByLabel("Go to month");
  const expectOnScreen = (name) => expect(ui.link(name).locator("img")).toBeInViewport();
  await ui.signIn("photos");
  await expect(page.getByText("50,000 items")).toBeVisible();
  await expectOnScreen("2024-07_0.jpg");
  await picker.selectOption("May 2019");
  await expectOnScreen("2019-05_0.jpg");
  expect(library.listedRows).toBeLessThan(1000);
  expect(await page.locator(".photo-grid li").count()).toBeLessThan(120);

  await expect(page).toHaveURL(/month=2019-05$/);
  await page.reload();
  await expectOnScreen("2019-05_0.jpg");
  await page.setViewportSize({ width: 390, height: 844 });
  await expect(page.locator(".photo-grid").first()).toHaveCSS("--columns", "3");
  await expectOnScreen("2019-05_0.jpg");
  await page.evaluate(() => window.scrollTo(0, document.body.scrollHeight));
  await expect(picker).toHaveValue("2001-12");

  await ui.link("2001-12_0.jpg").click();
  await expect(viewerOf(page)).toContainText(/Dec 1, 2001, 1:30\sAM/);
  for (let index = 2498; index >= 2480; index -= 1) {
    await page.keyboard.press("ArrowLeft");
    await expect(viewerOf(page)).toContainText(`2018-02_${index}.jpg`);
  }
  await expectViewed(page, "2018-02_2480.jpg");
  await expect(viewerOf(page)).toContainText("49,981 of 50,000");
  await page.goBack();
  await expect(ui.link("2018-02_2480.jpg")).toBeFocused();
  await expectOnScreen("2018-02_2480.jpg");

  await page.keyboard.press("Control+a");
  await expect(page.getByRole("group", { name: "Selection" })).toContainText(
    /10,000 selected\s*Not all/,
  );
});

test("the timeline recovers from errors and follows changes", async ({
  ui,
  page,
  expectedErrors,
}) => {
  const library = await mockLibrary(page, { "2024-07": 9 });
  library.isFailing = true;
  expectedErrors.push(/status of 503.*\/photos/);
  await ui.signIn("photos");
  await expect(page.getByRole("alert")).toContainText("no leader");
  Object.assign(library, { isFailing: false, pending: 4 });
  await ui.click("Try again");
  await expect(ui.region("July 2024").getByRole("link")).toHaveCount(9);
  await expect(page.getByText("Sorting 4 by date")).toBeVisible();

  Object.assign(library, { counts: { "2024-07": 5, "2023-12": 17 }, pending: 0 });
  await expect(ui.region("December 2023").locator("img")).toHaveCount(17);
  await expect(ui.region("July 2024").getByRole("link")).toHaveCount(5);
  await ui.expectAccessible();
  library.counts = {};
  await page.reload();
  await expect(page.getByText("No photos yet")).toBeVisible();
});

/** Stores files in a member's home, and waits until the timeline has `tiles` dated items. */
async function fillHome(member, files, tiles) {
  for (const [key, body] of Object.entries(files)) await member.put(member.home, key, body);
  await expect
    .poll(async () => {
      const { months, pending } = await member.api("GET", "photos/months");
      return pending ? undefined : months.reduce((sum, { count }) => sum + count, 0);
    })
    .toBe(tiles);
}

testWithOwnCluster(1)(
  "a Live Photo is moved and deleted with its clip",
  async ({ ui, page, cluster, expectedErrors }) => {
    expectedErrors.push(/thumbnails.*\.MOV/);
    const ann = await createMember(cluster, "ann");
    const files = {
      "live.JPG": await photo(page, 1),
      "live.MOV": "clip",
      "old.JPG": takenAt(await photo(page, 2), "2019-05-01T12:00:00"),
      "old.MOV": "a later video with the same number",
      "Trip/notes.txt": "text",
    };
    await fillHome(ann, files, 3);
    await ui.signIn("photos", {}, ann.token);
    await ui.select("live.JPG");
    await ui.click("Move 1 selected");
    await ui.pickFolder("Trip");
    await ui.complete("Move here");
    const others = ["Trip/notes.txt", "old.JPG", "old.MOV"];
    expect(await ann.keys(ann.home)).toEqual(["Trip/live.JPG", "Trip/live.MOV", ...others]);

    await expect(ui.link("live.JPG")).toHaveAttribute("href", /Trip/);
    await ui.select("live.JPG", "old.JPG");
    await ui.click("Delete 2 selected");
    await ui.complete("Delete");
    expect(await ann.keys(ann.home)).toEqual(["Trip/notes.txt", "old.MOV"]);
    await ui.click("Undo");
    await expect.poll(() => ann.keys(ann.home)).toHaveLength(5);
  },
);

testWithOwnCluster(1)(
  "moving or deleting a photo asks which of its copies",
  async ({ ui, page, cluster }) => {
    const [ann, ben] = [await createMember(cluster, "ann"), await createMember(cluster, "ben")];
    const jpeg = await photo(page, 1);
    await fillHome(ann, { "Filed/a.jpg": jpeg, "Camera/b.jpg": jpeg, "c.jpg": jpeg }, 1);
    for (const [folder, access] of [
      ["Lent/", "read"],
      ["Ours/", "write"],
    ]) {
      await ben.put(ben.home, `${folder}d.jpg`, jpeg);
      await shareFromHome(ben, folder, ann, access);
    }
    await ben.put(ben.home, "Ours/d.mov", "clip");
    await ui.signIn("photos", {}, ann.token);
    await ui.select("a.jpg");
    await ui.click("Move 1 selected");
    await expect(ui.dialog.getByLabel("My files/Filed/a.jpg")).toBeChecked();
    await ui.complete("Cancel");

    await ui.click("Delete 1 selected");
    await expect(ui.dialog.getByLabel("You cannot change these copies")).toHaveText("Lent/d.jpg");
    await ui.submit("Continue");
    await expect(ui.dialog).toContainText("Choose at least one copy");
    await ui.inspect("copies");
    await ui.dialog.getByLabel("My files/Camera/b.jpg").check();
    await ui.submit("Continue");
    await ui.complete("Delete");
    expect(await ann.keys(ann.home)).toEqual(["Camera/", "Filed/a.jpg", "c.jpg"]);

    await ui.click("Delete 1 selected");
    await ui.dialog.getByLabel("All of these").check();
    await ui.submit("Continue");
    await ui.submit("Delete");
    await expect(ui.dialog).toContainText("d.mov");
    await ui.complete("Delete");
    expect(await ann.keys(ann.home)).toEqual(["Camera/", "Filed/"]);
    expect(await ben.keys(ben.home)).toEqual(["Lent/", "Lent/d.jpg", "Ours/"]);
  },
);

testWithOwnCluster(1)("Photos uploads into a folder", async ({ ui, page, cluster }) => {
  const ann = await createMember(cluster, "ann");
  const file = async (name, seed) => ({
    name,
    mimeType: "image/jpeg",
    buffer: takenAt(await photo(page, seed), `2024-0${seed}-01T12:00:00`),
  });
  await ui.signIn("photos", {}, ann.token);
  await ui.choose("Upload photos", [await file("a.jpg", 1), await file("b.jpg", 9)]);
  await ui.complete("Upload here");
  await expect(ui.region("January 2024").getByRole("link")).toHaveCount(1);
  await expect(ui.region("September 2024").getByRole("link")).toHaveCount(1);
  expect(await ann.keys(ann.home)).toEqual(["Photos/a.jpg", "Photos/b.jpg"]);
  await ui.closeUploads();
  await ui.inspect("upload");

  await shareFromHome(ann, "Photos/", await createMember(cluster, "ben"), "read");
  await ui.choose("Upload photos", await file("c.jpg", 3));
  await expect(ui.dialog).toContainText("Shared");
  await ui.pickFolder("My files");
  await ui.complete("Upload here");
  await expect.poll(() => ann.keys(ann.home)).toContain("c.jpg");
});
