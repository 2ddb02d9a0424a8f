// Previews the steps of a restore to a time or of an undo, and then takes them.

import { restoreShares } from "../../api/shares.js";
import { checkPlan, readTrash, revert } from "../../api/trash.js";
import { count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { notice, titledList, userText } from "../../ui/elements.js";
import { toastNotices } from "../../ui/toast.js";
import { allowsNewReaders } from "./dialogs.js";
import { Progress, shortList } from "./progress.js";

/** @import { CheckedStep, Step } from "../../api/trash.js" */

/**
 * Asks about the deleted files that would gain readers, and checks what each restore would do.
 * @param {string} bucket
 * @param {string} prefix
 * @param {Step[]} steps
 * @param {AbortSignal} signal
 * @returns {Promise<CheckedStep[]>}
 */
export async function checkSteps(bucket, prefix, steps, signal) {
  const restores = steps.filter(({ action }) => action === "restore");
  const absent = new Set(restores.filter(({ current }) => !current).map(({ key }) => key));
  const trash = absent.size ? await readTrash(bucket, prefix, signal) : [];
  const exposed = trash.filter(({ key, gains_readers }) => gains_readers && absent.has(key));
  const includesAll = await allowsNewReaders(exposed.map((file) => ({ ...file, bucket })));
  const withheld = new Set(includesAll ? [] : exposed.map(({ key }) => key));
  const allowed = restores.filter(({ key }) => !withheld.has(key));
  const others = steps.filter(({ action }) => action !== "restore");
  return [...(await checkPlan(bucket, allowed, signal)), ...others];
}

/**
 * @param {{ bucket: string, prefix: string, at: string | null, steps: CheckedStep[],
 *   movedIn?: string[], question: unknown }} restore Shares and links return to `at` too.
 * @returns {Promise<number>} How many files it changed.
 */
export async function confirmRestore({ bucket, prefix, at, steps, movedIn = [], question }) {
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
          <b>${count(files.filter(({ key }) => !key.endsWith("/")).length, "file")} ${heading}</b>
          ${shortList(files.map(({ key }) => key))}
        </div>`
      : nothing;
  const progress = new Progress();
  /** @param {Step} step */
  const apply = (step) => revert(bucket, step);
  /** @param {Step["action"]} action */
  const explained = (action) =>
    only(action).map((step) => ({ ...step, key: `${step.key}: ${step.reason}` }));
  /** @type {(files: Step[], heading: string) => unknown} */
  const warning = (files, heading) =>
    files.length ? notice("warn", group(files, heading)) : nothing;
  await formDialog({
    title: "Confirm the restore",
    action: "Restore",
    body: () => [
      html`<p>
        ${question} The present content stays as older versions, so you can undo this in the same
        way.
      </p>`,
      group(restores, "to restore"),
      group(
        newer,
        isComplete ? "to move to the trash" : "to keep, because not everything can be restored",
      ),
      titledList("These were moved here from another folder, and stay", movedIn),
      group(explained("keep"), "to leave unchanged"),
      warning(explained("doubt"), "to leave unchanged, and to check for damage"),
      warning(refused, "that cannot be restored"),
      warning(lost, "no longer retained, and left unchanged"),
      notices.map((text) => notice("warn", html`<p class="sentence">${userText(text)}</p>`)),
      progress.view(),
    ],
    async submit(_value, signal) {
      // This throws if a restore fails, so that nothing is deleted.
      await progress.run(restores, signal, apply);
      await progress.run(deletes, signal, apply);
      if (at) toastNotices((await restoreShares({ bucket, prefix, at })).notices);
    },
  });
  return progress.done;
}
