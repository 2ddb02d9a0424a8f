// Applies an action to a selection, and accounts for the files on which it failed. A single file
// takes one request. A folder takes one operation, which continues after its dialog is closed.

import { ApiError, isTransient, problemText } from "../../api/client.js";
import { folderEvents } from "../../api/objects.js";
import { beginOperation, listOperations, stopOperation, waitForEnd } from "../../api/operations.js";
import { displayPath, relativePath } from "../../api/places.js";
import { currentSession } from "../../api/session.js";
import { count, errorText, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { button, userText } from "../../ui/elements.js";
import { toast, toastError, toastNotices } from "../../ui/toast.js";

/** @import { FolderName, FolderOperation, RefusedFile } from "../../api/operations.js" */
/** @import { ObjectName } from "../../api/types.js" */

const CONCURRENCY = 4;
const FAILURES_SHOWN = 100;
const NAMES_IN_TOAST = 3;

export const VERBS = {
  move: "Moved",
  copy: "Copied",
  delete: "Deleted",
  restore: "Restored",
  purge: "Permanently deleted",
};

/**
 * The progress of each running batch, with the signal of its dialog if it has one.
 * @type {Map<() => unknown, AbortSignal | undefined>}
 */
const running = new Map();

/**
 * Whether the other items would fail in the same way.
 * @param {unknown} error
 */
function stopsBatch(error) {
  return isTransient(error) || (error instanceof ApiError && [401, 507].includes(error.status));
}

/** @param {string[]} names */
function firstNames(names) {
  return [...names.slice(0, NAMES_IN_TOAST), ...(names[NAMES_IN_TOAST] ? ["…"] : [])].join(", ");
}

/** @template {ObjectName | FolderName} Item */
export class Batch {
  /** @type {FolderOperation[]} The operations that have ended. */
  operations = [];
  #verb;
  #undo;
  #left;
  /** @type {Item[]} */
  #doneFiles = [];
  /** @type {{ path: string, reason: string }[]} */
  #failures = [];
  /** @type {string[]} The files that operations left out as the user had chosen. */
  #skippedPaths = [];
  #counts = { done: 0, skipped: 0, failed: 0, untried: 0 };
  /** @type {"idle" | "files" | "folders"} */
  #stage = "idle";
  #isStopped = false;
  /** @type {FolderOperation | undefined} */
  #current;

  /**
   * @param {string} verb In the past tense.
   * @param {Item[]} items
   * @param {(operations: FolderOperation[], files: Item[]) => unknown} [undo] Offered at the end,
   *   if every operation can be undone.
   */
  constructor(verb, items, undo) {
    this.#verb = verb;
    this.#undo = undo;
    this.#left = new Set(items);
  }

  get remaining() {
    return [...this.#left];
  }

  continuesWhenClosed = () => this.#stage === "folders";

  /** @param {Item} item */
  skip(item) {
    if (this.#left.delete(item)) this.#counts.skipped += 1;
  }

  /**
   * Throws if a file fails. Another call continues with the rest.
   * @param {AbortSignal | undefined} dialogSignal
   * @param {(item: Item) => Promise<unknown>} change For a folder, it returns the begun operation.
   * @param {(refused: RefusedFile, folder: Item) => boolean} isSkipped Whether the user expects a refusal.
   */
  async run(dialogSignal, change, isSkipped = () => false) {
    this.#failures = [];
    Object.assign(this.#counts, { failed: 0, untried: this.#left.size });
    this.#isStopped = false;
    /** @param {Iterable<Item>} queue */
    const work = async (queue) => {
      for (const item of queue) {
        if (this.#isStopped || (this.#stage === "files" && dialogSignal?.aborted)) return;
        try {
          await this.#account(item, await change(item), isSkipped);
        } catch (error) {
          if (error === dialogSignal?.reason) return;
          this.#fail(item, errorText(error));
          this.#isStopped ||= stopsBatch(error);
        }
        this.#current = undefined;
        this.#counts.untried -= 1;
        redraw();
      }
    };
    const files = this.remaining.filter((item) => "key" in item).values();
    const folders = this.remaining.filter((item) => !("key" in item));
    running.set(this.#progress, dialogSignal);
    this.#stage = "files";
    redraw();
    await Promise.all(Array.from({ length: CONCURRENCY }, () => work(files)));
    this.#stage = "folders";
    if (!dialogSignal?.aborted) await work(folders);
    this.#stage = "idle";
    running.delete(this.#progress);
    this.#report(dialogSignal?.aborted === false);
    // The dialog's caller must not take a cancelled batch for a completed one.
    if (this.#left.size) dialogSignal?.throwIfAborted();
  }

  /**
   * @param {Item} item
   * @param {unknown} result
   * @param {(refused: RefusedFile, folder: Item) => boolean} isSkipped
   */
  async #account(item, result, isSkipped) {
    if ("key" in item) {
      this.#left.delete(item);
      this.#doneFiles.push(item);
      if (!item.key.endsWith("/")) this.#counts.done += 1;
      return;
    }
    const operation = await waitForEnd(/** @type {FolderOperation} */ (result), (progress) => {
      const isFirst = !this.#current;
      this.#current = progress;
      // The user may have chosen Stop before the operation had an id.
      if (isFirst && this.#isStopped) this.#stop();
      redraw();
    });
    const { folder, refused, error } = operation;
    this.operations.push(operation);
    toastNotices(operation.notices);
    const failedBefore = this.#counts.failed;
    for (const file of refused) {
      const name = { bucket: folder.bucket, key: file.key };
      if (isSkipped(file, item)) this.#skippedPaths.push(relativePath(name.bucket, name.key));
      else this.#fail(name, problemText(file.error));
    }
    const failed = this.#counts.failed - failedBefore;
    // The refusals that the result does not list are taken to be like those that it does.
    const unlisted = operation.refused_count - refused.length;
    this.#counts.skipped += refused.length - failed;
    this.#counts[failed ? "failed" : "skipped"] += unlisted;
    this.#counts.done += operation.done;
    if (error) this.#fail(folder, problemText(error));
    if (operation.state === "finished" && !failed) this.#left.delete(item);
  }

  /**
   * @param {ObjectName | FolderName} name
   * @param {string} reason
   */
  #fail(name, reason) {
    const path = relativePath(name.bucket, "key" in name ? name.key : name.prefix);
    this.#failures.push({ path: path || displayPath(name.bucket, ""), reason });
    this.#counts.failed += 1;
  }

  #stop = () => {
    this.#isStopped = true;
    const id = this.#current?.id;
    if (id) stopOperation(id).catch((error) => toastError("Cannot stop", error));
  };

  /** @param {boolean} isInDialog An open dialog lists the failures, and its page reloads afterwards. */
  #report(isInDialog) {
    if (!isInDialog) folderEvents.dispatchEvent(new Event("change"));
    const { done, skipped, failed, untried } = this.#counts;
    const changes = this.operations.filter((it) => it.done || !(it.total || it.refused_count));
    const names = this.#skippedPaths.length ? ` (${firstNames(this.#skippedPaths)})` : "";
    const summary = [
      `${this.#verb} ${!done && changes.length ? count(changes.length, "folder") : count(done, "file")}`,
      skipped ? `${number(skipped)} skipped${names}` : "",
      failed ? `${number(failed)} failed` : "",
      untried ? `${number(untried)} not tried` : "",
    ]
      .filter(Boolean)
      .join(", ");
    if (failed && isInDialog) throw new Error(`${summary}. Try again to continue with the rest.`);
    if (failed) {
      const reasons = this.#failures.map(({ path, reason }) => `${path}: ${reason}`);
      throw new Error(`${summary}. ${firstNames(reasons)}`);
    }
    const undo = this.#undo;
    const hasChanged = changes.length > 0 || this.#doneFiles.length > 0;
    const canUndo = undo && hasChanged && changes.every(({ can_undo }) => can_undo);
    toast(
      this.#left.size ? `Stopped. ${summary}` : summary,
      canUndo ? () => undo(changes, this.#doneFiles) : undefined,
    );
  }

  #progress = () => {
    const operation = this.#current;
    const { done, untried } = this.#counts;
    const [value, total] = operation ? [operation.done, operation.total] : [done, done + untried];
    const path = operation && displayPath(operation.folder.bucket, operation.folder.prefix);
    // A folder's size is unknown until its operation has begun.
    const isCounting = this.#stage === "folders" && !operation;
    const text = html`${this.#verb} ${number(value)} of ${count(total, "file")}
    ${path && html`from ${userText(path.slice(0, -1))}`}`;
    return html`<div class="batch" role="group" aria-label="Change in progress">
      <div class="grow">
        ${isCounting ? "Working…" : text}
        <progress
          aria-label="Progress"
          max=${total || 1}
          value=${isCounting ? nothing : value}
        ></progress>
      </div>
      ${this.#stage === "folders" ? button("Stop", this.#stop, { style: "small" }) : nothing}
    </div>`;
  };

  view() {
    if (this.#stage !== "idle") return this.#progress();
    const { failed } = this.#counts;
    if (!failed) return nothing;
    const shown = this.#failures.slice(0, FAILURES_SHOWN);
    return html`<div>
      <strong>${count(failed, "item")} failed</strong>
      <ul class="failures" tabindex="0" aria-label="Failures">
        ${shown.map(({ path, reason }) => html`<li>${userText(path)}<small>${reason}</small></li>`)}
        ${failed > shown.length ? html`<li>and ${number(failed - shown.length)} more</li>` : nothing}
      </ul>
    </div>`;
  }
}

/** Shows the progress of the batches that no dialog shows. */
export function backgroundProgress() {
  return [...running].map(([progress, dialogSignal]) =>
    dialogSignal?.aborted === false ? nothing : html`<div class="card padded">${progress()}</div>`,
  );
}

/**
 * Takes back moves, copies or deletions of folders, the last one first.
 * @param {FolderOperation[]} operations
 */
export function undoOperations(operations) {
  const items = operations.map(({ folder, id }) => ({ ...folder, id: id ?? "" })).reverse();
  const op = operations[0]?.op;
  const verb = op === "move" ? "Moved back" : op === "copy" ? VERBS.delete : VERBS.restore;
  // A second click must not begin a second undo.
  toast("Undoing…");
  return new Batch(verb, items)
    .run(undefined, ({ id }) => beginOperation({ op: "undo", id }))
    .catch((error) => toastError("Cannot undo", error));
}

/** Shows the operations that the user began before this page was loaded, until they end. */
export async function resumeOperations() {
  const user = currentSession()?.user.name;
  if (!user || running.size) return;
  try {
    const { operations } = await listOperations();
    for (const operation of operations.filter((it) => it.user === user)) {
      new Batch(VERBS[operation.op], [operation.folder], undoOperations)
        .run(undefined, async () => operation)
        .catch((error) => toastError(`Cannot ${operation.op} every file`, error));
    }
  } catch {
    // The cluster finishes them all the same, and each page reports an outage itself.
  }
}
