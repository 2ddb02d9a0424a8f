// The console on a phone: its layout, the home screen, and choosing the same photos again.

import { expect, test } from "../support/fixtures.js";
import { seededBytes } from "../support/samples.js";

const MIB = 2 ** 20;
const viewport = { width: 390, height: 844 };
const PHOTOS = Number(process.env.PHONE_PHOTOS ?? 20);

test.use({ viewport, hasTouch: true, isMobile: true });

/** As on a phone, such a file gets a new modification time whenever it is chosen. */
function picked(name, size) {
  return { name, mimeType: "application/octet-stream", buffer: seededBytes(name, size) };
}

/** Returns a list that receives the method and name of every transfer of content. */
function recordTransfers(page) {
  const transfers = [];
  page.on("request", (request) => {
    const match = new URL(request.url()).pathname.match(/^\/api\/v1\/objects\/[^/]+\/(.+)/);
    if (match) transfers.push(`${request.method()} ${match[1]}`);
  });
  return transfers;
}

test("files take most of the screen, above the navigation", async ({ ui, page, cluster }) => {
  await cluster.put("pocket", "a.txt", "a");
  // The test's peers share a machine, which is a finding for the banner.
  const json = { ...(await cluster.api("GET", "status")), findings: [] };
  await page.route("**/api/v1/status", (route) => route.fulfill({ json }));
  await ui.signIn("folder", { bucket: "pocket" });
  const firstRow = await ui.row("a.txt").boundingBox();
  const menu = await page.getByRole("navigation", { name: "Main" }).boundingBox();
  expect(menu.y + menu.height).toBe(viewport.height);
  expect(menu.y - firstRow.y).toBeGreaterThan(0.7 * viewport.height);
  expect(firstRow.width).toBe(viewport.width);
  await ui.expectNoOverflow();
});

test("the browser accepts the manifest and its icons", async ({ ui, page, context }) => {
  await ui.open("files");
  const session = await context.newCDPSession(page);
  const { errors, data } = await session.send("Page.getAppManifest");
  expect(errors).toEqual([]);
  const { display, icons } = JSON.parse(data);
  expect(display).toBe("standalone");
  const appleIcon = await page.locator('link[rel="apple-touch-icon"]').getAttribute("href");
  expect(icons.map(({ src }) => src)).toContain(appleIcon);
  for (const { src, sizes } of icons) {
    const decoded = await page.evaluate(async (src) => {
      const image = Object.assign(new Image(), { src });
      await image.decode();
      return `${image.naturalWidth}x${image.naturalHeight}`;
    }, src);
    expect(decoded).toBe(sizes);
  }
});

test("choosing the same photos again sends only the missing ones", async ({
  ui,
  page,
  cluster,
}) => {
  const sizes = [0, MIB, MIB + 1];
  const photos = Array.from({ length: PHOTOS }, (_, index) =>
    picked(`IMG_${index}.raw`, sizes[index] ?? 2000),
  );
  const arrived = Math.floor(PHOTOS * 0.6);
  await cluster.api("PUT", "buckets/camera-roll");
  await ui.signIn("folder", { bucket: "camera-roll" });
  await ui.choose("Upload files", photos.slice(0, arrived));
  await expect(ui.uploads).toContainText(`${arrived} of ${arrived} files uploaded`);
  // A phone discards a tab in the background, and the rest of the queue with it.
  await page.reload();

  const transfers = recordTransfers(page);
  await ui.choose("Upload files", photos);
  await expect(ui.uploads).toContainText(`${PHOTOS} of ${PHOTOS} files uploaded`);
  await expect(ui.uploads).toContainText(`${arrived} files were already here`);
  expect(transfers.sort()).toEqual(
    photos
      .slice(arrived)
      .map(({ name }) => `PUT ${name}`)
      .sort(),
  );
});

for (const scheme of ["https", "http"]) {
  test(`a file that differs in one byte is not skipped, as over ${scheme}`, async ({
    ui,
    page,
    cluster,
  }) => {
    // Loopback counts as secure. Any other plain HTTP page has no hash functions.
    if (scheme === "http") await page.addInitScript(() => delete Crypto.prototype.subtle);
    const bucket = `twins-${scheme}`;
    const original = picked("image.raw", MIB + 100);
    const twin = picked("image.raw", MIB + 100);
    twin.buffer[MIB + 50] ^= 1;
    await cluster.put(bucket, original.name, original.buffer);
    await ui.signIn("folder", { bucket });
    for (const present of ["1 file was", "2 files were"]) {
      await ui.choose("Upload files", [original, twin]);
      await expect(ui.uploads).toContainText("1 file would be overwritten");
      await ui.click("Keep all");
      await expect(ui.uploads).toContainText("2 of 2 files uploaded");
      await expect(ui.uploads).toContainText(`${present} already here`);
      await ui.closeUploads();
    }
    expect(await cluster.keys(bucket)).toEqual(["image (2).raw", "image.raw"]);
    expect(original.buffer.equals(await cluster.read(bucket, "image.raw"))).toBe(true);
    expect(twin.buffer.equals(await cluster.read(bucket, "image (2).raw"))).toBe(true);
  });
}
