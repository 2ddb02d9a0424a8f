// The dialog that creates an invitation link.

import { createInvitation } from "../../api/access.js";
import { linkOrigin, refreshAddresses, rootFingerprint, trustUrl } from "../../api/addresses.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog, secretDialog } from "../../ui/dialog.js";
import { copyField, select } from "../../ui/forms.js";
import { linkReach } from "../../ui/reach.js";

const DAY_MS = 86_400_000;

/** @type {[days: number, label: string][]} */
const LIFETIMES = [
  [1, "In 1 day"],
  [7, "In 7 days"],
  [30, "In 30 days"],
];

/** @param {string} user */
export async function inviteDialog(user) {
  let path = "";
  await formDialog({
    title: "Invite user",
    action: "Create link",
    body: () => [
      html`<p>
        With this link, <b>${user}</b> chooses a password. It works once and replaces any earlier
        link.
      </p>`,
      select("Expires", "days", LIFETIMES, 7),
    ],
    async submit(value) {
      ({ path } = await createInvitation(user, Number(value("days")) * DAY_MS));
      await refreshAddresses();
    },
  });
  if (path) {
    await secretDialog({
      title: "Invitation created",
      hint: `Send this link to ${user}. Whoever opens it first gets the account.`,
      label: "Invitation link",
      usage: () => [trustStep(), linkReach({ explainsTrust: true })],
      secret: linkOrigin() + path,
    });
  }
}

function trustStep() {
  const url = trustUrl();
  if (!url) return nothing;
  return html`<p>
      Send these too. They open the page first, once on each device, and check that the certificate
      has this fingerprint.
    </p>
    <div class="field"><b>Trust page</b>${copyField("Trust page", url)}</div>
    <div class="field"><b>Fingerprint</b>${copyField("Fingerprint", rootFingerprint())}</div>`;
}
