// Exchanges a token for a session cookie. The console does not store the token.

import { ApiError } from "../api/client.js";
import { hasExpired, signIn } from "../api/session.js";
import { errorText } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { redraw } from "../lib/view.js";
import { notice } from "../ui/elements.js";
import { submitted } from "../ui/forms.js";

export function signInPage() {
  let busy = false;
  let failure = hasExpired() ? "Your session has ended. Sign in again to continue." : "";

  /** @param {Event} event */
  async function onSubmit(event) {
    const token = submitted(event)("token").trim();
    if (busy) return;
    busy = true;
    failure = "";
    redraw();
    try {
      await signIn(token);
    } catch (error) {
      const isRejected = error instanceof ApiError && error.status === 401;
      failure = isRejected
        ? "This token is not valid for this cluster. It may have been revoked."
        : errorText(error);
    }
    busy = false;
    redraw();
  }

  return () =>
    html`<main class="sign-in">
      <form class="card stack" @submit=${onSubmit}>
        <img src="/console/logo.svg" alt="" width="48" height="48" />
        <h1>Sign in to Shoal</h1>
        <div class="field">
          <label for="token">API token</label>
          <input
            id="token"
            name="token"
            type="password"
            autocomplete="current-password"
            required
            data-initial-focus
          />
        </div>
        ${failure && notice("bad", failure)}
        <button class="primary" aria-disabled=${busy}>
          ${busy ? html`<span class="spinner"></span>` : nothing}Sign in
        </button>
        <small
          >Ask an administrator for a token. On a new cluster, use the <code>admin-token</code> file
          in the first peer's data directory.</small
        >
      </form>
    </main>`;
}
