// The dialogs in which an administrator changes the friends and the audience.

import { ApiError } from "../../api/client.js";
import {
  addFriend,
  getExposure,
  inviteFriend,
  removeFriend,
  renameFriend,
} from "../../api/friends.js";
import { asSentence, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { chooseAudience, currentAudience } from "../../ui/audience.js";
import { formDialog, infoDialog, secretDialog } from "../../ui/dialog.js";
import { daemonText, loaded, notice, userText } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";

/** @import { Friend, Friends } from "../../api/types.js" */

const FRIENDSHIP = html`<p>
  Friends can browse and copy the folders that each of them publishes. Your other files stay
  private.
</p>`;

/** The error for an unreachable inviter, which ends with a command for them. */
const WITH_REPLY = /^(.*): (shoal friend add shoalreply1\w+)$/;

function nameField(value = "") {
  const hint = "One word without accents, such as grandma. Your friend does not see it.";
  return field("Friend's name", "name", { value, hint });
}

/** @param {Friends | undefined} list */
function addressField(list) {
  const hint =
    "The name from your router's dynamic DNS, or your public IP address. Leave it empty if you have neither.";
  const value = list?.address ?? "";
  return field("Your home's address", "address", { value, hint, optional: true });
}

/**
 * Returns the address to send, which is none unless the user has changed it.
 * @param {Friends | undefined} list
 * @param {string} typed
 */
function changedAddress(list, typed) {
  return typed.trim() === (list?.address ?? "") ? undefined : typed.trim();
}

/** @param {Friends | undefined} list */
export async function inviteDialog(list) {
  /** @type {Awaited<ReturnType<typeof inviteFriend>>} */
  let invite = { ticket: "", expires: "" };
  const isCreated = await formDialog({
    title: "Invite a friend",
    action: "Create invitation",
    body: () => [FRIENDSHIP, nameField(), addressField(list)],
    submit: async (value) => {
      invite = await inviteFriend(value("name").trim(), changedAddress(list, value("address")));
    },
  });
  if (!isCreated) return;
  await secretDialog({
    title: "Send this to your friend",
    hint: `In their own Shoal, they open Shared, then Friends, and choose Accept an invitation. It works once, for whoever has it, until ${date(invite.expires)}.`,
    label: "Invitation",
    secret: invite.ticket,
    extra: invite.warning ? notice("warn", invite.warning) : nothing,
  });
}

/** @param {Friends | undefined} list */
export async function acceptDialog(list) {
  let warning = "";
  let unreachable = /** @type {RegExpExecArray | null} */ (null);
  await formDialog({
    title: "Accept an invitation",
    action: "Add friend",
    body: () => [
      FRIENDSHIP,
      field("Invitation", "ticket", {
        hint: "Paste the invitation or the reply that your friend sent you.",
      }),
      nameField(),
      addressField(list),
    ],
    submit: async (value) => {
      // Mail programs wrap long lines.
      const ticket = value("ticket")
        .replace(/\s/g, "")
        .replace(/^shoalfriendadd/, "");
      const address = changedAddress(list, value("address"));
      try {
        warning = (await addFriend({ ticket, name: value("name").trim(), address })).warning ?? "";
      } catch (error) {
        unreachable = error instanceof ApiError ? WITH_REPLY.exec(error.message) : null;
        if (!unreachable) throw error;
      }
    },
  });
  if (warning) await infoDialog("Friend added", notice("warn", warning));
  if (!unreachable) return;
  await secretDialog({
    title: "Send this reply to your friend",
    hint: "You are not linked yet. Your friend can also paste the reply under Accept an invitation.",
    label: "Reply",
    secret: unreachable[2] ?? "",
    extra: notice("warn", asSentence(unreachable[1] ?? "")),
  });
}

/** @param {Friend} friend */
export function renameDialog(friend) {
  return formDialog({
    title: "Rename friend",
    action: "Rename",
    body: () => nameField(friend.name),
    submit: (value) => renameFriend(friend, value("name").trim()),
  });
}

/** @param {Friend} friend */
export function removeDialog(friend) {
  const access = () =>
    currentAudience() !== "everyone"
      ? "They will no longer be able to download what you publish."
      : "You publish to everyone, so they may still be able to download what you publish.";
  return formDialog({
    title: "Remove friend",
    action: "Remove",
    danger: true,
    body: () =>
      html`<p>Remove <b>${userText(friend.name)}</b>? ${access()}</p>
        <p>You both keep the files that you have copied. Followed folders may stop updating.</p>`,
    submit: () => removeFriend(friend),
  });
}

/** @param {string[]} sentences */
function sentenceList(sentences) {
  return html`<ul class="exposure">
    ${sentences.map((text) => html`<li class="sentence">${daemonText(text)}</li>`)}
  </ul>`;
}

/** @param {AbortSignal} signal */
export function friendsOnlyDialog(signal) {
  const exposure = new Resource(signal, getExposure);
  return formDialog({
    title: "Publish to friends only",
    action: "Limit to friends",
    body: () =>
      html`<p>
          Only friends will be able to find and download published files, and public links to those
          files will stop working. The following stays open to others:
        </p>
        ${loaded(exposure, "what stays open", ({ open }) => sentenceList(open))}`,
    submit: () => chooseAudience("friends"),
  });
}

/** @param {AbortSignal} signal */
export function everyoneDialog(signal) {
  const exposure = new Resource(signal, getExposure);
  return formDialog({
    title: "Publish to everyone",
    action: "Open to everyone",
    danger: true,
    isLoading: () => !exposure.value,
    body: () =>
      html`<p>
          Anyone who can reach this cluster will be able to find and download every published file,
          including those that you and other users have already published to friends:
        </p>
        ${loaded(exposure, "what is published", ({ published }) => sentenceList(published.length ? published : ["Nothing is published yet."]))}`,
    submit: () => chooseAudience("everyone"),
  });
}
