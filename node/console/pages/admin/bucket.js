// One bucket's visibility, storage class and settings.

import { ifDenied } from "../../api/client.js";
import { getListeners } from "../../api/cluster.js";
import { getBucket, setBucketPublic } from "../../api/objects.js";
import { getSetting } from "../../api/settings.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { folderLink } from "../../lib/routes.js";
import { isFriendsOnly, publishingDialog, readers } from "../../ui/audience.js";
import { formDialog } from "../../ui/dialog.js";
import { button, card, facts, loaded, pageHeader, userText } from "../../ui/elements.js";
import { isBucketPublic } from "../files/badges.js";
import { createBacklog } from "../search/backlog.js";
import { blockCard } from "../settings/block.js";
import { contentsCard } from "../settings/contents.js";
import { corsCard } from "../settings/cors.js";
import { lifecycleCard } from "../settings/lifecycle.js";
import { notificationsCard } from "../settings/notifications.js";
import { policyCard } from "../settings/policy.js";
import { versionsCard } from "../settings/versions.js";
import { websiteCard } from "../settings/website.js";
import { givenLink } from "../shared/common.js";
import { withdrawAll } from "../shared/publish.js";
import { historyCard, trashCard } from "../trash/period.js";
import { Progress } from "../trash/progress.js";
import { classCard, followConversions } from "./class.js";

/** @import { Bucket, Documents } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function bucketPage(params, signal) {
  const name = params.get("name") ?? "";
  const resource = new Resource(signal, (signal) => load(name, signal));
  followConversions(resource, signal, ({ bucket }) => [bucket]);
  const shares = button("Shares and links", () => location.assign(givenLink({ bucket: name })));
  const browse = button("Browse files", () => location.assign(folderLink(name)));
  const { reload } = resource;
  const backlog = createBacklog(signal, () => resource.value?.bucket.index_contents, name);

  /** @param {Awaited<ReturnType<typeof load>>} page */
  const content = ({ bucket, lock, lifecycle, policy, block, cors, website, events, listeners }) =>
    html`<div class="stack">
      ${visibilityCard(bucket, reload)} ${contentsCard(bucket, backlog(), reload)}
      ${classCard(bucket, reload)} ${versionsCard(bucket, lock, reload)}
      ${historyCard(bucket, reload)} ${trashCard(bucket, reload)}
      ${lifecycleCard(bucket, lifecycle, reload)} ${policy && policyCard(bucket, policy, reload)}
      ${block && blockCard(block, reload)} ${cors && corsCard(cors, reload)}
      ${website && websiteCard(bucket, website, listeners.website, reload)}
      ${events && notificationsCard(events, reload)}
    </div>`;

  return () => html`
    ${pageHeader(userText(name), "The bucket's owner and administrators can change these settings.", [shares, browse])}
    ${loaded(resource, "this bucket", content)}
  `;
}

/**
 * A setting is undefined unless the user manages the bucket and its policy lets them read it.
 * @param {string} name
 * @param {AbortSignal} signal
 */
async function load(name, signal) {
  const [bucket, listeners] = await Promise.all([getBucket(name, signal), getListeners(signal)]);
  /**
   * @template {keyof Documents} Name
   * @param {Name} setting
   */
  const read = async (setting) =>
    bucket.access === "manage"
      ? getSetting(name, setting, signal).catch(ifDenied(undefined))
      : undefined;
  const [lock, lifecycle, policy, block, cors, website, events] = await Promise.all([
    read("object-lock"),
    read("lifecycle"),
    read("policy"),
    read("public-access-block"),
    read("cors"),
    read("website"),
    read("notification"),
  ]);
  return { bucket, lock, lifecycle, policy, block, cors, website, events, listeners };
}

/**
 * @param {Bucket} bucket
 * @param {() => unknown} reload
 */
function visibilityCard(bucket, reload) {
  const toggle = () => publishDialog(bucket).then(reload);
  const closed = bucket.private ? "Private" : "Unrestricted users can read it. Otherwise private";
  return card(
    "Visibility",
    facts({
      Downloads: bucket.public
        ? `${isFriendsOnly(bucket) ? "Published. Your friends" : "Public. Anyone"} can download every file.`
        : `${closed}, except for files that are public individually${bucket.public_folders ? " or in a published folder" : ""}${bucket.public_access ? " or by the policy" : ""}.`,
      "S3 listing": bucket.public_read
        ? "Public. Anyone can list the files, because the bucket has the public-read ACL."
        : `${bucket.private ? "Private" : "Not public"}${bucket.public_access ? ", unless the policy or ACL allows it" : ""}.`,
      ...(bucket.public_access && {
        "S3 access": "Public. The policy or ACL gives access to anonymous clients or to all users.",
      }),
    }),
    canChangePublication(bucket)
      ? button(publishAction(bucket), toggle, { style: "small" })
      : nothing,
  );
}

/**
 * A home is published only folder by folder.
 * @param {Bucket} bucket
 */
export function canChangePublication(bucket) {
  return bucket.access === "manage" && (!bucket.home || isBucketPublic(bucket));
}

/** @param {Bucket} bucket */
export function publishAction(bucket) {
  return isBucketPublic(bucket) ? "Unpublish" : "Publish";
}

/** @param {Bucket} bucket */
export function publishDialog(bucket) {
  const action = publishAction(bucket);
  const effects = () =>
    isBucketPublic(bucket)
      ? [
          bucket.public ? "Its public links will stop working. " : "",
          bucket.public_read ? "Anonymous S3 clients will no longer be able to list it. " : "",
          bucket.public_access && bucket.policy ? "Whatever its policy allows stays allowed. " : "",
          "Its published folders and files will be unpublished too. Copies that others have made are not affected.",
        ]
      : `${readers(bucket)} will be able to download every file in it, including later uploads. ${isFriendsOnly() ? "They" : "Other clusters"} will see their names and tags${bucket.index_contents ? ", and can search their text" : ""}.`;
  const progress = new Progress();
  return (isBucketPublic(bucket) ? formDialog : publishingDialog)({
    title: `${action} bucket`,
    action,
    danger: true,
    body: () =>
      html`<p>${action} <b>${bucket.name}</b>? ${effects()}</p>
        ${progress.view()}`,
    submit: () =>
      isBucketPublic(bucket)
        ? withdrawAll({ bucket: bucket.name, key: "" }, progress)
        : setBucketPublic(bucket.name, true),
  });
}
