// Refuses keys that `shoal sync` could not restore as files. The API itself accepts any key, as S3 does.

import { ifDenied } from "./client.js";
import { findObject, listObjects } from "./objects.js";
import { relativePath, shareAt } from "./places.js";

/** @import { ObjectName } from "./types.js" */

/** The limit of common file systems. */
const NAME_BYTES_MAX = 255;

/**
 * Throws unless a path is a plain relative file path.
 * @param {string} path
 */
export function checkPath(path) {
  const names = path.split("/");
  if (names[0] === "") throw new Error("A path cannot start with a slash.");
  if (names.at(-1) === "") throw new Error("A file name cannot end with a slash.");
  if (names.includes("")) throw new Error("A path cannot have two slashes in a row.");
  if (names.includes(".") || names.includes("..")) {
    throw new Error('A file or folder cannot be named "." or "..".');
  }
  if (names.some((name) => new TextEncoder().encode(name).length > NAME_BYTES_MAX)) {
    throw new Error(`A file or folder name can have at most ${NAME_BYTES_MAX} bytes.`);
  }
}

/**
 * Returns a path of the form `name (2).ext` or `folder (2)/`.
 * @param {string} path
 * @param {number} number
 */
export function numberedPath(path, number) {
  const end = path.search(/\/$|(?<=[^/])\.[^./]+$|$/);
  return `${path.slice(0, end)} (${number})${path.slice(end)}`;
}

/** Checks new names against the existing ones. Use one per action, because it remembers folders. */
export class NameCheck {
  /** @type {Set<string>} */
  #folders = new Set();

  /**
   * Throws unless a file can be created under this name.
   * @param {ObjectName} name
   * @param {AbortSignal} signal
   * @param {string} [moved] The key that the file has now, which therefore is no obstacle.
   */
  async file({ bucket, key }, signal, moved) {
    checkPath(key);
    await this.#parents({ bucket, key }, signal, moved);
    const { objects } = await listObjects(bucket, { prefix: `${key}/`, limit: 2 }, signal);
    if (objects.some((object) => object.key !== moved)) {
      throw new Error(`${relativePath(bucket, key)} is a folder. Choose another name.`);
    }
  }

  /**
   * Throws unless files can be created below this prefix, which ends with a slash.
   * @param {string} bucket
   * @param {string} prefix
   * @param {AbortSignal} signal
   */
  async folder(bucket, prefix, signal) {
    checkPath(`${prefix}file`);
    await this.#parents({ bucket, key: prefix }, signal);
  }

  /**
   * @param {ObjectName} name
   * @param {AbortSignal} signal
   * @param {string} [moved]
   */
  async #parents({ bucket, key }, signal, moved) {
    const sharedPrefix = shareAt(bucket, key)?.key ?? "";
    for (const { index } of key.matchAll(/\//g)) {
      const parent = key.slice(0, index);
      const id = `${bucket}/${parent}`;
      if (index < sharedPrefix.length || parent === moved || this.#folders.has(id)) continue;
      // A policy may confine the user to a folder below this one.
      if (await findObject({ bucket, key: parent }, signal).catch(ifDenied(undefined))) {
        throw new Error(
          `${relativePath(bucket, parent)} is a file, so it cannot also be a folder. Choose another name.`,
        );
      }
      this.#folders.add(id);
    }
  }
}
