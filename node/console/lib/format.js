// Numbers, times and names as display text.

export const BYTE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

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
