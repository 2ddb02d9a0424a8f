// A file's version history.

import { deleteVersion, objectUrl, restoreVersion } from "../../api/objects.js";
import { bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { download } from "../../ui/download.js";
import { badge, button, iconButton } from "../../ui/elements.js";
import { table } from "../../ui/table.js";

/** @import { StoredObject } from "../../api/types.js" */

/**
 * @param {StoredObject[]} versions
 * @param {StoredObject | undefined} current
 * @param {import("./page.js").Editing} editing
 */
export function versionTable(versions, current, { writable, reload }) {
  /** @param {StoredObject} object */
  function controls(object) {
    if (object.deleted) return nothing;
    const { key, version } = object;
    const save = iconButton("download", `Download version ${version}`, () =>
      download(key, (download) => objectUrl(object, { download, version })),
    );
    if (!writable || object.current) return save;
    return [
      button("Restore", () => restoreDialog(object, current).then(reload), { style: "small" }),
      iconButton("trash", `Delete version ${version}`, () =>
        deleteVersionDialog(object).then(reload),
      ),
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
    { title: "Owner", cell: (object) => object.owner },
    { title: "Written", cell: (object) => date(object.modified) },
    { title: "Actions", kind: "controls", cell: controls },
  ]);
}

/** @param {StoredObject} object */
function label({ version, current, deleted }) {
  return html`<div class="entry">
    ${version} ${current ? badge("Current", "good") : nothing}
    ${deleted ? badge("Delete marker") : nothing}
  </div>`;
}

/**
 * @param {StoredObject} old
 * @param {StoredObject | undefined} current
 */
function restoreDialog(old, current) {
  return formDialog({
    title: `Restore version ${old.version}`,
    action: "Restore",
    body: () =>
      html`<p>
        The content and tags from ${date(old.modified)} become the current version.
        ${current?.public ? "The file will be private until you publish it again, unless its bucket is public." : nothing}
      </p>`,
    submit: () => restoreVersion(old, current),
  });
}

/** @param {StoredObject} object */
function deleteVersionDialog(object) {
  return formDialog({
    title: `Delete version ${object.version}`,
    action: "Delete",
    danger: true,
    body: () =>
      html`<p>
        The version from ${date(object.modified)} will be deleted. This cannot be undone.
      </p>`,
    submit: () => deleteVersion(object),
  });
}
