// The frame around every page: navigation, theme and account.

import { isAdmin, signOut } from "./api/session.js";
import { count } from "./lib/format.js";
import { html, nothing } from "./lib/lit.js";
import { isDark, toggleTheme } from "./lib/theme.js";
import { redraw } from "./lib/view.js";
import { clusterWarning } from "./ui/cluster-warning.js";
import { connectionNotice } from "./ui/connection.js";
import { formDialog } from "./ui/dialog.js";
import { iconButton, userText } from "./ui/elements.js";
import { icon } from "./ui/icons.js";
import { toastError } from "./ui/toast.js";
import { uploadPanel } from "./uploads/panel.js";
import { clearUploads, unfinishedUploads } from "./uploads/queue.js";

/** Only narrow screens fold the menu away. */
let menuOpen = false;

/** @param {boolean} open */
function showMenu(open) {
  menuOpen = open;
  redraw();
}

async function confirmSignOut() {
  const pending = unfinishedUploads().length;
  const body = () => html`<p>Signing out cancels ${count(pending, "unfinished upload")}.</p>`;
  if (
    pending &&
    !(await formDialog({ title: "Sign out", action: "Sign out", danger: true, body }))
  ) {
    return;
  }
  clearUploads();
  showMenu(false);
  await signOut().catch((error) => toastError("Cannot sign out", error));
}

/**
 * @param {import("./api/session.js").Session} session
 * @param {string} section Label of the current navigation link.
 * @param {unknown} content
 */
export function shell({ user, cluster }, section, content) {
  /** @type {(label: string, name: import("./ui/icons.js").IconName) => unknown} */
  const link = (label, name) =>
    html`<a
      href="#/${label.toLowerCase()}"
      aria-current=${label === section ? "page" : nothing}
      @click=${() => showMenu(false)}
      >${icon(name)}${label}</a
    >`;
  return html`<div class="shell">
    <header class="sidebar ${menuOpen ? "open" : ""}">
      <div class="brand">
        <img src="/console/logo.svg" alt="" width="34" height="34" />
        <div class="grow">
          <strong>Shoal</strong><small>Cluster ${userText(cluster.name)}</small>
        </div>
        <button
          class="quiet"
          aria-label="Menu"
          aria-expanded=${menuOpen}
          @click=${() => showMenu(!menuOpen)}
        >
          ${icon("menu")}
        </button>
      </div>
      <nav aria-label="Main">
        ${link("Files", "folder")} ${link("Links", "link")} ${link("Trash", "trash")}
        ${link("Pins", "pin")} ${link("Search", "search")} ${link("Cluster", "cluster")}
        <small>${isAdmin() ? "Administration" : "Settings"}</small>
        ${link("Buckets", "bucket")}
        ${isAdmin() ? [link("Users", "user"), link("Groups", "group")] : nothing}
        ${isAdmin() ? link("Webhooks", "bell") : nothing} ${link("Tokens", "key")}
        ${isAdmin() ? link("Audit", "file") : nothing} ${link("Account", "account")}
      </nav>
      <div class="account">
        <div class="grow">
          <strong>${user.name}</strong
          ><small
            >${isAdmin() ? "Administrator" : user.restricted ? "Restricted user" : "User"}</small
          >
        </div>
        ${iconButton(isDark() ? "sun" : "moon", isDark() ? "Use light theme" : "Use dark theme", toggleTheme)}
        ${iconButton("signOut", "Sign out", confirmSignOut)}
      </div>
    </header>
    <div class="content">
      <main class="stack" tabindex="-1">
        ${connectionNotice() ?? clusterWarning(section)}${content}
      </main>
      ${uploadPanel()}
    </div>
  </div>`;
}
