// Saves every page in both themes at phone and desktop width, with a household's generated files.

import { fileURLToPath } from "node:url";
import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { createMember, shareFromHome } from "../support/members.js";
import { photo, seededBytes } from "../support/samples.js";

const test = testWithOwnCluster(3);

const DOCS_IMAGES = fileURLToPath(new URL("../../../docs/images/", import.meta.url));
const ALBUM = "Family Photos/";
const NOTES = "Holiday plans.txt";
const DOCUMENTS = [
  "Documents/Lease.odt",
  "Recipes/Apple cake.odt",
  "Taxes/2024.ods",
  "Budget.ods",
  "Old draft.odt",
];
const PICTURES = ["Beach", "Dunes", "Evening walk", "Hills", "Lake", "Sunrise"];

async function createHousehold(cluster, page) {
  const anna = await createMember(cluster, "anna");
  const ben = await createMember(cluster, "ben");
  const bucket = anna.home;
  for (const key of DOCUMENTS) {
    await anna.put(bucket, key, seededBytes(key, key.length * 3100), {
      type: "application/octet-stream",
    });
  }
  await anna.api("DELETE", `objects/${bucket}/Old draft.odt`);
  await anna.put(bucket, NOTES, "Book the ferry.\n");
  await anna.put(bucket, NOTES, "The ferry leaves on Saturday at nine.\nPack the beach tent.\n");
  const album = Array.from({ length: 12 }, (_, index) => `${ALBUM}IMG_${2041 + index}`);
  for (const [seed, name] of [...PICTURES, ...album].entries()) {
    await anna.put(bucket, `${name}.jpg`, await photo(page, seed), { type: "image/jpeg" });
  }
  await ben.put(ben.home, "Projects/Garden/Planting list.txt", "Beans, mint and sunflowers.\n");
  await shareFromHome(ben, "Projects/Garden/", anna, "write");
  await shareFromHome(anna, ALBUM, ben, "read");
  await cluster.api("POST", "groups", { name: "family" });
  await cluster.api("PUT", "groups/family/members/anna");
  await cluster.put("household", "Insurance.txt", "Renew in May.\n");
  await cluster.api("PUT", "grants/household/anna", { access: "write" });
  await expect.poll(() => anna.hitCount("beach")).toBeGreaterThan(0);
  return { anna, ben };
}

async function settle(page) {
  await expect(page.locator('.spinner, [aria-busy="true"]')).toHaveCount(0);
  // Thumbnails load as they come into view, and the change feed keeps the network from going idle.
  await page.waitForTimeout(700);
}

async function save(ui, name) {
  await settle(ui.page);
  await ui.inspect(name);
}

async function savePicture(page, name) {
  await settle(page);
  const path = process.env.SHOAL_UPDATE_DOCS ? DOCS_IMAGES + name : test.info().outputPath(name);
  await page.screenshot({ path });
}

async function saveRoutes(ui, prefix, routes) {
  for (const [route, query, name = route] of routes) {
    await ui.open(route, query);
    await save(ui, `${prefix}-${name}`);
  }
}

test("a user's pages", async ({ ui, page, cluster }) => {
  const { anna, ben } = await createHousehold(cluster, page);
  const bucket = anna.home;
  await ui.signIn("files", {}, anna.token);
  await saveRoutes(ui, "user", [
    ["folder", { bucket, prefix: ALBUM }],
    ["folder", { bucket: ben.home, prefix: "Projects/Garden/" }, "received"],
    ["object", { bucket, key: NOTES }],
    ["trash", { bucket }, "folder-trash"],
    ["search", { q: "beach" }],
    ..."unreadable recent places photos shared links trash trashes settings devices account files"
      .split(" ")
      .map((route) => [route]),
  ]);
  for (const action of ["Share", "Move"]) {
    await ui.act(action, ALBUM);
    await save(ui, `user-${action.toLowerCase()}-dialog`);
    await page.keyboard.press("Escape");
  }
  await ui.link("Beach.jpg").click();
  await save(ui, "user-viewer");
  await page.keyboard.press("Escape");
  await ui.upload(NOTES, "Stay at home.");
  await ui.select(ALBUM);
  await save(ui, "user-upload");
  await ui.click("Skip all");
});

test("an administrator's pages", async ({ ui, page, cluster }) => {
  await createHousehold(cluster, page);
  await ui.signIn();
  await saveRoutes(ui, "admin", [
    ..."files friends settings cluster users groups single-sign-on webhooks audit buckets tokens pins"
      .split(" ")
      .map((route) => [route]),
    ["cluster", { details: true }, "cluster-details"],
    ["replace", { peer: cluster.nodes[2].peer_id }],
    ["group", { name: "family" }],
    ["bucket", { name: "household" }],
    ["grants", { bucket: "household" }],
  ]);
});

test("a visitor's pages", async ({ ui, page, cluster }) => {
  const { anna } = await createHousehold(cluster, page);
  const link = (fields) => anna.api("POST", "shares", { bucket: anna.home, ...fields });
  const targets = {
    "sign-in": { path: "/" },
    invitation: await cluster.api("POST", "users/ben/invitation", {}),
    album: await link({ key: ALBUM }),
    file: await link({ key: "Beach.jpg" }),
    password: await link({ key: ALBUM, password: "for the grandparents" }),
    "drop-box": await link({ key: ALBUM, upload: { max_bytes: 2 ** 30, max_files: 100 } }),
  };
  for (const [name, { path }] of Object.entries(targets)) {
    await page.goto(cluster.url + path);
    await save(ui, `visitor-${name}`);
  }
});

test("the pictures of the README and the manual", async ({ ui, page, cluster }) => {
  const { anna } = await createHousehold(cluster, page);
  await page.setViewportSize({ width: 1200, height: 620 });
  await ui.signIn("files", {}, anna.token);
  await ui.click("Show as grid");
  await expect(page.locator(".grid img").first()).toBeVisible();
  await page.mouse.move(0, 0);
  await savePicture(page, "files.png");

  await ui.click("Sign out");
  await page.setViewportSize({ width: 1440, height: 900 });
  await ui.signIn("cluster");
  await expect(ui.health).toContainText("Healthy");
  await savePicture(page, "console.png");
});
