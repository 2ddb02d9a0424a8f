// Invitations: single-use tickets with which a new peer joins, or a cluster becomes a friend.

import { revokeInvite } from "../../api/cluster.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { button, userText } from "../../ui/elements.js";
import { table } from "../../ui/table.js";

/** @import { Invite } from "../../api/types.js" */

/**
 * @param {Invite[]} invites
 * @param {() => unknown} reload
 */
export function inviteTable(invites, reload, revoke = revokeInvite) {
  if (!invites.length) return html`<p class="padded muted">No open invitations.</p>`;
  return table(invites, (invite) => invite.id, [
    { title: "Label", kind: "name", cell: labelOf },
    { title: "Expires", cell: (invite) => date(invite.expires) },
    {
      title: "Actions",
      kind: "controls",
      cell: (invite) =>
        button("Revoke", () => revokeDialog(invite, revoke).then(reload), { style: "small" }),
    },
  ]);
}

/** @param {Invite} invite */
function labelOf({ label, id }) {
  return userText(label || `Invitation ${id}`);
}

/**
 * @param {Invite} invite
 * @param {(id: string) => unknown} revoke
 */
function revokeDialog(invite, revoke) {
  return formDialog({
    title: "Revoke invitation",
    action: "Revoke",
    danger: true,
    body: () => html`<p>Nobody will be able to use the invitation <b>${labelOf(invite)}</b>.</p>`,
    submit: () => revoke(invite.id),
  });
}
