// Friends, how each is reached, the folders that are followed, and who sees what is published.

import { listFollows } from "../../api/follows.js";
import { listFriendInvites, listFriends, revokeFriendInvite } from "../../api/friends.js";
import { isAdmin } from "../../api/session.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { pathLink } from "../../lib/routes.js";
import { every } from "../../lib/view.js";
import { currentAudience } from "../../ui/audience.js";
import { badge, button, card, emptyState, loaded, userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { menuButton } from "../../ui/menu.js";
import { inviteTable } from "../cluster/invites.js";
import { STATUS_POLL_MS, followList } from "../remote/follows.js";
import { sharedHeader } from "../shared/common.js";
import {
  acceptDialog,
  everyoneDialog,
  friendsOnlyDialog,
  inviteDialog,
  removeDialog,
  renameDialog,
} from "./dialogs.js";

/** @import { Connectivity, Follow, Friend, Friends } from "../../api/types.js" */

const AUDIENCES = {
  pending: "Nothing is published until an administrator chooses who may read it.",
  friends: html`<b>Only friends</b> can find and download published files.`,
  everyone: html`<b>Everyone</b> can find and download published files.`,
};

/** @type {import("../../lib/routes.js").Page} */
export function friendsPage(_params, signal) {
  const friends = new Resource(signal, listFriends);
  const follows = new Resource(signal, listFollows);
  const invites = new Resource(signal, async (signal) =>
    isAdmin() ? (await listFriendInvites(signal)).invites : [],
  );
  const resources = [friends, follows, invites];
  for (const { poll } of resources) every(STATUS_POLL_MS, signal, poll);
  const reload = () => Promise.all(resources.map(({ reload }) => reload()));

  const invite = () => inviteDialog(friends.value).then(reload);
  const linking = [
    button("Accept an invitation", () => acceptDialog(friends.value).then(reload)),
    button("Invite a friend", invite, { style: "primary" }),
  ];

  /** @param {{ follows: Follow[] }} list */
  const followed = ({ follows }) =>
    follows.length
      ? followList(follows, reload)
      : html`<p class="padded muted">
          Open a friend's folder and choose Follow. Shoal then keeps a copy of it here.
        </p>`;

  function invitations() {
    if (!invites.error && !invites.value?.length) return nothing;
    return card(
      "Open invitations",
      loaded(invites, "invitations", (rows) => inviteTable(rows, reload, revokeFriendInvite)),
    );
  }

  /** @param {Friends} list */
  function publishing({ own }) {
    const audience = currentAudience();
    if (!audience) return nothing;
    /** @type {(label: string, dialog: typeof everyoneDialog) => unknown} */
    const change = (label, dialog) => button(label, () => dialog(signal), { style: "small" });
    const actions = [
      audience === "friends" ? nothing : change("Limit to friends", friendsOnlyDialog),
      audience === "everyone" ? nothing : change("Open to everyone", everyoneDialog),
    ];
    return card(
      "What you publish",
      html`<div class="padded stack">
        <p>${AUDIENCES[audience]} To publish a folder, choose Share on it.</p>
        <div>How others reach you: ${reachBadge(own)} ${advice(own)}</div>
      </div>`,
      isAdmin() ? actions : nothing,
    );
  }

  return () => [
    sharedHeader("Friends"),
    card(
      "Friends",
      loaded(friends, "friends", (list) => friendList(list, reload)),
      isAdmin() ? linking : nothing,
    ),
    invitations(),
    card("Followed folders", loaded(follows, "followed folders", followed)),
    friends.value?.own && !friends.error ? publishing(friends.value) : nothing,
  ];
}

/** @param {Connectivity} connectivity */
function reachBadge({ state, relays }) {
  if (state === "direct") return badge("Direct connection", "good");
  if (state === "relayed") {
    return badge(["Connected through ", userText(relays.join(", ") || "a friend")], "info");
  }
  return state === "unreachable" ? badge("Not reachable", "warn") : badge("Checking");
}

/** @param {Connectivity} connectivity */
function advice({ advice }) {
  return advice ? html`<small class="sentence">${userText(advice)}</small>` : nothing;
}

/**
 * @param {Friends} list
 * @param {() => unknown} reload
 */
function friendList({ friends }, reload) {
  if (!friends.length) {
    const next = isAdmin()
      ? "One of you invites, and the other accepts."
      : "Ask your administrator to invite one.";
    return emptyState(
      "group",
      "No friends added",
      `A friend is another home that runs Shoal. ${next}`,
    );
  }
  /** @param {Friend} friend */
  function row(friend) {
    const remove = () => removeDialog(friend).then(reload);
    const menu = menuButton(`Actions for ${friend.name}`, [
      { label: "Rename", icon: "edit", run: () => renameDialog(friend).then(reload) },
      { label: "Remove", icon: "close", danger: true, run: remove },
    ]);
    return html`<li class="entry">
      ${icon("group")}
      <div class="grow">
        <div class="tags">
          <a href=${pathLink("", friend.id)}>${userText(friend.name)}</a> ${reachBadge(friend)}
        </div>
        ${advice(friend)}
      </div>
      ${isAdmin() ? menu : nothing}
    </li>`;
  }
  return html`<ul class="statuses">
    ${friends.map(row)}
  </ul>`;
}
