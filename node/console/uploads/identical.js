// Decides whether a chosen file is already stored. Only the whole content counts: different photos
// can share a name and a size, and phones give a photo a new date each time that it is chosen.

import { NetworkError, ifDenied, send } from "../api/client.js";
import { isDownloadable, objectUrl } from "../api/objects.js";
import { CHUNK_BYTES, cidOf } from "./cid.js";

/** @import { StoredObject } from "../api/types.js" */

/**
 * @param {File} file
 * @param {StoredObject} object
 * @param {AbortSignal} signal
 */
export async function isIdentical(file, object, signal) {
  if (file.size !== object.size || !isDownloadable(object)) return false;
  if (crypto.subtle && (await cidOf(file, signal)) === object.cid) return true;
  // Equal content has another CID if a client split it differently.
  return hasSameBytes(file, object, signal).catch(ifDenied(false));
}

/**
 * Downloads the object up to the first chunk that differs.
 * @param {File} file
 * @param {StoredObject} object
 * @param {AbortSignal} signal
 */
async function hasSameBytes(file, object, signal) {
  const url = objectUrl(object, { version: object.version });
  for (let start = 0; start < file.size; start += CHUNK_BYTES) {
    const local = new Uint8Array(await file.slice(start, start + CHUNK_BYTES).arrayBuffer());
    const headers = { Range: `bytes=${start}-${start + local.length - 1}` };
    const response = await send("GET", url, { headers, signal });
    const body = await response.arrayBuffer().catch((cause) => {
      throw new NetworkError("The connection was lost.", { cause });
    });
    const stored = new Uint8Array(body);
    if (stored.length !== local.length) return false;
    if (local.some((byte, index) => byte !== stored[index])) return false;
  }
  return true;
}
