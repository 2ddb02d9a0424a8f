// A Shoal cluster, an offline Kubo repository and a Helia client that knows one gateway.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

import { withHTTP } from "@helia/http";
import { createVerifiedFetch } from "@helia/verified-fetch";
import { dns } from "@multiformats/dns";
import { createHeliaLight } from "helia";

export const scratch = mkdtempSync(join(tmpdir(), "shoal-ipfs-"));

/**
 * Runs a program in the scratch directory, without the user's settings. Throws if it fails.
 * @param {string} program
 * @param {string[]} args
 * @param {{ env?: Record<string, string>, input?: Buffer }} [options]
 */
export function run(program, args, { env, input } = {}) {
  return execFileSync(program, args, {
    cwd: scratch,
    env: { PATH: process.env.PATH, HOME: scratch, ...env },
    input,
    stdio: "pipe",
    maxBuffer: 256 << 20,
    timeout: 300_000,
  });
}

/** @param {string} name */
const binary = (name) => join(process.env.INTEROP_BIN_DIR ?? "", name);

/** Three peers, at first with one replica per block. */
export class Cluster {
  /** @type {string[]} */
  urls = [];
  token = "";

  start() {
    this.testnet("up", "--nodes=3", "--replicas=1");
    const { clusters } = JSON.parse(readFileSync(join(scratch, "net/testnet.json"), "utf8"));
    this.urls = clusters[0].nodes.map((/** @type {{ http: string }} */ node) => node.http);
    this.token = clusters[0].admin_token;
  }

  /** Returns how many blocks each peer stores. */
  blockCounts() {
    const count = async (/** @type {string} */ url) => {
      const metrics = await (
        await fetch(`${url}/metrics`, { headers: { authorization: `Bearer ${this.token}` } })
      ).text();
      return Number(/^shoal_store_blocks (\d+)/m.exec(metrics)?.[1]);
    };
    return Promise.all(this.urls.map(count));
  }

  stop() {
    this.testnet("down");
    rmSync(scratch, { recursive: true });
  }

  /**
   * @param {string} command
   * @param {string[]} args
   */
  testnet(command, ...args) {
    run(binary("testnet"), [command, "--dir", join(scratch, "net"), ...args]);
  }

  /**
   * @param {string[]} args
   * @param {Buffer} [input]
   */
  shoal(args, input) {
    const env = { SHOAL_ENDPOINT: this.urls.join(), SHOAL_TOKEN: this.token };
    return run(binary("shoal"), args, { env, input });
  }
}

/**
 * Creates an empty Kubo repository and returns a function that runs `ipfs` on it. No daemon starts.
 * @param {string} name
 */
export function offlineKubo(name) {
  const env = { IPFS_PATH: join(scratch, name), IPFS_TELEMETRY: "off" };
  mkdirSync(env.IPFS_PATH);
  run("ipfs", ["--offline", "init", "--empty-repo", "--profile=test,autoconf-off"], { env });
  return (/** @type {string[]} */ args, /** @type {Buffer | undefined} */ input = undefined) =>
    run("ipfs", ["--offline", ...args], { env, input });
}

/**
 * Returns a verifying client with an empty cache and no libp2p, delegated routing or DNS.
 * @param {string} gateway
 */
export async function heliaClient(gateway) {
  const refuse = () => Promise.reject(new Error("these tests use no DNS"));
  const helia = withHTTP(createHeliaLight({ dns: dns({ resolvers: { ".": refuse } }) }), {
    delegatedRouters: [],
    recursiveGateways: [gateway],
    allowInsecure: true,
    allowLocal: true,
  });
  // Helia 7.1 tries its gateways only after another router has finished, so it needs an empty one.
  helia.addRouter({ name: "empty", async *findProviders() {} });
  await helia.start();
  return createVerifiedFetch(helia);
}

/**
 * Returns reproducible bytes without repeated blocks.
 * @param {string} seed
 * @param {number} outputLength
 */
export const sample = (seed, outputLength) =>
  createHash("shake128", { outputLength }).update(seed).digest();

/**
 * @param {string} what
 * @param {() => Promise<boolean>} isDone
 */
export async function eventually(what, isDone) {
  for (let attempt = 0; !(await isDone()); attempt++) {
    if (attempt === 90) throw new Error(`timed out waiting for ${what}`);
    await setTimeout(2000);
  }
}
