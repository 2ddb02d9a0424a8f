// Sends a large file in parts, so that a dropped connection costs only the part in flight.
// The object appears once, when all parts are stored.

import { ApiError, apiUrl, request, sendFile } from "../api/client.js";
import { objectUrl } from "../api/objects.js";
import { CHUNK_BYTES } from "./cid.js";

/** @import { UploadOptions } from "../api/client.js" */
/** @typedef {{ cid: string, size: number }} Stored */

/** Parts must be a multiple of the peer's chunk size. */
export const PART_BYTES_MIN = 8 * CHUNK_BYTES;
const PARTS_MAX = 10_000;
/** How long unfinished parts are kept. They count against the user's quota meanwhile. */
const IDLE_MS = 6 * 3_600_000;

export class ResumableUpload {
  #file;
  #partBytes;
  /** @type {string | undefined} */
  #id;
  /** @type {Stored[]} */
  #parts = [];
  /** @type {Stored | undefined} */
  #joined;

  /** @param {File} file */
  constructor(file) {
    this.#file = file;
    const chunks = Math.ceil(file.size / PARTS_MAX / CHUNK_BYTES);
    this.#partBytes = Math.max(PART_BYTES_MIN, chunks * CHUNK_BYTES);
  }

  /** The bytes that the cluster has acknowledged. */
  get storedBytes() {
    return Math.min(this.#parts.length * this.#partBytes, this.#file.size);
  }

  /**
   * Sends what is missing and commits the object with `headers`. Call it again after a failure.
   * @param {import("../api/types.js").ObjectName} name
   * @param {UploadOptions} options
   * @returns {Promise<import("../api/types.js").StoredObject>}
   */
  async send(name, options) {
    const { headers, signal, onProgress, onSingleCopy } = options;
    try {
      const upload = (this.#id ??= await begin(signal));
      onProgress(this.storedBytes);
      while (this.storedBytes < this.#file.size) {
        await this.#sendPart(upload, name.bucket, options);
      }
      /** @type {Stored} */
      const { cid, size } = (this.#joined ??= await join(upload, this.#parts, options));
      const body = { op: "name", cid, size, upload, content_type: this.#file.type || undefined };
      return await request("POST", objectUrl(name), { body, headers, onSingleCopy });
    } catch (error) {
      // The upload has expired or lost a block, so the next attempt must start over.
      if (error instanceof ApiError && error.status === 409) this.discard();
      throw error;
    }
  }

  /**
   * @param {string} upload
   * @param {string} bucket
   * @param {UploadOptions} options
   */
  async #sendPart(upload, bucket, { signal, onProgress, onSingleCopy }) {
    const start = this.storedBytes;
    const part = this.#file.slice(start, start + this.#partBytes);
    /** @type {Stored} */
    const { cid, size } = await sendFile(apiUrl(["content"], { upload }), part, {
      method: "POST",
      headers: { "X-Shoal-Bucket": bucket },
      signal,
      onSingleCopy,
      onProgress: (sentBytes) => onProgress(start + sentBytes),
    });
    signal.throwIfAborted();
    if (size !== part.size) throw new Error("The peer received an incomplete part of the file.");
    this.#parts.push({ cid, size });
  }

  /** Ends the upload. The cluster frees its parts, unless they were committed. */
  discard() {
    const id = this.#id;
    this.#id = this.#joined = undefined;
    this.#parts = [];
    // An upload that cannot be ended now expires by itself.
    if (id) request("DELETE", apiUrl(["uploads", id]), { keepalive: true }).catch(() => {});
  }
}

/** @param {AbortSignal} signal */
async function begin(signal) {
  /** @type {{ upload: string }} */
  const { upload } = await request("POST", apiUrl(["uploads"], { ttl_ms: IDLE_MS }), { signal });
  return upload;
}

/**
 * @param {string} upload
 * @param {Stored[]} parts
 * @param {UploadOptions} options
 * @returns {Promise<Stored>}
 */
function join(upload, parts, { signal, onSingleCopy }) {
  return request("POST", apiUrl(["uploads", upload, "join"]), {
    body: { parts },
    signal,
    onSingleCopy,
  });
}
