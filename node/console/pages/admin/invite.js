// Invitations, with which a person chooses their first password or a new one.

import { createInvitation, createUser } from "../../api/access.js";
import { linkOrigin, refreshAddresses, rootFingerprint, trustUrl } from "../../api/addresses.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { copyField, copyMessage, field, select } from "../../ui/forms.js";
import { linkReach } from "../../ui/reach.js";
import { toastError } from "../../ui/toast.js";

const LIFETIME_MS = 7 * 86_400_000;

const ROLES = {
  restricted: "Restricted: sees only their own and shared files",
  user: "Unrestricted: reads every bucket except homes",
  admin: "Administrator",
};

/**
 * Creates a user and their invitation.
 * @param {() => unknown} reload
 */
export async function inviteDialog(reload) {
  /** If only the invitation fails, another attempt must not create this user again. */
  let created = "";
  /** @type {unknown} */
  let invitation;
  const isInvited = await formDialog({
    title: "Invite a person",
    action: "Invite",
    body: () => [
      field("Name", "name", { hint: "Up to 64 letters, digits, dots, underscores and hyphens." }),
      select("Role", "role", Object.entries(ROLES)),
    ],
    async submit(value) {
      const name = value("name").trim();
      const role = value("role");
      if (!created || name !== created) {
        await createUser({ name, admin: role === "admin", restricted: role === "restricted" });
        created = name;
      }
      invitation = await invite(name);
    },
  });
  reload();
  if (isInvited) await infoDialog("Invitation created", invitation);
}

/**
 * Creates an invitation for an existing user, which replaces any earlier one.
 * @param {import("../../api/accounts.js").Account} account
 */
export async function inviteAgain({ name, password_changed }) {
  try {
    const invitation = await invite(name);
    if (!password_changed) return await infoDialog("Invitation created", invitation);
    const note = html`<p>The old password works until ${name} chooses a new one.</p>`;
    await infoDialog("Reset password", [note, invitation]);
  } catch (error) {
    toastError(`Cannot create a link for ${name}`, error);
  }
}

/**
 * Creates an invitation, and returns the view from which it is copied.
 * @param {string} user
 */
async function invite(user) {
  const { path, expires } = await createInvitation(user, LIFETIME_MS);
  await refreshAddresses();
  const link = linkOrigin() + path;
  return [
    html`<p>
      Send this message to ${user}. The first person to open its link gets the account. Copy it now:
      it is shown only once.
    </p>`,
    copyMessage("Invitation", invitationMessage(user, link, expires)),
    copyField("Link", link, "Copy link"),
    linkReach({ explainsTrust: true }),
  ];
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
