// Measures how soon a folder of 10,000 files shows its first rows, and how soon all are sorted.

import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { expectArchive } from "../support/zip.js";

const FILES = 10_000;
const FIRST_ROWS_TARGET_MS = 1000;
const ROUNDS = 11;

const test = testWithOwnCluster(3);

/** Runs in the page. Each time is that of the frame after the content appeared. */
async function openFolder() {
  const start = performance.now();
  location.hash = "#/folder?bucket=receipts";
  async function timeUntil(isShown) {
    while (!isShown()) await new Promise(requestAnimationFrame);
    await new Promise(requestAnimationFrame);
    return Math.round(performance.now() - start);
  }
  return {
    "first rows": await timeUntil(() => document.querySelector("tbody tr")),
    "whole folder": await timeUntil(() => /\d/.test(document.querySelector(".count").textContent)),
  };
}

test(`a folder of ${FILES} files`, async ({ ui, page, cluster }) => {
  const names = Array.from({ length: FILES }, (_, index) => `Receipt ${index + 1}.txt`);
  await cluster.putCopies("receipts", names, "paid");
  await ui.signIn();
  const rounds = [];
  for (let round = 0; round < ROUNDS; round += 1) {
    await ui.open("places");
    await expect(page.getByText("Owned by").first()).toBeVisible();
    rounds.push(await page.evaluate(openFolder));
  }
  for (const label of Object.keys(rounds[0])) {
    const times = rounds.map((round) => round[label]).sort((a, b) => a - b);
    const median = times[Math.floor(ROUNDS / 2)];
    console.log(`${label}: median ${median} ms, slowest ${times.at(-1)} ms of ${ROUNDS}`);
    if (label === "first rows") expect.soft(median).toBeLessThanOrEqual(FIRST_ROWS_TARGET_MS);
  }

  await expect(page.getByText("10,000 items", { exact: true })).toBeVisible();
  await page.getByLabel("Select all").check();
  const { bytes } = await ui.download(() => ui.click("Download 10,000 selected"));
  expectArchive(bytes, Object.fromEntries(names.map((name) => [name, "paid"])));
});
