// Measures the time until the first screen of a large timeline, or any month, has all its thumbnails.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { photo, takenAt } from "../support/samples.js";

const PHOTOS = Number(process.env.BENCH_PHOTOS ?? 50_000);
const TARGET_MS = 1000;
const ROUNDS = 11;
const NEWEST = Date.UTC(2024, 11, 31);
const SPAN_MS = NEWEST - Date.UTC(2015, 0, 1);

const test = testWithOwnCluster(3);

/**
 * Each photo has its own date, and therefore its own CID and thumbnail. They are small so that
 * they fit on a disk; `grid.spec.js` measures the first thumbnails of full-size photos.
 */
async function fill(cluster, page) {
  const scenes = await Promise.all(
    [0, 1, 2, 3, 4].map((seed) => photo(page, seed, { width: 400, height: 300, quality: 0.5 })),
  );
  await cluster.api("PUT", "buckets/library");
  let next = 0;
  async function writer() {
    while (next < PHOTOS) {
      const index = next++;
      const taken = new Date(NEWEST - (index * SPAN_MS) / PHOTOS).toISOString();
      const file = takenAt(scenes[index % scenes.length], taken);
      await cluster.put("library", `roll-${index % 100}/IMG_${index}.jpg`, file, {
        type: "image/jpeg",
      });
    }
  }
  await Promise.all(Array.from({ length: 32 }, writer));
  console.log(`${PHOTOS} JPEG files of 400 by 300 pixels and about ${scenes[0].length} bytes`);
}

async function datedCount(cluster) {
  const { months, pending } = await cluster.api("GET", "photos/months");
  return months.reduce((sum, { count }) => sum + count, 0) - pending;
}

/** Runs in the page. `thumbnailsShown` resolves with the time at which the screen is complete. */
function installProbe() {
  window.thumbnailsShown = async () => {
    for (const start = performance.now(); performance.now() - start < 60_000;) {
      await new Promise(requestAnimationFrame);
      const images = [...document.querySelectorAll(".photo-grid li")]
        .filter((tile) => {
          const { top, bottom } = tile.getBoundingClientRect();
          return (
            top < innerHeight && bottom > document.querySelector(".photos > header").clientHeight
          );
        })
        .map((tile) => tile.querySelector('img[src*="/thumbnails/"]'));
      if (images.length && images.every(Boolean)) {
        await Promise.all(images.map((image) => image.decode()));
        return performance.now();
      }
    }
    throw new Error("Some thumbnails did not load");
  };
  window.firstScreenShown = window.thumbnailsShown();
}

/** Runs in the page. */
async function jump(picker, month) {
  const start = performance.now();
  picker.value = month;
  picker.dispatchEvent(new Event("change"));
  return (await window.thumbnailsShown()) - start;
}

function report(label, times) {
  const sorted = times.map(Math.round).sort((a, b) => a - b);
  const median = sorted[Math.floor(sorted.length / 2)];
  console.log(`${label}: median ${median} ms, slowest ${sorted.at(-1)} ms of ${sorted.length}`);
  expect.soft(sorted.at(-1), label).toBeLessThanOrEqual(TARGET_MS);
}

test(`timeline of ${PHOTOS} photos`, async ({ ui, page, cluster }) => {
  expect(Number.isInteger(PHOTOS) && PHOTOS > 1, "BENCH_PHOTOS is an integer above 1").toBe(true);
  await fill(cluster, page);
  for (const node of cluster.nodes) {
    await expect
      .poll(() => datedCount(ui.through(node).cluster), { timeout: 1_800_000 })
      .toBe(PHOTOS);
  }
  await ui.signIn("search");
  await page.addInitScript(installProbe);
  const first = await page.evaluate(
    `(${installProbe})(); location.hash = "#/photos"; performance.now()`,
  );
  report("First screen from the menu, no thumbnails yet", [
    (await page.evaluate(() => window.firstScreenShown)) - first,
  ]);

  const reloads = [];
  for (let round = 0; round < ROUNDS; round += 1) {
    await page.reload();
    reloads.push(await page.evaluate(() => window.firstScreenShown));
  }
  report("First screen after a reload", reloads);

  const { months } = await cluster.api("GET", "photos/months");
  const jumps = [];
  // From the newest to the oldest, a jump has not yet listed the month that it goes to.
  for (const { month } of months.slice(1)) {
    jumps.push(await page.getByLabel("Go to month").evaluate(jump, month));
  }
  report("Each month, no thumbnails yet", jumps);
});
