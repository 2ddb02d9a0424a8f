// Uploads and other changes over a connection that is cut, through a proxy on loopback.

import { once } from "node:events";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { expect, test as base } from "../support/fixtures.js";
import { seededBytes, writeTree } from "../support/samples.js";

const MIB = 2 ** 20;
const PART = /^POST .*content\?upload=/;

/** Forwards requests to a peer. `cutOf` says where to cut one: "request", "response" or nowhere. */
class Link {
  lines = [];
  cutOf = async () => undefined;

  constructor(target) {
    this.server = createServer(async (incoming, outgoing) => {
      const { method, url, headers, socket } = incoming;
      this.lines.push(`${method} ${url}`);
      const cut = await this.cutOf(`${method} ${url}`);
      const forwarded = request(target + url, { method, headers }, (response) => {
        // Chromium itself repeats a request that gets no response at all.
        outgoing.writeHead(response.statusCode, response.headers);
        if (cut === "response") outgoing.write("{", () => socket.destroy());
        else response.pipe(outgoing);
      });
      forwarded.on("error", () => socket.destroy());
      outgoing.on("close", () => outgoing.writableFinished || forwarded.destroy());
      incoming.pipe(forwarded);
      let bytes = 0;
      incoming.on("data", ({ length }) => {
        bytes += length;
        if (cut === "request" && bytes > 2 * MIB) socket.destroy();
      });
    });
  }

  count(pattern) {
    return this.lines.filter((line) => pattern.test(line)).length;
  }
}

const test = base.extend({
  async link({ cluster, expectedErrors }, use) {
    expectedErrors.push(/net::ERR_/);
    // The content is not real media.
    expectedErrors.push(/status of 400.*\/thumbnails\//);
    const link = new Link(cluster.url);
    await once(link.server.listen(0, "127.0.0.1"), "listening");
    link.http = `http://127.0.0.1:${link.server.address().port}`;
    await use(link);
    link.server.close();
    link.server.closeAllConnections();
  },
});

async function startUpload(ui, link, bucket, content) {
  await ui.cluster.api("PUT", `buckets/${bucket}`);
  await ui.through(link).signIn("folder", { bucket });
  const directory = await writeTree(test.info().outputPath(), { "film.mp4": content });
  await ui.choose("Upload files", join(directory, "film.mp4"));
}

async function expectStoredOnce(ui, bucket, content) {
  await expect(ui.uploads).toContainText("1 of 1 file uploaded");
  const { versions } = await ui.cluster.api("GET", `versions/${bucket}/film.mp4`);
  const { cid } = JSON.parse(await ui.cluster.put(bucket, "reference", content));
  expect(versions).toMatchObject([{ cid, content_type: "video/mp4" }]);
  expect(content.equals(await ui.cluster.read(bucket, "film.mp4"))).toBe(true);
}

test("a large upload resumes from its last part", async ({ ui, cluster, link }) => {
  const content = seededBytes("resumed", 20 * MIB + 5);
  let [isDown, delivered] = [true, 0];
  link.cutOf = async (line) => {
    if (PART.test(line) && link.count(PART) > 2 && isDown) return "request";
    if (PART.test(line)) delivered += 1;
    if (/^POST .*film/.test(line) && link.count(/^POST .*film/) === 1) return "response";
  };
  await startUpload(ui, link, "resumed", content);
  await expect(ui.uploads).toContainText("Interrupted, retrying. 16 MiB of 20 MiB");
  expect(await cluster.keys("resumed")).toEqual([]);
  isDown = false;

  await expectStoredOnce(ui, "resumed", content);
  expect(delivered).toBe(3);
  expect(link.count(/^POST .*film/)).toBe(2);
  await expect.poll(() => link.count(/^DELETE .*uploads/)).toBe(1);
});

test("a small upload whose response is lost is stored once", async ({ ui, link }) => {
  const content = seededBytes("small", 1000);
  link.cutOf = async (line) => (/^PUT/.test(line) && link.count(/^PUT/) === 1 ? "response" : "");
  await startUpload(ui, link, "repeated", content);
  await expectStoredOnce(ui, "repeated", content);
  expect(link.count(/^PUT/)).toBe(2);
});

test("a write during a large upload is a conflict, and replacing it sends nothing again", async ({
  ui,
  cluster,
  link,
  expectedErrors,
}) => {
  const content = seededBytes("overtaken", 9 * MIB);
  link.cutOf = async (line) => {
    if (line.endsWith("/join")) await cluster.put("overtaken", "film.mp4", "theirs");
  };
  expectedErrors.push(/status of 412/);
  await startUpload(ui, link, "overtaken", content);
  await expect(ui.uploads).toContainText("Already exists: 6 B");
  expect(await cluster.text("overtaken", "film.mp4")).toBe("theirs");
  await ui.click("Replace");
  await expect(ui.uploads).toContainText("1 of 1 file uploaded");
  expect(content.equals(await cluster.read("overtaken", "film.mp4"))).toBe(true);
  expect(link.count(PART)).toBe(2);
});

test("cancelling an interrupted upload ends it on the cluster", async ({ ui, cluster, link }) => {
  link.cutOf = async (line) => (PART.test(line) && link.count(PART) > 1 ? "request" : "");
  await startUpload(ui, link, "abandoned", seededBytes("abandoned", 17 * MIB));
  await expect(ui.uploads).toContainText("Interrupted, retrying. 8 MiB");
  await ui.click("Cancel");
  await expect(ui.uploads).toContainText("Cancelled");
  await expect.poll(() => link.count(/^DELETE .*uploads/)).toBe(1);
  expect(await cluster.keys("abandoned")).toEqual([]);
});

test("a move or deletion whose response is lost ends as done", async ({
  ui,
  page,
  cluster,
  link,
}) => {
  const bucket = "unanswered";
  await cluster.putCopies(bucket, ["a.txt", "to/other"], "x");
  const change = /^(POST|DELETE) .*\/(objects|operations)/;
  link.cutOf = async (line) => (change.test(line) && link.count(change) % 2 ? "response" : "");
  await ui.through(link).signIn("folder", { bucket });
  await ui.act("Move", "a.txt");
  await ui.pickFolder("to");
  await ui.complete("Move here");
  await expect(page.getByText("Moved 1 file")).toBeVisible();

  await ui.act("Rename", "to/");
  await ui.complete("Rename", { "New name": "there" });
  await expect(page.getByText("Moved 2 files")).toBeVisible();

  await ui.link("there").click();
  await ui.act("Delete", "other");
  await ui.complete("Delete");
  expect(await cluster.keys(bucket)).toEqual(["there/a.txt"]);
  expect(link.count(change)).toBeGreaterThanOrEqual(6);
});
