// The media type under which a file is shown, and the addresses that can show it.

/** @import { MediaFile, MediaSources } from "../../gallery/types.js" */

/** Media types for files that were stored without one. */
const TYPES_BY_EXTENSION = new Map(
  Object.entries({
    "3gp": "video/3gpp",
    avi: "video/x-msvideo",
    avif: "image/avif",
    flac: "audio/flac",
    gif: "image/gif",
    heic: "image/heic",
    heif: "image/heif",
    hif: "image/heif",
    jpeg: "image/jpeg",
    jpg: "image/jpeg",
    m2ts: "video/mp2t",
    m4a: "audio/mp4",
    m4v: "video/mp4",
    mkv: "video/x-matroska",
    mov: "video/quicktime",
    mp3: "audio/mpeg",
    mp4: "video/mp4",
    mpg: "video/mpeg",
    mts: "video/mp2t",
    ogg: "audio/ogg",
    pdf: "application/pdf",
    png: "image/png",
    svg: "image/svg+xml",
    tif: "image/tiff",
    tiff: "image/tiff",
    wav: "audio/wav",
    webm: "video/webm",
    webp: "image/webp",
    wmv: "video/x-ms-wmv",
  }),
);

const THUMBNAIL_TYPES = /^(video\/.+|image\/(avif|gif|heic|heif|jpeg|png|tiff|webp))$/;
/** The images that every browser decodes. */
const BROWSER_IMAGE_TYPES = /^image\/(avif|bmp|gif|jpeg|png|svg\+xml|webp)$/;
/** An image up to this size stands in for a thumbnail that the peer cannot make. */
const STAND_IN_BYTES_MAX = 2 ** 20;
/** A larger photo is shown reduced, which loads sooner. */
const PHOTO_BYTES_MAX = 512 * 1024;
/** Browsers hold a whole image in memory. Audio and video are read in ranges. */
export const IMAGE_BYTES_MAX = 64 * 2 ** 20;

/**
 * The peer is asked to serve a preview with this type, whatever the object claims to be.
 * @param {MediaFile} object
 */
export function previewType({ key, content_type }) {
  const stored = content_type.toLowerCase().replace(/\s*;.*/, "");
  if (/^((image|audio|video)\/[\w.+-]+|application\/pdf)$/.test(stored)) return stored;
  const extension = key.slice(key.lastIndexOf(".") + 1).toLowerCase();
  return TYPES_BY_EXTENSION.get(extension) ?? "text/plain";
}

/**
 * Whether it is worth asking the peer for a thumbnail.
 * @param {MediaFile} object
 */
function mayHaveThumbnail(object) {
  return THUMBNAIL_TYPES.test(previewType(object)) && object.size > 0 && !object.customer_key;
}

/**
 * Whether an image is shown through its large thumbnail, rather than as it is.
 * @param {MediaFile} file
 */
export function isShownReduced(file) {
  const type = previewType(file);
  if (!type.startsWith("image/") || !mayHaveThumbnail(file)) return false;
  if (!BROWSER_IMAGE_TYPES.test(type)) return true;
  // The other formats may be animated, or be screenshots with small text.
  return file.size > (type === "image/jpeg" ? PHOTO_BYTES_MAX : IMAGE_BYTES_MAX);
}

/**
 * Chooses among a photo's or video's two thumbnails and its original.
 * @param {MediaFile} file
 * @param {{ small: string, large: string, original: string }} urls
 * @returns {MediaSources}
 */
export function mediaSources(file, { small, large, original }) {
  const thumbnails = mayHaveThumbnail(file) ? [small] : [];
  const images = mayHaveThumbnail(file) ? [large] : [];
  if (previewType(file).startsWith("video/")) return { thumbnails, images, video: original };
  if (file.size <= STAND_IN_BYTES_MAX) thumbnails.push(original);
  if (file.size <= IMAGE_BYTES_MAX) images.push(original);
  return { thumbnails, images: isShownReduced(file) ? images : images.reverse() };
}
