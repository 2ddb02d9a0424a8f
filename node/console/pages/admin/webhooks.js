// The list of webhooks, with the state of their deliveries.

import { changeWebhook, createWebhook, deleteWebhook, listWebhooks } from "../../api/webhooks.js";
import { count, number } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { formDialog, secretDialog } from "../../ui/dialog.js";
import {
  badge,
  button,
  emptyState,
  iconButton,
  loaded,
  pageHeader,
  userText,
} from "../../ui/elements.js";
import { checkbox, field } from "../../ui/forms.js";
import { table } from "../../ui/table.js";

/** @import { SavedWebhook, Webhook, WebhookStatus } from "../../api/webhooks.js" */
/** @typedef {WebhookStatus & { name: string }} Row */

const REFRESH_MS = 5000;

/** @type {import("../../lib/routes.js").Page} */
export function webhooksPage(_params, signal) {
  const list = new Resource(signal, listWebhooks);
  const timer = setInterval(list.poll, REFRESH_MS);
  signal.addEventListener("abort", () => clearInterval(timer));
  const create = button("New webhook", () => settingsDialog().then(list.reload), {
    icon: "plus",
    style: "primary",
  });

  /** @type {import("../../ui/table.js").Column<Row>[]} */
  const columns = [
    { title: "Name", kind: "name", cell: ({ name }) => name },
    // The rest of the URL may be a credential.
    { title: "Host", cell: ({ url }) => userText(url.split(/[/?]/)[2] ?? "") },
    { title: "State", cell: state },
    { title: "Rules", kind: "number", cell: ({ rules }) => number(rules) },
    { title: "Delivered", kind: "number", cell: ({ delivered }) => number(delivered) },
    { title: "Backlog", kind: "number", cell: ({ backlog }) => number(backlog) },
    {
      title: "Actions",
      kind: "controls",
      cell: (row) => [
        iconButton("edit", `Edit ${row.name}`, () => settingsDialog(row).then(list.reload)),
        iconButton("trash", `Delete ${row.name}`, () => deleteDialog(row).then(list.reload)),
      ],
    },
  ];

  /** @param {{ webhooks: Webhook[] }} page */
  function content({ webhooks }) {
    const rows = webhooks.flatMap(({ name, status }) => (status ? [{ ...status, name }] : []));
    return rows.length
      ? table(rows, ({ name }) => name, columns)
      : emptyState("link", "No webhooks", "Create one to tell an application when files change.");
  }

  return () => html`
    ${pageHeader("Webhooks", "Bucket owners choose among these in their notification rules.", create)}
    <div class="card">${loaded(list, "webhooks", content)}</div>
  `;
}

/** @param {Row} row */
function state({ error, dropped }) {
  return html`<div class="tags">
      ${error ? badge("Failing", "warn") : badge("Delivering", "good")}
      ${dropped ? badge(`${count(dropped, "event")} dropped`, "bad") : nothing}
    </div>
    ${error ? html`<small class="muted">${userText(error)}</small>` : nothing}`;
}

/** @param {Row} [old] Without it, the dialog creates a webhook. */
async function settingsDialog(old) {
  /** @type {SavedWebhook[]} */
  const responses = [];
  await formDialog({
    title: old ? "Edit webhook" : "New webhook",
    action: old ? "Save" : "Create",
    body: () => [
      old ? nothing : field("Name", "name", { hint: "Letters, digits, underscores and hyphens." }),
      field("URL", "url", { value: old?.url, placeholder: "https://app.example/events" }),
      field("Authorization header", "authorization", {
        optional: true,
        placeholder: "Bearer TOKEN",
        hint: old
          ? "Leave it empty to keep the current one. For a URL on another server, enter it again or remove it."
          : "Only if the receiver needs one.",
      }),
      html`<div class="field">
        <label for="field-ca">CA certificate</label>
        <textarea
          id="field-ca"
          name="ca"
          rows="3"
          spellcheck="false"
          aria-describedby="field-ca-hint"
          .defaultValue=${old?.ca_cert ?? ""}
        ></textarea>
        <small id="field-ca-hint">PEM. Leave it empty to trust the system's roots.</small>
      </div>`,
      field("Events per request", "batch", { type: "number", value: old?.batch_size ?? 1 }),
      field("Maximum backlog", "backlog", {
        type: "number",
        value: old?.max_backlog ?? 1_000_000,
        hint: "Events beyond it are dropped and reported.",
      }),
      old ? checkbox("Remove the current Authorization header", "unset", false) : nothing,
      old ? checkbox("Replace the signing secret", "rotate", false) : nothing,
      old?.dropped ? checkbox("Reset the count of dropped events", "reset", false) : nothing,
    ],
    async submit(value) {
      const ca = value("ca").trim();
      const authorization = value("authorization").trim();
      const settings = {
        ...((authorization || value("unset")) && { authorization }),
        url: value("url").trim(),
        batch_size: Number(value("batch")),
        max_backlog: Number(value("backlog")),
      };
      const resets = { rotate_secret: !!value("rotate"), reset_dropped: !!value("reset") };
      responses.push(
        await (old
          ? changeWebhook(old.name, { ...settings, ...resets, ca_cert: ca })
          : createWebhook({ ...settings, name: value("name").trim(), ...(ca && { ca_cert: ca }) })),
      );
    },
  });
  const secret = responses[0]?.secret;
  if (!secret) return;
  const hint = "The receiver verifies each request with this secret.";
  await secretDialog({ title: "Signing secret", hint, label: "Signing secret", secret });
}

/** @param {Row} row */
function deleteDialog({ name, rules, backlog }) {
  const isUsed = rules > 0 || backlog > 0;
  const loss = `This also removes ${count(rules, "bucket rule")} and discards ${count(backlog, "undelivered event")}.`;
  return formDialog({
    title: "Delete webhook",
    action: "Delete",
    danger: true,
    body: () => html`<p>Delete <b>${name}</b>? ${isUsed ? loss : nothing}</p>`,
    submit: () => deleteWebhook(name, isUsed),
  });
}
