// Applies an action to every file of a selection, and accounts for those on which it failed.

import { ApiError, isTransient } from "../../api/client.js";
import { isFolderMarker, walkObjects } from "../../api/objects.js";
import { relativePath } from "../../api/places.js";
import { count, errorText, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { userText } from "../../ui/elements.js";
import { toast, toastError } from "../../ui/toast.js";

/** @import { StoredObject } from "../../api/types.js" */
/** @import { Entry } from "./listing.js" */
/** @typedef {{ entry: Entry, object: StoredObject }} Item A file, and the entry that holds it. */

const CONCURRENCY = 4;
/** The files are listed first, and held in memory. */
const FILES_MAX = 100_000;
const FAILURES_SHOWN = 100;

/**
 * Whether the other files would fail in the same way.
 * @param {unknown} error
 */
function stopsBatch(error) {
  return isTransient(error) || (error instanceof ApiError && [401, 507].includes(error.status));
}

export class Batch {
  #entries;
  #verb;
  #undo;
  /** @type {Set<Item> | undefined} */
  #left;
  /** @type {{ key: string, reason: string }[]} */
  #failures = [];
  #done = 0;
  #skipped = 0;
  #noun = "file";
  #isRunning = false;

  /**
   * @param {string} verb In the past tense.
   * @param {Entry[]} entries
   * @param {() => unknown} [undo] Offered once every file is done.
   */
  constructor(verb, entries, undo) {
    this.#undo = undo;
    this.#verb = verb;
    this.#entries = entries;
  }

  /**
   * Returns the files that have not been done. Files that arrive later are left alone.
   * @param {AbortSignal} signal
   */
  async remaining(signal) {
    this.#failures = [];
    this.#left ??= await this.#list(signal);
    return [...this.#left];
  }

  /** @param {AbortSignal} signal */
  async #list(signal) {
    /** @type {Set<Item>} */
    const items = new Set();
    for (const entry of this.#entries) {
      const objects =
        "key" in entry
          ? [entry]
          : walkObjects(entry.bucket, { prefix: entry.prefix, owner: entry.owner }, signal);
      for await (const object of objects) {
        if (isFolderMarker(object)) this.#noun = "item";
        if (items.add({ entry, object }).size > FILES_MAX) {
          const limit = count(FILES_MAX, "file");
          throw new Error(`The console changes at most ${limit} at once. Use the shoal command.`);
        }
      }
    }
    return items;
  }

  /** @param {Item} item */
  skip(item) {
    if (this.#left?.delete(item)) this.#skipped += 1;
  }

  /**
   * Throws unless every remaining file is done. Another call continues with the rest.
   * @param {AbortSignal} signal
   * @param {(item: Item) => Promise<unknown>} action
   */
  async run(signal, action) {
    const queue = (await this.remaining(signal)).values();
    this.#isRunning = true;
    const work = async () => {
      for (const item of queue) {
        if (signal.aborted || !this.#isRunning) return;
        try {
          await action(item);
          this.#left?.delete(item);
          this.#done += 1;
        } catch (error) {
          if (error === signal.reason) return;
          this.#failures.push({
            key: relativePath(item.object.bucket, item.object.key),
            reason: errorText(error),
          });
          if (stopsBatch(error)) this.#isRunning = false;
        }
        redraw();
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, work));
    this.#isRunning = false;
    if (!this.#left?.size) toast(this.#account(), this.#undo);
    else if (signal.aborted) toastError("Stopped", this.#account());
    else throw new Error(`${this.#account()}. Try again to continue with the rest.`);
  }

  #account() {
    const failed = this.#failures.length;
    const untried = (this.#left?.size ?? 0) - failed;
    return [
      `${this.#verb} ${count(this.#done, this.#noun)}`,
      this.#skipped ? `${number(this.#skipped)} skipped` : "",
      failed ? `${number(failed)} failed` : "",
      untried ? `${number(untried)} not tried` : "",
    ]
      .filter(Boolean)
      .join(", ");
  }

  view() {
    if (this.#isRunning) {
      const total = this.#done + (this.#left?.size ?? 0);
      return html`<div>
        ${this.#verb} ${number(this.#done)} of ${count(total, this.#noun)}
        <progress aria-label="Progress" max=${total || 1} value=${this.#done}></progress>
      </div>`;
    }
    if (!this.#failures.length) return nothing;
    const more = this.#failures.length - FAILURES_SHOWN;
    return html`<div>
      <strong>${count(this.#failures.length, this.#noun)} failed</strong>
      <ul class="failures" tabindex="0" aria-label="Failures">
        ${this.#failures.slice(0, FAILURES_SHOWN).map(({ key, reason }) => html`<li>${userText(key)}<small>${reason}</small></li>`)}
        ${more > 0 ? html`<li>and ${number(more)} more</li>` : nothing}
      </ul>
    </div>`;
  }
}
