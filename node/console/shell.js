// The frame around every page: navigation, theme and account.

import { isAdmin, isTechnical, signOut } from "./api/session.js";
import { count } from "./lib/format.js";
import { html, nothing } from "./lib/lit.js";
import { isDark, toggleTheme } from "./lib/theme.js";
import { backgroundProgress } from "./pages/files/batch.js";
import { toolGroups } from "./pages/tools.js";
import { clusterWarning } from "./ui/cluster-warning.js";
import { connectionNotice } from "./ui/connection.js";
import { formDialog } from "./ui/dialog.js";
import { iconButton, logo, userText } from "./ui/elements.js";
import { icon } from "./ui/icons.js";
import { toastError } from "./ui/toast.js";
import { uploadPanel } from "./uploads/panel.js";
import { clearUploads, unfinishedUploads } from "./uploads/queue.js";

/** @typedef {Omit<import("./pages/tools.js").Tool, "hint">} MenuEntry */

/** @type {MenuEntry[]} */
const MENU = [
  { label: "Files", route: "files", icon: "folder" },
  { label: "Photos", route: "photos", icon: "image" },
  { label: "Shared", route: "shared", icon: "group" },
  { label: "Trash", route: "trash", icon: "trash" },
  { label: "Search", route: "search", icon: "search" },
];

/** @type {MenuEntry} */
const PEOPLE = { label: "People", route: "users", icon: "user" };

/** @param {string} section */
export function isInMenu(section) {
  return MENU.some(({ label }) => label === section);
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
  await signOut().catch((error) => toastError("Cannot sign out", error));
}

/**
 * @param {import("./api/session.js").Session} session
 * @param {string} section Label of the current navigation link.
 * @param {unknown} content
 */
export function shell({ user, cluster }, section, content) {
  const groups = toolGroups();
  const isInTool = groups.flatMap(({ tools }) => tools).some(({ label }) => label === section);
  const showsTools = isInTool && isTechnical();
  const current = isInTool && !showsTools ? "Settings" : section;
  /** @param {MenuEntry} entry */
  const link = (entry) =>
    html`<a href="#/${entry.route}" aria-current=${entry.label === current ? "page" : nothing}
      >${icon(entry.icon)}${entry.label}</a
    >`;
  const submenus = groups.map(
    ({ title, tools }) =>
      html`<div class="submenu" role="group" aria-label=${title}>
        <small>${title}</small>${tools.map(link)}
      </div>`,
  );
  return html`<div class="shell">
    <header class="sidebar">
      <div class="brand">
        ${logo(34)}
        <div class="grow">
          <strong>Shoal</strong
          >${isTechnical() ? html`<small>Cluster ${userText(cluster.name)}</small>` : nothing}
        </div>
      </div>
      <nav class="main-menu" aria-label="Main">
        ${MENU.map(link)}${isAdmin() ? link(PEOPLE) : nothing}
      </nav>
      <nav class="settings-menu" aria-label="More">
        ${link({ label: "Settings", route: "settings", icon: "settings" })}
        ${showsTools ? submenus : nothing}
      </nav>
      <div class="account">
        <div class="grow">
          <strong>${userText(user.display_name ?? user.name)}</strong
          >${isAdmin() ? html`<small>Administrator</small>` : nothing}
        </div>
        ${iconButton(isDark() ? "sun" : "moon", isDark() ? "Use light theme" : "Use dark theme", toggleTheme)}
        ${iconButton("signOut", "Sign out", confirmSignOut)}
      </div>
    </header>
    <div class="content">
      <main class="stack" tabindex="-1">
        ${connectionNotice() ?? clusterWarning(section)}${backgroundProgress()}${content}
      </main>
      ${uploadPanel()}
    </div>
  </div>`;
}
