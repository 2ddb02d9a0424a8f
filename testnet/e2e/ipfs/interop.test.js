// Exchanges CAR files with Kubo and serves Helia. The tests share one cluster and run in order.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";

import { Cluster, eventually, heliaClient, offlineKubo, run, sample, scratch } from "./support.js";

const MIB = 1 << 20;
const LARGE = sample("large", 3 * MIB + 17);
const SHARDED_NAMES = Array.from({ length: 40 }, (_, number) => `entry ${number}.txt`);

const cluster = new Cluster();

/** The roots of the same tree as Kubo and Shoal build it, and of a Kubo file with three levels. */
const roots = { kubo: "", shoal: "", deep: "" };

/** @param {Buffer} output */
const firstWord = (output) => output.toString().split(/\s/)[0];

/** @param {string} name */
const read = (name) => readFileSync(join(scratch, name));

/** @param {Response} response */
const bytesOf = async (response) => Buffer.from(await response.arrayBuffer());

/** @param {string} directory */
const assertIsTree = (directory) => run("diff", ["-r", "--no-dereference", "tree", directory]);

before(() => {
  const tree = join(scratch, "tree");
  for (const name of ["site", "sharded", "empty"]) mkdirSync(join(tree, name), { recursive: true });
  writeFileSync(join(tree, "large.bin"), LARGE);
  writeFileSync(join(tree, "zeros.bin"), Buffer.alloc(2 * MIB));
  writeFileSync(join(tree, "empty.txt"), "");
  writeFileSync(join(tree, "site/index.html"), "<!doctype html><h1>Shoal</h1>");
  symlinkSync("large.bin", join(tree, "link"));
  for (const name of SHARDED_NAMES) writeFileSync(join(tree, "sharded", name), name);
  cluster.start();

  const kubo = offlineKubo("source");
  // Kubo's defaults give CIDv0 and dag-pb leaves. The threshold turns `sharded` into a HAMT.
  kubo(["config", "--json", "Import.UnixFSHAMTDirectorySizeThreshold", '"1KiB"']);
  roots.kubo = firstWord(kubo(["add", "-Qr", "tree"]));
  roots.deep = firstWord(kubo(["add", "-Q", "--chunker=size-16384", "tree/large.bin"]));
  writeFileSync(join(scratch, "kubo.car"), kubo(["dag", "export", roots.kubo]));
  writeFileSync(join(scratch, "deep.car"), kubo(["dag", "export", roots.deep]));
});

after(() => cluster.stop());

test("a damaged CAR is rejected and nothing is pinned", () => {
  const car = read("kubo.car");
  const flipped = Buffer.from(car);
  flipped[MIB] ^= 1;
  for (const input of [car.subarray(0, -1), flipped]) {
    assert.throws(() => cluster.shoal(["car", "import", "-"], input), { status: 7 });
  }
  assert.deepEqual(JSON.parse(cluster.shoal(["ls", "--pinned", "--json"]).toString()).objects, []);
});

test("Kubo's CARs are imported, read and exported unchanged", () => {
  assert.match(roots.kubo, /^Qm/);
  assert.equal(firstWord(cluster.shoal(["car", "import", "kubo.car"])), roots.kubo);
  assert.equal(firstWord(cluster.shoal(["car", "import", "-"], read("deep.car"))), roots.deep);
  const pins = JSON.parse(cluster.shoal(["ls", "--pinned", "--json"]).toString());
  assert.equal(pins.objects.length, 2);

  cluster.shoal(["download", roots.kubo, "-o", "from-kubo"]);
  assertIsTree("from-kubo");
  assert.ok(cluster.shoal(["cat", roots.deep]).equals(LARGE));
  const range = cluster.shoal(["cat", roots.deep, "--range", "16000-17000"]);
  assert.ok(range.equals(LARGE.subarray(16000, 17001)));

  assert.ok(cluster.shoal(["car", "export", roots.kubo]).equals(read("kubo.car")));
  assert.ok(cluster.shoal(["car", "export", roots.deep]).equals(read("deep.car")));
});

test("Shoal's CARs are imported by Kubo, which computes the same CIDs", () => {
  roots.shoal = firstWord(cluster.shoal(["upload", "--pin", "tree"]));
  cluster.shoal(["car", "export", roots.shoal, "-o", "shoal.car"]);
  const kubo = offlineKubo("target");
  assert.match(
    kubo(["dag", "import", "shoal.car"]).toString(),
    RegExp(`${roots.shoal}\\s+success`),
  );
  kubo(["get", roots.shoal, "-o", "from-shoal"]);
  assertIsTree("from-shoal");
  assert.ok(kubo(["dag", "export", roots.shoal]).equals(read("shoal.car")));

  kubo(["config", "profile", "apply", "unixfs-v1-2025"]);
  assert.equal(firstWord(kubo(["add", "-Qr", "--only-hash", "tree"])), roots.shoal);
  const file = firstWord(
    cluster.shoal(["upload", "tree/large.bin", "--to", "shoal://docs/large.bin"]),
  );
  const imported = kubo(["dag", "import"], cluster.shoal(["car", "export", "docs/large.bin"]));
  assert.match(imported.toString(), RegExp(`${file}\\s+success`));
});

test("the gateway's CARs let Kubo verify a path and a range", async () => {
  cluster.shoal(["publish", roots.kubo]);
  const url = `${cluster.urls[0]}/ipfs/${roots.kubo}`;
  assert.ok((await bytesOf(await fetch(`${url}?format=car`))).equals(read("kubo.car")));

  const kubo = offlineKubo("partial");
  const load = async (/** @type {string} */ path) => {
    const car = await bytesOf(await fetch(`${url}/${path}`));
    kubo(["dag", "import", "--pin-roots=false"], car);
    return car.length;
  };
  await load("sharded/entry%207.txt?format=car");
  assert.equal(kubo(["cat", `${roots.kubo}/sharded/entry 7.txt`]).toString(), "entry 7.txt");
  assert.ok((await load(`large.bin?format=car&entity-bytes=${MIB}:${MIB + 99}`)) < MIB / 2);
  const range = kubo(["cat", `--offset=${MIB}`, "--length=100", `${roots.kubo}/large.bin`]);
  assert.ok(range.equals(LARGE.subarray(MIB, MIB + 100)));
});

for (const builder of /** @type {const} */ (["kubo", "shoal"])) {
  test(
    `Helia reads files, ranges and directories that ${builder} built`,
    { timeout: 120_000 },
    async (context) => {
      cluster.shoal(["publish", roots[builder]]);
      const verifiedFetch = await heliaClient(cluster.urls[1]);
      context.after(() => verifiedFetch.stop());
      const url = `ipfs://${roots[builder]}`;

      const headers = { range: `bytes=${MIB - 5}-${MIB + 4}` };
      const range = await verifiedFetch(`${url}/large.bin`, { headers });
      assert.equal(range.status, 206);
      assert.deepEqual(await bytesOf(range), LARGE.subarray(MIB - 5, MIB + 5));
      assert.ok((await bytesOf(await verifiedFetch(`${url}/large.bin`))).equals(LARGE));
      assert.equal(
        await (await verifiedFetch(`${url}/sharded/entry%207.txt`)).text(),
        "entry 7.txt",
      );
      assert.match(await (await verifiedFetch(`${url}/site/`)).text(), /<h1>Shoal/);
      const listing = await verifiedFetch(`${url}/sharded/`);
      assert.equal(listing.status, 200);
      assert.match(await listing.text(), /entry 7\.txt/);

      cluster.shoal(["unpublish", roots[builder]]);
      // The client has cached the root, so it asks for an inner block. A session would retry forever.
      const withdrawn = await verifiedFetch(`${url}/zeros.bin`, { session: false });
      assert.equal(withdrawn.ok, false);
    },
  );
}

test("imported content survives garbage collection, repair and the loss of a peer", async () => {
  // The rejected imports above left dead references to the same blocks.
  cluster.shoal(["gc"]);
  const blocks = (await cluster.blockCounts()).reduce((sum, count) => sum + count);
  cluster.shoal(["cluster", "config", "--replicas", "3"]);
  // Until the new topology is committed, fsck expects one replica. Each peer starts with a third.
  await eventually("repair to start", async () =>
    (await cluster.blockCounts()).every((count) => count > blocks / 2),
  );
  await eventually("three replicas", async () => {
    const report = JSON.parse(cluster.shoal(["fsck", "--json"]).toString());
    return report.checked === 4 && report.problems.length === 0;
  });
  cluster.testnet("kill", "a2");
  cluster.shoal(["download", roots.kubo, "-o", "repaired"]);
  assertIsTree("repaired");
  assert.ok(cluster.shoal(["cat", roots.deep]).equals(LARGE));
});
