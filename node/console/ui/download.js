// Downloads go to the browser's download manager, which streams them to disk.

import { baseName, visible } from "../lib/format.js";
import { formDialog } from "./dialog.js";
import { field } from "./forms.js";
import { toastError } from "./toast.js";

/** @typedef {(fileName: string) => string} AttachmentUrl */

/** File systems allow 255 bytes in a name, and browsers add a suffix while downloading. */
const NAME_BYTES_MAX = 200;

/**
 * Derives a valid file name from a key. A long one loses its start, to keep the extension.
 * @param {string} key
 */
function fileNameOf(key) {
  const chars = [...visible(baseName(key)).replace(/[/\\]|^\.+$/g, "_")];
  const encoder = new TextEncoder();
  while (encoder.encode(chars.join("")).length > NAME_BYTES_MAX) chars.shift();
  return chars.join("");
}

/**
 * @param {string} key
 * @param {AttachmentUrl} urlFor
 */
export function download(key, urlFor) {
  try {
    const link = document.createElement("a");
    link.download = fileNameOf(key);
    link.href = urlFor(link.download);
    link.click();
  } catch (error) {
    toastError("Cannot download", error);
  }
}

/**
 * @param {string} key
 * @param {AttachmentUrl} urlFor
 */
export function downloadAs(key, urlFor) {
  return formDialog({
    title: "Download as",
    action: "Download",
    body: () => field("File name", "name", { value: fileNameOf(key) }),
    submit(value) {
      const name = value("name");
      if (name !== fileNameOf(name)) {
        throw new Error(
          `Use a name of up to ${NAME_BYTES_MAX} bytes, without slashes or control characters.`,
        );
      }
      download(name, urlFor);
    },
  });
}
