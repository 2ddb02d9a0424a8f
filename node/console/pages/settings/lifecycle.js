// A bucket's lifecycle rules.

import { saveSetting } from "../../api/settings.js";
import { count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf } from "../../lib/modes.js";
import { confirmStep, formDialog } from "../../ui/dialog.js";
import { badge, card, iconButton, userText } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { table } from "../../ui/table.js";
import { action, documentDialog, emptyNote, removeDialog, withLatest } from "./editor.js";

/** @import { Setting } from "../../api/settings.js" */
/** @import { Bucket, LifecycleRule } from "../../api/types.js" */
/** @import { Reload } from "./editor.js" */

/**
 * @param {Bucket} bucket
 * @param {Setting<"lifecycle"> | undefined} setting
 * @param {Reload} reload
 */
export function lifecycleCard(bucket, setting, reload) {
  /** @type {import("../../ui/table.js").Column<LifecycleRule>[]} */
  const columns = [
    { title: "Rule", cell: ({ id }) => userText(id || "(no name)") },
    { title: "State", cell: ({ enabled }) => (enabled ? badge("Enabled", "warn") : "Disabled") },
    { title: "Applies to", cell: ({ scope }) => html`<p class="sentence">${userText(scope)}</p>` },
    {
      title: "Actions",
      kind: "name",
      cell: ({ actions }) => actions.map((text) => html`<p class="sentence">${text}</p>`),
    },
  ];
  if (setting) {
    columns.push({
      title: "Remove",
      kind: "controls",
      cell: ({ id }) =>
        iconButton("trash", `Remove rule ${id}`, () =>
          withLatest(setting, (latest) => removeRuleDialog(latest, id)).then(reload),
        ),
    });
  }
  const none = setting ? "No rules. Files do not expire." : "No rules that you may see.";
  return card(
    "Lifecycle rules",
    bucket.lifecycle ? table(bucket.lifecycle, ({ id }) => id, columns) : emptyNote(none),
    setting
      ? [
          action("Add rule", setting, (latest) => addDialog(bucket, latest), reload),
          action("Edit JSON", setting, (latest) => editDialog(bucket, latest), reload),
        ]
      : nothing,
  );
}

/**
 * @param {Bucket} bucket
 * @param {Setting<"lifecycle">} setting
 */
function addDialog(bucket, setting) {
  const days = /** @type {const} */ ({ type: "number", optional: true, placeholder: "Never" });
  return formDialog({
    title: "Add lifecycle rule",
    action: "Add",
    body: () => [
      field("Name", "id", { optional: true }),
      field("Prefix", "prefix", {
        optional: true,
        hint: "Such as logs/. Leave it empty for the whole bucket.",
      }),
      field("Days until files are deleted", "current", days),
      field("Days until older versions are removed", "older", days),
      field("Days until unfinished uploads are aborted", "uploads", days),
    ],
    async submit(value) {
      const [current, older, uploads] = ["current", "older", "uploads"].map((name) =>
        value(name) ? Number(value(name)) : undefined,
      );
      const Prefix = value("prefix");
      const effects = [
        current
          ? `They will be deleted ${count(current, "day")} after they were written. ${modeOf(bucket).remove} `
          : "",
        older
          ? `Their older versions will be removed permanently ${count(older, "day")} after they were replaced.`
          : "",
      ];
      if (current || older) {
        const scope = Prefix
          ? html`every file that starts with <b>${userText(Prefix)}</b>`
          : html`<b>every file in the bucket</b>`;
        await confirmStep(
          "Expire files",
          "Expire files",
          html`The rule applies to ${scope}, including existing ones. ${effects}`,
        );
      }
      const rule = {
        ID: value("id") || undefined,
        Status: "Enabled",
        Filter: { Prefix },
        ...(current !== undefined && { Expiration: { Days: current } }),
        ...(older !== undefined && { NoncurrentVersionExpiration: { NoncurrentDays: older } }),
        ...(uploads !== undefined && {
          AbortIncompleteMultipartUpload: { DaysAfterInitiation: uploads },
        }),
      };
      await saveSetting(setting, { Rules: [...(setting.value?.Rules ?? []), rule] });
    },
  });
}

/**
 * @param {Bucket} bucket
 * @param {Setting<"lifecycle">} setting
 */
function editDialog(bucket, setting) {
  return documentDialog(setting, {
    title: "Edit lifecycle rules",
    hint: "The format of aws s3api put-bucket-lifecycle-configuration, without transitions.",
    confirm: () =>
      confirmStep(
        "Replace all rules",
        "Replace",
        `The rules also apply to existing files. ${modeOf(bucket).remove}`,
      ),
  });
}

/**
 * @param {Setting<"lifecycle">} setting
 * @param {string} id
 */
function removeRuleDialog(setting, id) {
  const Rules = setting.value?.Rules.filter(({ ID }) => ID !== id) ?? [];
  const effect = html`Remove <b>${userText(id)}</b>? What it has expired does not come back.`;
  return removeDialog(setting, "Remove lifecycle rule", effect, Rules.length ? { Rules } : null);
}
