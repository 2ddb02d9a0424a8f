// What every list of files offers: a count, one selection, dragging, right clicks and going back.

import { expect, testWithOwnCluster, test } from "../support/fixtures.js";
import { createMember, shareFromHome } from "../support/members.js";
import { photo, withSegment, writeTree } from "../support/samples.js";
import { expectViewed, viewerOf } from "../support/viewer.js";
import { expectArchive } from "../support/zip.js";

const ALL_ACTIONS = ["Download", "Share", "Copy", "Move", "Rename", "Delete"];
const MENU_ACTIONS = [...ALL_ACTIONS.slice(0, -1), "Version history", "Delete"];

const numbered = (length, name) => Array.from({ length }, (_, index) => name(index + 1));
const selectionOf = (page) => page.getByRole("group", { name: "Selection" });

async function expectFirst(page, ...names) {
  const links = page.getByRole("table").getByRole("link");
  await expect
    .poll(async () => (await links.allInnerTexts()).slice(0, names.length))
    .toEqual(names);
}

test("counting, sorting, filtering and selecting cover a folder of several listings", async ({
  ui,
  page,
  cluster,
}) => {
  const names = numbered(1051, (number) => `Receipt ${number}`);
  await cluster.putCopies("ordered", names, "xx");
  // By key, these come after the first thousand.
  const others = { "x-small": "x", "y-large": "xxx", "z/inner": "x" };
  for (const [key, body] of Object.entries(others)) await cluster.put("ordered", key, body);
  const { promise: released, release } = gate();
  await page.route(/objects\/ordered\?.*after=/, (route) => released.then(() => route.continue()));
  await ui.signIn("folder", { bucket: "ordered" });

  await test.step("selecting all waits for the rest of the folder", async () => {
    await expectFirst(page, "Receipt 1", "Receipt 2");
    await expect(page.getByText("Counting…")).toBeVisible();
    await expect(page.getByLabel("Select all")).toBeDisabled();
    await page.keyboard.press("Control+a");
    await expect(selectionOf(page)).toBeHidden();
    release();
    await expect(page.getByText("1,054 items")).toBeVisible();
    const { bytes } = await ui.download(() => ui.click("Download 1,054 selected"));
    expectArchive(bytes, { ...Object.fromEntries(names.map((name) => [name, "xx"])), ...others });
    await page.getByLabel("Select all").uncheck();
  });

  await expectFirst(page, "z", "Receipt 1", "Receipt 2");
  await ui.click("Size");
  await expectFirst(page, "z", "y-large", "Receipt 1", "Receipt 2");
  await ui.click("Size");
  await expectFirst(page, "z", "x-small", "Receipt 1");
  await expect(page.getByRole("columnheader", { name: "Size" })).toHaveAttribute(
    "aria-sort",
    "ascending",
  );
  await page.getByLabel("Sort by").selectOption("Name, Z to A");
  await expectFirst(page, "z", "y-large", "x-small", "Receipt 1051");
  await ui.click("Next");
  await expectFirst(page, "Receipt 954");
  await page.getByLabel("Sort by").selectOption("Newest first");
  await expectFirst(page, "z", "y-large");

  await page.getByLabel("Filter by name").fill("999 rec");
  await expectFirst(page, "Receipt 999");
  await expect(page.getByText("1 of 1,054 items")).toBeVisible();
  await page.getByLabel("Select all").check();
  await expect(selectionOf(page)).toContainText("1 selected");
});

test("Enter in the filter searches all folders if no name matches", async ({
  ui,
  page,
  cluster,
}) => {
  await cluster.put("sifted", "notes.txt", "x");
  await cluster.put("sifted", "papers/insurance 48213.txt", "x");
  await expect.poll(() => cluster.hitCount("48213")).toBe(1);
  await ui.signIn("folder", { bucket: "sifted" });
  await expect(page.getByText("2 items")).toBeVisible();
  const filter = page.getByLabel("Filter by name");
  await filter.fill("notes");
  await filter.press("Enter");
  await expect(page.getByText("1 of 2 items")).toBeVisible();
  await filter.fill("48213");
  await filter.press("Enter");
  await expect(ui.region("Results")).toContainText("insurance");
  await page.goBack();
  await expect(filter).toHaveValue("48213");
});

function gate() {
  let release;
  return { promise: new Promise((resolve) => (release = resolve)), release };
}

test("a folder of more than 10,000 items says what is left out", async ({ ui, page, cluster }) => {
  await cluster.put("vast", "seed", "x");
  const [seed] = (await cluster.api("GET", "objects/vast")).objects;
  const files = numbered(10_000, (number) => ({ ...seed, key: `all/${100_000 + number}` }));
  const objects = [{ ...seed, key: "all/", size: 0 }, ...files];
  await page.route(/objects\/vast\?/, (route, request) => {
    const { after, limit } = Object.fromEntries(new URL(request.url()).searchParams);
    const start = objects.findIndex(({ key }) => key === after) + 1;
    const part = objects.slice(start, start + Number(limit));
    const next = part.at(-1) === objects.at(-1) ? null : part.at(-1).key;
    return route.fulfill({ json: { prefixes: [], objects: part, next } });
  });
  await ui.signIn("folder", { bucket: "vast", prefix: "all/" });
  await expect(page.getByText("10,000 items", { exact: true })).toBeVisible();
  await expect(page.getByRole("alert")).toBeHidden();

  objects.push({ ...seed, key: "all/last" });
  await ui.click("Refresh");
  const notice = page.getByRole("alert");
  await expect(notice).toContainText(/more than 10,000 items.*cover only 10,000 of them/s);
  await page.getByLabel("Select all").check();
  await expect(selectionOf(page)).toContainText(/10,000 selected\s*Not all/);
  await ui.screenshot("too-large");
  await page.keyboard.press("Escape");
  await page.getByLabel("Filter by name").fill("last");
  await expect(page.getByText("No matching files")).toBeVisible();
  await expect(notice).toBeVisible();
  await ui.click("Next");
  await expectFirst(page, "last");
});

test("going back keeps the page, the filter, the scroll position and the focus", async ({
  ui,
  page,
  cluster,
}) => {
  await cluster.putCopies(
    "returning",
    [...numbered(170, (number) => `n${number}/a`), "other"],
    "x",
  );
  await ui.signIn("folder", { bucket: "returning" });
  await page.getByLabel("Filter by name").fill("n");
  await expect(page.getByText("170 of 171 items")).toBeVisible();
  await ui.click("Next");
  const link = ui.link("n150");
  await link.evaluate((element) => element.scrollIntoView({ block: "center" }));
  const { y } = await link.boundingBox();
  for (const goBack of [() => page.goBack(), () => ui.link("returning").click()]) {
    await link.click();
    await expect(ui.link("a")).toBeVisible();
    await goBack();
    await expect(link).toBeFocused();
    expect(Math.abs((await link.boundingBox()).y - y)).toBeLessThan(2);
    await expect(page.getByLabel("Filter by name")).toHaveValue("n");
  }

  await ui.open("folder", { bucket: "returning" });
  await expect(ui.link("n1")).toBeInViewport();
});

test("rows and files from the desktop can be dropped on a folder", async ({
  ui,
  page,
  cluster,
}, info) => {
  await cluster.putCopies("dragged", ["a", "b", "c", "one/a", "two/x"], "x");
  await ui.signIn("folder", { bucket: "dragged" });
  const row = (name) => page.getByRole("row").filter({ has: ui.link(name) });
  const expectKeys = (...keys) => expect.poll(() => cluster.keys("dragged")).toEqual(keys);

  await test.step("no folder goes into itself, and a file takes no drop", async () => {
    await ui.select("one", "two");
    await row("one").dragTo(row("two"));
    await row("b").dragTo(row("c"));
    await expect(page.locator("dialog, .drop-zone")).toHaveCount(0);
    await ui.click("Clear selection");
  });

  await test.step("a selection moves together, and a taken name is not overwritten", async () => {
    await ui.select("a", "b");
    await row("b").dragTo(row("one"));
    await expect(ui.dialog).toContainText("1 name already taken");
    await ui.complete("Continue");
    await expectKeys("c", "one/a", "one/a (2)", "one/b", "two/x");
    await expect(selectionOf(page)).toBeHidden();
  });

  await test.step("a file from the desktop lands inside the folder", async () => {
    const file = `${await writeTree(info.outputPath("desktop"), { new: "x" })}/new`;
    await ui.dropOn(row("two"), [file], async () => {
      await expect(page.getByText("Upload to dragged/two")).toBeVisible();
      await ui.screenshot("dropping");
    });
    await expectKeys("c", "one/a", "one/a (2)", "one/b", "two/new", "two/x");
    await ui.dropOn(row("c"), [file]);
    await expect(ui.link("new")).toBeVisible();
  });

  await test.step("a tile moves up the path", async () => {
    await ui.link("two").click();
    await ui.click("Show as grid");
    await ui.link("x").dragTo(ui.link("dragged"));
    await expect(page.getByText("Moved 1 file")).toBeVisible();
    await expectKeys("c", "new", "one/a", "one/a (2)", "one/b", "two/new", "x");
  });

  await test.step("a drop on a shared or public folder asks first", async () => {
    await cluster.api("POST", "shares", { bucket: "dragged", key: "two/" });
    await cluster.api("PUT", "buckets/dragged/public?prefix=one/");
    await ui.link("dragged").click();
    await ui.link("c").dragTo(ui.link("two"));
    await expect(ui.dialog).toContainText("Shared by link");
    await ui.complete("Cancel");
    await ui.link("c").dragTo(ui.link("one"));
    await expect(ui.dialog).toContainText("This folder has public access");
    await ui.complete("Cancel");
    expect(await cluster.keys("dragged")).toContain("c");
  });
});

test("a right click opens the menu of a row, or of the selection that it is in", async ({
  ui,
  page,
  cluster,
}) => {
  await cluster.putCopies("clicked", ["a", "b", "c"], "x");
  await ui.signIn("folder", { bucket: "clicked" });
  const menu = page.getByRole("menu");
  await ui.select("a", "b");
  await ui.button("Actions for c").click({ button: "right" });
  await expect(menu.getByRole("menuitem")).toHaveText(MENU_ACTIONS);
  await expect(menu).toBeInViewport({ ratio: 1 });
  await page.keyboard.press("Escape");
  await expect(ui.link("c")).toBeFocused();
  await ui.link("c").click({ button: "right" });
  await page.getByRole("heading", { level: 1 }).click();
  await expect(menu).toBeHidden();

  await ui.link("b").click({ button: "right" });
  await expect(menu).toHaveAccessibleName("Actions for 2 selected");
  await ui.expectAccessible();
  await menu.getByRole("menuitem", { name: "Delete" }).click();
  await ui.complete("Delete");
  expect(await cluster.keys("clicked")).toEqual(["c"]);
});

test("the upload panel goes once nothing in it needs attention", async ({ ui, page, cluster }) => {
  await cluster.put("settled", "taken.txt", "old");
  await page.clock.install();
  await ui.signIn("folder", { bucket: "settled" });
  await ui.upload("new.txt", "new");
  await expect(ui.link("new.txt")).toBeVisible();
  await page.clock.runFor(6000);
  await expect(ui.uploads).toBeHidden();

  await ui.upload("taken.txt", "new");
  await expect(ui.uploads).toContainText("would be overwritten");
  await page.clock.runFor(6000);
  await ui.click("Skip");
  await page.clock.runFor(6000);
  await expect(ui.uploads).toBeHidden();
});

testWithOwnCluster(1)(
  "Photos and the viewer have the selection and the actions of a folder",
  async ({ ui, page, cluster }) => {
    const [ann, ben] = [await createMember(cluster, "ann"), await createMember(cluster, "ben")];
    const jpeg = await photo(page, 1, { width: 200, height: 150 });
    const contentOf = (key) => withSegment(jpeg, 0xfe, Buffer.from(key));
    const put = (user, key) => user.put(user.home, key, contentOf(key), { type: "image/jpeg" });
    for (const key of ["Trip/May/a.jpg", "Trip/June/a.jpg", "Best/b.jpg", "c.jpg"]) {
      await put(ann, key);
    }
    await put(ben, "Lent/his.jpg");
    await shareFromHome(ben, "Lent/", ann, "read");
    await expect.poll(async () => (await ann.api("GET", "photos")).photos.length).toBe(5);
    await ui.signIn("photos", {}, ann.token);
    const tiles = page.locator(".photo-grid a");
    const buttons = selectionOf(page).locator(".actions button");
    const viewer = viewerOf(page);

    await test.step("a selection is offered what every photo in it allows", async () => {
      await ui.select("c.jpg");
      await expect(buttons).toHaveText(ALL_ACTIONS);
      await ui.inspect("photo-selected");
      await ui.click("Select all 5");
      await expect(buttons).toHaveText(["Download", "Copy"]);
      await page.keyboard.press("Escape");
      await tiles.first().press("Space");
      await tiles.last().click({ modifiers: ["Shift"] });
      await expect(selectionOf(page)).toContainText("5 selected");
      await page.keyboard.press("Escape");
    });

    await test.step("photos of the same name from two folders both arrive", async () => {
      for (const box of await page.getByLabel("Select a.jpg").all()) await box.check();
      const { bytes } = await ui.download(() => ui.click("Download 2 selected"));
      expectArchive(bytes, {
        "May/a.jpg": contentOf("Trip/May/a.jpg"),
        "June/a.jpg": contentOf("Trip/June/a.jpg"),
      });
      await ui.link("b.jpg").click();
      await ui.link("b.jpg").click({ button: "right" });
      await page.getByRole("menuitem", { name: "Move" }).click();
      await ui.pickFolder("All folders", "My files", "Best");
      await ui.complete("Move here");
      await expect(page.getByText("Moved 2 files, 1 skipped")).toBeVisible();
      expect(await ann.keys(ann.home)).toEqual([
        "Best/a (2).jpg",
        "Best/a.jpg",
        "Best/b.jpg",
        "Trip/June/",
        "Trip/May/",
        "c.jpg",
      ]);
      await expect(ui.link("a (2).jpg")).toBeVisible();
    });

    await test.step("the viewer selects, renames, deletes and undoes", async () => {
      await ui.link("c.jpg").click();
      await viewer.getByLabel("Select c.jpg").check();
      await expect(await ui.openMenu()).toHaveText(MENU_ACTIONS);
      await ui.inspect("viewer-menu");
      await page.keyboard.press("Escape");
      await ui.act("Rename");
      await ui.submit("Rename", { "New name": "d.jpg" });
      await expectViewed(page, "d.jpg");
      await ui.act("Delete");
      await ui.submit("Delete");
      await expect(viewer).toContainText(/\d of 4/);
      await expect(viewer).not.toContainText("d.jpg");
      await ui.screenshot("viewer-deleted");
      await ui.click("Undo", viewer);
      await expect(viewer).toContainText("Restored 1 file");
      await ui.click("Close", viewer);
      await ui.link("d.jpg").click();
      await ui.act("Version history");
      await expect(ui.region("Versions")).toBeInViewport();
      await expect(viewer).toBeHidden();
      await page.goBack();
      await expect(ui.link("d.jpg")).toBeVisible();
      await expect(selectionOf(page)).toBeHidden();
    });

    await test.step("a photo that was replaced after it was selected is not deleted", async () => {
      await ui.select("d.jpg");
      await ann.put(ann.home, "d.jpg", jpeg, { type: "image/jpeg" });
      await page.keyboard.press("Delete");
      await expect(page.getByText("d.jpg has changed since it was listed")).toBeVisible();
    });

    await test.step("the viewer closes with a folder's last photo", async () => {
      await ui.link("Files").click();
      await ui.row("d.jpg").getByRole("link").click();
      await ui.click("More actions", viewer);
      await page.getByRole("menuitem", { name: "Delete" }).click();
      await ui.complete("Delete");
      await expect(page.getByText("2 items", { exact: true })).toBeVisible();
    });
  },
);
