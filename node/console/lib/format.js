// Numbers, times and names as display text.

const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** The units in which a size can be typed, as on the command line. */
const SIZE_UNITS = [
  ...BYTE_UNITS.map((name, power) => ({ name, size: 1024 ** power })),
  ...["kB", "MB", "GB", "TB", "PB"].map((name, index) => ({ name, size: 1000 ** (index + 1) })),
];

const numbers = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const dates = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });

/** Control characters, zero-width spaces and direction overrides, which can disguise a name. */
const INVISIBLE = /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]/gu;

/** @param {number} value */
export function number(value) {
  return numbers.format(value);
}

/**
 * @param {number} value
 * @param {string} noun
 */
export function count(value, noun) {
  return `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** @param {number} value */
export function bytes(value) {
  const unit = Math.max(
    0,
    BYTE_UNITS.findLastIndex((_, power) => value >= 1024 ** power),
  );
  return `${number(unit ? value / 1024 ** unit : Math.round(value))} ${BYTE_UNITS[unit]}`;
}

/**
 * Shows a limit as it was probably typed: 10 MB, which `bytes` would round to 9.5 MiB.
 * @param {number} value
 */
export function exactBytes(value) {
  return SIZE_UNITS.filter(({ size }) => value >= size)
    .map(({ name, size }) => `${Number((value / size).toFixed(3))} ${name}`)
    .filter((text) => sizeOf(text) === value)
    .reduce((best, text) => (text.length <= best.length ? text : best), `${value} B`);
}

/**
 * Reads a size as the CLI does, but ignores case. A unit of one letter is binary, a whole number
 * without a unit is bytes, and a fraction of a byte is dropped.
 * @param {string} text
 * @returns {number} NaN unless the text is a size.
 */
function sizeOf(text) {
  const typed = text.trim().toLowerCase();
  if (/^\d+$/.test(typed)) return Number(typed);
  const [, amount = "", suffix] = /^(\d*\.?\d+)\s*([a-z]+)$/.exec(typed) ?? [];
  const unit = SIZE_UNITS.find(({ name }) => [suffix, `${suffix}ib`].includes(name.toLowerCase()));
  if (!unit) return NaN;
  // In floating point, 4.1 MB would be just under 4,100,000 and lose a byte.
  const [whole, decimals = ""] = amount.split(".");
  return Number((BigInt(whole + decimals) * BigInt(unit.size)) / 10n ** BigInt(decimals.length));
}

/**
 * Reads a size such as `10 MB` or `50G`, and throws if it is not one. Returns null for no text.
 * @param {string} text
 */
export function parseSize(text) {
  if (!text.trim()) return null;
  const size = sizeOf(text);
  if (Number.isSafeInteger(size)) return size;
  throw new Error(
    Number.isNaN(size)
      ? "Enter a size with its unit, such as 500 MB or 1.5 GB."
      : "Enter a size below 8 PiB.",
  );
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3600) return `${Math.round(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${Math.round(seconds / 3600)} h`;
  return `${number(Math.round(seconds / 86400))} days`;
}

/** @param {string} text RFC 3339. Another cluster's catalog may hold an invalid one. */
export function date(text) {
  const ms = Date.parse(text);
  return Number.isNaN(ms) ? "Unknown" : dates.format(ms);
}

/**
 * Spells out invisible characters. For display only.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(
    INVISIBLE,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/**
 * Anyone can choose any display name, so the user name stays beside it.
 * @param {string} user
 * @param {import("../api/types.js").DisplayNames} list The document that named the user.
 */
export function personName(user, { display_names = {} } = {}) {
  return Object.hasOwn(display_names, user) ? `${display_names[user]} (${user})` : user;
}

/** @param {string} key */
export function baseName(key) {
  return key.split("/").findLast(Boolean) ?? key;
}

/** @param {unknown} error */
export function errorText(error) {
  return visible(error instanceof Error ? error.message : String(error));
}

/**
 * Turns a message of the daemon into a sentence, unless it may start with a name.
 * @param {string} text
 */
export function asSentence(text) {
  if (!/^(an?|cannot|no|only|that|the|there|this|too) /.test(text)) return text;
  return text.charAt(0).toUpperCase() + text.slice(1) + (/[a-z]$/.test(text) ? "." : "");
}
