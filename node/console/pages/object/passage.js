// Finds the excerpt of a search hit in a preview, marks it, and scrolls to it.

import { html } from "../../lib/lit.js";

/** What an excerpt collapses or leaves out. */
const IGNORED = /[\s\p{Cc}\p{Bidi_Control}]/gu;
/** No excerpt is this long, but an address can hold any text. */
const PASSAGE_CHARS_MAX = 1000;

/** @type {WeakSet<Element>} */
const revealed = new WeakSet();

/**
 * @param {string} text
 * @param {string} passage
 */
export function findPassage(text, passage) {
  const chars = [...passage.replace(IGNORED, "")].slice(0, PASSAGE_CHARS_MAX);
  if (!chars.length) return undefined;
  const escaped = chars.map((char) => char.replace(/[$()*+.?[\\\]^{|}]/, "\\$&"));
  const match = new RegExp(escaped.join(`${IGNORED.source}*`), "u").exec(text);
  return match ? { start: match.index, end: match.index + match[0].length } : undefined;
}

/**
 * @param {string} text
 * @param {string} passage
 */
export function markPassage(text, passage) {
  const found = findPassage(text, passage);
  if (!found) return text;
  // The mark exists once the caller has rendered it.
  queueMicrotask(reveal);
  const { start, end } = found;
  return [text.slice(0, start), html`<mark>${text.slice(start, end)}</mark>`, text.slice(end)];
}

/** Scrolls only once, so that a later redraw leaves the reader's position alone. */
function reveal() {
  const mark = document.querySelector(".preview mark");
  if (!mark || revealed.has(mark)) return;
  revealed.add(mark);
  mark.scrollIntoView({ block: "center" });
}
