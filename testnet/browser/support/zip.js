// Reads ZIP archives.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { expect } from "@playwright/test";

const UNZIP = `
import hashlib, io, json, sys, zipfile
archive = zipfile.ZipFile(io.BytesIO(sys.stdin.buffer.read()))
print(json.dumps({name: hashlib.sha256(archive.read(name)).hexdigest() for name in archive.namelist()}))`;

/**
 * Checks an archive's files with an independent implementation, which also verifies the checksums.
 * It compares digests, because `toEqual` takes seconds for each megabyte of a buffer.
 */
export function expectArchive(input, files) {
  const digests = Object.entries(files).map(([name, content]) => [
    name,
    createHash("sha256").update(content).digest("hex"),
  ]);
  const found = JSON.parse(execFileSync("python3", ["-c", UNZIP], { input }));
  expect(found).toEqual(Object.fromEntries(digests));
}
