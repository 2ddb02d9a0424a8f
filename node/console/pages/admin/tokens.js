// API tokens and S3 keys. Administrators manage all of them, and other users their own.

import { createS3Key, createToken, listTokens, revokeToken } from "../../api/access.js";
import { getListeners } from "../../api/cluster.js";
import { currentSession, isAdmin } from "../../api/session.js";
import { date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { formDialog, secretDialog } from "../../ui/dialog.js";
import { badge, button, loaded, pageHeader, userText } from "../../ui/elements.js";
import { copyField, field, select } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { clientSetup } from "./s3-setup.js";

/** @import { Token } from "../../api/types.js" */

const DAY_MS = 86_400_000;

/** @type {[days: number, label: string][]} */
const LIFETIMES = [
  [0, "Never"],
  [1, "In 1 day"],
  [7, "In 7 days"],
  [30, "In 30 days"],
  [90, "In 90 days"],
  [365, "In 1 year"],
];

/** @type {import("../../lib/routes.js").Page} */
export function tokensPage(_params, signal) {
  const pages = new PagedResource(signal, listTokens);
  const user = currentSession()?.user.name ?? "";
  const actions = () => [
    button("New S3 key", () => newS3KeyDialog(user).then(pages.reload), { icon: "plus" }),
    button("New token", () => newTokenDialog(user).then(pages.reload), {
      icon: "plus",
      style: "primary",
    }),
  ];

  /** @type {import("../../ui/table.js").Column<Token>[]} */
  const columns = [
    {
      title: "Label",
      kind: "name",
      cell: (token) => html`<div class="entry">${icon("key")}${labelOf(token)}</div>`,
    },
    { title: "ID", cell: (token) => token.id },
    {
      title: "User",
      cell: ({ user, made_by }) =>
        made_by && made_by !== user ? `${user}, from ${made_by}` : user,
    },
    { title: "Type", cell: typeOf },
    { title: "Created", cell: (token) => date(token.created) },
    { title: "Expires", cell: expiryOf },
    {
      title: "Actions",
      kind: "controls",
      cell: (token) =>
        button("Revoke", () => revokeDialog(token).then(pages.reload), { style: "small" }),
    },
  ];

  return () => html`
    ${pageHeader("Tokens", "A token gives access to the console, the CLI and the HTTP API. An S3 key is for S3 clients.", actions())}
    <div class="card">
      ${loaded(pages, "tokens", ({ tokens }) => table(tokens, ({ id }) => id, columns))}
      ${pager(pages)}
    </div>
  `;
}

/** @param {Token} token */
function labelOf({ label, id, access_key }) {
  return userText(label || `${access_key ? "S3 key" : "Token"} ${id}`);
}

/** @param {Token} token */
function typeOf({ access_key, device }) {
  if (device) return "Device password";
  return access_key ? html`S3 key <code>${access_key}</code>` : "Token";
}

/** @param {Token} token */
function expiryOf({ expires, expired }) {
  if (expired) return badge("Expired", "warn");
  return expires ? date(expires) : "Never";
}

/**
 * Asks for the settings of a token or S3 key, and creates it.
 * @template T
 * @param {string} title
 * @param {string} user
 * @param {(body: { user: string, label: string, expires_in_ms?: number }) => Promise<T>} create
 * @returns {Promise<T | undefined>} Undefined if the user cancels.
 */
async function createDialog(title, user, create) {
  let created;
  await formDialog({
    title,
    action: "Create",
    body: () => [
      field("Label", "label", {
        optional: true,
        hint: "Where it is used, such as a laptop or a backup job.",
      }),
      isAdmin() ? field("User", "user", { value: user }) : nothing,
      select("Expires", "days", LIFETIMES),
    ],
    async submit(value) {
      const owner = isAdmin() ? value("user").trim() : user;
      const expires_in_ms = Number(value("days")) * DAY_MS || undefined;
      created = await create({ user: owner, label: value("label"), expires_in_ms });
    },
  });
  return created;
}

/** @param {string} user */
async function newS3KeyDialog(user) {
  const key = await createDialog("New S3 key", user, createS3Key);
  if (key) {
    const closed = new AbortController();
    await secretDialog({
      title: "S3 key created",
      hint: "Treat the secret key like a password.",
      extra: html`<b>Access key</b>${copyField("Access key", key.access_key)}<b>Secret key</b>`,
      label: "Secret key",
      secret: key.secret_key,
      usage: clientSetup(key, new Resource(closed.signal, getListeners)),
    });
    closed.abort();
  }
}

/** @param {string} user */
export async function newTokenDialog(user) {
  const secret = (await createDialog("New token", user, createToken))?.token;
  if (secret) {
    await secretDialog({
      title: "Token created",
      hint: "Treat this token like a password.",
      label: "Token",
      secret,
    });
  }
}

/** @param {Token} token */
export function revokeDialog(token) {
  return formDialog({
    title: token.access_key ? "Revoke S3 key" : "Revoke token",
    action: "Revoke",
    danger: true,
    body: () =>
      html`<p>
        Revoke <b>${labelOf(token)}</b>, which belongs to ${token.user}? Programs and console
        sessions that use it lose access.
        ${token.device ? "So do the keys that were created with it." : ""}
      </p>`,
    submit: () => revokeToken(token.id),
  });
}
