// A file's version history.

import { deleteVersion, objectUrl, restoreVersion } from "../../api/objects.js";
import { bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf } from "../../lib/modes.js";
import { formDialog } from "../../ui/dialog.js";
import { download } from "../../ui/download.js";
import { badge, button, iconButton } from "../../ui/elements.js";
import { table } from "../../ui/table.js";
import { isRetained, objectBadges } from "../files/badges.js";

/** @import { Bucket, StoredObject } from "../../api/types.js" */

/** @type {import("../../ui/table.js").Column<StoredObject>} */
const RETENTION = {
  title: "Retained until",
  cell: ({ retention }) => (retention ? `${date(retention.until)} (${retention.mode})` : nothing),
};

/**
 * @param {StoredObject[]} versions
 * @param {StoredObject | undefined} current
 * @param {Bucket} bucket
 * @param {import("./page.js").Editing} editing
 */
export function versionTable(versions, current, bucket, { writable, reload }) {
  /** @param {StoredObject} object */
  function controls(object) {
    const { key, version } = object;
    const remove = bucket.share
      ? nothing
      : iconButton("trash", `Delete version from ${date(object.modified)}`, () =>
          deleteVersionDialog(object).then(reload),
        );
    // Only a native bucket removes its delete markers by itself.
    if (object.deleted) return writable && bucket.versioning !== "native" ? remove : nothing;
    const save = object.customer_key
      ? nothing
      : iconButton("download", `Download version from ${date(object.modified)}`, () =>
          download(key, (download) => objectUrl(object, { download, version })),
        );
    if (!writable || object.current) return save;
    return [
      button("Restore", () => restoreDialog(object, current, bucket).then(reload), {
        style: "small",
      }),
      object.legal_hold || isRetained(object) ? nothing : remove,
      save,
    ];
  }

  return table(versions, (object) => object.version, [
    { title: "Version", kind: "name", cell: label },
    {
      title: "Size",
      kind: "number",
      cell: (object) => (object.deleted ? nothing : bytes(object.size)),
    },
    ...(versions.some(({ retention }) => retention) ? [RETENTION] : []),
    { title: "Owner", cell: (object) => object.owner },
    { title: "Actions", kind: "controls", cell: controls },
  ]);
}

/** @param {StoredObject} object */
function label(object) {
  return html`<div class="tags" title="Version ID ${object.version}">
    ${date(object.modified)} ${object.current ? badge("Current", "good") : nothing}
    ${object.deleted ? badge("Delete marker") : nothing} ${objectBadges(object)}
  </div>`;
}

/**
 * @param {StoredObject} old
 * @param {StoredObject | undefined} current
 * @param {Bucket} bucket
 */
function restoreDialog(old, current, bucket) {
  const becomesPrivate = !current?.public_bucket && (current?.public || current?.public_read);
  return formDialog({
    title: "Restore this version",
    action: "Restore",
    body: () =>
      html`<p>
        The content and tags from ${date(old.modified)} become the current version.
        ${current ? modeOf(bucket).overwrite : nothing}
        ${becomesPrivate ? "The file will be private until you publish it again." : nothing}
      </p>`,
    submit: () => restoreVersion(old, current),
  });
}

/** @param {StoredObject} object */
function deleteVersionDialog(object) {
  return formDialog({
    title: "Delete this version",
    action: "Delete",
    danger: true,
    body: () =>
      html`<p>
        The version from ${date(object.modified)} will be deleted. This cannot be undone.
        ${object.deleted ? "If this delete marker is the newest version, the version before it becomes current." : nothing}
      </p>`,
    submit: () => deleteVersion(object),
  });
}
