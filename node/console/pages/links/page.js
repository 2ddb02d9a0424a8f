// Share links. Users see their own, administrators all, and a bucket's owner those into it.

import { currentSession } from "../../api/session.js";
import { listShares } from "../../api/shares.js";
import { bytes, count, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource } from "../../lib/resource.js";
import { folderLink, objectLink, withQuery } from "../../lib/routes.js";
import { badge, emptyState, iconButton, loaded, pageHeader, userText } from "../../ui/elements.js";
import { submitted } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { revokeDialog, showLink, targetName } from "./dialog.js";

/** @import { Share } from "../../api/shares.js" */

/** @type {Record<Share["state"], [label: string, tone: import("../../ui/elements.js").Tone]>} */
const STATES = {
  active: ["Active", "good"],
  expired: ["Expired", "neutral"],
  denied: ["Creator has no access", "bad"],
  blocked: ["Public access blocked", "bad"],
  missing: ["Moved or deleted", "warn"],
  ended: ["Ended", "warn"],
  full: ["Full", "warn"],
};

/** @param {{ bucket?: string, key?: string }} filter */
export function linksLink(filter) {
  return withQuery("#/links", filter);
}

/** @type {import("../../lib/routes.js").Page} */
export function linksPage(params, signal) {
  const filter = { bucket: params.get("bucket") ?? "", key: params.get("key") ?? "" };
  const pages = new PagedResource(signal, (after, signal) =>
    listShares({ ...filter, after }, signal),
  );

  /** @type {import("../../ui/table.js").Column<Share>[]} */
  const columns = [
    { title: "Name", kind: "name", cell: nameOf },
    { title: "Access", cell: accessOf },
    { title: "Expires", cell: ({ expires }) => (expires ? date(expires) : "Never") },
    { title: "State", cell: stateOf },
    {
      title: "Actions",
      kind: "controls",
      cell: (share) => [
        share.path
          ? iconButton("copy", `Show link to ${targetName(share)}`, () => showLink(share))
          : nothing,
        iconButton("trash", `Revoke link to ${targetName(share)}`, () =>
          revokeDialog(share).then(pages.reload),
        ),
      ],
    },
  ];

  /** @param {{ shares: Share[] }} page */
  const content = ({ shares }) =>
    shares.length
      ? table(shares, ({ id }) => id, columns)
      : emptyState("link", "No links", "Choose Share on a file or folder to create one.");

  /** @param {Event} event */
  const applyFilter = (event) =>
    location.assign(linksLink({ bucket: submitted(event)("bucket").trim() }));

  const description = filter.key
    ? html`The links that reach ${userText(`${filter.bucket}/${filter.key}`)}.`
    : "A link lets people without an account download or send files. Filter by a bucket that you own to see other users' links too.";
  return () => html`
    ${pageHeader("Links", description)}
    <div class="card">
      <form class="toolbar" @submit=${applyFilter}>
        <input
          name="bucket"
          aria-label="Bucket"
          placeholder="Bucket"
          autocapitalize="off"
          .defaultValue=${filter.bucket}
        />
        <button>Filter</button>
      </form>
      ${loaded(pages, "links", content)} ${pager(pages)}
    </div>
  `;
}

/** @param {Share} share */
function nameOf(share) {
  const { kind, bucket, key, label, creator } = share;
  const href = kind === "file" ? objectLink(share) : folderLink(bucket, key);
  const isOwn = creator === currentSession()?.user.name;
  const note = [label, isOwn ? "" : `Created by ${creator}`].filter(Boolean).join(" · ");
  return html`<div class="entry">
    ${icon(kind === "drop_box" ? "upload" : kind)}
    <div class="grow">
      <a href=${href}>${userText(`${bucket}/${key}`)}</a>
      ${note ? html`<small>${userText(note)}</small>` : nothing}
    </div>
  </div>`;
}

/** @param {Share} share */
function accessOf({ upload, password }) {
  const access = `${upload ? "Upload" : "Download"}${password ? ", with password" : ""}`;
  if (!upload) return access;
  return html`${access}<small
      >${count(upload.files, "file")}, ${bytes(upload.bytes)} of ${bytes(upload.max_bytes)}</small
    >`;
}

/** @param {Share} share */
function stateOf({ state }) {
  return badge(...STATES[state]);
}
