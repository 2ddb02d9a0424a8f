// Returns a folder to its state at an earlier time, after a preview.

import { displayPath } from "../../api/places.js";
import { restoreShares } from "../../api/shares.js";
import { checkPlan, readPlan, revert } from "../../api/trash.js";
import { count, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { notice, userText } from "../../ui/elements.js";
import { toast, toastNotices } from "../../ui/toast.js";
import { Progress, shortList } from "./progress.js";

/** @import { CheckedStep, Step } from "../../api/trash.js" */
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
      steps = await readPlan(name, { prefix, at }, signal);
      if (!steps.length) throw new Error("The folder is the same as it was then.");
      const restores = steps.filter(({ action }) => action === "restore");
      const others = steps.filter(({ action }) => action !== "restore");
      steps = [...(await checkPlan(name, restores, at, signal)), ...others];
    },
  });
  if (isPlanned) await confirmDialog(name, prefix, folder, at, steps);
}

/**
 * @param {string} bucket
 * @param {string} prefix
 * @param {unknown} folder
 * @param {string} at
 * @param {CheckedStep[]} steps
 */
async function confirmDialog(bucket, prefix, folder, at, steps) {
  /** @param {Step["action"]} action */
  const only = (action) => steps.filter((step) => step.action === action);
  const lost = only("lost");
  const newer = only("delete");
  /** @param {string} name A file, or a folder with its final slash. */
  const isNewer = (name) =>
    newer.some(({ key }) => (name.endsWith("/") ? key.startsWith(name) : key === name));
  // A newer name may hold the only copy of a file that cannot be restored.
  const isComplete =
    !lost.length &&
    steps.every(({ refusal, obstacle }) => !refusal && (!obstacle || isNewer(obstacle)));
  /** @param {CheckedStep} step */
  const problem = ({ refusal, obstacle }) =>
    refusal?.detail ?? (obstacle && !isComplete ? `rename or delete ${obstacle} first` : "");
  const restores = only("restore").filter((step) => !problem(step));
  const refused = steps
    .filter(problem)
    .map((step) => ({ ...step, key: `${step.key}: ${problem(step)}` }));
  const notices = [...new Set(restores.flatMap((step) => step.notices ?? []))];
  const deletes = isComplete ? newer : [];
  /** @type {(files: Step[], heading: string) => unknown} */
  const group = (files, heading) =>
    files.length
      ? html`<div>
          <b>${count(files.length, "file")} ${heading}</b>
          ${shortList(files.map(({ key }) => key))}
        </div>`
      : nothing;
  const progress = new Progress();
  /** @param {Step} step */
  const apply = (step) => revert(bucket, step, at);
  const isDone = await formDialog({
    title: "Confirm the restore",
    action: "Restore",
    body: () => [
      html`<p>
        Return ${folder} to ${date(at)}? The present content stays as older versions, so you can
        undo this in the same way.
      </p>`,
      group(restores, "to restore"),
      group(
        newer,
        isComplete ? "to move to the trash" : "to keep, because not everything can be restored",
      ),
      refused.length ? notice("warn", group(refused, "that cannot be restored")) : nothing,
      lost.length ? notice("warn", group(lost, "no longer retained, and left unchanged")) : nothing,
      notices.map((text) => notice("warn", html`<p class="sentence">${userText(text)}</p>`)),
      progress.view(),
    ],
    async submit(_value, signal) {
      // This throws if a restore fails, so that nothing is deleted.
      await progress.run(restores, signal, apply);
      await progress.run(deletes, signal, apply);
      toastNotices((await restoreShares({ bucket, prefix, at })).notices);
    },
  });
  if (isDone || progress.done) {
    const missing = lost.length ? `; ${count(lost.length, "file")} no longer retained` : "";
    toast(`Returned ${count(progress.done, "file")} to ${date(at)}${missing}`);
  }
}
