// Real clusters from `testnet up`, and an API client to prepare and verify their contents.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

const LOOPBACK_FLAGS = [
  "--http=127.0.0.1:0",
  "--listen=/ip4/127.0.0.1/tcp/0",
  "--mdns=false",
  "--s3=off",
];

/** Acts as the administrator, through the cluster's first peer. */
class Cluster {
  constructor({ nodes, admin_token, ...state }, testnet, startDaemon) {
    this.nodes = nodes;
    this.state = state;
    this.url = nodes[0].http;
    this.token = admin_token;
    this.startDaemon = startDaemon;
    this.kill = (name) => testnet("kill", name);
    this.restart = (name) => testnet("restart", name);
  }

  /** Sends a signal to the daemons that `testnet up` started for this cluster. */
  signalAll(signal) {
    for (const { pid } of this.nodes) process.kill(pid, signal);
  }

  async send(method, path, body, type) {
    const headers = {
      Authorization: `Bearer ${this.token}`,
      ...(type && { "Content-Type": type }),
    };
    const response = await fetch(`${this.url}/api/v1/${path}`, { method, body, headers });
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
    return Buffer.from(await response.arrayBuffer());
  }

  async api(method, path, document) {
    const body = await this.send(
      method,
      path,
      JSON.stringify(document),
      document && "application/json",
    );
    return JSON.parse(body.toString() || "null");
  }

  /** Makes the choice that the first publication needs, unless someone has made it. */
  async openToEveryone() {
    const { audience_pending } = await this.api("GET", "cluster/options");
    if (audience_pending) await this.api("PATCH", "cluster/options", { audience: "everyone" });
  }

  async put(bucket, key, body, { type = "text/plain", tags = [], publish = false } = {}) {
    if (publish) await this.openToEveryone();
    const query = new URLSearchParams([["public", publish], ...tags.map((tag) => ["tag", tag])]);
    return this.send("PUT", `objects/${bucket}/${encodeURIComponent(key)}?${query}`, body, type);
  }

  /** Stores the same content under many keys, faster than uploading each. */
  async putCopies(bucket, [key, ...others], body) {
    await this.put(bucket, key, body);
    const copy = { op: "copy", from: { bucket, key } };
    const queue = others.values();
    const work = async () => {
      for (const other of queue) {
        await this.api("POST", `objects/${bucket}/${encodeURIComponent(other)}`, copy);
      }
    };
    await Promise.all(Array.from({ length: 32 }, work));
  }

  read(bucket, key) {
    return this.send("GET", `objects/${bucket}/${encodeURIComponent(key)}`);
  }

  async text(bucket, key) {
    return (await this.read(bucket, key)).toString();
  }

  async keys(bucket) {
    return (await this.api("GET", `objects/${bucket}`)).objects.map(({ key }) => key);
  }

  async hitCount(words) {
    return (await this.api("GET", `search?q=${encodeURIComponent(words)}`)).total;
  }

  /** Names of the peers that neither serve the console nor lead. */
  async followers() {
    const { leader } = await this.api("GET", "cluster");
    return this.nodes
      .slice(1)
      .filter(({ peer_id }) => peer_id !== leader)
      .map(({ name }) => name);
  }
}

/**
 * Starts clusters of the given sizes, passes them to `use`, and removes them afterwards.
 * Every daemon gets `flags`.
 */
export async function withClusters(sizes, portOffset, use, flags = []) {
  const { CONSOLE_BIN_DIR, CONSOLE_BASE_PORT } = process.env;
  const scratch = await mkdtemp(join(tmpdir(), "shoal-browser-"));
  const dir = join(scratch, "net");
  const testnet = (command, ...args) =>
    promisify(execFile)(join(CONSOLE_BIN_DIR, "testnet"), [command, "--dir", dir, ...args]);
  const ports = CONSOLE_BASE_PORT ? [`--base-port=${Number(CONSOLE_BASE_PORT) + portOffset}`] : [];
  const extraDaemons = [];
  /** Starts a daemon that `testnet` does not manage, so that a test can choose its ticket and name. */
  function startDaemon(...args) {
    const dataDir = join(scratch, `extra-${extraDaemons.length}`);
    const child = spawn(
      join(CONSOLE_BIN_DIR, "shoald"),
      ["--data-dir", dataDir, ...LOOPBACK_FLAGS, ...args],
      { stdio: "ignore" },
    );
    extraDaemons.push({ child, exited: once(child, "exit") });
  }
  try {
    await testnet(
      "up",
      `--clusters=${sizes.length}`,
      `--nodes=${sizes}`,
      "--zones=3",
      "--no-audience",
      ...ports,
      "--",
      ...flags,
    );
    const { clusters } = JSON.parse(await readFile(join(dir, "testnet.json")));
    await use(clusters.map((state) => new Cluster(state, testnet, startDaemon)));
  } finally {
    for (const { child, exited } of extraDaemons) {
      child.kill("SIGKILL");
      await exited;
    }
    await testnet("down").catch((error) => console.error(error.message));
    await rm(scratch, { recursive: true, force: true });
  }
}
