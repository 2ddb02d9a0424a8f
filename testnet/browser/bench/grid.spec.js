// Measures the time until every tile on the first screen of a photo grid has its thumbnail.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { photo, withSegment } from "../support/samples.js";

const PHOTOS = 200;
const FIRST_TARGET_MS = 2000;
const REPEAT_TARGET_MS = 300;
const ROUNDS = 21;

const test = testWithOwnCluster(3);

/** A comment of its own length shifts each photo's bytes, so no two share a block or a thumbnail. */
async function fill(cluster, page) {
  const scenes = [];
  for (let seed = 0; seed < 5; seed += 1) {
    scenes.push(await photo(page, seed, { width: 4000, height: 3000 }));
  }
  for (let index = 0; index < PHOTOS; index += 1) {
    const file = withSegment(scenes[index % scenes.length], 0xfe, Buffer.alloc(index + 1));
    await cluster.put("photos", `IMG_${1000 + index}.jpg`, file, { type: "image/jpeg" });
  }
  const mean = scenes.reduce((sum, { length }) => sum + length, 0) / scenes.length;
  console.log(`${PHOTOS} JPEG files of 12 megapixels and ${(mean / 2 ** 20).toFixed(1)} MiB`);
}

/** Runs in the page. The time includes listing the folder, and decoding the thumbnails. */
async function openGrid() {
  const start = performance.now();
  location.hash = "#/folder?bucket=photos";
  for (;;) {
    await new Promise(requestAnimationFrame);
    const tiles = [...document.querySelectorAll(".grid .picture")].filter(
      (tile) => tile.getBoundingClientRect().top < innerHeight,
    );
    const images = tiles.map((tile) => tile.querySelector('img[src*="/thumbnails/"]'));
    if (tiles.length && images.every(Boolean)) {
      await Promise.all(images.map((image) => image.decode()));
      return { ms: Math.round(performance.now() - start), tiles: tiles.length };
    }
    if (performance.now() - start > 60_000) throw new Error("Some thumbnails did not load");
  }
}

test(`first screen of a grid of ${PHOTOS} photos`, async ({ ui, page, cluster }) => {
  await fill(cluster, page);
  await cluster.api("PUT", "buckets/empty");
  async function measure(peer) {
    await peer.open("places");
    await expect(page.getByText("Owned by").first()).toBeVisible();
    return page.evaluate(openGrid);
  }

  // Each peer has its own cache, and is another origin for the browser's.
  for (const node of cluster.nodes) {
    const peer = ui.through(node);
    await page.goto("about:blank");
    await page.context().clearCookies();
    await peer.signIn("folder", { bucket: "empty" });
    await peer.click("Show as grid");
    const first = await measure(peer);
    const times = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      // A reload drops the images that the page holds in memory.
      await peer.open("places");
      await page.reload();
      times.push((await measure(peer)).ms);
    }
    times.sort((a, b) => a - b);
    const median = times[Math.floor(ROUNDS / 2)];
    console.log(
      `${node.name}, ${first.tiles} tiles: first ${first.ms} ms, then median ${median} ms, slowest ${times.at(-1)} ms of ${ROUNDS}`,
    );
    expect.soft(first.ms).toBeLessThanOrEqual(FIRST_TARGET_MS);
    expect.soft(median).toBeLessThanOrEqual(REPEAT_TARGET_MS);
  }
});
