// The page to which the provider sends the browser back. With `next`, it starts a sign-in instead.

import { finishSignIn, startSignIn, takeRetryUrl } from "../../api/oidc.js";
import { currentSession } from "../../api/session.js";
import { asSentence, errorText } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { logo, notice, waiting } from "../../ui/elements.js";

/** @type {URLSearchParams | undefined} */
let providerResponse;

/** Moves the provider's response out of the address, so that its code stays out of the history. */
export function captureCallback() {
  const query = new URLSearchParams(location.search);
  if (!query.has("code") && !query.has("error")) return;
  providerResponse = query;
  history.replaceState(null, "", "/#/oidc");
}

/**
 * Anyone can put text in a link to this page, so only a plain error code is shown.
 * @param {string} code
 */
function refusal(code) {
  if (code === "access_denied") return "The sign-in was cancelled, or the provider refused it.";
  if (code === "invalid_scope") {
    return "The provider refused a scope. An administrator must allow it there, or remove it from the single sign-on settings.";
  }
  const detail = /^[a-z_]{1,40}$/.test(code) ? ` (${code})` : "";
  return `The provider reported an error${detail}. Try again, or ask an administrator.`;
}

/** @param {string | null} next */
async function proceed(next) {
  const response = providerResponse;
  providerResponse = undefined;
  if (!response) {
    // A link from elsewhere must not replace a session.
    location.replace(next && !currentSession() ? await startSignIn(next) : "#/files");
    return;
  }
  const code = response.get("code");
  if (!code) throw new Error(refusal(response.get("error") ?? ""));
  const state = response.get("state") ?? "";
  const retryUrl = takeRetryUrl();
  try {
    const body = { code, state, can_retry: retryUrl ? true : undefined };
    history.replaceState(null, "", await finishSignIn(body));
  } catch (error) {
    if (!retryUrl || !errorText(error).startsWith("the provider sent no groups")) throw error;
    location.replace(retryUrl);
    return;
  }
  // Nothing that was loaded for an earlier session may remain.
  location.reload();
}

/** @type {import("../../lib/routes.js").Page} */
export function callbackPage(params) {
  let failure = "";
  proceed(params.get("next")).catch((error) => {
    failure = asSentence(errorText(error));
    redraw();
  });

  const failed = () =>
    html`<h1>Single sign-on failed</h1>
      ${notice("bad", failure)}
      <a href="#/files">${currentSession() ? "Go to files" : "Go to sign-in"}</a>`;
  const pending = () =>
    html`<h1>Signing in</h1>
      ${waiting("This takes a moment.")}`;

  return () =>
    html`<main class="sign-in">
      <div class="card stack oidc-callback">${logo(48)} ${failure ? failed() : pending()}</div>
    </main>`;
}
