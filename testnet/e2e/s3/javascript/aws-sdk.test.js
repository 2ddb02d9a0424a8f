// Version 2 of the AWS SDK, which puts an upload's headers into the query of a presigned URL.

import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { test } from "node:test";

import S3 from "aws-sdk/clients/s3.js";

import { MIB, accessKey, bucket, endpoint, expectStatus, secretKey } from "./support.js";

const s3 = new S3({
  endpoint: endpoint.origin,
  s3ForcePathStyle: true,
  signatureVersion: "v4",
  credentials: { accessKeyId: accessKey, secretAccessKey: secretKey },
});
await s3.createBucket({ Bucket: bucket }).promise();

const body = randomBytes(1000);
const ContentMD5 = createHash("md5").update(body).digest("base64");

/**
 * @param {string} key
 * @param {Partial<S3.PutObjectRequest>} params
 */
function presignPut(key, params) {
  return s3.getSignedUrlPromise("putObject", { Bucket: bucket, Key: key, ...params });
}

test("a presigned upload is stored with the URL's values", async () => {
  const params = { ContentType: "image/png", CacheControl: "no-cache", Metadata: { at: "Oslo" } };
  const url = await presignPut("a", { ...params, ContentMD5, ACL: "public-read", Tagging: "k=v" });
  const repeated = { "content-type": "image/png", "x-amz-acl": "public-read" };
  for (const headers of [undefined, repeated]) {
    await expectStatus(200, url, { method: "PUT", body, headers });
    const name = { Bucket: bucket, Key: "a" };
    const { ContentType, CacheControl, Metadata, TagCount } = await s3.getObject(name).promise();
    assert.deepEqual({ ContentType, CacheControl, Metadata, TagCount }, { ...params, TagCount: 1 });
    assert.deepEqual((await expectStatus(200, url.split("?")[0])).body, body);
    await s3.deleteObject(name).promise();
  }
});

test("a presigned upload cannot differ from its URL", async () => {
  for (const params of [{ ContentMD5 }, { Body: body }]) {
    const url = await presignPut("b", { ContentType: "image/png", ...params });
    await expectStatus(400, url, { method: "PUT", body: randomBytes(1000) });
    await expectStatus(400, url, { method: "PUT", body, headers: { "content-type": "text/html" } });
    await expectStatus(403, url.replace("image%2Fpng", "text%2Fhtml"), { method: "PUT", body });
    await expectStatus(200, url, { method: "PUT", body });
  }
});

test("a managed upload returns the object's URL, in one part or several", async () => {
  for (const size of [1000, 11 * MIB]) {
    const content = randomBytes(size);
    const name = { Bucket: bucket, Key: `a folder/${size}+ü` };
    const upload = s3.upload({ ...name, Body: Readable.from([content]), ACL: "public-read" });
    const { Location } = await upload.promise();
    assert.equal(Location, `${endpoint.origin}/${bucket}/a%20folder/${size}%2B%C3%BC`);
    assert.ok((await expectStatus(200, Location)).body.equals(content));
  }
});

test("a form upload returns the object's URL", async () => {
  const { url, fields } = s3.createPresignedPost({ Bucket: bucket, Fields: { key: "form" } });
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) form.append(name, value);
  form.append("file", new Blob([body]));
  const { headers } = await expectStatus(204, url, { method: "POST", body: form });
  assert.equal(headers.get("location"), `${endpoint.origin}/${bucket}/form`);
});
