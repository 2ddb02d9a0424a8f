// Previews of plain text in any encoding, and of documents through the text that search has indexed.

import { send } from "../../api/client.js";
import { getIndexedText } from "../../api/contents.js";
import { objectUrl } from "../../api/objects.js";
import { bytes, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { every, withInput } from "../../lib/view.js";
import { emptyState, loaded, waiting } from "../../ui/elements.js";
import { BACKLOG_POLL_MS } from "../search/backlog.js";
import { findPassage, markPassage } from "./passage.js";

/** @import { StoredObject } from "../../api/types.js" */
/** @import { View } from "../../lib/view.js" */

/** The bytes of a text file that are shown, and the characters of a document. */
const TEXT_MAX = 128 * 1024;
/** Documents that are stored as text, but are hard to read as such. */
const ENCODED_DOCUMENT = /\.(eml|fod[pst]|rtf)$/i;
const DOCUMENT = /\.(doc[mx]?|epub|msg|od[pst]|pptx?|xls[mx]?)$/i;
/** The encodings that a user can choose. */
const ENCODINGS = {
  "windows-1252": "Western European",
  "windows-1250": "Central European",
  "iso-8859-2": "Central European",
  "windows-1257": "Baltic",
  "windows-1251": "Cyrillic",
  "koi8-u": "Cyrillic",
  ibm866: "Cyrillic",
  "windows-1253": "Greek",
  "windows-1254": "Turkish",
  "windows-1255": "Hebrew",
  "windows-1256": "Arabic",
  "windows-874": "Thai",
  "windows-1258": "Vietnamese",
  big5: "Traditional Chinese",
  gb18030: "Simplified Chinese",
  shift_jis: "Japanese",
  "euc-jp": "Japanese",
  "euc-kr": "Korean",
  macintosh: "Classic Mac OS",
  "utf-8": "Unicode",
};

/** @param {string} reason */
export function unavailable(reason) {
  return emptyState("file", "No preview", reason);
}

/**
 * Source code and logs often have no text media type, so the content decides.
 * @param {StoredObject} object
 * @param {string} passage The excerpt of a search hit, or "".
 * @param {AbortSignal} pageSignal
 * @returns {View}
 */
export function textPreview(object, passage, pageSignal) {
  const preview = new Resource(pageSignal, async (signal) =>
    viewOf(await decode(object, "auto", signal), object, passage, pageSignal),
  );
  return () => loaded(preview, "the preview", (view) => view());
}

/**
 * Has the peer decode the start of a file. Binary data has no encoding.
 * @param {StoredObject} object
 * @param {string} text An encoding, or `auto`.
 * @param {AbortSignal} signal
 */
async function decode(object, text, signal) {
  const url = objectUrl(object, { version: object.version, text });
  const response = await send("GET", url, { isRemote: Boolean(object.origin), signal });
  const encoding = response.headers.get("X-Shoal-Encoding")?.toLowerCase();
  return { text: await response.text(), encoding };
}

/**
 * @param {{ text: string, encoding?: string }} decoded
 * @param {StoredObject} object
 * @param {string} passage
 * @param {AbortSignal} signal
 * @returns {View}
 */
function viewOf({ text, encoding }, object, passage, signal) {
  if (!encoding) {
    const reason = DOCUMENT.test(object.key)
      ? "Documents have a preview only in folders where search looks inside them."
      : "This is a binary file.";
    return documentPreview(object, reason, passage, signal);
  }
  const isUnicode = encoding.startsWith("utf-");
  const plain = isUnicode
    ? () => plainText(text, object, passage)
    : legacyPreview(text, encoding, object, passage, signal);
  // A passage may lie beyond the start of the file, or be interrupted by markup.
  const lacksPassage = passage && !findPassage(text, passage);
  if (!lacksPassage && !(isUnicode && ENCODED_DOCUMENT.test(object.key))) return plain;
  const indexed = indexedText(object, signal);
  return () =>
    loaded(indexed, "the preview", (found) =>
      found.text ? documentText(found.text, found.truncated, passage) : plain(),
    );
}

/**
 * @param {string} text
 * @param {StoredObject} object
 * @param {string} passage
 */
function plainText(text, { size }, passage) {
  return html`<pre tabindex="0">${markPassage(text, passage)}</pre>
    ${size > TEXT_MAX ? html`<small class="padded">Showing the first ${bytes(TEXT_MAX)} of ${bytes(size)}.</small>` : nothing}`;
}

/**
 * Shows text that is not Unicode. Its encoding is a guess, so the user can change it.
 * @param {string} text
 * @param {string} detected
 * @param {StoredObject} object
 * @param {string} passage
 * @param {AbortSignal} signal
 */
function legacyPreview(text, detected, object, passage, signal) {
  let current = detected;
  const decoded = new Resource(signal, async (signal) =>
    current === detected ? text : (await decode(object, current, signal)).text,
  );
  const choose = withInput(({ value }) => {
    current = value;
    decoded.reload();
  });
  return () => {
    const options = Object.entries({ [detected]: "Detected", ...ENCODINGS }).map(
      ([encoding, label]) =>
        html`<option value=${encoding} .selected=${encoding === current}>
          ${label} (${encoding})
        </option>`,
    );
    return html`${loaded(decoded, "the preview", (text) => plainText(text, object, passage))}
      <label class="padded encoding">
        <small>Encoding</small>
        <select @change=${choose}>
          ${options}
        </select>
      </label>`;
  };
}

/**
 * @param {StoredObject} object
 * @param {string} reason Why there is no preview if search does not read this file.
 * @param {string} passage
 * @param {AbortSignal} signal
 * @returns {View}
 */
export function documentPreview(object, reason, passage, signal) {
  const indexed = indexedText(object, signal);
  return () =>
    loaded(indexed, "the preview", ({ state, text, truncated, message, reason: skipped }) => {
      if (text !== undefined) return documentText(text, truncated, passage);
      if (state === "pending") {
        return html`<div class="empty">${waiting("Reading the file…")}</div>`;
      }
      const isExplained = message && (skipped !== "unsupported" || DOCUMENT.test(object.key));
      const cause = isExplained ? `No text was found, because ${visible(message)}.` : reason;
      return unavailable(`${cause} Download it to open it.`);
    });
}

/**
 * @param {string} text
 * @param {boolean} isTruncated
 * @param {string} passage
 */
function documentText(text, isTruncated, passage) {
  const found = findPassage(text, passage);
  const start = found && found.end > TEXT_MAX ? Math.max(0, found.start - TEXT_MAX / 2) : 0;
  const opening = isTruncated || text.length > TEXT_MAX ? "the start of the text" : "the text";
  const part = start ? "the text around the match" : opening;
  // A form feed ends each page of a PDF.
  const shown = text.slice(start, start + TEXT_MAX).replaceAll("\f", "\n");
  return html`<pre class="document" tabindex="0">${markPassage(shown, passage)}</pre>
    <small class="padded">Showing only ${part}. Download the file for its layout.</small>`;
}

/**
 * Loads a file's indexed text, and follows its status until the file has been read.
 * @param {StoredObject} object
 * @param {AbortSignal} signal
 */
function indexedText(object, signal) {
  /** @type {Resource<Awaited<ReturnType<typeof getIndexedText>>>} */
  const indexed = new Resource(signal, async (signal) =>
    object.origin ? { state: "off", truncated: false } : getIndexedText(object, signal),
  );
  every(BACKLOG_POLL_MS, signal, () => {
    if (indexed.value?.state === "pending" && !indexed.error) indexed.poll();
  });
  return indexed;
}
