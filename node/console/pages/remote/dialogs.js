// The dialogs that start, change and end the following of a folder.

import { isAddressable } from "../../api/client.js";
import {
  addFollow,
  approveFollow,
  confirmFollow,
  removeFollow,
  setFollowLimit,
} from "../../api/follows.js";
import { LISTING_ROWS_MAX, listObjects } from "../../api/objects.js";
import { homeBucket } from "../../api/places.js";
import { createHome } from "../../api/session.js";
import { baseName, bytes, count, parseSize, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { pathLink, splitPath } from "../../lib/routes.js";
import { redraw } from "../../lib/view.js";
import { audienceField, currentAudience, settleAudience } from "../../ui/audience.js";
import { formDialog } from "../../ui/dialog.js";
import { loaded, userText } from "../../ui/elements.js";
import { checkbox, field, sizeField } from "../../ui/forms.js";
import { originName } from "./location.js";

/** @import { Follow, NamedOrigin } from "../../api/types.js" */

const GIB = 2 ** 30;
/** Requests for the size of one folder. */
const REQUESTS_MAX = 20;
const LIMIT_HINT = html`<small>Copying pauses at this size, which includes older versions.</small>`;

/**
 * @param {string} origin
 * @param {string} path
 * @param {AbortSignal} signal
 */
async function measure(origin, path, signal) {
  const { bucket, prefix } = splitPath(path);
  const total = { files: 0, size: 0, isWhole: false };
  const query = { origin, prefix, after: "", limit: LISTING_ROWS_MAX };
  for (let requests = 0; requests < REQUESTS_MAX; requests += 1) {
    const { objects, next, catalog } = await listObjects(bucket, query, signal);
    total.files += objects.filter(({ key }) => !key.endsWith("/")).length;
    for (const { size } of objects) total.size += size;
    if (!next) return { ...total, isWhole: !catalog?.warning };
    query.after = next;
  }
  return total;
}

/** @param {(name: string) => string} value */
function parseLimit(value) {
  const limit = parseSize(value("size"));
  if (!limit) throw new Error("Enter a size limit above 0.");
  return limit;
}

/**
 * Opens the copy once the folder is followed.
 * @param {NamedOrigin} origin
 * @param {string} from `BUCKET/PREFIX`.
 */
export async function followDialog(origin, from) {
  const closed = new AbortController();
  const total = new Resource(closed.signal, (signal) => measure(origin.cluster_id, from, signal));
  const suggestedName = visible(`${baseName(from)} from ${originName(origin)}`);
  let to = "";
  let publishes = false;

  function togglePublishing() {
    publishes = !publishes;
    redraw();
  }

  /** @param {NonNullable<typeof total.value>} total */
  function form({ files, size, isWhole }) {
    const limit = Math.max(1, Math.ceil((2 * size) / GIB)) * GIB;
    const audience = { pending: "", friends: " to my friends", everyone: " to everyone" }[
      currentAudience() ?? "everyone"
    ];
    return html`<div class="stack">
      <p>It has ${isWhole ? nothing : "at least"} ${count(files, "file")} (${bytes(size)}).</p>
      ${field("New folder in My files", "folder", { value: suggestedName })}
      ${sizeField("Size limit", limit)} ${LIMIT_HINT}
      <div @change=${togglePublishing}>
        ${checkbox(`Publish my copy${audience}`, "publish", publishes)}
      </div>
      ${publishes ? audienceField() : nothing}
      ${checkbox("Move files that the owner deletes to my trash", "delete", false)}
      ${checkbox("Start from files that are already in that folder", "adopt", false)}
    </div>`;
  }

  const isFollowed = await formDialog({
    title: "Follow folder",
    action: "Follow",
    body: () =>
      html`<p>
          Shoal will copy <b>${userText(baseName(from))}</b> and keep the copy up to date, even when
          this page is closed.
        </p>
        ${loaded(total, "the folder's size", form)}`,
    async submit(value, signal) {
      if (!total.value) throw new Error("Wait until the folder's size is shown.");
      const names = value("folder").trim().split("/").filter(Boolean);
      if (!names.length || !names.every(isAddressable)) throw new Error("Enter a folder name.");
      const options = { max_bytes: parseLimit(value), publish: Boolean(value("publish")) };
      if (options.publish) await settleAudience(value, signal);
      const home = homeBucket() || (await createHome());
      to = `${home}/${names.join("/")}/`;
      const choices = { adopt: Boolean(value("adopt")), delete: Boolean(value("delete")) };
      await addFollow({ cluster: origin.cluster_id, from, to, ...choices, ...options });
    },
  });
  closed.abort();
  if (isFollowed) location.assign(pathLink(to));
}

/** @param {Follow} follow */
export function limitDialog(follow) {
  return formDialog({
    title: "Change size limit",
    action: "Save",
    body: () =>
      html`<p><b>${userText(baseName(follow.to))}</b> uses ${bytes(follow.used_bytes)}.</p>
        ${sizeField("Size limit", follow.max_bytes)} ${LIMIT_HINT}`,
    submit: (value) => setFollowLimit(follow, parseLimit(value)),
  });
}

/** @param {Follow} follow */
export function consentDialog(follow) {
  const original = pathLink(follow.from, follow.cluster_id);
  return formDialog({
    title: "Review changes",
    action: "Accept changes",
    danger: true,
    body: () =>
      html`<p>
          <b>${userText(originName(follow))}</b> has
          ${follow.deletions ? "removed or replaced" : "replaced many"} files in
          <b>${userText(baseName(follow.from))}</b>. A mistake or ransomware can cause that, so ask
          the owner or <a href=${original}>open some of their files</a> first.
        </p>
        <p>
          If you accept, Shoal replaces your copies and keeps them as older versions.
          ${follow.deletions ? `It moves ${count(follow.deletions, "file")} to the trash.` : nothing}
        </p>`,
    submit: () => confirmFollow(follow),
  });
}

/** @param {Follow} follow */
export function approveDialog(follow) {
  return formDialog({
    title: "Publish adopted files",
    action: "Publish",
    danger: true,
    body: () =>
      html`<p>
        Shoal found ${count(follow.unapproved ?? 0, "file")} of
        <b>${userText(originName(follow))}</b> already in
        <a href=${pathLink(follow.to)}>${userText(baseName(follow.to))}</a>, and has kept them
        private. Check that the folder holds nothing that is only yours.
      </p>`,
    submit: () => approveFollow(follow),
  });
}

/** @param {Follow} follow */
export function stopDialog(follow) {
  return formDialog({
    title: "Stop following",
    action: "Stop following",
    danger: true,
    body: () =>
      html`<p>
        You keep the files in <b>${userText(baseName(follow.to))}</b>, but they will no longer be
        updated. ${follow.publish ? "Published files stay published." : nothing} You can follow into
        the same folder again.
      </p>`,
    submit: () => removeFollow(follow),
  });
}
