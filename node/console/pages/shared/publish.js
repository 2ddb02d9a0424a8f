// Published folders: the section of the share dialog, and their list under "Shared by me".

import { allPages } from "../../api/client.js";
import { listFriends } from "../../api/friends.js";
import {
  folderEvents,
  getBucket,
  listBuckets,
  listSinglyPublic,
  publishedFolder,
  publishedFolders,
  setBucketPublic,
  withdrawObject,
} from "../../api/objects.js";
import { isAdmin } from "../../api/session.js";
import { errorText } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { currentAudience, publishingDialog } from "../../ui/audience.js";
import { formDialog } from "../../ui/dialog.js";
import { button, loaded, notice, userText } from "../../ui/elements.js";
import { Progress } from "../trash/progress.js";
import { targetName } from "./common.js";

/** @import { Bucket, Friends } from "../../api/types.js" */
/** @import { ShareTarget } from "./common.js" */

function notifyFolder() {
  folderEvents.dispatchEvent(new Event("change"));
}

/**
 * Unpublishes a folder or bucket, and the files in it that were published one by one. Closing the
 * dialog does not stop it, because the folder would look private while some files are not.
 * @param {ShareTarget} target
 * @param {Progress} progress
 */
export async function withdrawAll({ bucket, key }, progress) {
  const { signal } = new AbortController();
  const settings = await setBucketPublic(bucket, false, key);
  try {
    await progress.run(await listSinglyPublic(settings, key, signal), signal, withdrawObject);
  } catch (cause) {
    throw new Error(`Some of its files may still be public: ${errorText(cause)}`, { cause });
  }
}

/** @param {Friends} list */
function audienceText({ friends }) {
  const audience = currentAudience();
  if (audience === "pending") return "friends or everyone";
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
  const isOpen = () => !["friends", "pending"].includes(currentAudience() ?? "");
  const alternative = isAdmin()
    ? html`<a href="#/friends">Limit publishing to friends first</a>`
    : html`<small>An administrator can limit publishing to friends.</small>`;
  return publishingDialog({
    title: "Publish folder",
    action: () =>
      currentAudience() === "pending"
        ? "Publish"
        : `Publish to ${isOpen() ? "everyone" : "friends"}`,
    danger: isOpen(),
    body: () =>
      html`<p>Publish <b>${userText(targetName(target))}</b> to ${audienceText(friends)}?</p>
        <p>
          They can download and keep every file in it, including files that you add later. They can
          also search the files' ${bucket.index_contents ? "names and text" : "names"}.
        </p>
        ${bucket.website ? notice("warn", "This folder is part of a website, which shows published files to anyone.") : nothing}
        ${isOpen() ? alternative : nothing}`,
    submit: () => setBucketPublic(target.bucket, true, target.key).finally(notifyFolder),
  });
}

/** @param {ShareTarget} target */
export function unpublishDialog(target) {
  const progress = new Progress();
  return formDialog({
    title: "Unpublish folder",
    action: "Unpublish",
    danger: true,
    body: () =>
      html`<p>
          Stop publishing <b>${userText(targetName(target))}</b>? Others keep the copies that they
          have made. Files in it that were published one by one are unpublished too.
        </p>
        ${progress.view()}`,
    submit: () => withdrawAll(target, progress).finally(notifyFolder),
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
    if (!target.key && bucket.home) {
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
