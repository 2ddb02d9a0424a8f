// Invitations: single-use tickets with which a new peer joins.

import { createInvite, revokeInvite } from "../../api/cluster.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog, secretDialog } from "../../ui/dialog.js";
import { button, userText } from "../../ui/elements.js";
import { field, select } from "../../ui/forms.js";
import { table } from "../../ui/table.js";

/** @import { Invite } from "../../api/types.js" */

const HOUR_MS = 3_600_000;
const VALIDITY_HOURS = { 1: "1 hour", 24: "1 day", 168: "7 days", 720: "30 days" };

export async function inviteDialog() {
  let ticket = "";
  await formDialog({
    title: "Invite a peer",
    action: "Create invitation",
    body: () => [
      field("Label", "label", { optional: true, hint: "The machine that this invitation is for." }),
      select("Valid for", "hours", Object.entries(VALIDITY_HOURS), "24"),
    ],
    async submit(value) {
      ({ ticket } = await createInvite({
        label: value("label"),
        valid_ms: Number(value("hours")) * HOUR_MS,
      }));
    },
  });
  if (!ticket) return;
  await secretDialog({
    title: "Invitation created",
    hint: "Run this command on the new machine.",
    label: "Join command",
    secret: `shoald --join ${ticket}`,
  });
}

/**
 * @param {Invite[]} invites
 * @param {() => unknown} reload
 */
export function inviteTable(invites, reload) {
  if (!invites.length) return html`<p class="padded muted">No open invitations.</p>`;
  return table(invites, (invite) => invite.id, [
    { title: "Label", kind: "name", cell: labelOf },
    { title: "Expires", cell: (invite) => date(invite.expires) },
    {
      title: "Actions",
      kind: "controls",
      cell: (invite) =>
        button("Revoke", () => revokeDialog(invite).then(reload), { style: "small" }),
    },
  ]);
}

/** @param {Invite} invite */
function labelOf({ label, id }) {
  return userText(label || `Invitation ${id}`);
}

/** @param {Invite} invite */
function revokeDialog(invite) {
  return formDialog({
    title: "Revoke invitation",
    action: "Revoke",
    danger: true,
    body: () => html`<p>No peer will be able to join with <b>${labelOf(invite)}</b>.</p>`,
    submit: () => revokeInvite(invite.id),
  });
}
