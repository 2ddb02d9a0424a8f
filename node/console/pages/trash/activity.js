// Shows who changed how many files in a folder, and undoes one row of that.

import { displayPath } from "../../api/places.js";
import { readActivity, readUndoPlan } from "../../api/trash.js";
import { count, date, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { liveDialog } from "../../ui/dialog.js";
import { button, emptyState, loaded, userText } from "../../ui/elements.js";
import { table } from "../../ui/table.js";
import { toast, toastError } from "../../ui/toast.js";
import { checkSteps, confirmRestore } from "./confirm.js";

/** @import { ActivityRow } from "../../api/trash.js" */

const CHANGES = /** @type {const} */ (["changed", "renamed", "deleted", "added"]);

/** @param {ActivityRow} row */
const author = (row) => row.user ?? "Unknown";

/** @param {ActivityRow} row */
function counts(row) {
  const changes = CHANGES.filter((verb) => row[verb]);
  return changes.map((verb) => `${number(row[verb])} ${verb}`).join(", ") || "Only folders";
}

/**
 * @param {string} bucket
 * @param {string} prefix
 * @param {ActivityRow} row
 * @param {AbortSignal} signal
 */
async function undo(bucket, prefix, row, signal) {
  const plan = await readUndoPlan(bucket, { prefix, id: row.id }, signal);
  const steps = plan.steps.filter(({ action }) => action !== "same");
  if (!steps.length) {
    toast("These changes have already been undone");
    return;
  }
  const done = await confirmRestore({
    bucket,
    prefix,
    at: plan.at,
    steps: await checkSteps(bucket, prefix, steps, signal),
    question: html`Undo what <b>${userText(author(row))}</b> changed from ${date(row.started)} on?`,
  });
  if (done) toast(`Undid the changes to ${count(done, "file")}`);
}

/**
 * @param {string} bucket
 * @param {string} prefix
 * @param {boolean} canUndo
 */
export async function activityDialog(bucket, prefix, canUndo) {
  const closed = new AbortController();
  const activity = new Resource(closed.signal, (signal) => readActivity(bucket, prefix, signal));
  let isBusy = false;
  /** @param {ActivityRow} row */
  async function onUndo(row) {
    if (isBusy) return;
    isBusy = true;
    try {
      await undo(bucket, prefix, row, closed.signal);
    } catch (error) {
      if (!closed.signal.aborted) toastError("Cannot undo the changes", error);
    }
    isBusy = false;
    await activity.reload();
  }
  /** @param {ActivityRow} row */
  const undoButton = (row) =>
    button("Undo", () => onUndo(row), {
      style: "small",
      name: `Undo ${counts(row)} by ${author(row)}`,
    });
  /** @param {ActivityRow[]} rows */
  const rowsTable = (rows) =>
    table(rows, ({ id }) => id, [
      {
        title: "Files",
        kind: "name",
        cell: (row) =>
          html`${counts(row)}<br /><small>${userText(row.example.slice(prefix.length))}</small>`,
      },
      { title: "By", cell: (row) => userText(author(row)) },
      { title: "Began", cell: (row) => date(row.started) },
      { title: "Actions", kind: "controls", cell: (row) => (canUndo ? undoButton(row) : nothing) },
    ]);
  await liveDialog(
    "Activity",
    () =>
      html`<div class="activity stack">
        <p>Changes in <b>${userText(displayPath(bucket, prefix))}</b>, the newest first.</p>
        ${loaded(activity, "the activity", ({ rows, has_older }) => [
          rows.length
            ? rowsTable(rows)
            : emptyState("list", "No activity", "No change is on record."),
          has_older
            ? html`<p>To see older changes, open the activity of a subfolder.</p>`
            : nothing,
        ])}
      </div>`,
  );
  closed.abort();
}
