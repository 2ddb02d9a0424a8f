// API tokens and S3 keys. Administrators manage all of them, and other users their own.

import {
  createS3Key,
  createToken,
  listDependents,
  listTokens,
  revokeToken,
} from "../../api/access.js";
import { getListeners } from "../../api/cluster.js";
import { listBuckets } from "../../api/objects.js";
import { currentSession, isAdmin } from "../../api/session.js";
import { date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { redraw } from "../../lib/view.js";
import { formDialog, secretDialog } from "../../ui/dialog.js";
import { badge, button, loaded, pageHeader, titledList, userText } from "../../ui/elements.js";
import { checkbox, copyField, field, select } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { clientSetup } from "./s3-setup.js";

/** @import { NewToken, Token } from "../../api/types.js" */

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

/** @type {Record<string, string>} */
const SCOPES = {
  bucket: "One bucket",
  "own-files": "All of the user's files",
  admin: "Administrator's powers",
  metrics: "Only metrics",
};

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
      cell: (token) => html`<div class="entry">${icon("key")}${userText(labelOf(token))}</div>`,
    },
    { title: "ID", cell: (token) => token.id },
    {
      title: "User",
      cell: ({ user, made_by }) =>
        made_by && made_by !== user ? `${user}, from ${made_by}` : user,
    },
    { title: "Type", cell: (token) => [typeOf(token), scopeOf(token)] },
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
  return label || `${access_key ? "S3 key" : "Token"} ${id}`;
}

/** @param {Token} token */
function typeOf({ access_key, device, login }) {
  if (login) return "Login";
  if (device) return "Device password";
  return access_key ? html`S3 key <code>${access_key}</code>` : "Token";
}

/** @param {Token} token */
function scopeOf({ scope }) {
  const limit = scope && (SCOPES[scope] ?? scope.replace("bucket:", "Only "));
  return html`<div class="muted">${limit || "All of the user's rights"}</div>`;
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
 * @param {() => unknown} scopeFields
 * @param {(body: NewToken, value: (name: string) => string) => Promise<T>} create
 * @returns {Promise<T | undefined>} Undefined if the user cancels.
 */
async function createDialog(title, user, scopeFields, create) {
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
      scopeFields(),
      select("Expires", "days", LIFETIMES),
    ],
    async submit(value) {
      const owner = isAdmin() ? value("user").trim() : user;
      const expires_in_ms = Number(value("days")) * DAY_MS || undefined;
      created = await create({ user: owner, label: value("label"), expires_in_ms }, value);
    },
  });
  return created;
}

/** @param {string} user */
async function newS3KeyDialog(user) {
  const closed = new AbortController();
  const buckets = new Resource(closed.signal, (signal) => listBuckets(undefined, signal));
  const scopes = Object.entries(SCOPES).filter(
    ([name]) => name !== "metrics" && (name !== "admin" || isAdmin()),
  );
  let scope = "bucket";
  /** @param {Event} event */
  function chooseScope(event) {
    scope = /** @type {HTMLSelectElement} */ (event.target).value;
    redraw();
  }
  const hint = "An existing bucket. The key can read and write only there.";
  const fields = () =>
    html`<div @change=${chooseScope}>${select("Access", "scope", scopes)}</div>
      ${scope === "bucket" ? field("Bucket", "bucket", { list: "buckets", hint }) : nothing}
      <datalist id="buckets">
        ${buckets.value?.buckets.map(({ name }) => html`<option>${name}</option>`)}
      </datalist>`;
  const key = await createDialog("New S3 key", user, fields, (body, value) => {
    const bucket = scope === "bucket" ? value("bucket").trim() : undefined;
    return createS3Key({ ...body, bucket, admin: scope === "admin" });
  });
  if (key) {
    await secretDialog({
      title: "S3 key created",
      hint: "Treat the secret key like a password.",
      extra: html`<b>Access key</b>${copyField("Access key", key.access_key)}<b>Secret key</b>`,
      label: "Secret key",
      secret: key.secret_key,
      usage: clientSetup(key, new Resource(closed.signal, getListeners)),
    });
  }
  closed.abort();
}

/** @param {string} user */
export async function newTokenDialog(user) {
  const fields = () => [
    html`<p class="muted">
      A token has all the rights of its user${isAdmin() ? ", also an administrator's" : ""}. An S3
      key or a device password can have fewer.
    </p>`,
    isAdmin() ? checkbox("Only for reading metrics", "metrics", false) : nothing,
  ];
  const created = await createDialog("New token", user, fields, (body, value) =>
    createToken({ ...body, metrics: Boolean(value("metrics")) }),
  );
  if (created) {
    await secretDialog({
      title: "Token created",
      hint: "Treat this token like a password.",
      label: "Token",
      secret: created.token,
    });
  }
}

/** @param {Token} token */
export async function revokeDialog(token) {
  const closed = new AbortController();
  const made = new Resource(closed.signal, (signal) => listDependents(token.id, signal));
  /** @param {Token} token */
  const describe = (token) => `${labelOf(token)}, of ${token.user}`;
  await formDialog({
    title: `Revoke ${token.access_key ? "S3 key" : token.device ? "device password" : "token"}`,
    action: "Revoke",
    danger: true,
    isLoading: () => made.loading,
    body: () => [
      html`<p>
        Revoke <b>${userText(labelOf(token))}</b>, which belongs to ${token.user}? Programs and
        console sessions that use it lose access.
      </p>`,
      loaded(made, "what was made with it", ({ tokens, others, staying }) => [
        titledList("These were made with it, and end too", [...tokens.map(describe), ...others]),
        titledList("These were made with it, and still work", staying.map(describe)),
      ]),
    ],
    submit: () => revokeToken(token.id),
  });
  closed.abort();
}
