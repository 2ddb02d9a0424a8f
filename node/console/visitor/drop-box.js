// Improves a drop box's form: several files, drag and drop, and progress. It also works without this.

import { bytes, visible } from "../lib/format.js";

const NO_ROOM = "There is no room for this file.";

const form = /** @type {HTMLFormElement} */ (document.querySelector("form"));
const input = /** @type {HTMLInputElement} */ (form.querySelector("input"));
const list = /** @type {HTMLUListElement} */ (form.querySelector("ul"));
const roomText = /** @type {HTMLElement} */ (form.querySelector("p"));

let room = Number(form.dataset.room);
let unfinished = 0;
/** Files are sent one after another. */
let queue = Promise.resolve();

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string} className
 */
function element(tag, className, textContent = "") {
  return Object.assign(document.createElement(tag), { className, textContent });
}

/**
 * @param {File} file
 * @param {HTMLProgressElement} progress
 * @returns {Promise<string>} Why the file was not stored, or the empty string.
 */
async function send(file, progress) {
  if (file.size > room) return NO_ROOM;
  return new Promise((resolve) => {
    const request = new XMLHttpRequest();
    request.open("PUT", `${form.action}/${encodeURIComponent(file.name)}`);
    request.setRequestHeader("X-OC-Mtime", String(file.lastModified / 1000));
    request.responseType = "json";
    request.upload.onprogress = ({ loaded }) => (progress.value = loaded);
    request.onerror = () => resolve("The connection was lost, or this is a folder.");
    request.onload = () => {
      if (request.getResponseHeader("X-Shoal-Copies") === "1") {
        progress.after(element("small", "", "This file has one copy for now. Keep your original."));
      }
      if (request.status === 204) resolve("");
      else resolve(request.response?.detail ?? `The upload failed with status ${request.status}.`);
    };
    request.send(file);
  });
}

/** @param {File} file */
function add(file) {
  const progress = Object.assign(element("progress", ""), { max: file.size || 1, value: 0 });
  progress.ariaLabel = visible(file.name);
  const details = element("div", "grow");
  details.append(element("bdi", "", visible(file.name)), progress);
  const row = list.appendChild(element("li", ""));
  row.append(details, element("span", "muted size", bytes(file.size)));
  unfinished += 1;
  queue = queue.then(async () => {
    const failure = await send(file, progress).catch(String);
    unfinished -= 1;
    progress.remove();
    if (failure) details.append(element("small", "sentence", failure));
    else room -= file.size;
    row.append(element("span", failure ? "badge bad" : "badge good", failure ? "Failed" : "Sent"));
    roomText.textContent = `Up to ${bytes(room)} in total.`;
  });
}

form.querySelector("strong")?.replaceChildren("Drop files here");
const button = /** @type {HTMLButtonElement} */ (form.querySelector("button"));
Object.assign(button, { type: "button", textContent: "Choose files" });
button.addEventListener("click", () => input.click());
Object.assign(input, { multiple: true, hidden: true });
input.addEventListener("change", () => {
  for (const file of input.files ?? []) add(file);
  input.value = "";
});
document.addEventListener("dragover", (event) => {
  event.preventDefault();
  form.classList.add("dragging");
});
document.addEventListener("dragleave", () => form.classList.remove("dragging"));
document.addEventListener("drop", (event) => {
  event.preventDefault();
  form.classList.remove("dragging");
  for (const file of event.dataTransfer?.files ?? []) add(file);
});
window.addEventListener("beforeunload", (event) => {
  if (unfinished) event.preventDefault();
});
