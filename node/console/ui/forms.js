// Labelled form controls.

import { exactBytes } from "../lib/format.js";
import { html, keyed, nothing } from "../lib/lit.js";
import { icon } from "./icons.js";

/**
 * @param {string} label
 * @param {string} name
 * @param {{ value?: string | number | null, hint?: string, placeholder?: string, optional?: boolean,
 *   type?: "number", step?: "any", list?: string, selected?: number }} options
 *   `selected` is how many characters a dialog selects when it opens, if not all.
 */
export function field(label, name, options = {}) {
  const id = `field-${name}`;
  return html`<div class="field">
    <label for=${id}>${label}</label>
    <input
      id=${id}
      name=${name}
      type=${options.type ?? "text"}
      .defaultValue=${options.value ?? ""}
      min=${options.type === "number" ? 0 : nothing}
      step=${options.step ?? nothing}
      data-selected=${options.selected ?? nothing}
      list=${options.list ?? nothing}
      placeholder=${options.placeholder ?? nothing}
      ?required=${!options.optional}
      aria-describedby=${options.hint ? `${id}-hint` : nothing}
      autocomplete="off"
      autocapitalize="off"
      spellcheck="false"
    />
    ${options.hint && html`<small id="${id}-hint">${options.hint}</small>`}
  </div>`;
}

/**
 * @param {string} label
 * @param {string} name
 * @param {[value: string | number, label: string][]} choices
 * @param {string | number} [selected]
 */
export function select(label, name, choices, selected) {
  const options = choices.map(
    ([value, text]) =>
      html`<option value=${value} ?selected=${value === selected}>${text}</option>`,
  );
  return html`<div class="field">
    <label for="field-${name}">${label}</label>
    <select id="field-${name}" name=${name}>
      ${options}
    </select>
  </div>`;
}

/**
 * A number of bytes with its unit, as the field `size`. `parseSize` reads it.
 * @param {string} label
 * @param {number | null} size
 * @param {{ optional?: boolean, placeholder?: string }} options
 */
export function sizeField(label, size, options = {}) {
  const value = size === null ? "" : exactBytes(size);
  return field(label, "size", { ...options, value, hint: "For example, 500 MB or 20 GB." });
}

/**
 * @param {unknown} label
 * @param {string} name
 * @param {boolean} checked
 */
export function checkbox(label, name, checked) {
  return html`<label class="check"
    ><input type="checkbox" name=${name} .defaultChecked=${checked} />${label}</label
  >`;
}

/**
 * Takes over a submit event and returns a reader for the form's fields.
 * @param {Event} event
 * @returns {(name: string) => string}
 */
export function submitted(event) {
  event.preventDefault();
  const data = new FormData(/** @type {HTMLFormElement} */ (event.currentTarget));
  return (name) => String(data.get(name) ?? "");
}

/**
 * @param {string} label
 * @param {string} value
 */
export function copyField(label, value, action = "Copy") {
  return html`<form class="copy" @submit=${copy}>
    <input readonly aria-label=${label} .value=${value} />
    <button>${icon("copy")}${action}</button>
    <output></output>
  </form>`;
}

/**
 * Like `copyField`, for several lines.
 * @param {string} label
 * @param {string} value
 */
export function copyBlock(label, value) {
  return html`<form class="copy" @submit=${copy}>
    <textarea
      readonly
      wrap="off"
      aria-label=${label}
      rows=${value.split("\n").length}
      .value=${value}
    ></textarea>
    <button>${icon("copy")}Copy</button>
    <output></output>
  </form>`;
}

/**
 * Like `copyField`, for a long command. A change of the command clears the "Copied" message.
 * @param {string} label
 * @param {string} value
 */
export function copyCommand(label, value) {
  return keyed(
    value,
    html`<form class="copy command" @submit=${copy}>
      <textarea readonly aria-label=${label} rows="4" .value=${value}></textarea>
      <button>${icon("copy")}Copy</button>
      <output></output>
    </form>`,
  );
}

/**
 * Like `copyField`, for a message to send to someone.
 * @param {string} label
 * @param {string} value
 */
export function copyMessage(label, value) {
  return html`<form class="copy message" @submit=${copy}>
    <textarea readonly aria-label=${label} rows="12" .value=${value}></textarea>
    <button>${icon("copy")}Copy message</button>
    <output></output>
  </form>`;
}

/** @param {Event} event */
function copy(event) {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.currentTarget);
  (form.querySelector("input") ?? form.querySelector("textarea"))?.select();
  // navigator.clipboard does not exist on plain HTTP, except on localhost.
  const copied = document.execCommand("copy");
  form.querySelector("output")?.replaceChildren(copied ? "Copied" : "Press Ctrl+C to copy");
}
