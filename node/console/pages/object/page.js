// One file: preview, details, public link, tags and versions.

import {
  findObject,
  isTree,
  listVersions,
  objectUrl,
  publicUrl,
  updateObject,
} from "../../api/objects.js";
import { baseName, bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource } from "../../lib/resource.js";
import { folderLink, objectLink } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import { download, downloadAs } from "../../ui/download.js";
import { button, card, facts, loaded, notice, pageHeader, userText } from "../../ui/elements.js";
import { copyField } from "../../ui/forms.js";
import { pager } from "../../ui/table.js";
import { deleteDialog, renameDialog } from "../files/dialogs.js";
import { breadcrumbs, bucketAccess } from "../files/location.js";
import { createPreview } from "./preview.js";
import { tagsCard } from "./tags.js";
import { versionTable } from "./versions.js";

/** @import { StoredObject } from "../../api/types.js" */
/** @typedef {{ writable: boolean, reload: () => unknown }} Editing */

/** @type {import("../../lib/routes.js").Page} */
export function objectPage(params, signal) {
  const name = { bucket: params.get("bucket") ?? "", key: params.get("key") ?? "" };
  const preview = createPreview(signal);
  const pages = new PagedResource(signal, async (after, signal) => {
    const [page, access] = await Promise.all([
      listVersions(name, after, signal),
      bucketAccess(name.bucket, signal),
    ]);
    const current =
      page.versions.find((version) => version.current) ?? (await findObject(name, signal));
    return { ...page, current, ...access };
  });

  /** @param {NonNullable<typeof pages.value>} file */
  function content({ current, versions, writable, inPublicBucket }) {
    const editing = { writable, reload: pages.first };
    const overview = current
      ? html`<div class="object">
          ${card("Preview", isTree(current) ? treeNotice() : preview(current))}
          <div class="stack">
            ${detailsCard(current)} ${sharingCard(current, editing, inPublicBucket)}
            ${tagsCard(current, editing)}
          </div>
        </div>`
      : notice(
          "warn",
          "This file was deleted. Its versions can be restored until the grace period ends.",
        );
    return html`<div class="stack">
      ${overview} ${card("Versions", [versionTable(versions, current, editing), pager(pages)])}
    </div>`;
  }

  return () => {
    const file = pages.value;
    const buttons =
      file?.current && actions(file.current, { writable: file.writable, reload: pages.first });
    return html`${pageHeader(userText(baseName(name.key)), breadcrumbs(name.bucket, name.key), buttons)}
    ${loaded(pages, "this file", content)}`;
  };
}

/**
 * @param {StoredObject} object
 * @param {Editing} editing
 */
function actions(object, { writable, reload }) {
  /** @param {string} download */
  const urlFor = (download) => objectUrl(object, { download, version: object.version });
  const fileButtons = [
    button("Download as…", () => downloadAs(object.key, urlFor)),
    button("Download", () => download(object.key, urlFor), { icon: "download", style: "primary" }),
  ];
  const downloads = isTree(object) ? [] : fileButtons;
  if (!writable) return downloads;
  const remove = async () => {
    const parent = object.key.slice(0, object.key.lastIndexOf("/") + 1);
    if (await deleteDialog([object])) location.assign(folderLink(object.bucket, parent));
    else reload();
  };
  return [
    button("Delete", remove),
    button("Rename", () => renameDialog(object, (name) => location.replace(objectLink(name)))),
    ...downloads,
  ];
}

function treeNotice() {
  return html`<p class="padded muted">
    This object is a directory tree. Download it with <code>shoal download</code>.
  </p>`;
}

/** @param {StoredObject} object */
function detailsCard(object) {
  return card(
    "Details",
    facts({
      Size: bytes(object.size),
      Type: object.content_type,
      Owner: object.owner,
      Modified: date(object.modified),
      CID: html`<code>${object.cid}</code>`,
    }),
  );
}

/**
 * @param {StoredObject} object
 * @param {Editing} editing
 * @param {boolean} inPublicBucket
 */
function sharingCard(object, { writable, reload }, inPublicBucket) {
  const action = object.public ? "Unpublish" : "Publish";
  const effect = object.public
    ? "The public link will stop working. Copies that others have made are not affected."
    : "Anyone who can reach this cluster will be able to download this file. Other clusters will see its name and tags.";
  const toggle = () =>
    formDialog({
      title: `${action} file`,
      action,
      danger: object.public,
      body: () => html`<p>${effect}</p>`,
      submit: () => updateObject(object, { public: !object.public }),
    }).then(reload);
  const reason = inPublicBucket ? "Public, like every file in this bucket." : "Public.";
  const shared = isTree(object)
    ? html`<p class="muted">${reason} Other clusters can find and import it.</p>`
    : html`<p class="muted">${reason} This link works without signing in.</p>
        ${copyField("Public link", publicUrl(object))}`;
  const state =
    object.public || inPublicBucket
      ? shared
      : html`<p class="muted">Private. Only users of this cluster can read it.</p>`;
  return card(
    "Sharing",
    html`<div class="padded stack">${state}</div>`,
    writable && !inPublicBucket ? button(action, toggle, { style: "small" }) : nothing,
  );
}
