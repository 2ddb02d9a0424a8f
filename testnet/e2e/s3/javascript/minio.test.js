// MinIO's client, whose XML parser turns any text that looks like a number into one.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";

import { Client, CopyDestinationOptions, CopySourceOptions } from "minio";

import { MIB, accessKey, bucket, endpoint, expectStatus, secretKey } from "./support.js";

const options = {
  endPoint: endpoint.hostname,
  port: Number(endpoint.port),
  useSSL: endpoint.protocol === "https:",
  accessKey,
  secretKey,
};
const client = new Client(options);
await client.makeBucket(bucket);

/**
 * @param {string} key
 * @param {Buffer} content
 */
async function assertStored(key, content) {
  const stored = await buffer(await client.getObject(bucket, key));
  assert.ok(stored.equals(content), `${key} differs`);
}

test("a stream of unknown length is stored with its metadata", async () => {
  const content = randomBytes(1000);
  const metadata = { "Content-Type": "image/png", place: "Oslo" };
  await client.putObject(bucket, "a stream+ü", Readable.from([content]), undefined, metadata);
  await assertStored("a stream+ü", content);
  const { metaData } = await client.statObject(bucket, "a stream+ü");
  assert.deepEqual([metaData["content-type"], metaData.place], ["image/png", "Oslo"]);
});

test("a buffer above the default part size is stored", async () => {
  const content = randomBytes(65 * MIB);
  const { etag } = await client.putObject(bucket, "large", content);
  assert.match(etag, /-\d+$/, "the client used a multipart upload");
  await assertStored("large", content);
});

test("an unfinished upload is listed, and then resumed or removed", async () => {
  for (const key of ["open/resumed", "open/removed"]) {
    await client.initiateNewMultipartUpload(bucket, key, {});
  }
  const unfinished = () => client.listIncompleteUploads(bucket, "open/", true).toArray();
  assert.equal((await unfinished()).length, 2);
  const content = randomBytes(1000);
  await client.putObject(bucket, "open/resumed", Readable.from([content]));
  await client.removeIncompleteUpload(bucket, "open/removed");
  assert.deepEqual(await unfinished(), []);
  await assertStored("open/resumed", content);
});

test("objects are composed from parts", async () => {
  const parts = [randomBytes(5 * MIB), randomBytes(1000)];
  const sources = [];
  for (const [index, part] of parts.entries()) {
    await client.putObject(bucket, `part-${index}`, part);
    sources.push(new CopySourceOptions({ Bucket: bucket, Object: `part-${index}` }));
  }
  const target = new CopyDestinationOptions({ Bucket: bucket, Object: "composed" });
  await client.composeObject(target, sources);
  await assertStored("composed", Buffer.concat(parts));
});

test("a listed version id selects its version", async () => {
  const versioned = `${bucket}-versions`;
  await client.makeBucket(versioned);
  await client.setBucketVersioning(versioned, { Status: "Enabled" });
  const { versionId } = await client.putObject(versioned, "a", "old");
  await client.putObject(versioned, "a", "newer");
  const listed = await client.listObjects(versioned, "", true, { IncludeVersion: true }).toArray();
  assert.equal(listed[1].versionId, versionId);
  const old = await client.statObject(versioned, "a", { versionId: listed[1].versionId });
  assert.equal(old.size, 3);
});

test("presigned URLs upload and download", async () => {
  const body = randomBytes(1000);
  await expectStatus(200, await client.presignedPutObject(bucket, "url"), { method: "PUT", body });
  const read = await expectStatus(200, await client.presignedGetObject(bucket, "url"));
  assert.deepEqual(read.body, body);
});
