// Entry point: restores the session and opens the page that the address names.

import { setPlainErrors } from "./api/client.js";
import { shareAt } from "./api/places.js";
import {
  checkSession,
  currentSession,
  isAdmin,
  isTechnical,
  sessionEvents,
} from "./api/session.js";
import { html, keyed, nothing } from "./lib/lit.js";
import { currentRoute } from "./lib/routes.js";
import { finishStartup, firstPageShown } from "./lib/startup.js";
import { restoreTheme } from "./lib/theme.js";
import { mount } from "./lib/view.js";
import { accountPage } from "./pages/account.js";
import { alertsPage } from "./pages/admin/alerts.js";
import { auditPage } from "./pages/admin/audit.js";
import { bucketPage } from "./pages/admin/bucket.js";
import { bucketsPage } from "./pages/admin/buckets.js";
import { grantsPage } from "./pages/admin/grants.js";
import { groupPage, groupsPage } from "./pages/admin/groups.js";
import { tokensPage } from "./pages/admin/tokens.js";
import { usersPage } from "./pages/admin/users.js";
import { webhooksPage } from "./pages/admin/webhooks.js";
import { clusterPage } from "./pages/cluster/page.js";
import { replacePage } from "./pages/cluster/replace/page.js";
import { devicesPage } from "./pages/devices.js";
import { resumeOperations } from "./pages/files/batch.js";
import { filesPage } from "./pages/files/buckets.js";
import { folderPage } from "./pages/files/folder.js";
import { pinsPage } from "./pages/files/pins.js";
import { recentPage } from "./pages/files/recent.js";
import { startPage } from "./pages/files/start.js";
import { friendsPage } from "./pages/friends/page.js";
import { invitationPage } from "./pages/invitation.js";
import { objectPage } from "./pages/object/page.js";
import { callbackPage, captureCallback } from "./pages/oidc/callback.js";
import { oidcPage } from "./pages/oidc/settings.js";
import { photosPage } from "./pages/photos/page.js";
import { remoteFilePage } from "./pages/remote/file.js";
import { searchPage } from "./pages/search/page.js";
import { unreadablePage } from "./pages/search/unreadable.js";
import { sharedPage } from "./pages/shared/page.js";
import { signInPage } from "./pages/sign-in.js";
import { toolsPage } from "./pages/tools.js";
import { trashListPage, trashPage } from "./pages/trash/page.js";
import { isInMenu, shell } from "./shell.js";
import { connectionNotice, watchConnection } from "./ui/connection.js";
import { closeDialogs } from "./ui/dialog.js";
import { emptyState, pageHeader, spinner } from "./ui/elements.js";
import { closeMenus } from "./ui/menu.js";
import { toastError, toastView } from "./ui/toast.js";
import { clearUploads, unfinishedUploads } from "./uploads/queue.js";
import { refuseStrayDrops } from "./uploads/sources.js";

/** @typedef {{ section: string, page: import("./lib/routes.js").Page, adminOnly?: boolean }} Route */

/** @type {Map<string, Route>} */
const ROUTES = new Map([
  ["files", { section: "Files", page: startPage }],
  ["recent", { section: "Files", page: recentPage }],
  ["places", { section: "Files", page: filesPage }],
  ["folder", { section: "Files", page: folderPage }],
  ["object", { section: "Files", page: objectPage }],
  ["trash", { section: "Trash", page: trashPage }],
  ["trashes", { section: "Trash", page: trashListPage }],
  ["photos", { section: "Photos", page: photosPage }],
  ["shared", { section: "Shared", page: sharedPage }],
  ["links", { section: "Shared", page: sharedPage }],
  ["friends", { section: "Shared", page: friendsPage }],
  ["remote", { section: "Shared", page: folderPage }],
  ["remote-file", { section: "Shared", page: remoteFilePage }],
  ["settings", { section: "Settings", page: toolsPage }],
  ["devices", { section: "Connect a device", page: devicesPage }],
  ["pins", { section: "Pins", page: pinsPage }],
  ["search", { section: "Search", page: searchPage }],
  ["unreadable", { section: "Search", page: unreadablePage }],
  ["cluster", { section: "Cluster", page: clusterPage }],
  ["replace", { section: "Cluster", page: replacePage, adminOnly: true }],
  ["buckets", { section: "Buckets", page: bucketsPage }],
  ["bucket", { section: "Buckets", page: bucketPage }],
  ["users", { section: "People", page: usersPage, adminOnly: true }],
  ["groups", { section: "Groups", page: groupsPage, adminOnly: true }],
  ["group", { section: "Groups", page: groupPage, adminOnly: true }],
  ["single-sign-on", { section: "Single sign-on", page: oidcPage, adminOnly: true }],
  ["alerts", { section: "Alerts", page: alertsPage, adminOnly: true }],
  ["webhooks", { section: "Webhooks", page: webhooksPage, adminOnly: true }],
  ["account", { section: "Account", page: accountPage }],
  ["tokens", { section: "Tokens", page: tokensPage }],
  ["grants", { section: "Buckets", page: grantsPage }],
  ["audit", { section: "Audit", page: auditPage, adminOnly: true }],
]);

const root = document.body.appendChild(document.createElement("div"));
let pageLifetime = new AbortController();
/** The first user who signed in. All that this document holds in memory is theirs. */
let owner = "";
/** The address at which the owner's session ended, while nobody is signed in. */
let leftAddress = "";

/**
 * @param {string} section
 * @param {string} reason
 * @returns {Route}
 */
function errorRoute(section, reason) {
  const message = emptyState("warning", reason, html`<a href="#/files">Go to files</a>`);
  return {
    section,
    page: () => () =>
      html`${pageHeader(section, "")}
        <div class="card">${message}</div>`,
  };
}

/**
 * @param {string} name
 * @param {URLSearchParams} params
 * @returns {Route}
 */
function findRoute(name, params) {
  if (name === "invitation") return { section: "Invitation", page: invitationPage };
  if (name === "oidc") return { section: "Sign in", page: callbackPage };
  if (!currentSession()) return { section: "Sign in", page: signInPage };
  if (name === "account" && params.has("user") && isAdmin()) {
    return { section: "People", page: accountPage };
  }
  const route = ROUTES.get(name) ?? errorRoute("Not found", "There is no page at this address");
  return route.adminOnly && !isAdmin()
    ? errorRoute(route.section, "This page is for administrators")
    : route;
}

/** Loads a new document, so that the next user finds nothing of the owner's. */
function restartForOtherUser() {
  clearUploads();
  mount(root, spinner);
  const isOwnersAddress = !leftAddress || leftAddress === location.hash;
  if (isOwnersAddress) history.replaceState(null, "", "#/files");
  location.reload();
}

function openPage() {
  closeDialogs();
  closeMenus();
  pageLifetime.abort();
  pageLifetime = new AbortController();

  const session = currentSession();
  owner ||= session?.user.name ?? "";
  if (session && session.user.name !== owner) return restartForOtherUser();
  leftAddress = session ? "" : leftAddress || location.hash || "#/files";
  const { name, params } = currentRoute();
  const { section, page } = findRoute(name, params);
  setPlainErrors(isInMenu(section) && !isTechnical());
  const path = params.get("key") ?? params.get("prefix") ?? "";
  const isInShare = () => section === "Files" && shareAt(params.get("bucket") ?? "", path);
  const view = page(params, pageLifetime.signal);
  document.title = `${section} · Shoal`;
  mount(root, () => {
    const content = keyed(view, view());
    return [
      session && page !== invitationPage && page !== callbackPage
        ? shell(session, isInShare() ? "Shared" : section, content)
        : [connectionNotice(), content],
      session || !owner ? toastView() : nothing,
    ];
  });

  window.scrollTo(0, 0);
  const start = root.querySelector("[data-initial-focus]") ?? root.querySelector("main");
  if (start instanceof HTMLElement) start.focus({ preventScroll: true });
}

document.getElementById("starting")?.remove();
captureCallback();
restoreTheme();
refuseStrayDrops();
watchConnection();
sessionEvents.addEventListener("change", () => firstPageShown.then(resumeOperations));
mount(root, spinner);
await checkSession().catch((error) => toastError("Cannot restore your session", error));
openPage();
void finishStartup();
sessionEvents.addEventListener("change", openPage);
window.addEventListener("hashchange", openPage);
window.addEventListener("beforeunload", (event) => {
  if (unfinishedUploads().length) event.preventDefault();
});
