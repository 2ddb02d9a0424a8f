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

test("every source file is embedded and revalidated", async ({ cluster, request }) => {
  for (const path of filesIn(SOURCE_DIR).filter((path) => !/\.(ts|json)$/.test(path))) {
    const url = path === "index.html" ? cluster.url : `${cluster.url}/console/${path}`;
    const response = await request.get(url);
    expect((await response.body()).equals(readFileSync(join(SOURCE_DIR, path))), path).toBe(true);
    expect(response.headers()["cache-control"]).toBe("no-cache");
    const statusFor = async (tags) =>
      (await request.get(url, { headers: { "If-None-Match": tags } })).status();
    expect(await statusFor(`"old", W/${response.headers().etag}`)).toBe(304);
    expect(await statusFor('"old"')).toBe(200);
  }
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
