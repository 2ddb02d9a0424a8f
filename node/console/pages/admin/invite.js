// The dialog that creates an invitation, as one message to send.

import { createInvitation } from "../../api/access.js";
import { linkOrigin, refreshAddresses, rootFingerprint, trustUrl } from "../../api/addresses.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { copyMessage, select } from "../../ui/forms.js";
import { linkReach } from "../../ui/reach.js";

const DAY_MS = 86_400_000;

/** @type {[days: number, label: string][]} */
const LIFETIMES = [
  [1, "In 1 day"],
  [7, "In 7 days"],
  [30, "In 30 days"],
];

/**
 * @param {string} user
 * @param {string} [cancel] Label of the button that declines.
 */
export async function inviteDialog(user, cancel) {
  let message = "";
  await formDialog({
    title: "Invite user",
    action: "Create invitation",
    cancel,
    body: () => [
      html`<p>
        With an invitation, <b>${user}</b> chooses a password and signs in. It works once and
        replaces any earlier one.
      </p>`,
      select("Expires", "days", LIFETIMES, 7),
    ],
    async submit(value) {
      const { path, expires } = await createInvitation(user, Number(value("days")) * DAY_MS);
      await refreshAddresses();
      message = invitationMessage(user, linkOrigin() + path, expires);
    },
  });
  if (!message) return;
  await infoDialog("Invitation created", [
    html`<p>
      Send this message to ${user}. Whoever opens its link first gets the account. Copy it now: it
      is shown only once.
    </p>`,
    copyMessage("Invitation", message),
    linkReach({ explainsTrust: true }),
  ]);
}

/**
 * `shoal user invite` prints the same text. The trust page loads over plain HTTP, so its address
 * must not carry the invitation's secret.
 * @param {string} user
 * @param {string} link
 * @param {string} expires
 */
function invitationMessage(user, link, expires) {
  const trust = trustUrl();
  const trustStep = [
    "First, open this page on your device and install the certificate:",
    trust,
    "Check that the certificate has this SHA-256 fingerprint:",
    rootFingerprint(),
    "",
  ];
  return [
    `You are invited to Shoal. Your user name is ${user}.`,
    "",
    ...(trust ? trustStep : []),
    `${trust ? "Then open" : "Open"} this link and choose your password:`,
    link,
    `The link works once, until ${date(expires)}. Keep it private.`,
  ].join("\n");
}
