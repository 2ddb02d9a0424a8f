// The list of groups, and the members and shares of one group.

import {
  GROUP_PREFIX,
  addMember,
  createGroup,
  deleteGroup,
  getGroup,
  listGrants,
  listGroups,
  removeMember,
} from "../../api/access.js";
import { listGivenToGroup } from "../../api/people.js";
import { date, number, personName } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { grantsLink, withQuery } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import {
  button,
  card,
  emptyState,
  iconButton,
  loaded,
  pageHeader,
  titledList,
  userText,
} from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { table } from "../../ui/table.js";
import { ACCESS_LABELS } from "../shared/people.js";

/** @import { Group } from "../../api/types.js" */

/** @param {string} name */
function openGrants(name) {
  location.assign(grantsLink({ user: GROUP_PREFIX + name }));
}

/**
 * Describes each grant and share that a group has.
 * @param {string} name
 * @param {AbortSignal} pageSignal
 */
function loadAccess(name, pageSignal) {
  return new Resource(pageSignal, async (signal) => {
    const { grants } = await listGrants({ bucket: "", user: GROUP_PREFIX + name }, signal);
    const shares = await listGivenToGroup(name, signal);
    return [
      ...grants.map(({ bucket, access }) => `${ACCESS_LABELS[access]} all of ${bucket}`),
      ...shares.map(
        ({ bucket, key, access, creator }) =>
          `${ACCESS_LABELS[access]} ${bucket}/${key}, shared by ${creator}`,
      ),
    ];
  });
}

/** @type {import("../../lib/routes.js").Page} */
export function groupsPage(_params, signal) {
  const groups = new Resource(signal, listGroups);
  const create = button("New group", () => newGroupDialog().then(groups.reload), {
    icon: "plus",
    style: "primary",
  });

  /** @type {import("../../ui/table.js").Column<Group>[]} */
  const columns = [
    {
      title: "Name",
      kind: "name",
      cell: ({ name }) =>
        html`<div class="entry">
          ${icon("group")}<a href=${withQuery("#/group", { name })}>${name}</a>
        </div>`,
    },
    { title: "Members", cell: ({ member_count }) => number(member_count) },
    { title: "Created", cell: ({ created }) => date(created) },
    {
      title: "Actions",
      kind: "controls",
      cell: ({ name }) => [
        button("Grants", () => openGrants(name), { style: "small" }),
        iconButton("trash", `Delete ${name}`, () => deleteDialog(name).then(groups.reload)),
      ],
    },
  ];

  /** @param {{ groups: Group[] }} list */
  const content = ({ groups }) =>
    groups.length
      ? table(groups, ({ name }) => name, columns)
      : emptyState("group", "No groups", "Create one to give several users the same access.");

  return () => html`
    ${pageHeader("Groups", "A grant to a group counts for each of its members.", create)}
    <div class="card">${loaded(groups, "groups", content)}</div>
  `;
}

/** @type {import("../../lib/routes.js").Page} */
export function groupPage(params, signal) {
  const name = params.get("name") ?? "";
  const group = new Resource(signal, (signal) => getGroup(name, signal));
  const access = loadAccess(name, signal);
  const actions = [
    button("Grants", () => openGrants(name)),
    button("Add member", () => addDialog(name).then(group.reload), {
      icon: "plus",
      style: "primary",
    }),
  ];

  /** @type {import("../../ui/table.js").Column<string>[]} */
  const columns = [
    {
      title: "Member",
      kind: "name",
      cell: (user) =>
        html`<div class="entry">
          ${icon("user")}<a href=${withQuery("#/account", { user })}
            >${userText(personName(user, group.value))}</a
          >
        </div>`,
    },
    {
      title: "Actions",
      kind: "controls",
      cell: (user) =>
        button("Remove", () => removeDialog(name, user).then(group.reload), { style: "small" }),
    },
  ];

  /** @param {{ members: string[] }} group */
  const content = ({ members }) =>
    members.length
      ? table(members, (user) => user, columns)
      : emptyState("user", "No members", "Add the users who should have this group's access.");

  /** @param {string[]} lines */
  const accessList = (lines) =>
    lines.length
      ? table(lines, (line) => line, [{ title: "Access", kind: "name", cell: userText }])
      : emptyState("folder", "Nothing is shared with this group", "Choose Share on a folder.");

  return () => html`
    ${pageHeader(userText(`Group ${name}`), "Members have the group's grants and shares in addition to their own.", actions)}
    <div class="card">${loaded(group, "the group", content)}</div>
    ${card("Shares and grants", loaded(access, "the group's shares", accessList))}
  `;
}

function newGroupDialog() {
  return formDialog({
    title: "New group",
    action: "Create",
    body: () =>
      field("Name", "name", { hint: "Up to 64 letters, digits, dots, underscores and hyphens." }),
    submit: (value) => createGroup(value("name").trim()),
  });
}

/** @param {string} name */
async function deleteDialog(name) {
  const closed = new AbortController();
  const access = loadAccess(name, closed.signal);
  await formDialog({
    title: "Delete group",
    action: "Delete",
    danger: true,
    isLoading: () => !access.value,
    body: () => [
      html`<p>Delete <b>${name}</b>? Its members remain as users.</p>`,
      loaded(access, "the group's shares", (lines) => titledList("This access ends", lines)),
    ],
    submit: () => deleteGroup(name),
  });
  closed.abort();
}

/** @param {string} group */
function addDialog(group) {
  return formDialog({
    title: "Add member",
    action: "Add",
    body: () => field("User", "user"),
    submit: (value) => addMember(group, value("user").trim()),
  });
}

/**
 * @param {string} group
 * @param {string} user
 */
function removeDialog(group, user) {
  return formDialog({
    title: "Remove member",
    action: "Remove",
    danger: true,
    body: () => html`<p><b>${user}</b> loses the access that <b>${userText(group)}</b> has.</p>`,
    submit: () => removeMember(group, user),
  });
}
