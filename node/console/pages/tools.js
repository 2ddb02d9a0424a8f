// The Settings page: the one entry to the account, administration and developer tools.

import { isAdmin, isTechnical } from "../api/session.js";
import { html } from "../lib/lit.js";
import { pageHeader } from "../ui/elements.js";
import { icon } from "../ui/icons.js";

/** @typedef {{ label: string, route: string, icon: import("../ui/icons.js").IconName, hint: string }} Tool */

/** @type {Tool[]} */
const PERSONAL = [
  {
    label: "Account",
    route: "account",
    icon: "account",
    hint: "Your password and signed-in browsers",
  },
  {
    label: "Connect a device",
    route: "devices",
    icon: "phone",
    hint: "Set up a phone or computer, or revoke a lost one",
  },
];

/** @type {Tool} */
const CLUSTER = {
  label: "Cluster",
  route: "cluster",
  icon: "cluster",
  hint: "Machines, free space and health",
};

/** @type {Tool[]} */
const SYSTEM = [
  CLUSTER,
  { label: "Alerts", route: "alerts", icon: "bell", hint: "Get a message when something fails" },
  { label: "Audit", route: "audit", icon: "file", hint: "Who changed which setting" },
];

/** @type {Tool[]} */
const ACCESS = [
  { label: "Groups", route: "groups", icon: "group", hint: "Give several people the same access" },
  {
    label: "Friends",
    route: "friends",
    icon: "globe",
    hint: "Link with other homes that run Shoal",
  },
  {
    label: "Single sign-on",
    route: "single-sign-on",
    icon: "lock",
    hint: "Use the accounts that you already have",
  },
];

/** @type {Tool} */
const WEBHOOKS = {
  label: "Webhooks",
  route: "webhooks",
  icon: "link",
  hint: "Notify other programs of changes",
};

/** @type {Tool[]} */
const DEVELOPMENT = [
  {
    label: "Buckets",
    route: "buckets",
    icon: "bucket",
    hint: "Storage classes, versions and access",
  },
  { label: "Tokens", route: "tokens", icon: "key", hint: "API tokens and S3 keys" },
  { label: "Pins", route: "pins", icon: "pin", hint: "Content that is kept by its CID" },
];

/**
 * Returns the pages behind Settings that the user may open, in groups.
 * @returns {{ title: string, tools: Tool[] }[]}
 */
export function toolGroups() {
  const personal = { title: "Personal", tools: PERSONAL };
  if (!isAdmin()) return [personal, { title: "Developer tools", tools: [...DEVELOPMENT, CLUSTER] }];
  return [
    personal,
    { title: "System", tools: SYSTEM },
    { title: "Access", tools: ACCESS },
    { title: "Developer tools", tools: [...DEVELOPMENT, WEBHOOKS] },
  ];
}

/** @param {Tool} tool */
function tile(tool) {
  return html`<a class="card bucket" href="#/${tool.route}">
    ${icon(tool.icon)}
    <div class="grow"><strong>${tool.label}</strong><small>${tool.hint}</small></div>
  </a>`;
}

/** @param {{ title: string, tools: Tool[] }} group */
function groupView({ title, tools }) {
  return html`<details class="tools" ?open=${tools === PERSONAL || isTechnical()}>
    <summary>${title}</summary>
    <div class="tiles">${tools.map(tile)}</div>
  </details>`;
}

/** @type {import("../lib/routes.js").Page} */
export function toolsPage() {
  return () => [pageHeader("Settings", ""), toolGroups().map(groupView)];
}
