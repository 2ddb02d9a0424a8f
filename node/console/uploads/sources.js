// Where uploads come from: the file picker, and files or folders dropped on the window.

import { count, errorText } from "../lib/format.js";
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
export function draggedFiles({ dataTransfer }) {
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
 * @param {DataTransfer} transfer
 * @param {OnFile} onFile
 * @param {(prefix: string) => Promise<void>} onEmptyFolder
 */
export async function readDrop(transfer, onFile, onEmptyFolder) {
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
      if (!children.length) await onEmptyFolder(`${path}/`);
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
