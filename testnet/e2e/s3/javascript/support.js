// The settings that node_clients.py passes to the tests, and their shared helpers.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

export const MIB = 1 << 20;

/**
 * Returns a required variable. A client without an endpoint would contact Amazon.
 * @param {string} name
 */
function variable(name) {
  const value = process.env[name];
  assert.ok(value, `${name} is not set; run testnet/e2e/run.py s3-javascript`);
  return value;
}

export const endpoint = new URL(variable("S3_ENDPOINT"));
export const accessKey = variable("AWS_ACCESS_KEY_ID");
export const secretKey = variable("AWS_SECRET_ACCESS_KEY");

/** The bucket of this process. */
export const bucket = `js-${randomUUID()}`;

/**
 * Sends a request, checks its status and returns the response with its body.
 * @param {number} status
 * @param {string} url
 * @param {RequestInit} [options]
 */
export async function expectStatus(status, url, options) {
  assert.equal(new URL(url).origin, endpoint.origin);
  const response = await fetch(url, options);
  const body = Buffer.from(await response.arrayBuffer());
  assert.equal(response.status, status, body.subarray(0, 1000).toString());
  return { headers: response.headers, body };
}
