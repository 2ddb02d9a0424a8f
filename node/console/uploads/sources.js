// Where uploads come from: the file picker, and files or folders dropped on the window.

import { count, errorText } from "../lib/format.js";
import { redraw } from "../lib/view.js";
import { toastError } from "../ui/toast.js";

/** @typedef {(path: string, file: File) => void} OnFile */

/**
 * @param {"file" | "files" | "folder"} kind
 * @param {OnFile} onFile
 */
export function pick(kind, onFile) {
  const input = document.createElement("input");
  input.type = "file";
  input.multiple = kind !== "file";
  input.webkitdirectory = kind === "folder";
  input.addEventListener("change", () => {
    for (const file of input.files ?? []) onFile(file.webkitRelativePath || file.name, file);
  });
  // A detached input can be garbage collected while a phone is still preparing the photos.
  document.querySelector('body > input[type="file"]')?.remove();
  input.hidden = true;
  document.body.append(input);
  input.click();
}

/** @param {DragEvent} event */
function draggedFiles({ dataTransfer }) {
  return dataTransfer?.types.includes("Files") ? dataTransfer : undefined;
}

/** Stops the browser from leaving the console to open a file that no page accepts. */
export function refuseStrayDrops() {
  window.addEventListener("dragover", (event) => {
    const files = draggedFiles(event);
    if (!files || event.defaultPrevented) return;
    event.preventDefault();
    files.dropEffect = "none";
  });
}

/**
 * Accepts drops until the signal aborts.
 * @param {AbortSignal} signal
 * @param {() => boolean} isEnabled
 * @param {OnFile} onFile
 * @returns {() => boolean} Whether files are being dragged over the window.
 */
export function acceptDrops(signal, isEnabled, onFile) {
  // Entering a child element fires before leaving its parent.
  let depth = 0;
  /** @param {DragEvent} event */
  function onDrag(event) {
    const files = draggedFiles(event);
    if (!files || !isEnabled()) return;
    event.preventDefault();
    if (event.type === "dragenter") depth += 1;
    if (event.type === "dragleave") depth = Math.max(0, depth - 1);
    if (event.type === "drop") {
      depth = 0;
      void readDrop(files, onFile);
    }
    redraw();
  }
  for (const type of /** @type {const} */ (["dragenter", "dragover", "dragleave", "drop"])) {
    document.addEventListener(type, onDrag, { signal });
  }
  return () => depth > 0;
}

/**
 * @param {DataTransfer} transfer
 * @param {OnFile} onFile
 */
async function readDrop(transfer, onFile) {
  /** @type {string[]} */
  const skipped = [];

  /** @param {FileSystemEntry} entry */
  async function visit(entry) {
    const path = entry.fullPath.slice(1);
    try {
      if (entry.isFile) {
        const fileEntry = /** @type {FileSystemFileEntry} */ (entry);
        onFile(path, await new Promise((resolve, reject) => fileEntry.file(resolve, reject)));
        return;
      }
      const children = await readDirectory(/** @type {FileSystemDirectoryEntry} */ (entry));
      if (!children.length) skipped.push(`${path} (empty folder)`);
      for (const child of children) await visit(child);
    } catch (error) {
      skipped.push(`${path} (${errorText(error)})`);
    }
  }

  // The items are readable only until the drop handler returns.
  const items = [...transfer.items].map((item) => ({
    entry: item.webkitGetAsEntry(),
    file: item.getAsFile(),
  }));
  for (const { entry, file } of items) {
    if (entry?.isDirectory) await visit(entry);
    else if (file) onFile(file.name, file);
  }
  if (skipped.length) {
    toastError(`Skipped ${count(skipped.length, "item")}`, skipped.slice(0, 10).join(", "));
  }
}

/** @param {FileSystemDirectoryEntry} directory */
async function readDirectory(directory) {
  const reader = directory.createReader();
  const entries = [];
  for (;;) {
    /** @type {FileSystemEntry[]} */
    const batch = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    if (!batch.length) return entries;
    entries.push(...batch);
  }
}
