// Content that is stored by its CID, and whether it is published.

import { gatewayUrl, listPins, setPinPublic, unpin } from "../../api/pins.js";
import { currentSession, isAdmin } from "../../api/session.js";
import { bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource } from "../../lib/resource.js";
import { publishingDialog, readers } from "../../ui/audience.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, emptyState, iconButton, loaded, pageHeader } from "../../ui/elements.js";
import { pager, table } from "../../ui/table.js";

/** @import { Pin } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function pinsPage(_params, signal) {
  const pages = new PagedResource(signal, listPins);

  /** @param {Pin} pin */
  function controls(pin) {
    const isOwn = pin.owner === currentSession()?.user.name;
    const toggle = () => publishDialog(pin).then(pages.reload);
    const remove = () => unpinDialog(pin).then(pages.reload);
    return [
      isOwn ? button(pin.public ? "Unpublish" : "Publish", toggle, { style: "small" }) : nothing,
      isOwn || isAdmin() ? iconButton("trash", `Unpin ${pin.cid}`, remove) : nothing,
    ];
  }

  /** @type {import("../../ui/table.js").Column<Pin>[]} */
  const columns = [
    { title: "CID", kind: "name", cell: link },
    { title: "Visibility", cell: visibility },
    { title: "Size", kind: "number", cell: (pin) => bytes(pin.size) },
    { title: "Owner", cell: (pin) => pin.owner },
    { title: "Pinned", cell: (pin) => date(pin.modified) },
    { title: "Actions", kind: "controls", cell: controls },
  ];
  const empty = emptyState("pin", "No pins", html`<code>shoal upload --pin</code> creates one.`);
  return () => html`
    ${pageHeader("Pins", "Files and directories that are stored by their CID, without a name.")}
    <div class="card">
      ${loaded(pages, "pins", ({ objects }) => (objects.length ? table(objects, ({ cid, owner }) => `${cid}/${owner}`, columns) : empty))}
      ${pager(pages)}
    </div>
  `;
}

/** @param {Pin} pin */
function link({ cid, public_cid }) {
  const text = html`<code>${cid}</code>`;
  return public_cid ? html`<a href=${gatewayUrl(cid)}>${text}</a>` : text;
}

/** @param {Pin} pin */
function visibility(pin) {
  if (pin.public) return badge("Public", "info");
  return pin.public_cid ? badge("Published elsewhere", "info") : "Private";
}

/** @param {Pin} pin */
function publishDialog(pin) {
  const action = pin.public ? "Unpublish" : "Publish";
  const effect = () =>
    pin.public
      ? "Its link will stop working, unless a file or another pin publishes the same content. Copies that others have made are not affected."
      : `${readers()} will be able to download it by its CID.`;
  return (pin.public ? formDialog : publishingDialog)({
    title: `${action} pin`,
    action,
    danger: pin.public,
    body: () => html`<p>${action} <code>${pin.cid}</code>? ${effect()}</p>`,
    submit: () => setPinPublic(pin.cid, !pin.public),
  });
}

/** @param {Pin} pin */
function unpinDialog({ cid }) {
  return formDialog({
    title: "Unpin",
    action: "Unpin",
    danger: true,
    body: () =>
      html`<p>
        Remove ${isAdmin() ? "every user's pin" : "your pin"} of <code>${cid}</code>? Unless
        something else refers to the content, it is deleted permanently after the grace period.
      </p>`,
    submit: () => unpin(cid),
  });
}
