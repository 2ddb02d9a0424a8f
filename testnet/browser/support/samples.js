// Generated file contents.

import { createHash } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";

export function seededBytes(seed, outputLength) {
  return createHash("shake128", { outputLength }).update(String(seed)).digest();
}

export async function writeTree(root, files) {
  for (const [path, content] of Object.entries(files)) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), content);
  }
  return root;
}

export function svg(extra = "") {
  return `<svg xmlns="http://www.w3.org/2000/svg" width="640" height="400">
    <rect width="640" height="400" fill="#cfeaf2"/><circle cx="480" cy="110" r="50" fill="#f7c85c"/>
    <path d="M0 260q160-70 320 0t320 0v140H0z" fill="#0b7285"/>${extra}</svg>`;
}

/** One second of 8-bit mono silence. */
export function wav() {
  const rate = 8000;
  const words = (...values) => Buffer.from(Uint32Array.from(values).buffer);
  const format = words(16, 0x1_0001, rate, rate, 0x8_0001);
  const parts = [
    "RIFF",
    words(36 + rate),
    "WAVEfmt ",
    format,
    "data",
    words(rate),
    Buffer.alloc(rate, 128),
  ];
  return Buffer.concat(parts.map((part) => Buffer.from(part)));
}

/** Records a few frames of a 300 by 150 canvas. */
export async function webm(page) {
  const bytes = await page.evaluate(async () => {
    const canvas = document.createElement("canvas");
    const recorder = new MediaRecorder(canvas.captureStream(), { mimeType: "video/webm" });
    const chunks = [];
    recorder.ondataavailable = ({ data }) => data.size && chunks.push(data);
    recorder.start(50);
    while (chunks.length < 4) {
      canvas.getContext("2d").fillRect(0, 0, 300, 150);
      await new Promise(requestAnimationFrame);
    }
    recorder.stop();
    await new Promise((resolve) => (recorder.onstop = resolve));
    return [...new Uint8Array(await new Blob(chunks).arrayBuffer())];
  });
  return Buffer.from(bytes);
}
