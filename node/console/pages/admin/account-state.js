// The dialogs that disable, enable, hand over and delete a user.

import { changeState, deleteUser, handOver, listSharesOf } from "../../api/access.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { loaded, notice, titledList } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";

/** @import { Given } from "../../api/types.js" */

/** @param {Given} given */
function describe({ kind, bucket, key, recipient }) {
  if (kind === "follow") return `${bucket}/${key}, a followed folder`;
  return `${bucket}/${key}, shared ${kind === "link" ? "by link" : `with ${recipient}`}`;
}

/** @param {string} name */
export async function disableDialog(name) {
  /** @type {string[]} */
  let keys = [];
  await formDialog({
    title: "Disable user",
    action: "Disable",
    danger: true,
    body: () =>
      html`<p>
        <b>${name}</b> cannot sign in until you enable them again. Their devices, links and
        invitations stop working. Their files stay, and so does what they shared with other users.
      </p>`,
    async submit() {
      const { issued_keys } = await changeState(name, "disable");
      keys = issued_keys.map(({ id, label, user }) => `${label || "Key"} (ID ${id}), for ${user}`);
    },
  });
  if (!keys.length) return;
  await infoDialog("User disabled", [
    titledList(`Keys that ${name} issued to others still work`, keys),
    html`<p>If ${name} may have kept a copy, <a href="#/tokens">revoke them</a>.</p>`,
  ]);
}

/** @param {string} name */
export function enableDialog(name) {
  return formDialog({
    title: "Enable user",
    action: "Enable",
    body: () =>
      html`<p>The password, devices, links and invitations of <b>${name}</b> work again.</p>`,
    async submit() {
      const { user } = await changeState(name, "enable");
      if (user.disabled_by) {
        throw new Error(
          `The single sign-on provider still refuses ${name}. Enable them there, and have them sign in.`,
        );
      }
    },
  });
}

/** @param {string} name */
export async function handOverDialog(name) {
  let report;
  await formDialog({
    title: "Hand over",
    action: "Hand over and delete",
    danger: true,
    body: () => [
      html`<p>
        Give the files, shares and links of <b>${name}</b> to another user, and delete the account?
        This cannot be undone.
      </p>`,
      field("Hand over to", "to", { hint: "The user name of the new owner." }),
    ],
    async submit(value) {
      const to = value("to").trim();
      const { buckets, passed, ended, was_disabled } = await handOver(name, to);
      const resumed = `${name} was disabled. Their links stay off, but their follows work again.`;
      report = [
        html`<p>What ${name} owned now belongs to <b>${to}</b>, under Other folders or Pins.</p>`,
        was_disabled ? notice("warn", resumed) : nothing,
        titledList("Handed over", [
          ...buckets,
          ...passed.map((it) => `${describe(it)}, now managed by ${it.giver}`),
        ]),
        titledList("Ended", ended.map(describe)),
      ];
    },
  });
  if (report) await infoDialog("User deleted", report);
}

/** @param {string} name */
export async function deleteUserDialog(name) {
  const closed = new AbortController();
  const given = new Resource(closed.signal, (signal) => listSharesOf(name, signal));
  await formDialog({
    title: "Delete user",
    action: "Delete",
    danger: true,
    isLoading: () => !given.value,
    body: () => [
      html`<p>
        Delete <b>${name}</b> and revoke their password, tokens and grants? This cannot be undone.
        If they have files, choose <b>Hand over</b> instead.
      </p>`,
      loaded(given, "their shares", ({ shares }) => titledList("These end", shares.map(describe))),
    ],
    submit: () => deleteUser(name),
  });
  closed.abort();
}
