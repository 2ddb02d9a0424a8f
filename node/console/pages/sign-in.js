// Exchanges a password or a token for a session cookie. The console stores neither.

import { ApiError, SESSION_ENDED } from "../api/client.js";
import { getOffer, signInWithProvider } from "../api/oidc.js";
import { hasExpired, signIn } from "../api/session.js";
import { asSentence, errorText } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { Resource } from "../lib/resource.js";
import { redraw, redrawNow } from "../lib/view.js";
import { button, logo, notice } from "../ui/elements.js";
import { submitted } from "../ui/forms.js";
import { passwordField } from "../ui/passwords.js";

/** @type {import("../lib/routes.js").Page} */
export function signInPage(_params, signal) {
  // Passwords and tokens never wait for this request or for the provider.
  const offer = new Resource(signal, getOffer);
  let isRedirecting = false;
  let busy = false;
  let usesToken = false;
  let failure = hasExpired() ? SESSION_ENDED : "";

  function switchMethod() {
    usesToken = !usesToken;
    failure = "";
    redrawNow();
    document.querySelector("input")?.focus();
  }

  /** @param {Event} event */
  async function onSubmit(event) {
    const value = submitted(event);
    if (busy) return;
    busy = true;
    failure = "";
    redraw();
    const rejection = usesToken
      ? "This token is not valid for this cluster. It may have been revoked."
      : "The user name or the password is wrong.";
    try {
      await signIn(
        usesToken
          ? { token: value("token").trim() }
          : { user: value("user").trim(), password: value("password") },
      );
    } catch (error) {
      failure = error instanceof ApiError && error.status === 401 ? rejection : errorText(error);
    }
    busy = false;
    redraw();
  }

  async function useProvider() {
    if (isRedirecting || !offer.value) return;
    isRedirecting = true;
    failure = "";
    redraw();
    try {
      await signInWithProvider(offer.value);
    } catch (error) {
      failure = asSentence(errorText(error));
    }
    isRedirecting = false;
    redraw();
  }

  /** @param {string} label */
  const providerButton = (label) =>
    html`<button
        type="button"
        class="primary oidc-button"
        aria-disabled=${isRedirecting}
        @click=${useProvider}
      >
        ${isRedirecting ? html`<span class="spinner"></span>` : nothing}Sign in with ${label}
      </button>
      <small class="oidc-divider">or</small>`;

  const passwordFields = () =>
    html`<div class="field">
        <label for="user">User name</label>
        <input
          id="user"
          name="user"
          autocomplete="username"
          autocapitalize="off"
          spellcheck="false"
          required
          data-initial-focus
        />
      </div>
      ${passwordField("Password", "password")}`;

  const hint = () =>
    usesToken
      ? html`On a new cluster, use the <code>admin-token</code> file in the first peer's data
          directory.`
      : html`No password, or forgot it? Ask an administrator for a link to set one. If that is you,
          run <code>sudo shoal user invite admin</code> on one of the cluster's machines.`;

  return () =>
    html`<main class="sign-in">
      <form class="card stack" @submit=${onSubmit}>
        ${logo(48)}
        <h1>Sign in to Shoal</h1>
        ${offer.value?.label ? providerButton(offer.value.label) : nothing}
        ${usesToken ? passwordField("API token", "token") : passwordFields()}
        ${failure && notice("bad", failure)}
        <button class=${offer.value?.label ? nothing : "primary"} aria-disabled=${busy}>
          ${busy ? html`<span class="spinner"></span>` : nothing}Sign in
        </button>
        ${button(usesToken ? "Use a password" : "Use an API token", switchMethod)}
        <small>${hint()}</small>
      </form>
    </main>`;
}
