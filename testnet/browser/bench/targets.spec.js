// Measures folder load time in a large bucket, and memory during a large transfer. Linux only.

import { createHash } from "node:crypto";
import { createReadStream, readFileSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import { expect, testWithOwnCluster } from "../support/fixtures.js";
import { seededBytes } from "../support/samples.js";

const OBJECTS = setting("BENCH_OBJECTS", 100_000);
const FILE_MIB = setting("BENCH_MIB", 2048);
const LOAD_TARGET_MS = 200;
const ROUNDS = 21;
/** Covers the daemon's bounded transfer buffers and block cache, whatever the file size. */
const GROWTH_MIB_MAX = 256;

const test = testWithOwnCluster(3);

function setting(name, fallback) {
  const value = Number(process.env[name] ?? fallback);
  if (!Number.isInteger(value) || value < 1) throw new Error(`${name} must be a positive integer`);
  return value;
}

/** Half of the objects are in one folder, and the rest are spread over 500 folders. */
async function fill(cluster) {
  await cluster.put("large", "seed", "content");
  const copy = { op: "copy", from: { bucket: "large", key: "seed" } };
  let next = 1;
  async function writer() {
    while (next < OBJECTS) {
      const index = next++;
      const folder = index % 2 ? "flat" : `folder-${index % 1000}`;
      await cluster.api("POST", `objects/large/${folder}/file-${index}`, copy);
    }
  }
  await Promise.all(Array.from({ length: 32 }, writer));
  await expect.poll(() => cluster.hitCount(""), { timeout: 600_000 }).toBe(OBJECTS);
}

/** Runs in the page. Resolves with the time at which a frame with rows has been rendered. */
function installProbe() {
  window.rowsPainted = () =>
    new Promise((resolve) => {
      const observer = new MutationObserver(() => {
        if (!document.querySelector("tbody tr")) return;
        observer.disconnect();
        requestAnimationFrame(() => resolve(performance.now()));
      });
      observer.observe(document, { childList: true, subtree: true });
    });
  window.firstRowsPainted = window.rowsPainted();
}

async function medianOf(label, measure) {
  const times = [];
  for (let round = 0; round < ROUNDS; round += 1) times.push(Math.round(await measure()));
  times.sort((a, b) => a - b);
  const median = times[Math.floor(ROUNDS / 2)];
  console.log(`${label}: median ${median} ms, slowest ${times.at(-1)} ms of ${ROUNDS}`);
  return median;
}

test(`folder page in a bucket of ${OBJECTS} objects`, async ({ ui, page, cluster }) => {
  await fill(cluster);
  await page.addInitScript(installProbe);
  await ui.signIn();
  for (const [label, prefix] of Object.entries({ subfolders: "", files: "flat/" })) {
    const median = await medianOf(`open a folder of ${label}`, async () => {
      await ui.open("places");
      await expect(page.getByText("Owned by").first()).toBeVisible();
      return page.evaluate(async (hash) => {
        const start = performance.now();
        location.hash = hash;
        return (await window.rowsPainted()) - start;
      }, `#/folder?bucket=large&prefix=${prefix}`);
    });
    expect.soft(median).toBeLessThanOrEqual(LOAD_TARGET_MS);
  }
  await medianOf("reload the whole console on that folder", async () => {
    await page.reload();
    return page.evaluate(() => window.firstRowsPainted);
  });
});

/** Resident memory without mapped files, which the kernel can evict. */
function residentMib(pid) {
  try {
    const fields = readFileSync(`/proc/${pid}/status`, "utf8").matchAll(
      /Rss(?:Anon|Shmem):\s+(\d+)/g,
    );
    return [...fields].reduce((sum, [, kib]) => sum + kib / 1024, 0);
  } catch (error) {
    // The browser ends helper processes when they are idle.
    if (error.code === "ENOENT" || error.code === "ESRCH") return 0;
    throw error;
  }
}

async function watchMemory(label, groups, transfer) {
  const samples = [];
  const sample = () =>
    samples.push(
      groups.map(({ pids }) => Math.round(pids.reduce((sum, pid) => sum + residentMib(pid), 0))),
    );
  sample();
  const start = performance.now();
  const timer = setInterval(sample, 100);
  const result = await transfer().finally(() => clearInterval(timer));
  sample();
  console.log(`${label}: ${((performance.now() - start) / 1000).toFixed(1)} s`);
  for (const [index, { name }] of groups.entries()) {
    const series = samples.map((row) => row[index]);
    const middle = Math.floor(series.length / 2);
    const [early, late] = [Math.max(...series.slice(0, middle)), Math.max(...series.slice(middle))];
    console.log(
      `  ${name}: ${series[0]} MiB before, peak ${early} in the first half, ${late} in the second`,
    );
    expect.soft(Math.max(early, late) - series[0], name).toBeLessThanOrEqual(GROWTH_MIB_MAX);
  }
  return result;
}

function* distinctChunks() {
  for (let index = 0; index < FILE_MIB; index += 1) yield seededBytes(index, 2 ** 20);
}

async function digest(path) {
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(path)) hash.update(chunk);
  return hash.digest("hex");
}

test(`memory while transferring ${FILE_MIB} MiB`, async ({ ui, page, browser, cluster }, info) => {
  const source = info.outputPath("large.bin");
  await writeFile(source, distinctChunks());
  const expected = await digest(source);
  await cluster.api("PUT", "buckets/transfer");
  await ui.signIn("folder", { bucket: "transfer" });
  const { processInfo } = await (
    await browser.newBrowserCDPSession()
  ).send("SystemInfo.getProcessInfo");
  const groups = [
    { name: "browser, all processes", pids: processInfo.map(({ id }) => id) },
    ...cluster.nodes.map(({ name, pid }) => ({ name: `daemon ${name}`, pids: [pid] })),
  ];

  await watchMemory("upload", groups, async () => {
    await ui.drop(source);
    await ui.button("Close uploads").waitFor({ timeout: 0 });
  }).finally(() => rm(source));
  await expect(ui.uploads).toContainText("1 of 1 file uploaded");
  const copy = await watchMemory("download", groups, async () => {
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      ui.act("Download", "large.bin"),
    ]);
    return download.path();
  });
  expect(await digest(copy)).toBe(expected);
});
