// Finds the stored spellings of what a user typed. A peer matches prefixes only byte for byte.

import { listObjects } from "../../api/objects.js";

/**
 * Compares keys in the order of a listing, which is that of their UTF-8 bytes.
 * @param {string} a
 * @param {string} b
 */
export function compareKeys(a, b) {
  const left = new TextEncoder().encode(a);
  const right = new TextEncoder().encode(b);
  const index = left.findIndex((byte, index) => byte !== right[index]);
  return index < 0 ? left.length - right.length : (left[index] ?? 0) - (right[index] ?? -1);
}

/**
 * Returns the prefixes under which a folder may have names that start with `name`, in any case and
 * Unicode form. They are in listing order. The requests depend on the name, not the folder's size.
 * @param {{ origin?: string, bucket: string, prefix: string, name: string }} query
 * @param {AbortSignal} signal
 */
export async function storedSpellings({ origin, bucket, prefix, name }, signal) {
  /** @type {string[]} */
  const knownKeys = [];
  /** @param {string} start */
  async function exists(start) {
    if (knownKeys.some((key) => key.startsWith(start))) return true;
    const page = await listObjects(
      bucket,
      { origin, prefix: start, delimiter: "/", limit: 1 },
      signal,
    );
    const keys = [...page.prefixes, ...page.objects.map(({ key }) => key)];
    knownKeys.push(...keys);
    return keys.length > 0;
  }

  let spellings = [prefix];
  for (const letter of name.normalize("NFC")) {
    const cases = [letter, letter.toLowerCase(), letter.toUpperCase()];
    const forms = [...new Set(cases.flatMap((form) => [form, form.normalize("NFD")]))];
    spellings = spellings.flatMap((start) => forms.map((form) => start + form));
    if (forms.length === 1) continue;
    const found = await Promise.all(spellings.map(exists));
    spellings = spellings.filter((_, index) => found[index]);
  }
  return [...new Set([prefix + name, ...spellings])].sort(compareKeys);
}
