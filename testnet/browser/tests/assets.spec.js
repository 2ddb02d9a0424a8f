// What the daemon embeds and how it serves it.

import { readFileSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { SOURCE_DIR, expect, test } from "../support/fixtures.js";

function filesIn(dir) {
  const files = readdirSync(dir, { recursive: true }).filter((path) =>
    statSync(join(dir, path)).isFile(),
  );
  expect(files).not.toHaveLength(0);
  return files;
}

test("vendored files equal the pinned npm packages", () => {
  const vendor = join(SOURCE_DIR, "vendor");
  for (const path of filesIn(vendor)) {
    const published = readFileSync(new URL(`../node_modules/${path}`, import.meta.url), "utf8");
    expect(readFileSync(join(vendor, path), "utf8"), path).toBe(published);
  }
});

/** Returns the hash under which a peer's page loads its files. */
async function buildOf(request, url) {
  return /\/console\/([\da-f]{16})\/main\.js/.exec(await (await request.get(url)).text())[1];
}

test("every source file is embedded, and cached only under the build's hash", async ({
  cluster,
  request,
}) => {
  const build = await buildOf(request, cluster.url);
  async function expectServed(path, bytes, caching) {
    const url = cluster.url + path;
    const response = await request.get(url);
    expect((await response.body()).equals(bytes), path).toBe(true);
    expect(response.headers()["cache-control"]).toBe(caching);
    const statusFor = async (tags) =>
      (await request.get(url, { headers: { "If-None-Match": tags } })).status();
    expect(await statusFor(`"old", W/${response.headers().etag}`)).toBe(304);
    expect(await statusFor('"old"')).toBe(200);
  }
  for (const path of filesIn(SOURCE_DIR).filter((path) => !/\.(ts|json)$/.test(path))) {
    const bytes = readFileSync(join(SOURCE_DIR, path));
    if (path === "index.html") {
      await expectServed("/", Buffer.from(String(bytes).replaceAll("{build}", build)), "no-cache");
      continue;
    }
    await expectServed(`/console/${path}`, bytes, "no-cache");
    await expectServed(`/console/${build}/${path}`, bytes, "public, max-age=31536000, immutable");
  }
  for (const { http } of cluster.nodes) expect(await buildOf(request, http)).toBe(build);
  const other = await request.get(`${cluster.url}/console/${"0".repeat(16)}/main.js`);
  expect([other.status(), other.headers()["cache-control"]]).toEqual([404, "private, no-store"]);
});

test("files are compressed for a client that accepts gzip", async ({ cluster, request }) => {
  const source = readFileSync(join(SOURCE_DIR, "main.js"));
  const tags = new Set();
  for (const [accepted, coding] of [
    ["gzip, deflate, br", "gzip"],
    ["br;q=1.0, GZIP ; q=0.5", "gzip"],
    ["gzip;q=0", undefined],
    ["gzip; q=0.000, br", undefined],
    ["identity", undefined],
  ]) {
    const headers = { "Accept-Encoding": accepted };
    const response = await request.get(`${cluster.url}/console/main.js`, { headers });
    const { etag, vary, ...others } = response.headers();
    expect([others["content-encoding"], vary], accepted).toEqual([coding, "Accept-Encoding"]);
    expect(Number(others["content-length"]) < source.length / 2).toBe(coding === "gzip");
    expect((await response.body()).equals(source)).toBe(true);
    tags.add(etag);
  }
  expect(tags.size).toBe(2);
});

test("every peer serves a strict policy, and unknown paths are 404", async ({
  cluster,
  request,
}) => {
  for (const { http } of cluster.nodes) {
    const policy = (await request.get(http)).headers()["content-security-policy"];
    expect(policy.split("; ")).toEqual(
      expect.arrayContaining(["default-src 'none'", "script-src 'self'", "frame-ancestors 'none'"]),
    );
    expect(policy).not.toContain("unsafe");
  }
  for (const path of ["/files", "/console/missing.js", "/console/tsconfig.json"]) {
    const response = await request.get(cluster.url + path);
    expect([response.status(), (await response.json()).kind]).toEqual([404, "not_found"]);
  }
});
