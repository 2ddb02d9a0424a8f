// Who can read a file besides its owner, and the controls that change it.

import { isPublishedAt, isTree, publicUrl, setObjectPublic } from "../../api/objects.js";
import { listGiven } from "../../api/people.js";
import { homeBucket } from "../../api/places.js";
import { listShares } from "../../api/shares.js";
import { count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { bucketLink } from "../../lib/routes.js";
import { isFriendsOnly, publishedLabel, publishingDialog, readers } from "../../ui/audience.js";
import { formDialog } from "../../ui/dialog.js";
import { button, card } from "../../ui/elements.js";
import { copyField } from "../../ui/forms.js";
import { linkReach } from "../../ui/reach.js";
import { givenLink } from "../shared/common.js";
import { shareDialog } from "../shared/dialog.js";
import { recipientName } from "../shared/people.js";

/** @import { Bucket, ObjectName, StoredObject } from "../../api/types.js" */

/** @typedef {Resource<{ links: number, people: string[] }>} ActiveShares */

/**
 * The shares of each loaded file. Reloading the file reloads them.
 * @type {WeakMap<StoredObject, ActiveShares>}
 */
const sharesByFile = new WeakMap();

/** @param {StoredObject} object */
function sharesOf(object) {
  const filter = { bucket: object.bucket, key: object.key };
  /** @param {{ state: string }} share */
  const isActive = ({ state }) => state === "active";
  /** @param {AbortSignal} signal */
  async function load(signal) {
    const [links, given] = await Promise.all([
      listShares(filter, signal),
      listGiven(filter, signal),
    ]);
    const people = new Set(given.filter(isActive).map(recipientName));
    return { links: links.shares.filter(isActive).length, people: [...people] };
  }
  const shares = sharesByFile.get(object) ?? new Resource(new AbortController().signal, load);
  sharesByFile.set(object, shares);
  return shares;
}

/**
 * Returns statements about a file's shares, unless it is known to have none.
 * @param {ActiveShares} shares
 * @param {ObjectName} name
 */
function sharedAccess({ value, error }, name) {
  if (error) return [note("Cannot load who it is shared with.")];
  if (!value) return [note("Loading…")];
  const statements = [];
  if (value.people.length) statements.push(note(`Shared with ${value.people.join(", ")}.`));
  if (value.links) {
    const links = html`<a href=${givenLink(name)}>${count(value.links, "link")}</a>`;
    statements.push(note(html`Shared through ${links}.`));
  }
  return statements;
}

/**
 * @param {{ name: ObjectName, current?: StoredObject, versions: StoredObject[], bucket: Bucket }} file
 * @param {import("./page.js").Editing} editing
 */
export function sharingCard({ name, current, versions, bucket }, { writable, reload }) {
  const hasPublicHistory = versions.some((version) => !version.current && version.public_read);
  if (!current && !hasPublicHistory) return nothing;
  const hasAcl = current?.public_read || hasPublicHistory;
  const isPublic = Boolean(current?.public || hasAcl);
  const isInHome = bucket.name === homeBucket();
  const action = isPublic ? "Unpublish" : "Publish";
  const effects = () =>
    isPublic
      ? [
          current?.public ? "The public link will stop working. " : "",
          hasAcl ? "The S3 public-read ACL will be removed from every version. " : "",
          current?.public_policy
            ? "The bucket's policy will still let anyone download it over S3. "
            : "",
          "Copies that others have made are not affected.",
        ]
      : `${readers(bucket)} will be able to download this file. ${isFriendsOnly() ? "They" : "Other clusters"} will see its name and tags${bucket.index_contents ? ", and can search its text" : ""}.`;
  const toggle = () =>
    (isPublic ? formDialog : publishingDialog)({
      title: `${action} file`,
      action,
      danger: isPublic,
      body: () => html`<p>${effects()}</p>`,
      submit: () => setObjectPublic(name, current, !isPublic),
    }).then(reload);

  const statements = current ? publicAccess(current, bucket) : [];
  if (hasPublicHistory) {
    statements.push(note("Anyone can download the older versions that are marked Public (S3)."));
  }
  if (current) statements.push(...sharedAccess(sharesOf(current), name));
  if (!statements.length) {
    const exception = bucket.access === "manage" ? "" : ", unless another user has shared it";
    const users = isInHome
      ? "you and administrators"
      : "its owner, administrators and people who were given access";
    const summary = bucket.private
      ? `Private. Only ${users} can read it${exception}.`
      : "Not public, but every unrestricted user can read it.";
    statements.push(note(summary));
  }
  if (bucket.public_read) {
    statements.push(
      note(
        html`Anyone can see its name, because ${settings(bucket, "the bucket's S3 listing")} is
        public.`,
      ),
    );
  }
  return card("Sharing", html`<div class="padded stack">${statements}</div>`, [
    current ? shareButton(current, "small") : nothing,
    writable &&
    !isPublishedAt(bucket, name.key) &&
    (isPublic || !(isInHome || current?.customer_key))
      ? button(action, toggle, { style: "small" })
      : nothing,
  ]);
}

/**
 * @param {StoredObject} object
 * @param {"small"} [style]
 */
export function shareButton(object, style) {
  if (object.customer_key || isTree(object)) return nothing;
  const share = () => shareDialog(object.bucket, object.key).then(() => sharesOf(object).reload());
  return button("Share", share, { style, icon: "share" });
}

/** @param {unknown} text */
function note(text) {
  return html`<p class="muted">${text}</p>`;
}

/**
 * @param {Bucket} bucket
 * @param {string} label
 */
function settings({ name }, label) {
  return html`<a href=${bucketLink(name)}>${label}</a>`;
}

/**
 * Returns a statement for each way in which the current version is public.
 * @param {StoredObject} object
 * @param {Bucket} bucket
 */
function publicAccess(object, bucket) {
  /** @type {unknown[]} */
  const statements = [];
  const isInherited = isPublishedAt(bucket, object.key);
  if ((object.public || isInherited) && !object.customer_key) {
    const place = bucket.public ? settings(bucket, "this bucket") : "its folder";
    const reason = [publishedLabel(), isInherited ? html`, like every file in ${place}.` : "."];
    if (isFriendsOnly()) {
      statements.push(note([reason, bucket.website ? " Its website shows it to anyone." : ""]));
    } else if (isTree(object)) {
      statements.push(note([reason, " Other clusters can find and import it."]));
    } else {
      statements.push(
        note([reason, " This link works without signing in."]),
        copyField("Public link", publicUrl(object)),
        linkReach(),
      );
    }
  } else if (object.public_cid) {
    statements.push(
      note(
        `${isFriendsOnly() ? "Your friends" : "Anyone"} can download the content by its CID, because another file or pin with the same content is published.`,
      ),
    );
  }
  if (object.public_read) {
    statements.push(
      note("Public over S3. Anyone can download it, because it has the public-read ACL."),
    );
  }
  if (object.public_policy) {
    statements.push(
      note(
        html`Public over S3, because ${settings(bucket, "the bucket's policy")} lets anyone download
        it.`,
      ),
    );
  }
  return statements;
}
