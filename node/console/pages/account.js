// A user's password, groups and sessions. Administrators can open it for any user, and set a quota.

import {
  getAccount,
  listSessions,
  removePassword,
  revokeInvitation,
  revokeSession,
  revokeSessions,
  revokeTokensOf,
  setDisplayName,
  setPassword,
} from "../api/access.js";
import { checkSession, currentSession, isAdmin, isTechnical } from "../api/session.js";
import { date } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { Resource } from "../lib/resource.js";
import { grantsLink } from "../lib/routes.js";
import { formDialog } from "../ui/dialog.js";
import {
  badge,
  button,
  card,
  emptyState,
  facts,
  loaded,
  pageHeader,
  userText,
} from "../ui/elements.js";
import { checkbox, field } from "../ui/forms.js";
import { chosenPassword, newPasswordFields, passwordField } from "../ui/passwords.js";
import { table } from "../ui/table.js";
import { toast, toastError } from "../ui/toast.js";
import { inviteAgainDialog, resetPasswordDialog } from "./admin/invite.js";
import { quotaCard } from "./admin/quota.js";
import { singleSignOn } from "./oidc/account.js";

/** @import { Account, BrowserSession } from "../api/types.js" */

/** @type {import("../lib/routes.js").Page} */
export function accountPage(params, signal) {
  const own = currentSession()?.user.name ?? "";
  const name = params.get("user") ?? own;
  const account = new Resource(signal, (signal) => getAccount(name, signal));
  const sessions = new Resource(signal, (signal) => listSessions(name, signal));
  const sso = singleSignOn(name, signal, reload);
  const quota = isAdmin() ? quotaCard(name, signal) : undefined;

  /** The change may have ended this browser's session. */
  async function reload() {
    const user = await checkSession().catch((error) => toastError("Cannot reload", error));
    if (user) await Promise.all([account.reload(), sessions.reload()]);
  }

  /** @type {(label: string, dialog: () => Promise<unknown>) => unknown} */
  const action = (label, dialog) => button(label, () => dialog().then(reload), { style: "small" });

  /** @param {Account} account */
  function signInView(account) {
    const { password_changed, invitation_expires, groups } = account;
    const invite = password_changed
      ? action("Reset password", () => resetPasswordDialog(name))
      : action("Invite", () => inviteAgainDialog(name));
    const link = password_changed ? "Reset link" : "Invitation";
    const withdraw = `Revoke ${link.toLowerCase()}`;
    const administration = [
      sso.isLinked() || account.disabled_by ? nothing : invite,
      invitation_expires ? action(withdraw, () => withdrawDialog(withdraw, name)) : nothing,
      password_changed ? action("Remove password", () => removePasswordDialog(name)) : nothing,
    ];
    return html`${facts({
        "User name": name,
        "Display name": userText(account.display_name ?? "None"),
        ...(account.disabled_by && { State: badge(`Disabled by ${account.disabled_by}`, "bad") }),
        Password: password_changed ? `Set on ${date(password_changed)}` : "None",
        ...(invitation_expires && { [link]: `Open until ${date(invitation_expires)}` }),
        Groups: groups.join(", ") || "None",
        ...(isTechnical() && {
          Access: html`<a href=${grantsLink({ user: name })}>Show grants</a>`,
        }),
      })}
      <div class="actions padded">
        ${sso.isLinked() ? nothing : action(password_changed ? "Change password" : "Set password", () => passwordDialog(account))}
        ${action("Change display name", () => displayNameDialog(account))}
        ${action("Sign out other devices", () => signOutDevicesDialog(name))}
        ${isAdmin() ? administration : nothing}
      </div>`;
  }

  /** @type {import("../ui/table.js").Column<BrowserSession>[]} */
  const columns = [
    {
      title: "Browser",
      kind: "name",
      cell: (session) =>
        html`<div class="entry">
          ${clientOf(session)}${session.current ? badge("This browser", "info") : nothing}
        </div>`,
    },
    { title: "Address", cell: ({ address }) => address ?? "Unknown" },
    {
      title: "Method",
      cell: ({ token }) =>
        token ? `Token ${token}` : sso.isLinked() ? "Single sign-on" : "Password",
    },
    { title: "Signed in", cell: ({ created }) => date(created) },
    { title: "Expires", cell: ({ expires }) => date(expires) },
    {
      title: "Actions",
      kind: "controls",
      cell: (session) => action("Revoke", () => revokeDialog(session)),
    },
  ];

  /** @param {{ sessions: BrowserSession[] }} list */
  const sessionsView = ({ sessions }) =>
    sessions.length
      ? table(sessions, ({ id }) => id, columns)
      : emptyState("user", "No sessions", "A session that only one peer knows is not listed.");

  const title = name === own ? "Account" : userText(`Account of ${name}`);
  const revokeAll = action("Revoke all", () => revokeAllDialog(name));
  return () => html`
    ${pageHeader(title, html`A password works in the console, with <code>shoal login</code> and for network drives.`, name === own ? html`<a href="#/devices">Set up a device</a>` : nothing)}
    ${card("Sign-in", loaded(account, "the account", signInView))} ${sso.card(account.value)}
    ${quota?.()} ${card("Sessions", loaded(sessions, "sessions", sessionsView), revokeAll)}
  `;
}

/** @param {BrowserSession} session */
function clientOf({ client }) {
  return userText(client || "Unknown browser");
}

/** @param {Account} account */
function passwordDialog({ name, password_changed }) {
  const needsCurrent = password_changed && !isAdmin();
  const isOwn = name === currentSession()?.user.name;
  const reset = "The logins, device passwords and keys that were made with the old password end.";
  const change = html`Your other uses of <code>shoal login</code> end too.
    ${isAdmin() ? "If you signed in here with a token, so does all that was made with the old password." : nothing}`;
  return formDialog({
    title: password_changed ? "Change password" : "Set password",
    action: "Save",
    body: () => [
      needsCurrent ? passwordField("Current password", "current") : nothing,
      newPasswordFields(name),
      html`<p>
        This signs
        ${isOwn ? "you out of all other browsers" : html`<b>${name}</b> out of every browser`}.
        ${password_changed && (isOwn ? change : reset)}
      </p>`,
      checkbox("Also sign out devices, and revoke tokens and S3 keys", "devices", false),
    ],
    async submit(value) {
      await setPassword(name, {
        password: chosenPassword(value),
        current_password: needsCurrent ? value("current") : undefined,
      });
      toast("Password saved");
      if (!value("devices")) return;
      await revokeTokensOf(name).catch((error) =>
        toastError("Password saved, but not every device is signed out", error),
      );
    },
  });
}

/** @param {Account} account */
function displayNameDialog({ name, display_name }) {
  const hint = "Other people see it beside the user name.";
  return formDialog({
    title: "Change display name",
    action: "Save",
    body: () => field("Display name", "name", { value: display_name, optional: true, hint }),
    submit: (value) => setDisplayName(name, value("name").trim()),
  });
}

/** @param {string} name */
function signOutDevicesDialog(name) {
  return formDialog({
    title: "Sign out other devices",
    action: "Sign out",
    danger: true,
    body: () =>
      html`<p>
        Revoke the sessions, device passwords, tokens and S3 keys of <b>${name}</b>? This browser
        stays signed in. If a device knows the account's own password, change that too.
      </p>`,
    async submit(_value, signal) {
      const { sessions } = await listSessions(name, signal);
      for (const { id, current } of sessions) if (!current) await revokeSession(id);
      await revokeTokensOf(name);
      toast("Other devices are signed out");
    },
  });
}

/** @param {string} name */
function removePasswordDialog(name) {
  return formDialog({
    title: "Remove password",
    action: "Remove",
    danger: true,
    body: () =>
      html`<p>
        Remove the password of <b>${name}</b> and end their sessions? The logins, device passwords
        and keys that were made with it end too. They then need a token or an invitation to sign in.
      </p>`,
    submit: () => removePassword(name),
  });
}

/**
 * @param {string} title
 * @param {string} name
 */
function withdrawDialog(title, name) {
  return formDialog({
    title,
    action: "Revoke",
    danger: true,
    body: () => html`<p>The link that was created for <b>${name}</b> stops working.</p>`,
    submit: () => revokeInvitation(name),
  });
}

/** @param {BrowserSession} session */
function revokeDialog(session) {
  return formDialog({
    title: "Revoke session",
    action: "Revoke",
    danger: true,
    body: () =>
      html`<p>
        Sign <b>${session.user}</b> out of ${session.current ? "this browser" : clientOf(session)}?
      </p>`,
    submit: () => revokeSession(session.id),
  });
}

/** @param {string} name */
function revokeAllDialog(name) {
  return formDialog({
    title: "Revoke all sessions",
    action: "Revoke all",
    danger: true,
    body: () => html`<p>Sign <b>${name}</b> out of every browser?</p>`,
    submit: () => revokeSessions(name),
  });
}
