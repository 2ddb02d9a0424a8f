// A bucket's notification rules.

import { saveSetting } from "../../api/settings.js";
import { listWebhooks } from "../../api/webhooks.js";
import { html } from "../../lib/lit.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { card, iconButton, userText } from "../../ui/elements.js";
import { checkbox, field, select } from "../../ui/forms.js";
import { table } from "../../ui/table.js";
import { toastError } from "../../ui/toast.js";
import { action, documentDialog, emptyNote, removeDialog, withLatest } from "./editor.js";

/** @import { Setting } from "../../api/settings.js" */
/** @import { NotificationRule } from "../../api/types.js" */
/** @import { Reload } from "./editor.js" */

/** @type {[name: string, label: string, isDefault: boolean][]} */
const EVENTS = [
  ["s3:ObjectCreated:*", "Created or replaced", true],
  ["s3:ObjectRemoved:*", "Deleted", true],
  ["s3:LifecycleExpiration:*", "Expired", true],
  ["s3:ObjectTagging:*", "Tags changed", false],
  ["s3:ObjectAcl:Put", "Visibility changed", false],
];

/**
 * @param {Setting<"notification">} setting
 * @param {Reload} reload
 */
export function notificationsCard(setting, reload) {
  const rules = setting.value?.QueueConfigurations ?? [];

  /** @type {import("../../ui/table.js").Column<NotificationRule>[]} */
  const columns = [
    { title: "Webhook", kind: "name", cell: webhookOf },
    { title: "Files", cell: (rule) => userText(files(rule)) },
    { title: "Events", cell: (rule) => rule.Events.map(eventLabel).join(", ") },
    {
      title: "Remove",
      kind: "controls",
      cell: (rule) =>
        iconButton("trash", `Remove the rule for ${webhookOf(rule)}`, () =>
          withLatest(setting, (latest) => removeRuleDialog(latest, rule)).then(reload),
        ),
    },
  ];
  return card(
    "Notifications",
    rules.length
      ? table(rules, (rule) => rule.Id ?? "", columns)
      : emptyNote("No rules. No application is told when files change."),
    [
      action("Add notification", setting, addDialog, reload),
      action("Edit JSON", setting, editDialog, reload),
    ],
  );
}

/** @param {Setting<"notification">} setting */
async function addDialog(setting) {
  const title = "Add notification";
  const list = await listWebhooks().catch((error) => {
    toastError("Cannot list the webhooks", error);
  });
  if (!list) return;
  if (!list.webhooks.length) {
    const note = html`<p>There are no webhooks yet. An administrator defines them.</p>`;
    await infoDialog(title, note);
    return;
  }
  await formDialog({
    title,
    action: "Add",
    body: () => [
      select(
        "Webhook",
        "arn",
        list.webhooks.map(({ arn, name }) => [arn, name]),
      ),
      field("Prefix", "prefix", { optional: true, hint: "Such as photos/." }),
      field("Suffix", "suffix", { optional: true, hint: "Such as .jpg." }),
      EVENTS.map(([name, label, isDefault]) => checkbox(label, name, isDefault)),
    ],
    submit(value) {
      const parts = ["prefix", "suffix"].map((Name) => ({ Name, Value: value(Name) }));
      const rule = {
        QueueArn: value("arn"),
        Events: EVENTS.map(([name]) => name).filter((name) => value(name)),
        Filter: { Key: { FilterRules: parts.filter(({ Value }) => Value) } },
      };
      const QueueConfigurations = [...(setting.value?.QueueConfigurations ?? []), rule];
      return saveSetting(setting, { QueueConfigurations });
    },
  });
}

/** @param {Setting<"notification">} setting */
function editDialog(setting) {
  return documentDialog(setting, {
    title: "Edit notification rules",
    hint: "The format of aws s3api put-bucket-notification-configuration.",
  });
}

/**
 * @param {Setting<"notification">} setting
 * @param {NotificationRule} rule
 */
function removeRuleDialog(setting, rule) {
  const rest = setting.value?.QueueConfigurations.filter(({ Id }) => Id !== rule.Id) ?? [];
  const effect = html`Remove the rule for <b>${webhookOf(rule)}</b>? Earlier events are still
    delivered.`;
  const document = rest.length ? { QueueConfigurations: rest } : null;
  return removeDialog(setting, "Remove notification", effect, document);
}

/** @param {NotificationRule} rule */
function webhookOf(rule) {
  return rule.QueueArn.split(":")[4];
}

/** @param {NotificationRule} rule */
function files(rule) {
  const parts = rule.Filter?.Key.FilterRules ?? [];
  /** @param {string} name */
  const part = (name) => parts.find(({ Name }) => Name === name)?.Value ?? "";
  return parts.length ? `${part("prefix")}*${part("suffix")}` : "All";
}

/** @param {string} name */
function eventLabel(name) {
  return EVENTS.find(([known]) => known === name)?.[1] ?? name;
}
