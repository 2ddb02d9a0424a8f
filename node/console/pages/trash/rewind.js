// Returns a folder to its state at an earlier time, after a preview.

import { displayPath } from "../../api/places.js";
import { readPlan } from "../../api/trash.js";
import { count, date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { toast } from "../../ui/toast.js";
import { checkSteps, confirmRestore } from "./confirm.js";

/** @import { CheckedStep } from "../../api/trash.js" */
/** @import { Bucket } from "../../api/types.js" */

const HOUR_MS = 3_600_000;

/**
 * Formats a time as the value of a `datetime-local` input.
 * @param {number} ms
 */
function localValue(ms) {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/**
 * @param {Bucket} bucket
 * @param {string} prefix
 */
export async function rewindDialog({ name }, prefix) {
  const folder = html`<b>${userText(displayPath(name, prefix))}</b>`;
  const suggested = localValue(Date.now() - HOUR_MS);
  let at = "";
  /** @type {CheckedStep[]} */
  let steps = [];
  /** @type {string[]} */
  let movedIn = [];
  const isPlanned = await formDialog({
    title: "Restore to a time",
    action: "Preview",
    body: () =>
      html`<p>
          Return ${folder} to an earlier state. This undoes overwrites, renames and deletions.
        </p>
        <div class="field">
          <label for="field-at">Time</label>
          <input
            id="field-at"
            name="at"
            type="datetime-local"
            step="1"
            required
            aria-describedby="field-at-hint"
            .defaultValue=${suggested}
          />
          <small id="field-at-hint">In your time zone. Nothing changes until you confirm.</small>
        </div>`,
    async submit(value, signal) {
      at = new Date(value("at")).toISOString();
      ({ steps, movedIn } = await readPlan(name, { prefix, at }, signal));
      if (!steps.length && !movedIn.length) {
        throw new Error("The folder is the same as it was then.");
      }
      steps = await checkSteps(name, prefix, steps, signal);
    },
  });
  if (!isPlanned) return;
  const question = html`Return ${folder} to ${date(at)}?`;
  const done = await confirmRestore({ bucket: name, prefix, at, steps, movedIn, question });
  const lost = steps.filter(({ action }) => action === "lost").length;
  const missing = lost ? `; ${count(lost, "file")} no longer retained` : "";
  if (done) toast(`Returned ${count(done, "file")} to ${date(at)}${missing}`);
}
