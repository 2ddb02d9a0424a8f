// Published folders: the section of the share dialog, and their list under "Shared by me".

import { allPages } from "../../api/client.js";
import { listFriends } from "../../api/friends.js";
import {
  folderEvents,
  getBucket,
  listBuckets,
  publishedFolder,
  publishedFolders,
  setBucketPublic,
} from "../../api/objects.js";
import { homeBucket } from "../../api/places.js";
import { isAdmin } from "../../api/session.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { formDialog } from "../../ui/dialog.js";
import { button, loaded, notice, userText } from "../../ui/elements.js";
import { targetName } from "./common.js";

/** @import { Bucket, Friends } from "../../api/types.js" */
/** @import { ShareTarget } from "./common.js" */

/**
 * @param {ShareTarget} target
 * @param {boolean} isPublished
 */
function setPublished({ bucket, key }, isPublished) {
  const notify = () => folderEvents.dispatchEvent(new Event("change"));
  return setBucketPublic(bucket, isPublished, key).finally(notify);
}

/** @param {Friends} list */
function audienceText({ audience, friends }) {
  if (audience !== "friends") return html`<b>everyone</b>, including strangers`;
  const names = friends.map(({ name }) => name).join(", ") || "none yet";
  return html`<b>all friends</b> (${userText(names)}) and those added later`;
}

/**
 * @param {ShareTarget} target
 * @param {Bucket} bucket
 * @param {Friends} friends
 */
function publishDialog(target, bucket, friends) {
  const isOpen = friends.audience !== "friends";
  const alternative = isAdmin()
    ? html`<a href="#/friends">Limit publishing to friends first</a>`
    : html`<small>An administrator can limit publishing to friends.</small>`;
  return formDialog({
    title: "Publish folder",
    action: isOpen ? "Publish to everyone" : "Publish to friends",
    danger: isOpen,
    body: () =>
      html`<p>Publish <b>${userText(targetName(target))}</b> to ${audienceText(friends)}?</p>
        <p>
          They can download and keep every file in it, including files that you add later. They can
          also search the files' ${bucket.index_contents ? "names and text" : "names"}.
        </p>
        ${bucket.website ? notice("warn", "This folder is part of a website, which shows published files to anyone.") : nothing}
        ${isOpen ? alternative : nothing}`,
    async submit(_value, signal) {
      if ((await listFriends(signal)).audience !== friends.audience) {
        throw new Error(
          "An administrator has changed who sees published files. Cancel and start again.",
        );
      }
      await setPublished(target, true);
    },
  });
}

/** @param {ShareTarget} target */
export function unpublishDialog(target) {
  return formDialog({
    title: "Unpublish folder",
    action: "Unpublish",
    danger: true,
    body: () =>
      html`<p>
        Stop publishing <b>${userText(targetName(target))}</b>? Others keep the copies that they
        have made. Files that were published one by one stay published.
      </p>`,
    submit: () => setPublished(target, false),
  });
}

/**
 * @param {ShareTarget} target A folder.
 * @param {AbortSignal} signal
 */
export function publishSection(target, signal) {
  const state = new Resource(signal, (signal) =>
    Promise.all([getBucket(target.bucket, signal), listFriends(signal)]),
  );

  /** @param {[Bucket, Friends]} state */
  function content([bucket, friends]) {
    /** @type {(text: unknown, action?: unknown) => unknown} */
    const line = (text, action) =>
      html`<div class="entry">
        <p class="grow muted">${text}</p>
        ${bucket.access === "manage" ? action : nothing}
      </div>`;
    const key = publishedFolder(bucket, target.key);
    const audience = audienceText(friends);
    if (key === target.key) {
      const unpublish = () => unpublishDialog(target).then(state.reload);
      return line(html`Published to ${audience}.`, button("Unpublish", unpublish));
    }
    if (key !== undefined) {
      const parent = userText(targetName({ ...target, key }));
      return line(html`Everything in ${parent} is published to ${audience}.`);
    }
    if (bucket.access !== "manage") return line("Only the owner can publish this folder.");
    if (!target.key && bucket.name === homeBucket()) {
      return line("To publish files, choose a folder inside this one.");
    }
    const publish = () => publishDialog(target, bucket, friends).then(state.reload);
    return line(html`Offer this folder to ${audience}.`, button("Publish", publish));
  }

  return () =>
    html`<section class="share-section" aria-label="Other homes">
      <h3>Other homes</h3>
      ${loaded(state, "what is published", content)}
    </section>`;
}

/**
 * Returns the published folders that the user can unpublish.
 * @param {AbortSignal} signal
 */
export async function listPublished(signal) {
  return (await allPages("buckets", listBuckets, signal))
    .filter(({ access }) => access === "manage")
    .flatMap((bucket) => publishedFolders(bucket).map((key) => ({ bucket: bucket.name, key })));
}
