// Rendering. A view is a function from state to a template; call `redraw` after changing state.

import { render } from "./lit.js";

/** @typedef {() => unknown} View */

/** @type {Map<HTMLElement, View>} */
const mounted = new Map();
let frame = 0;

/**
 * Keeps an element up to date with a view until it leaves the document.
 * @param {HTMLElement} element
 * @param {View} view
 */
export function mount(element, view) {
  mounted.set(element, view);
  redrawNow();
}

/** Renders all views before the next frame. */
export function redraw() {
  frame ||= requestAnimationFrame(redrawNow);
}

export function redrawNow() {
  cancelAnimationFrame(frame);
  frame = 0;
  for (const [element, view] of mounted) {
    if (element.isConnected) render(view(), element);
    else mounted.delete(element);
  }
}

/**
 * Adapts a handler that wants the form control an event came from, and redraws after it.
 * @param {(input: HTMLInputElement) => void} handler
 * @returns {(event: Event) => void}
 */
export function withInput(handler) {
  return (event) => {
    handler(/** @type {HTMLInputElement} */ (event.currentTarget));
    redrawNow();
  };
}

/**
 * Runs an action once calls have stopped for `delayMs`, unless the page was closed.
 * @param {number} delayMs
 * @param {AbortSignal} signal
 * @param {() => void} action
 */
export function debounce(delayMs, signal, action) {
  let timer = 0;
  signal.addEventListener("abort", () => clearTimeout(timer));
  return () => {
    clearTimeout(timer);
    timer = setTimeout(action, delayMs);
  };
}

/**
 * Repeats an action while the page is open and its tab is visible.
 * @param {number} intervalMs
 * @param {AbortSignal} signal
 * @param {() => void} action
 */
export function every(intervalMs, signal, action) {
  const timer = setInterval(() => document.hidden || action(), intervalMs);
  signal.addEventListener("abort", () => clearInterval(timer));
}

/**
 * @param {number} delayMs
 * @returns {Promise<void>}
 */
export function sleep(delayMs) {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}
