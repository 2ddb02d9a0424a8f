// What others have shared with the user, and what the user has shared with people and by link.
// Administrators see all links. With a bucket in the address, its owner sees other users' shares too.

import { listGiven, listSharesAndGrants, revokeAccess, setHidden } from "../../api/people.js";
import { displayPath } from "../../api/places.js";
import { currentSession } from "../../api/session.js";
import { listShares } from "../../api/shares.js";
import { bytes, count, date, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { currentRoute, folderLink, objectLink } from "../../lib/routes.js";
import { redraw } from "../../lib/view.js";
import { isFriendsOnly } from "../../ui/audience.js";
import { formDialog } from "../../ui/dialog.js";
import { button, card, emptyState, iconButton, loaded, userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { toastError } from "../../ui/toast.js";
import { newFolderButton } from "../files/new-home.js";
import { givenLink, isFolder, sharedHeader, stateBadge, targetName } from "./common.js";
import { shareDialog } from "./dialog.js";
import { removeButton, showLink } from "./links.js";
import { ACCESS_LABELS, recipientName } from "./people.js";
import { listPublished, unpublishDialog } from "./publish.js";

/** @import { GivenShare, ReceivedGrant, ReceivedShare } from "../../api/people.js" */
/** @import { Share } from "../../api/shares.js" */
/** @import { Column } from "../../ui/table.js" */
/** @import { ShareTarget } from "./common.js" */

/** @type {import("../../lib/routes.js").Page} */
export function sharedPage(params, signal) {
  const isByMe = params.get("by") === "me" || currentRoute().name === "links";
  const filter = { bucket: params.get("bucket") ?? "", key: params.get("key") ?? "" };
  const content = isByMe ? givenView(filter, signal) : receivedView(signal);
  return () => [
    sharedHeader(isByMe ? "Shared by me" : "Shared with me", newFolderButton()),
    content(),
  ];
}

/** @param {AbortSignal} signal */
function receivedView(signal) {
  const shares = new Resource(signal, listSharesAndGrants);
  let showsHidden = false;

  function toggleHidden() {
    showsHidden = !showsHidden;
    redraw();
  }

  /** @param {ReceivedShare} share */
  function hideButton({ id, name, hidden }) {
    const label = hidden ? "Unhide" : "Hide";
    const change = () =>
      setHidden(id, !hidden).then(shares.reload, (error) => toastError(`${label} failed`, error));
    return button(label, change, { style: "small", name: `${label} ${visible(name)}` });
  }

  /** @param {ReceivedShare} share */
  const leave = ({ id, name, owner }) =>
    formDialog({
      title: "Leave share",
      action: "Leave",
      danger: true,
      body: () =>
        html`<p>
          Give up your access to <b>${userText(name)}</b>? No files are deleted, and
          ${userText(owner)} can share it with you again. You keep any access through a group.
        </p>`,
      submit: () => revokeAccess(id),
    }).then(shares.reload);

  /** @type {Column<ReceivedShare | ReceivedGrant>[]} */
  const columns = [
    {
      title: "Name",
      kind: "name",
      cell: (row) =>
        "id" in row
          ? entry(row, row.name, row.hidden ? "Hidden from Photos and Search" : "")
          : entry({ bucket: row.bucket, key: "" }, row.bucket, grantNote(row)),
    },
    { title: "From", cell: ({ ownerName }) => userText(ownerName) },
    { title: "Access", cell: ({ access }) => ACCESS_LABELS[access] },
    {
      title: "Actions",
      kind: "controls",
      cell: (row) =>
        "id" in row
          ? [
              hideButton(row),
              row.group ? nothing : iconButton("close", `Leave ${row.name}`, () => leave(row)),
            ]
          : nothing,
    },
  ];

  /** @param {(ReceivedShare | ReceivedGrant)[]} rows */
  const content = (rows) =>
    rows.length
      ? table(rows, (row) => ("id" in row ? row.id : `${row.bucket}/`), columns)
      : emptyState(
          "group",
          "Nothing is shared with you",
          "Files and folders that others share with you appear here.",
        );
  /** @param {{ shares: ReceivedShare[], grants: ReceivedGrant[] }} received */
  function list({ shares, grants }) {
    const all = [...shares, ...grants];
    const shown = [...shares.filter(({ hidden }) => !hidden), ...grants];
    if (shown.length === all.length) return content(all);
    const label = `${showsHidden ? "Omit" : "Show"} ${count(all.length - shown.length, "hidden share")}`;
    return html`${showsHidden || shown.length ? content(showsHidden ? all : shown) : nothing}
      <div class="padded">${button(label, toggleHidden, { style: "small" })}</div>`;
  }
  return () => html`<div class="card">${loaded(shares, "shared files", list)}</div>`;
}

/** @param {ReceivedGrant} grant */
function grantNote({ group }) {
  return `Whole bucket, by a grant${group ? ` to the group ${group}` : ""}`;
}

/**
 * @param {ShareTarget} filter
 * @param {AbortSignal} signal
 */
function givenView(filter, signal) {
  const people = new Resource(signal, (signal) => listGiven(filter, signal));
  const links = new PagedResource(signal, (after, signal) =>
    listShares({ ...filter, after }, signal),
  );
  const published = new Resource(signal, async (signal) =>
    (await listPublished(signal)).filter(
      ({ bucket, key }) =>
        !filter.bucket || (bucket === filter.bucket && (!filter.key || filter.key.startsWith(key))),
    ),
  );
  const reload = () => Promise.all([people.reload(), links.reload(), published.reload()]);

  /** @param {ShareTarget[]} rows */
  const publishedTable = (rows) =>
    table(rows, ({ bucket, key }) => `${bucket}/${key}`, publishedColumns(reload));

  /** @param {GivenShare[]} rows */
  const peopleTable = (rows) =>
    rows.length
      ? table(rows, ({ id }) => id, peopleColumns(reload))
      : emptyState("group", "No people or groups", "Choose Share on a file or folder.");

  /** @param {{ shares: Share[] }} page */
  const linksTable = ({ shares }) =>
    shares.length
      ? table(shares, ({ id }) => id, linkColumns(reload))
      : emptyState("link", "No links", "A link lets people without an account view or send files.");

  return () => [
    filter.bucket
      ? html`<p class="muted">
          Only the shares of <b>${userText(displayPath(filter.bucket, filter.key))}</b>.
          <a href=${givenLink({})}>Show all</a>
        </p>`
      : nothing,
    card("People", loaded(people, "shares", peopleTable)),
    card("Links", [loaded(links, "links", linksTable), pager(links)]),
    published.error || published.value?.length
      ? card("Published folders", loaded(published, "published folders", publishedTable))
      : nothing,
  ];
}

/**
 * @param {() => unknown} reload
 * @returns {Column<ShareTarget>[]}
 */
function publishedColumns(reload) {
  /** @param {ShareTarget} folder */
  const controls = (folder) =>
    iconButton("close", `Unpublish ${targetName(folder)}`, () =>
      unpublishDialog(folder).then(reload),
    );
  return [
    { title: "Name", kind: "name", cell: givenEntry },
    { title: "With", cell: () => (isFriendsOnly() ? "Friends" : "Everyone") },
    { title: "Actions", kind: "controls", cell: controls },
  ];
}

/**
 * @param {() => unknown} reload
 * @returns {Column<GivenShare>[]}
 */
function peopleColumns(reload) {
  /** @param {GivenShare} share */
  function controls(share) {
    const name = targetName(share);
    const recipient = recipientName(share);
    const edit = () => shareDialog(share.bucket, share.key).then(reload);
    const stop = () =>
      formDialog({
        title: "Stop sharing",
        action: "Stop sharing",
        danger: true,
        body: () =>
          html`<p>
            Stop sharing <b>${userText(name)}</b> with ${userText(recipient)}? They keep any copies
            that they have made.
          </p>`,
        submit: () => revokeAccess(share.id),
      }).then(reload);
    return [
      iconButton("edit", `Change who has access to ${name}`, edit),
      iconButton("close", `Stop sharing ${name} with ${recipient}`, stop),
    ];
  }
  return [
    { title: "Name", kind: "name", cell: givenEntry },
    { title: "With", cell: (share) => userText(recipientName(share)) },
    { title: "Access", cell: ({ access }) => ACCESS_LABELS[access] },
    { title: "State", cell: stateBadge },
    { title: "Actions", kind: "controls", cell: controls },
  ];
}

/**
 * @param {() => unknown} reload
 * @returns {Column<Share>[]}
 */
function linkColumns(reload) {
  /** @param {Share} link */
  const controls = (link) => [
    link.path
      ? iconButton("copy", `Show link to ${targetName(link)}`, () => showLink(link))
      : nothing,
    removeButton(link, reload),
  ];
  return [
    { title: "Name", kind: "name", cell: givenEntry },
    { title: "Expires", cell: ({ expires }) => (expires ? date(expires) : "Never") },
    { title: "Access", cell: linkAccess },
    { title: "State", cell: stateBadge },
    { title: "Actions", kind: "controls", cell: controls },
  ];
}

/**
 * @param {ShareTarget} target
 * @param {string} name
 */
function entry(target, name, note = "") {
  const href = isFolder(target) ? folderLink(target.bucket, target.key) : objectLink(target);
  return html`<div class="entry">
    ${icon(isFolder(target) ? "folder" : "file")}
    <div class="grow">
      <a href=${href}>${userText(name)}</a>
      ${note ? html`<small>${userText(note)}</small>` : nothing}
    </div>
  </div>`;
}

/** @param {ShareTarget & { creator?: string, label?: string }} share */
function givenEntry(share) {
  const { bucket, key, label, creator } = share;
  const parent = displayPath(bucket, key).split("/").filter(Boolean).slice(0, -1).join("/");
  const isOwn = !creator || creator === currentSession()?.user.name;
  const notes = [parent && `In ${parent}`, label, isOwn ? "" : `Created by ${creator}`];
  return entry(share, targetName(share), notes.filter(Boolean).join(" · "));
}

/** @param {Share} link */
function linkAccess({ upload, password, fixed }) {
  const view = fixed ? "Can view one version" : "Can view";
  const access = `${upload ? "Can send files" : view}${password ? ", with password" : ""}`;
  if (!upload) return access;
  const used = `${count(upload.files, "file")}, ${bytes(upload.bytes)} of ${bytes(upload.max_bytes)}`;
  return html`${access}<small>${used}</small>`;
}
