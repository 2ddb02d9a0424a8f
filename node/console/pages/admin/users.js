// User administration.

import { createUser, deleteUser, listUsers } from "../../api/access.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { PagedResource } from "../../lib/resource.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, iconButton, loaded, pageHeader } from "../../ui/elements.js";
import { field, select } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { newTokenDialog } from "./tokens.js";

/** @type {import("../../lib/routes.js").Page} */
export function usersPage(_params, signal) {
  const pages = new PagedResource(signal, listUsers);
  const create = button("New user", () => newUserDialog().then(pages.reload), {
    icon: "plus",
    style: "primary",
  });

  /** @type {import("../../ui/table.js").Column<import("../../api/types.js").User>[]} */
  const columns = [
    {
      title: "Name",
      kind: "name",
      cell: ({ name }) => html`<div class="entry">${icon("user")}${name}</div>`,
    },
    {
      title: "Role",
      cell: ({ role }) => (role === "admin" ? badge("Administrator", "info") : badge("User")),
    },
    { title: "Created", cell: ({ created }) => date(created) },
    {
      title: "Actions",
      kind: "controls",
      cell: ({ name }) => [
        button("New token", () => newTokenDialog(name), { style: "small" }),
        iconButton("trash", `Delete ${name}`, () => deleteDialog(name).then(pages.reload)),
      ],
    },
  ];

  return () => html`
    ${pageHeader("Users", "Users can read every bucket and write to their own. They sign in with a token.", create)}
    <div class="card">
      ${loaded(pages, "users", ({ users }) => table(users, ({ name }) => name, columns))}
      ${pager(pages)}
    </div>
  `;
}

function newUserDialog() {
  return formDialog({
    title: "New user",
    action: "Create",
    body: () => [
      field("Name", "name", { hint: "Up to 64 letters, digits, dots, underscores and hyphens." }),
      select("Role", "role", Object.entries({ user: "User", admin: "Administrator" })),
    ],
    submit: (value) => createUser({ name: value("name").trim(), admin: value("role") === "admin" }),
  });
}

/** @param {string} name */
function deleteDialog(name) {
  return formDialog({
    title: "Delete user",
    action: "Delete",
    danger: true,
    body: () =>
      html`<p>
        Delete <b>${name}</b> and revoke their tokens? Their buckets must be transferred or deleted
        first.
      </p>`,
    submit: () => deleteUser(name),
  });
}
