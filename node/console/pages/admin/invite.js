// Invitations, with which a person chooses their first password or a new one.

import { createInvitation, createUser } from "../../api/access.js";
import { linkOrigin, refreshAddresses, rootFingerprint, trustUrl } from "../../api/addresses.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { copyField, copyMessage, field, select } from "../../ui/forms.js";
import { linkReach } from "../../ui/reach.js";
import { toastError } from "../../ui/toast.js";

const DAY_MS = 86_400_000;
const DEFAULT_LIFETIME_DAYS = 7;

/** @type {[days: number, label: string][]} */
const LIFETIMES = [
  [1, "In 1 day"],
  [7, "In 7 days"],
  [30, "In 30 days"],
];

const ROLES = {
  restricted: "Restricted: sees only their own and shared files",
  user: "Unrestricted: also reads buckets that are not private",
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
      lifetimeField(),
    ],
    async submit(value) {
      const name = value("name").trim();
      const role = value("role");
      if (!created || name !== created) {
        await createUser({ name, admin: role === "admin", restricted: role === "restricted" });
        created = name;
      }
      invitation = await invite(name, Number(value("days")));
    },
  });
  reload();
  if (isInvited) await infoDialog("Invitation created", invitation);
}

/**
 * Invites an existing user who has no password.
 * @param {string} name
 */
export async function inviteAgainDialog(name) {
  /** @type {unknown} */
  let invitation;
  const isInvited = await formDialog({
    title: `Invite ${name}`,
    action: "Invite",
    body: () => [html`<p>The new invitation replaces any earlier one.</p>`, lifetimeField()],
    async submit(value) {
      invitation = await invite(name, Number(value("days")));
    },
  });
  if (isInvited) await infoDialog("Invitation created", invitation);
}

/**
 * Creates an invitation for a user who has a password. It replaces any earlier one.
 * @param {string} name
 */
export async function resetPasswordDialog(name) {
  try {
    const invitation = await invite(name, DEFAULT_LIFETIME_DAYS, true);
    const note = html`<p>
      The old password works until ${name} chooses a new one. That also ends the logins, device
      passwords and keys that were made with it.
    </p>`;
    await infoDialog("Reset password", [note, invitation]);
  } catch (error) {
    toastError(`Cannot create a link for ${name}`, error);
  }
}

function lifetimeField() {
  return select("Invitation expires", "days", LIFETIMES, DEFAULT_LIFETIME_DAYS);
}

/**
 * Creates an invitation, and returns the view from which it is copied.
 * @param {string} user
 * @param {number} lifetimeDays
 * @param {boolean} isReset Changes only the wording, of the message and of the link's page.
 */
async function invite(user, lifetimeDays, isReset = false) {
  const { path, expires } = await createInvitation(user, lifetimeDays * DAY_MS);
  await refreshAddresses();
  const link = linkOrigin() + path + (isReset ? "&reset=true" : "");
  return [
    html`<p>
      Send this message to ${user}. The first person to open its link
      ${isReset ? "chooses the new password" : "gets the account"}. Copy it now: it is shown only
      once.
    </p>`,
    copyMessage(
      isReset ? "Message" : "Invitation",
      invitationMessage(user, link, expires, isReset),
    ),
    copyField("Link", link, "Copy link"),
    linkReach({ explainsTrust: true }),
  ];
}

/**
 * `shoal user invite` prints the same invitation. The trust page loads over plain HTTP, so its
 * address must not carry the invitation's secret.
 * @param {string} user
 * @param {string} link
 * @param {string} expires
 * @param {boolean} isReset
 */
function invitationMessage(user, link, expires, isReset) {
  const trust = trustUrl();
  const trustStep = [
    "First, open this page on your device and install the certificate:",
    trust,
    "Check that the certificate has this SHA-256 fingerprint:",
    rootFingerprint(),
    "",
  ];
  return [
    `${isReset ? "You can reset your Shoal password" : "You are invited to Shoal"}. Your user name is ${user}.`,
    "",
    ...(trust ? trustStep : []),
    `${trust ? "Then open" : "Open"} this link and choose your ${isReset ? "new " : ""}password:`,
    link,
    `The link works once, until ${date(expires)}. Keep it private.`,
  ].join("\n");
}
