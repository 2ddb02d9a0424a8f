// Applies a change to many files, and shows how far it got.

import { ApiError } from "../../api/client.js";
import { count, errorText, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { userText } from "../../ui/elements.js";

const REQUESTS_IN_FLIGHT = 4;
const NAMES_SHOWN = 5;

/**
 * Lists the first few items, and counts the others.
 * @param {string[]} items
 */
export function shortList(items) {
  const more = items.length - NAMES_SHOWN;
  return html`<ul>
    ${items.slice(0, NAMES_SHOWN).map((item) => html`<li>${userText(item)}</li>`)}
    ${more > 0 ? html`<li>and ${number(more)} more</li>` : nothing}
  </ul>`;
}

/** A file that is refused does not stop the others. A retry skips those that succeeded. */
export class Progress {
  /** @type {Set<string>} */
  #done = new Set();
  /** @type {string[]} */
  #failures = [];

  /** The files that are done. Folders do not count. */
  done = 0;

  view() {
    return [
      this.done ? html`<p role="status">${count(this.done, "file")} done.</p>` : nothing,
      this.#failures.length ? shortList(this.#failures) : nothing,
    ];
  }

  /**
   * Throws unless every file succeeds.
   * @template {{ key: string }} T
   * @param {T[]} files
   * @param {AbortSignal} signal
   * @param {(file: T) => Promise<unknown>} change
   */
  async run(files, signal, change) {
    this.#failures = [];
    const queue = files.filter(({ key }) => !this.#done.has(key)).reverse();
    const work = async () => {
      for (let file = queue.pop(); file && !signal.aborted; file = queue.pop()) {
        try {
          await change(file);
          this.#done.add(file.key);
          if (!file.key.endsWith("/")) this.done += 1;
        } catch (error) {
          this.#failures.push(`${file.key}: ${errorText(error)}`);
          // The others would fail in the same way.
          if (!(error instanceof ApiError) || error.status >= 500) queue.length = 0;
        }
        redraw();
      }
    };
    await Promise.all(Array.from({ length: REQUESTS_IN_FLIGHT }, work));
    signal.throwIfAborted();
    const left = files.filter(({ key }) => !this.#done.has(key)).length;
    if (left) throw new Error(`${count(left, "file")} could not be changed.`);
  }
}
