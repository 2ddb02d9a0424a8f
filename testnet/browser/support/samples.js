// Generated file contents.

import { createHash } from "node:crypto";
import { mkdir, readFile, writeFile } from "node:fs/promises";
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

/** Has the browser encode a landscape. Like a sensor's noise, the grain makes it hard to compress. */
export async function photo(
  page,
  seed,
  { width = 640, height = 480, type = "image/jpeg", quality = 0.9 } = {},
) {
  const url = await page.evaluate(
    ({ seed, width, height, type, quality }) => {
      const canvas = Object.assign(document.createElement("canvas"), { width, height });
      const context = canvas.getContext("2d");
      const sky = context.createLinearGradient(0, 0, 0, height);
      sky.addColorStop(0, `hsl(${200 + seed * 37} 60% 45%)`);
      sky.addColorStop(1, `hsl(${40 + seed * 37} 80% 80%)`);
      context.fillStyle = sky;
      context.fillRect(0, 0, width, height);
      context.fillStyle = `hsl(${150 + seed * 37} 40% 25%)`;
      context.ellipse((width * (seed % 5)) / 4, height, width * 0.7, height * 0.4, 0, 0, 7);
      context.fill();
      const image = context.getImageData(0, 0, width, height);
      const { data } = image;
      for (let at = 0, state = seed + 1; at < data.length; at += 4) {
        state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
        const grain = (state >>> 27) - 16;
        for (let channel = 0; channel < 3; channel += 1) data[at + channel] += grain;
      }
      context.putImageData(image, 0, 0);
      return canvas.toDataURL(type, quality);
    },
    { seed, width, height, type, quality },
  );
  return Buffer.from(url.slice(url.indexOf(",") + 1), "base64");
}

/** Inserts a segment, such as a comment (0xfe), at the start of a JPEG file. */
export function withSegment(jpeg, marker, data) {
  const header = Buffer.from([0xff, marker, (data.length + 2) >> 8, (data.length + 2) & 0xff]);
  return Buffer.concat([jpeg.subarray(0, 2), header, data, jpeg.subarray(2)]);
}

/** Marks a JPEG file as taken with the camera held upright: EXIF orientation 6. */
export function asPortrait(jpeg) {
  const tiff = "4d4d002a" + "00000008" + "0001" + "011200030000000100060000" + "00000000";
  return withSegment(
    jpeg,
    0xe1,
    Buffer.concat([Buffer.from("Exif\0\0"), Buffer.from(tiff, "hex")]),
  );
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

/** Gives a JPEG file the EXIF `DateTimeOriginal` for a time such as `2024-07-14T10:30:00`. */
export function takenAt(jpeg, time) {
  const root = "4d4d002a" + "00000008" + "0001" + "87690004000000010000001a" + "00000000";
  const exif = "0001" + "90030002000000140000002c" + "00000000";
  const text = `${time.slice(0, 19).replaceAll("-", ":").replace("T", " ")}\0`;
  const parts = [Buffer.from("Exif\0\0"), Buffer.from(root + exif, "hex"), Buffer.from(text)];
  return withSegment(jpeg, 0xe1, Buffer.concat(parts));
}

/** Reads one of the daemon's test images. */
export function imageFixture(name) {
  return readFile(new URL(`../../../node/tests/fixtures/images/${name}`, import.meta.url));
}
