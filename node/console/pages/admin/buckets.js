// Bucket administration: owners, access, storage classes, quotas and version retention.

import { deleteBucket, listBuckets, updateBucket } from "../../api/objects.js";
import { isAdmin } from "../../api/session.js";
import { bytes, exactBytes, number, parseSize } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { modeOf, versionsKept } from "../../lib/modes.js";
import { PagedResource } from "../../lib/resource.js";
import { bucketLink, folderLink, grantsLink } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import { iconButton, loaded, pageHeader, usageBar } from "../../ui/elements.js";
import { checkbox, field, sizeField } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { pager, table } from "../../ui/table.js";
import { bucketBadges, isBucketPublic, ruleBadges } from "../files/badges.js";
import { Batch, VERBS } from "../files/batch.js";
import { newBucketButton, noBuckets } from "../files/buckets.js";
import { purge } from "../trash/dialogs.js";
import { canChangePublication, publishAction, publishDialog } from "./bucket.js";
import { classCell, classChange, classField, followConversions } from "./class.js";

/** @import { Bucket, BucketSettings } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function bucketsPage(_params, signal) {
  const pages = new PagedResource(signal, listBuckets);
  followConversions(pages, signal, ({ buckets }) => buckets);

  /** @param {Bucket} bucket */
  function controls(bucket) {
    if (bucket.access !== "manage") return nothing;
    const publish = () => publishDialog(bucket).then(pages.reload);
    return [
      iconButton("user", `Access to ${bucket.name}`, () =>
        location.assign(grantsLink({ bucket: bucket.name })),
      ),
      canChangePublication(bucket)
        ? iconButton("globe", `${publishAction(bucket)} ${bucket.name}`, publish)
        : nothing,
      iconButton("edit", `Edit ${bucket.name}`, () => settingsDialog(bucket).then(pages.reload)),
      iconButton("trash", `Delete ${bucket.name}`, () => deleteDialog(bucket).then(pages.reload)),
    ];
  }

  /** @type {import("../../ui/table.js").Column<Bucket>[]} */
  const columns = [
    {
      title: "Name",
      kind: "name",
      cell: ({ name }) =>
        html`<div class="entry">${icon("bucket")}<a href=${folderLink(name)}>${name}</a></div>`,
    },
    {
      title: "Visibility",
      cell: (bucket) =>
        isBucketPublic(bucket) || bucket.public_access
          ? html`<div class="tags">${bucketBadges(bucket)}</div>`
          : bucket.private
            ? `Private${bucket.public_folders?.length ? ", except its published folders" : ""}`
            : "Unrestricted users",
    },
    {
      title: "Mode",
      cell: (bucket) =>
        html`<div class="tags">
          <a href=${bucketLink(bucket.name)}>${modeOf(bucket).label}</a>${ruleBadges(bucket)}
        </div>`,
    },
    { title: "Class", cell: classCell },
    { title: "Owner", cell: (bucket) => bucket.owner },
    {
      title: "Size",
      kind: "number",
      cell: (bucket) =>
        usage(bucket.counted_bytes ?? bucket.bytes, bucket.quota_bytes, bytes, exactBytes),
    },
    {
      title: "Items",
      kind: "number",
      cell: (bucket) => usage(bucket.objects, bucket.quota_objects, number),
    },
    { title: "Versions kept", kind: "number", cell: versionsKept },
    { title: "Actions", kind: "controls", cell: controls },
  ];

  return () => html`
    ${pageHeader("Buckets", "Sizes include older versions and the trash. A private bucket can hold files that are public individually.", newBucketButton(pages.reload))}
    <div class="card bucket-list">
      ${loaded(pages, "buckets", ({ buckets }) => (buckets.length ? table(buckets, ({ name }) => name, columns) : noBuckets()))}
      ${pager(pages)}
    </div>
  `;
}

/**
 * @param {number} used
 * @param {number | null} quota
 * @param {(value: number) => string} format
 */
function usage(used, quota, format, formatQuota = format) {
  if (quota === null) return format(used);
  return [`${format(used)} of ${formatQuota(quota)}`, usageBar("Quota used", used, quota)];
}

/** @param {Bucket} bucket */
function adminFields({ owner, quota_bytes, quota_objects }) {
  const limit = { optional: true, placeholder: "Unlimited" };
  return html`
    ${field("Owner", "owner", { value: owner })} ${sizeField("Size quota", quota_bytes, limit)}
    ${field("File quota", "objects", { ...limit, type: "number", value: quota_objects })}
  `;
}

/**
 * The API reads 0 as "no limit", which is not what a user who types 0 expects.
 * @param {string} text
 * @param {(text: string) => number | null} parse
 */
function parseLimit(text, parse = Number) {
  if (!text.trim()) return 0;
  const limit = parse(text);
  if (!limit) {
    throw new Error("A limit must be greater than zero. Leave it empty for no limit.");
  }
  return limit;
}

/** @param {Bucket} bucket */
function settingsDialog(bucket) {
  const isUnversioned = bucket.versioning === "unversioned";
  const storageClass = classField(bucket);
  return formDialog({
    title: `Edit ${bucket.name}`,
    action: "Save",
    body: () => [
      isAdmin() ? adminFields(bucket) : nothing,
      isUnversioned
        ? html`<p class="muted">
            This bucket is unversioned, so it keeps only the current version of each file.
          </p>`
        : field("Versions to keep", "versions", {
            type: "number",
            optional: true,
            placeholder: "All",
            value: bucket.keep_versions,
            hint: "When a file is next written, its versions beyond this number are deleted permanently.",
          }),
      storageClass(),
      bucket.home ? nothing : checkbox("Let unrestricted users read it", "open", !bucket.private),
    ],
    submit(value) {
      /** @type {BucketSettings} */
      const settings = isUnversioned ? {} : { keep_versions: parseLimit(value("versions")) };
      const isPrivate = !value("open");
      if (isPrivate !== Boolean(bucket.private)) settings.private = isPrivate;
      if (isAdmin()) {
        settings.owner = value("owner").trim();
        settings.quota_bytes = parseLimit(value("size"), parseSize);
        settings.quota_objects = parseLimit(value("objects"));
      }
      return updateBucket(bucket.name, { ...settings, ...classChange(bucket, value("class")) });
    },
  });
}

/** @param {Bucket} bucket */
function deleteDialog(bucket) {
  const { name } = bucket;
  const hasOnlyTrash = !bucket.objects && bucket.versions > 0;
  const batch = new Batch(VERBS.purge, [{ bucket: name, prefix: "" }]);
  return formDialog({
    title: "Delete bucket",
    action: "Delete",
    danger: true,
    continuesWhenClosed: batch.continuesWhenClosed,
    body: () => [
      html`<p>Delete <b>${name}</b>? It must be empty. ${modeOf(bucket).emptiness}</p>`,
      hasOnlyTrash
        ? checkbox("Delete the files in its trash permanently", "purge", false)
        : nothing,
      batch.view(),
    ],
    async submit(value, signal) {
      if (value("purge")) await batch.run(signal, purge);
      await deleteBucket(name);
    },
  });
}
