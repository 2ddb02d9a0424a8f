// One file that another cluster has published.

import { isTree, listObjects } from "../../api/objects.js";
import { isTechnical } from "../../api/session.js";
import { baseName, bytes, date } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { typeName } from "../../lib/type-names.js";
import { button, card, facts, loaded, pageHeader, userText } from "../../ui/elements.js";
import { downloadEntries } from "../files/actions.js";
import { createPreview } from "../object/preview.js";
import { importDialog } from "./import.js";
import { catalogWarning, remoteLocation } from "./location.js";

/** @import { StoredObject } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function remoteFilePage(params, signal) {
  const origin = params.get("origin") ?? "";
  const bucket = params.get("bucket") ?? "";
  const key = params.get("key") ?? "";
  const preview = createPreview(signal, params);
  const file = new Resource(signal, async (signal) => {
    const { objects, catalog } = await listObjects(
      bucket,
      { origin, prefix: key, limit: 1 },
      signal,
    );
    const object = objects.find((object) => object.key === key);
    if (!object) throw new Error(catalog?.warning ?? "This file is not published.");
    return { object, catalog };
  });

  /** @param {StoredObject} object */
  const actions = (object) => [
    button("Import", () => importDialog(object)),
    isTree(object)
      ? nothing
      : button("Download", () => downloadEntries([object]), { icon: "download", style: "primary" }),
  ];

  /** @param {{ object: StoredObject }} file */
  function content({ object }) {
    const details = facts({
      Size: bytes(object.size),
      Type: typeName(object),
      ...(isTechnical() && { "Media type": userText(object.content_type) }),
      Modified: date(object.modified),
    });
    return html`<div class="object">
      ${isTree(object) ? nothing : card("Preview", preview(object))} ${card("Details", details)}
    </div>`;
  }

  return () => {
    const { object, catalog } = file.value ?? {};
    const path = remoteLocation(catalog, `${bucket}/${key}`);
    return [
      pageHeader(userText(baseName(key)), path, object && actions(object)),
      catalogWarning(catalog),
      loaded(file, "this file", content),
    ];
  };
}
