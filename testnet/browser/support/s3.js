// A minimal S3 client, to create the state that only the S3 API can.

import { createHash, createHmac } from "node:crypto";

/** @type {(algorithm: string, text: string, encoding: "hex" | "base64") => string} */
const digest = (algorithm, text, encoding) => createHash(algorithm).update(text).digest(encoding);

/** @type {(key: string | Buffer, text: string) => Buffer} */
const hmac = (key, text) => createHmac("sha256", key).update(text).digest();

/** @param {{ api: Function, nodes: { s3: string }[] }} cluster */
export async function s3Client(cluster) {
  const { access_key, secret_key } = await cluster.api("POST", "s3-keys", {});
  const endpoint = cluster.nodes[0].s3;

  /**
   * @param {string} path Needs no encoding, and has at most one parameter, written as `name=`.
   * @param {string} body
   * @param {Record<string, string>} extra Headers with lower-case names.
   */
  async function put(path, body = "", extra = {}) {
    const url = new URL(`${endpoint}/${path}`);
    const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
    const hash = digest("sha256", body, "hex");
    const headers = {
      ...extra,
      "content-md5": digest("md5", body, "base64"),
      "x-amz-content-sha256": hash,
      "x-amz-date": time,
    };
    const signed = Object.entries({ ...headers, host: url.host }).sort();
    const names = signed.map(([name]) => name).join(";");
    const lines = signed.map(([name, value]) => `${name}:${value}\n`).join("");
    const request = ["PUT", url.pathname, url.search.slice(1), lines, names, hash].join("\n");
    const scope = `${time.slice(0, 8)}/us-east-1/s3/aws4_request`;
    const key = scope.split("/").reduce(hmac, `AWS4${secret_key}`);
    const text = ["AWS4-HMAC-SHA256", time, scope, digest("sha256", request, "hex")].join("\n");
    const authorization = `AWS4-HMAC-SHA256 Credential=${access_key}/${scope}, SignedHeaders=${names}, Signature=${hmac(key, text).toString("hex")}`;
    const response = await fetch(url, {
      method: "PUT",
      body,
      headers: { ...headers, authorization },
    });
    if (!response.ok) throw new Error(`PUT ${path}: ${await response.text()}`);
    return response.headers;
  }

  /** @param {string} path */
  const anonymousStatus = async (path) => (await fetch(`${endpoint}/${path}`)).status;
  return { put, anonymousStatus };
}
