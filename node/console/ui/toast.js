// A short message about an action that has ended.

import { errorText, visible } from "../lib/format.js";
import { html } from "../lib/lit.js";
import { redraw } from "../lib/view.js";
import { iconButton } from "./elements.js";

const SHOWN_MS = 5000;

/** @typedef {{ text: string, tone: "good" | "bad" }} Message */

/** @type {Message | undefined} */
let current;
let timer = 0;

/** @param {Message | undefined} message */
function show(message) {
  clearTimeout(timer);
  current = message;
  redraw();
}

function dismissToast() {
  show(undefined);
}

/** @param {string} text */
export function toast(text) {
  show({ text: visible(text), tone: "good" });
  timer = setTimeout(dismissToast, SHOWN_MS);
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
  return html`<div aria-live="polite">
    ${current && html`<div class="toast ${current.tone}"><span>${current.text}</span>${iconButton("close", "Dismiss", dismissToast)}</div>`}
  </div>`;
}
