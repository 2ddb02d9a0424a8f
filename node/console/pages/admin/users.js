// The People page, on which administrators invite and manage users.

import { listUsers, setRestricted } from "../../api/access.js";
import { date } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { PagedResource } from "../../lib/resource.js";
import { grantsLink, withQuery } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, loaded, pageHeader, userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { menuButton } from "../../ui/menu.js";
import { pager, table } from "../../ui/table.js";
import { deleteUserDialog, disableDialog, enableDialog, handOverDialog } from "./account-state.js";
import { inviteDialog } from "./invite.js";
import { newTokenDialog } from "./tokens.js";

/** @import { Account } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function usersPage(_params, signal) {
  const pages = new PagedResource(signal, listUsers);
  const create = button("Invite", () => inviteDialog(pages.reload), {
    icon: "plus",
    style: "primary",
  });

  /** @type {import("../../ui/table.js").Column<Account>[]} */
  const columns = [
    {
      title: "Name",
      kind: "name",
      cell: ({ name, display_name, disabled_by }) =>
        html`<div class="entry">
          ${icon("user")}
          <div class="tags">
            <a href=${withQuery("#/account", { user: name })}>${name}</a>
            ${display_name && userText(display_name)}
            ${disabled_by && badge(`Disabled by ${disabled_by}`, "bad")}
          </div>
        </div>`,
    },
    { title: "Role", cell: roleBadge },
    { title: "Password", cell: passwordState },
    { title: "Created", cell: ({ created }) => date(created) },
    {
      title: "Actions",
      kind: "controls",
      cell: ({ name, role, restricted, disabled_by }) =>
        menuButton(`Actions for ${name}`, [
          role !== "admin" && {
            label: "Grants",
            icon: "bucket",
            run: () => location.assign(grantsLink({ user: name })),
          },
          { label: "New token", icon: "key", run: () => newTokenDialog(name) },
          role !== "admin" && {
            label: restricted ? "Unrestrict" : "Restrict",
            icon: restricted ? "unlock" : "lock",
            run: () => restrictDialog(name, !restricted).then(pages.reload),
          },
          disabled_by !== undefined && {
            label: "Enable",
            icon: "check",
            run: () => enableDialog(name).then(pages.reload),
          },
          disabled_by !== "administrator" && {
            label: "Disable",
            icon: "signOut",
            run: () => disableDialog(name).then(pages.reload),
          },
          { label: "Hand over", icon: "share", run: () => handOverDialog(name).then(pages.reload) },
          {
            label: "Delete",
            icon: "trash",
            danger: true,
            run: () => deleteUserDialog(name).then(pages.reload),
          },
        ]),
    },
  ];

  return () => html`
    ${pageHeader("People", "Each person gets private files of their own. Open a name to set a quota or reset a password.", create)}
    <div class="card">
      ${loaded(pages, "users", ({ users }) => table(users, ({ name }) => name, columns))}
      ${pager(pages)}
    </div>
  `;
}

/** @param {Account} user */
function roleBadge({ role, restricted }) {
  if (role === "admin") return badge("Administrator", "info");
  return restricted ? badge("Restricted") : badge("Unrestricted", "warn");
}

/** @param {Account} user */
function passwordState({ password_changed, invitation_expires }) {
  if (invitation_expires) return badge(password_changed ? "Reset offered" : "Invited", "info");
  return password_changed ? "Set" : "None";
}

/**
 * @param {string} name
 * @param {boolean} restricted
 */
function restrictDialog(name, restricted) {
  const action = restricted ? "Restrict" : "Unrestrict";
  const effect = restricted
    ? "will see only the buckets that they own or were granted"
    : "will be able to read every bucket that is not private";
  return formDialog({
    title: `${action} user`,
    action,
    danger: !restricted,
    body: () => html`<p><b>${name}</b> ${effect}. This applies at once to all their tokens.</p>`,
    submit: () => setRestricted(name, restricted),
  });
}
