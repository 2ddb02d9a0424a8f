// The card on the account page that links a user to the provider, or shows their link.

import { getLink, getOffer, returnsElsewhere, startSignIn, unlinkUser } from "../../api/oidc.js";
import { currentSession, isAdmin, signIn } from "../../api/session.js";
import { date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { formDialog } from "../../ui/dialog.js";
import { button, card, facts, loaded, userText } from "../../ui/elements.js";
import { passwordField } from "../../ui/passwords.js";

/** @import { Account } from "../../api/types.js" */
/** @import { OidcIdentity, OidcOffer } from "../../api/types.js" */

const TITLE = "Single sign-on";

/**
 * @param {string} name The user whose account is shown.
 * @param {AbortSignal} signal
 * @param {() => unknown} onChange
 */
export function singleSignOn(name, signal, onChange) {
  const state = new Resource(signal, async (signal) => {
    const [offer, { identity }] = await Promise.all([getOffer(signal), getLink(name, signal)]);
    return { offer, identity };
  });

  async function unlink() {
    if (await unlinkDialog(name)) await Promise.all([state.reload(), onChange()]);
  }

  /** @param {Account | undefined} account */
  function view(account) {
    if (!account) return nothing;
    if (state.error) {
      return card(
        TITLE,
        loaded(state, "single sign-on", () => nothing),
      );
    }
    if (!state.value) return nothing;
    const { offer, identity } = state.value;
    const isOwn = name === currentSession()?.user.name;
    const canLink =
      isOwn && offer.label && account.role !== "admin" && (identity?.can_link ?? true);
    if (!identity && !canLink) return nothing;
    return card(
      TITLE,
      [identity ? identityView(identity) : nothing, canLink ? linkView(offer, account) : nothing],
      identity && isAdmin() ? button("Unlink", unlink, { style: "small" }) : nothing,
    );
  }

  return { card: view, isLinked: () => Boolean(state.value?.identity) };
}

/** @param {OidcIdentity} identity */
function identityView({ issuer, subject, current, expires, renews, renewal_error }) {
  const extension = renews ? "This is extended automatically." : "Each sign-in extends this.";
  return facts({
    Provider: userText(current ? issuer : `${issuer} (no longer in use)`),
    ...(isAdmin() && { Subject: userText(subject) }),
    "Devices work until": `${date(expires)}${current ? `. ${extension}` : ""}`,
    ...(renewal_error && { "Last check failed": userText(renewal_error) }),
  });
}

/**
 * @param {OidcOffer} offer
 * @param {Account} account
 */
function linkView(offer, account) {
  const action = returnsElsewhere(offer)
    ? html`<a href="${offer.url}/#/account">Continue at ${offer.url}</a>`
    : button("Link account", () => linkDialog(account), { style: "small" });
  return html`<div class="padded stack">
    <p class="muted">
      Keep this account and its files, and sign in with ${userText(offer.label ?? "")}.
    </p>
    <div class="actions">${action}</div>
  </div>`;
}

/** @param {Account} account */
function linkDialog({ name, password_changed }) {
  return formDialog({
    title: "Link account",
    action: "Continue",
    body: () =>
      html`<p>
          You sign in at the provider next. From then on, that replaces your password here, and only
          an administrator can undo it.
        </p>
        <p>
          A network drive that uses your password must be connected again. Other devices keep
          working as long as the provider confirms your account.
        </p>
        ${password_changed ? passwordField("Current password", "password") : nothing}`,
    async submit(value) {
      if (password_changed) await signIn({ user: name, password: value("password") });
      location.assign(await startSignIn("#/account", { link: true }));
    },
  });
}

/** @param {string} name */
function unlinkDialog(name) {
  return formDialog({
    title: "Unlink account",
    action: "Unlink",
    danger: true,
    body: () =>
      html`<p>
        <b>${name}</b> is signed out and keeps their files, but needs an invitation to reach them.
        Signing in through the provider again gives them a new, empty account.
      </p>`,
    submit: () => unlinkUser(name),
  });
}
