// The media type under which a file is shown.

/** Media types for files that were stored without one. */
const TYPES_BY_EXTENSION = new Map(
  Object.entries({
    avif: "image/avif",
    flac: "audio/flac",
    gif: "image/gif",
    heic: "image/heic",
    heif: "image/heif",
    jpeg: "image/jpeg",
    jpg: "image/jpeg",
    m4a: "audio/mp4",
    mov: "video/quicktime",
    mp3: "audio/mpeg",
    mp4: "video/mp4",
    ogg: "audio/ogg",
    pdf: "application/pdf",
    png: "image/png",
    svg: "image/svg+xml",
    wav: "audio/wav",
    webm: "video/webm",
    webp: "image/webp",
  }),
);

const THUMBNAIL_TYPES = ["image/jpeg", "image/png", "image/gif", "image/webp"];
/** A peer makes no thumbnail of a larger file. */
const THUMBNAIL_SOURCE_BYTES_MAX = 32 * 2 ** 20;

/**
 * The peer is asked to serve a preview with this type, whatever the object claims to be.
 * @param {import("../../api/types.js").StoredObject} object
 */
export function previewType({ key, content_type }) {
  const stored = content_type.toLowerCase().replace(/\s*;.*/, "");
  if (/^((image|audio|video)\/[\w.+-]+|application\/pdf)$/.test(stored)) return stored;
  const extension = key.slice(key.lastIndexOf(".") + 1).toLowerCase();
  return TYPES_BY_EXTENSION.get(extension) ?? "text/plain";
}

/**
 * Whether it is worth asking the peer for a thumbnail.
 * @param {import("../../api/types.js").StoredObject} object
 */
export function mayHaveThumbnail(object) {
  return (
    THUMBNAIL_TYPES.includes(previewType(object)) &&
    object.size > 0 &&
    object.size <= THUMBNAIL_SOURCE_BYTES_MAX &&
    !object.customer_key
  );
}
