// A short message about an action that has ended.

import { errorText, visible } from "../lib/format.js";
import { html } from "../lib/lit.js";
import { redraw } from "../lib/view.js";
import { button, iconButton } from "./elements.js";

const SHOWN_MS = 5000;
const UNDO_SHOWN_MS = 20_000;
const WARNINGS_MAX = 4;

/** @typedef {{ text: string, tone: "good" | "warn" | "bad", undo?: () => unknown }} Message */

/** @type {Message | undefined} */
let current;
let timer = 0;
/** @type {Set<string>} */
const warnings = new Set();

/** @param {Message | undefined} message */
function show(message) {
  clearTimeout(timer);
  current = message;
  redraw();
}

function dismissToast() {
  warnings.clear();
  show(undefined);
}

/**
 * @param {string} text
 * @param {() => unknown} [undo]
 */
export function toast(text, undo) {
  const tone = warnings.size ? "warn" : "good";
  show({ text: visible([text, ...warnings].filter(Boolean).join(". ")), tone, undo });
  if (!warnings.size) timer = setTimeout(dismissToast, undo ? UNDO_SHOWN_MS : SHOWN_MS);
}

/**
 * Shows a peer's sentences about shares and links, also with later messages, until they are dismissed.
 * @param {string[]} notices
 */
export function toastNotices(notices) {
  for (const text of notices) {
    const sentence = text.charAt(0).toUpperCase() + text.slice(1);
    warnings.add(warnings.size < WARNINGS_MAX ? sentence : "Check your other shares too");
  }
  if (notices.length) toast("");
}

/**
 * Stays until it is dismissed or replaced.
 * @param {string} what
 * @param {unknown} error
 */
export function toastError(what, error) {
  show({ text: `${what}: ${errorText(error)}`, tone: "bad" });
}

export function toastView() {
  const undo = current?.undo && button("Undo", current.undo, { style: "small" });
  return html`<div aria-live="polite">
    ${current && html`<div class="toast ${current.tone}"><span>${current.text}</span>${undo}${iconButton("close", "Dismiss", dismissToast)}</div>`}
  </div>`;
}
