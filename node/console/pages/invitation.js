// The page behind an invitation link, on which a user chooses their password.

import { checkInvitation } from "../api/access.js";
import { ifDenied } from "../api/client.js";
import { acceptInvitation } from "../api/session.js";
import { date, errorText } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { Resource } from "../lib/resource.js";
import { redraw } from "../lib/view.js";
import { loaded, logo, notice } from "../ui/elements.js";
import { submitted } from "../ui/forms.js";
import { chosenPassword, newPasswordFields } from "../ui/passwords.js";

/** @type {import("../lib/routes.js").Page} */
export function invitationPage(params, signal) {
  const secret = params.get("secret") ?? "";
  const isReset = params.has("reset");
  const invitation = new Resource(signal, (signal) =>
    checkInvitation(secret, signal).catch(ifDenied(null)),
  );
  let busy = false;
  let failure = "";

  /** @param {Event} event */
  async function onSubmit(event) {
    const value = submitted(event);
    if (busy) return;
    busy = true;
    failure = "";
    redraw();
    try {
      await acceptInvitation(secret, chosenPassword(value));
    } catch (error) {
      failure = errorText(error);
    }
    busy = false;
    redraw();
  }

  const invalid = () =>
    html`<div class="stack">
      <h1>This link no longer works</h1>
      <p>It was already used, has expired or was revoked. Ask an administrator for a new one.</p>
      <a href="#/files">Go to sign-in</a>
    </div>`;

  /** @param {import("../api/types.js").Invitation} invitation */
  const fields = ({ user, expires }) =>
    html`<div class="stack">
      <h1>${isReset ? "Reset your password" : "Welcome to Shoal"}</h1>
      <p>Choose a password. From now on, sign in with it and the user name <b>${user}</b>.</p>
      ${isReset ? html`<p>Devices that you set up with the old password must be connected again.</p>` : nothing}
      ${newPasswordFields(user)} ${failure && notice("bad", failure)}
      <button class="primary" aria-disabled=${busy}>
        ${busy ? html`<span class="spinner"></span>` : nothing}Set password
      </button>
      <small>This link works once, until ${date(expires)}.</small>
    </div>`;

  return () =>
    html`<main class="sign-in">
      <form class="card stack" @submit=${onSubmit}>
        ${logo(48)}
        ${loaded(invitation, "the invitation", (found) => (found ? fields(found) : invalid()))}
      </form>
    </main>`;
}
