// Modal dialogs. The native element traps focus, closes on Escape and returns focus to its opener.

import { asSentence, errorText } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { mount, redraw, redrawNow } from "../lib/view.js";
import { button, notice } from "./elements.js";
import { copyField, submitted } from "./forms.js";
import { toastError } from "./toast.js";

const DISCARD_QUESTION = "Discard what you entered? To do so, choose Cancel or press Escape again.";

/**
 * @param {string} title
 * @param {(close: () => void) => unknown} view
 * @param {() => boolean} [hasDraft] Whether closing would discard input. Escape then asks first.
 * @returns {Promise<void>} Resolves when the dialog closes.
 */
function open(title, view, hasDraft) {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  dialog.ariaLabel = title;
  let isAsking = false;
  dialog.addEventListener("cancel", (event) => {
    if (isAsking || !hasDraft?.()) return;
    event.preventDefault();
    isAsking = true;
    redrawNow();
    dialog.scrollTop = 0;
  });
  dialog.addEventListener("input", () => {
    if (isAsking) redraw();
    isAsking = false;
  });
  mount(dialog, () => {
    isAsking &&= Boolean(hasDraft?.());
    return html`<h2>${title}</h2>
      ${isAsking ? notice("warn", DISCARD_QUESTION) : nothing} ${view(() => dialog.close())}`;
  });
  dialog.showModal();
  /** @type {HTMLInputElement | HTMLTextAreaElement | null} */
  const input = dialog.querySelector("input, .message textarea");
  input?.select();
  if (input?.dataset.selected) input.setSelectionRange(0, Number(input.dataset.selected));
  // Shows the start of a link or a secret that is wider than its field.
  if (input?.readOnly) {
    input.setSelectionRange(0, input.value.length, "backward");
    input.scrollLeft = 0;
  }
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.remove()));
  });
}

export function closeDialogs() {
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
}

/**
 * @typedef {object} FormDialog
 * @property {string} title
 * @property {() => unknown} body
 * @property {string | (() => string)} action Label of the submit button.
 * @property {boolean} [danger]
 * @property {() => boolean} [continuesWhenClosed] Whether closing the dialog now would not cancel the action.
 * @property {() => boolean} [isLoading] While the body can still grow, the submit button stays hidden,
 *   so that it does not move under the pointer.
 * @property {(value: (name: string) => string, signal: AbortSignal) => unknown} [submit]
 *   If it throws, the dialog stays open and shows the error. Closing the dialog aborts the signal.
 */

/**
 * Shows a form or a confirmation.
 * @param {FormDialog} options
 * @returns {Promise<boolean>} Whether the action completed. Resolves once nothing is in flight.
 */
export async function formDialog({
  title,
  body,
  action,
  danger,
  continuesWhenClosed,
  isLoading,
  submit,
}) {
  const closed = new AbortController();
  let pending = Promise.resolve();
  let busy = false;
  let completed = false;
  let isEdited = false;
  let failure = "";

  function onInput() {
    isEdited = true;
    // The error was about the earlier input.
    if (failure) redraw();
    failure = "";
  }

  /**
   * @param {(name: string) => string} value
   * @param {() => void} close
   */
  async function run(value, close) {
    busy = true;
    failure = "";
    redraw();
    try {
      await submit?.(value, closed.signal);
      completed = true;
      close();
    } catch (error) {
      if (!closed.signal.aborted) failure = asSentence(errorText(error));
      else if (error !== closed.signal.reason) toastError(`${title} failed`, error);
    }
    busy = false;
    redraw();
  }

  /** @param {() => void} close */
  function view(close) {
    /** @param {Event} event */
    const onSubmit = (event) => {
      const value = submitted(event);
      if (!busy) pending = run(value, close);
    };
    return html`<form class="stack" @submit=${onSubmit} @input=${onInput}>
      ${body()} ${failure && notice("bad", failure)}
      <footer class="actions">
        ${button(continuesWhenClosed?.() ? "Hide" : "Cancel", close)}
        <button
          ?hidden=${isLoading?.()}
          class=${danger ? "danger" : "primary"}
          aria-disabled=${busy}
        >
          ${busy ? html`<span class="spinner"></span>` : nothing}${typeof action === "string" ? action : action()}
        </button>
      </footer>
    </form>`;
  }

  await open(title, view, () => isEdited && !busy);
  closed.abort();
  await pending;
  return completed;
}

/**
 * Asks for confirmation from within another dialog's `submit`. Throws if the user declines, which
 * keeps that dialog open.
 * @param {string} title
 * @param {string} action
 * @param {unknown} warning
 */
export async function confirmStep(title, action, warning) {
  const body = () => html`<p>${warning}</p>`;
  if (!(await formDialog({ title, action, danger: true, body }))) {
    throw new Error("Nothing was changed.");
  }
}

/**
 * Shows a secret that cannot be retrieved again.
 * @param {{ title: string, hint: string, label: string, secret: string, extra?: unknown,
 *   usage?: () => unknown }} options
 */
export function secretDialog({ title, hint, label, secret, extra, usage }) {
  return open(
    title,
    (close) =>
      html`<div class="stack">
        <p>${hint} Copy it now: it is shown only once.</p>
        ${extra} ${copyField(label, secret)} ${usage?.()}
        <footer class="actions">${button("Done", close, { style: "primary" })}</footer>
      </div>`,
  );
}

/**
 * Shows content that needs no decision.
 * @param {string} title
 * @param {unknown} content
 */
export function infoDialog(title, content) {
  return liveDialog(title, () => content);
}

/**
 * Input that the user has entered but not yet applied.
 * @typedef {object} Draft
 * @property {() => boolean} hasDraft
 * @property {() => Promise<boolean>} finish Applies it, and returns whether the dialog may close.
 */

/**
 * Like `infoDialog`, for content that changes while the dialog is open.
 * @param {string} title
 * @param {() => unknown} view
 * @param {Draft[]} drafts Done applies them in order, and Cancel discards them.
 */
export function liveDialog(title, view, drafts = []) {
  const hasDraft = () => drafts.some(({ hasDraft }) => hasDraft());
  /** @param {() => void} close */
  function content(close) {
    async function done() {
      for (const { finish } of drafts) if (!(await finish())) return;
      close();
    }
    return html`<div class="stack">
      ${view()}
      <footer class="actions">
        ${hasDraft() ? button("Cancel", close) : nothing}
        ${button("Done", done, { style: "primary" })}
      </footer>
    </div>`;
  }
  return open(title, content, hasDraft);
}
