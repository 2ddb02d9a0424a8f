// Reads and writes ZIP archives.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { expect } from "@playwright/test";

const UNZIP = `
import hashlib, io, json, sys, zipfile
archive = zipfile.ZipFile(io.BytesIO(sys.stdin.buffer.read()))
print(json.dumps({name: hashlib.sha256(archive.read(name)).hexdigest() for name in archive.namelist()}))`;

const ZIP = `
import io, json, sys, zipfile
output = io.BytesIO()
with zipfile.ZipFile(output, "w", zipfile.ZIP_DEFLATED) as archive:
    for name, text in json.load(sys.stdin.buffer).items():
        archive.writestr(name, text)
sys.stdout.buffer.write(output.getvalue())`;

/** Returns a Word document with one paragraph, which is given as XML text. */
export function wordDocument(text) {
  const files = {
    "[Content_Types].xml": "<Types/>",
    "word/document.xml": `<w:document xmlns:w="http://schemas.openxmlformats.org/wordprocessingml/2006/main">
      <w:body><w:p><w:r><w:t>${text}</w:t></w:r></w:p></w:body></w:document>`,
  };
  return execFileSync("python3", ["-c", ZIP], { input: JSON.stringify(files) });
}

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
