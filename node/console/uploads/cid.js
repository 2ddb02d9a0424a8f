// Computes the CID that a peer gives a file by default: a balanced UnixFS tree of raw 1 MiB leaves.

export const CHUNK_BYTES = 2 ** 20;
const LINKS_PER_NODE = 1024;
const RAW_CODEC = 0x55;
const DAG_PB_CODEC = 0x70;
const SHA_256_PREFIX = [0x12, 32];
const UNIXFS_FILE = 2;
const BASE32 = "abcdefghijklmnopqrstuvwxyz234567";

/** @typedef {{ cid: number[], fileBytes: number, treeBytes: number }} Subtree */

/**
 * Reads one chunk at a time. Needs `crypto.subtle`, which plain HTTP pages lack.
 * @param {Blob} file
 * @param {AbortSignal} signal
 */
export async function cidOf(file, signal) {
  /** @type {Subtree[]} */
  let level = [];
  for (let start = 0; start < file.size || !level.length; start += CHUNK_BYTES) {
    signal.throwIfAborted();
    const chunk = file.slice(start, start + CHUNK_BYTES);
    const cid = await blockCid(RAW_CODEC, await chunk.arrayBuffer());
    level.push({ cid, fileBytes: chunk.size, treeBytes: chunk.size });
  }
  while (level.length > 1) {
    const parents = [];
    while (level.length) parents.push(await parentNode(level.splice(0, LINKS_PER_NODE)));
    level = parents;
  }
  return `b${base32(level[0]?.cid ?? [])}`;
}

/**
 * @param {Subtree[]} children
 * @returns {Promise<Subtree>}
 */
async function parentNode(children) {
  const fileBytes = children.reduce((sum, child) => sum + child.fileBytes, 0);
  // A dag-pb link has a hash, an empty name and the size of its subtree.
  const links = children.flatMap(({ cid, treeBytes }) =>
    bytesField(2, [...bytesField(1, cid), ...bytesField(2, []), ...numberField(3, treeBytes)]),
  );
  const sizes = children.flatMap((child) => numberField(4, child.fileBytes));
  const unixfs = [...numberField(1, UNIXFS_FILE), ...numberField(3, fileBytes), ...sizes];
  const block = Uint8Array.from([...links, ...bytesField(1, unixfs)]);
  const treeBytes = children.reduce((sum, child) => sum + child.treeBytes, block.length);
  return { cid: await blockCid(DAG_PB_CODEC, block), fileBytes, treeBytes };
}

/**
 * @param {number} codec
 * @param {BufferSource} block
 */
async function blockCid(codec, block) {
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", block));
  return [1, codec, ...SHA_256_PREFIX, ...digest];
}

/**
 * Divides instead of shifting, because sizes exceed 32 bits.
 * @param {number} value
 * @returns {number[]}
 */
function varint(value) {
  return value < 128 ? [value] : [128 + (value % 128), ...varint(Math.floor(value / 128))];
}

/**
 * @param {number} field A protobuf field number below 16.
 * @param {number} value
 */
function numberField(field, value) {
  return [field << 3, ...varint(value)];
}

/**
 * @param {number} field A protobuf field number below 16.
 * @param {number[]} bytes
 */
function bytesField(field, bytes) {
  return [(field << 3) | 2, ...varint(bytes.length), ...bytes];
}

/** @param {number[]} bytes */
function base32(bytes) {
  const bits = bytes.map((byte) => byte.toString(2).padStart(8, "0")).join("");
  return bits.replace(/.{1,5}/g, (group) => BASE32.charAt(parseInt(group.padEnd(5, "0"), 2)));
}
