// The dialogs that create, show and revoke a share link.

import { linkOrigin, refreshAddresses } from "../../api/addresses.js";
import { createShare, revokeShare } from "../../api/shares.js";
import { baseName, bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { loopbackNotice, userText } from "../../ui/elements.js";
import { copyField, field, select } from "../../ui/forms.js";

/** @import { Share } from "../../api/shares.js" */

const DAY_MS = 86_400_000;
const GIB = 2 ** 30;

/** @type {[days: number, label: string][]} */
const LIFETIMES = [
  [1, "In 1 day"],
  [7, "In 7 days"],
  [30, "In 30 days"],
  [365, "In 1 year"],
  [0, "Never"],
];

/** @type {[value: string, label: string][]} */
const PURPOSES = [
  ["download", "View and download its files"],
  ["upload", "Add files, without seeing any"],
];

/** @param {{ bucket: string, key: string }} target */
export function targetName({ bucket, key }) {
  return key ? baseName(key) : bucket;
}

/**
 * Creates a link and shows its URL.
 * @param {string} bucket
 * @param {string} key A file's key, or a folder's prefix, which is empty or ends in a slash.
 * @returns {Promise<Share | undefined>} Undefined if the user cancels.
 */
export async function shareDialog(bucket, key) {
  const isFolder = !key || key.endsWith("/");
  let isDropBox = false;
  /** @type {Share | undefined} */
  let share;

  /** @param {Event} event */
  function choosePurpose(event) {
    isDropBox = /** @type {HTMLSelectElement} */ (event.target).value === "upload";
    redraw();
  }

  await formDialog({
    title: isFolder ? "Share folder" : "Share file",
    action: "Create link",
    body: () => [
      html`<p>
        Anyone who has the link can reach <b>${userText(targetName({ bucket, key }))}</b> without an
        account.
      </p>`,
      isFolder
        ? html`<div @change=${choosePurpose}>${select("Visitors can", "purpose", PURPOSES)}</div>`
        : nothing,
      isDropBox
        ? html`<div class="field-row even">
            ${field("Size limit in GiB", "gib", { type: "number", step: "any", value: 1 })}
            ${field("File limit", "files", { type: "number", value: 1000 })}
          </div>`
        : nothing,
      select("Expires", "days", LIFETIMES, 30),
      passwordField(),
      field("Label", "label", { optional: true, hint: "Who it is for. Visitors do not see it." }),
    ],
    async submit(value) {
      const max_bytes = Math.round(Number(value("gib")) * GIB);
      share = await createShare({
        bucket,
        key,
        label: value("label"),
        expires_in_ms: Number(value("days")) * DAY_MS || undefined,
        password: value("password") || undefined,
        upload: isDropBox ? { max_bytes, max_files: Number(value("files")) } : undefined,
      });
      await refreshAddresses();
    },
  });
  if (share) await showLink(share);
  return share;
}

function passwordField() {
  return html`<div class="field">
    <label for="field-password">Password</label>
    <input
      id="field-password"
      name="password"
      type="password"
      autocomplete="new-password"
      aria-describedby="field-password-hint"
    />
    <small id="field-password-hint">Optional. Send it separately from the link.</small>
  </div>`;
}

/** @param {Share} share One of the user's own links. */
export function showLink(share) {
  const { path, password, expires, upload } = share;
  const name = html`<b>${userText(targetName(share))}</b>`;
  const effect = upload
    ? html`add up to ${bytes(upload.max_bytes)} to ${name}`
    : html`download ${name}`;
  return infoDialog("Share link", [
    html`<p>
      Anyone who has this link ${password ? "and its password" : ""} can ${effect}.
      ${expires ? `It expires on ${date(expires)}.` : "It does not expire."}
    </p>`,
    copyField("Link", linkOrigin() + path),
    loopbackNotice(),
  ]);
}

/** @param {Share} share */
export function revokeDialog(share) {
  return formDialog({
    title: "Revoke link",
    action: "Revoke",
    danger: true,
    body: () =>
      html`<p>
        Revoke this link to <b>${userText(targetName(share))}</b>? It stops working at once. No
        files are deleted.
      </p>`,
    submit: () => revokeShare(share.id),
  });
}
