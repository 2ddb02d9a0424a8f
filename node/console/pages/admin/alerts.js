// Where Shoal sends a message when something needs attention.

import { addAlert, listAlerts, removeAlert, testAlert } from "../../api/alerts.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { formDialog } from "../../ui/dialog.js";
import {
  badge,
  button,
  emptyState,
  iconButton,
  loaded,
  notice,
  pageHeader,
  userText,
} from "../../ui/elements.js";
import { field, select } from "../../ui/forms.js";
import { table } from "../../ui/table.js";
import { toast, toastError } from "../../ui/toast.js";

/** @import { AlertReceiver } from "../../api/alerts.js" */

/** @type {Record<string, string>} */
const FORMATS = {
  email: "E-mail",
  text: "Plain text (ntfy)",
  slack: "Slack or Mattermost",
  discord: "Discord",
  heartbeat: "Heartbeat every minute",
};

const LONE_MACHINE =
  "A machine cannot report its own death. For that, create a check at an uptime monitor, and add its URL as a heartbeat.";

/** @type {import("../../lib/routes.js").Page} */
export function alertsPage(_params, signal) {
  const list = new Resource(signal, listAlerts);
  const actions = html`${button("Add e-mail", () => mailDialog().then(list.reload), { icon: "plus", style: "primary" })}
  ${button("Add URL", () => urlDialog().then(list.reload), { icon: "plus" })}`;

  /** @type {import("../../ui/table.js").Column<AlertReceiver>[]} */
  const columns = [
    { title: "Receiver", kind: "name", cell: ({ label }) => userText(label) },
    { title: "Format", cell: ({ format }) => FORMATS[format] ?? format },
    {
      title: "State",
      cell: ({ error }) =>
        error
          ? html`${badge("Failing", "warn")} <small class="muted">${userText(error)}</small>`
          : "Nothing to retry",
    },
    {
      title: "Actions",
      kind: "controls",
      cell: (row) => [
        button("Test", () => sendTest(row), { style: "small" }),
        iconButton("trash", `Remove ${row.label}`, () => removeDialog(row).then(list.reload)),
      ],
    },
  ];

  /** @param {{ receivers: AlertReceiver[] }} page */
  const content = ({ receivers }) =>
    receivers.length
      ? table(receivers, ({ id }) => id, columns)
      : emptyState(
          "bell",
          "Nobody is told of a failure",
          "Add an e-mail address, or the URL of ntfy or a chat.",
        );

  return () => html`
    ${pageHeader("Alerts", "Get a message when a machine, a disk or your files need attention.", actions)}
    ${list.value?.receivers.some((receiver) => receiver.notice) ? notice("warn", LONE_MACHINE) : nothing}
    <div class="card">${loaded(list, "alerts", content)}</div>
  `;
}

/** @param {AlertReceiver} receiver */
async function sendTest(receiver) {
  toast("Sending a test…");
  try {
    const { error, tests = [] } = await testAlert(receiver.id);
    receiver.error = error;
    if (error) throw new Error(error);
    const untested = tests.filter(({ is_sent }) => is_sent === null).map(({ machine }) => machine);
    toast(
      untested.length
        ? `The test was sent, but not from ${untested.join(", ")}. Repeat it when every machine is on and upgraded.`
        : "The test was sent from every machine. Check that it arrived.",
    );
  } catch (error) {
    toastError("The test failed", error);
  }
}

function mailDialog() {
  return formDialog({
    title: "Send alerts by e-mail",
    action: "Add",
    body: () => [
      field("Send to", "to", { placeholder: "you@example.com" }),
      field("Mail server", "server", {
        placeholder: "smtp.example.com:587",
        hint: "Your mail provider's SMTP server.",
      }),
      field("User", "user", { optional: true }),
      html`<div class="field">
        <label for="field-password">Password</label>
        <input id="field-password" name="password" type="password" autocomplete="new-password" />
      </div>`,
    ],
    submit(value) {
      const server = value("server").trim();
      const login = [value("user").trim(), value("password")].map(encodeURIComponent).join(":");
      const to = value("to")
        .split(",")
        .map((address) => encodeURIComponent(address.trim()));
      return addAlert({ url: `smtp://${login}@${server}?to=${to.join(",")}` });
    },
  });
}

function urlDialog() {
  return formDialog({
    title: "Send alerts to a URL",
    action: "Add",
    body: () => [
      field("URL", "url", {
        placeholder: "https://ntfy.example/topic",
        hint: "Only its server is shown again.",
      }),
      select("Format", "format", [["", "Automatic"], ...Object.entries(FORMATS)]),
    ],
    submit: (value) =>
      addAlert({ url: value("url").trim(), ...(value("format") && { format: value("format") }) }),
  });
}

/** @param {AlertReceiver} receiver */
function removeDialog({ id, label }) {
  return formDialog({
    title: "Remove receiver",
    action: "Remove",
    danger: true,
    body: () => html`<p>Stop sending to <b>${userText(label)}</b>?</p>`,
    submit: () => removeAlert(id),
  });
}
