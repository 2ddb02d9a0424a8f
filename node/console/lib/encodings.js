// Turns the bytes of a text file into text. Browsers decode many encodings, but do not detect them.

/**
 * The encodings that a user can choose, with the languages whose older files usually have them.
 * @type {[encoding: string, label: string, languages?: RegExp][]}
 */
export const ENCODINGS = [
  ["windows-1252", "Western European"],
  ["windows-1250", "Central European", /^(bs|cs|hr|hu|pl|ro|sk|sl|sq)\b/],
  ["iso-8859-2", "Central European"],
  ["windows-1257", "Baltic", /^(et|lt|lv)\b/],
  ["windows-1251", "Cyrillic", /^(be|bg|kk|mk|ru|sr|uk)\b/],
  ["koi8-u", "Cyrillic"],
  ["ibm866", "Cyrillic"],
  ["windows-1253", "Greek", /^el\b/],
  ["windows-1254", "Turkish", /^(az|tr)\b/],
  ["windows-1255", "Hebrew", /^he\b/],
  ["windows-1256", "Arabic", /^(ar|fa|ur)\b/],
  ["windows-874", "Thai", /^th\b/],
  ["windows-1258", "Vietnamese", /^vi\b/],
  ["big5", "Traditional Chinese", /^zh-(Hant|HK|MO|TW)\b/],
  ["gb18030", "Simplified Chinese", /^zh\b/],
  ["shift_jis", "Japanese", /^ja\b/],
  ["euc-jp", "Japanese"],
  ["euc-kr", "Korean", /^ko\b/],
  ["macintosh", "Classic Mac OS"],
  ["utf-8", "Unicode"],
];

const NON_ASCII_RUNS = /[^\p{ASCII}\s]+/gu;
/** Characters that appear when bytes that are not UTF-16 are read as such. */
const UNLIKELY = /(?![\t-\r])[\p{Cc}\p{Co}\p{Cn}\ufffd]/u;

/** @typedef {{ bytes: Uint8Array, isCut: boolean }} Head The start of a file, or all of it. */

/**
 * @param {Head} head
 * @param {string} encoding
 */
export function decode({ bytes, isCut }, encoding, fatal = false) {
  // Streaming mode drops a character that is cut in half.
  return new TextDecoder(encoding, { fatal }).decode(bytes, { stream: isCut });
}

/**
 * Returns the encoding if the bytes themselves show it, as they do for all forms of Unicode.
 * @param {Head} head
 */
export function evidentEncoding(head) {
  const [first, second] = head.bytes;
  if (first === 0xff && second === 0xfe) return "utf-16le";
  if (first === 0xfe && second === 0xff) return "utf-16be";
  if (head.bytes.includes(0)) {
    return ["utf-16le", "utf-16be"].find((encoding) => {
      const text = decode(head, encoding);
      return /[ \n]/.test(text) && !UNLIKELY.test(text);
    });
  }
  try {
    return decode(head, "utf-8", true).includes("\x1b$B") ? "iso-2022-jp" : "utf-8";
  } catch {
    return undefined;
  }
}

/**
 * Returns the encoding that agrees best with the indexed text, for which the peer has detected the
 * encoding but dropped the layout. Without that text, the browser's language decides.
 * @param {Head} head
 * @param {string} indexed
 */
export function likelyEncoding(head, indexed) {
  const local = ENCODINGS.find(([, , languages]) => languages?.test(navigator.language));
  let best = { encoding: local?.[0] ?? "windows-1252", matches: 0 };
  const expected = new Set(indexed.normalize().match(NON_ASCII_RUNS));
  if (!expected.size) return best.encoding;
  for (const [encoding] of ENCODINGS) {
    const runs = decode(head, encoding).normalize().match(NON_ASCII_RUNS) ?? [];
    const matches = runs.filter((run) => expected.has(run)).length;
    if (matches > best.matches) best = { encoding, matches };
  }
  return best.encoding;
}
