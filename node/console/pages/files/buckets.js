// The buckets that a user can browse. Without a home, this is the start page.

import { createBucket, listBuckets } from "../../api/objects.js";
import { homeBucket, placeName } from "../../api/places.js";
import { canWrite, isAdmin } from "../../api/session.js";
import { DAY_MS } from "../../api/trash.js";
import { bytes, count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { roundedDown } from "../../lib/modes.js";
import { PagedResource } from "../../lib/resource.js";
import { folderLink } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, emptyState, loaded, pageHeader } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { pager } from "../../ui/table.js";
import { classField, loadClasses } from "../admin/class.js";
import { bucketBadges } from "./badges.js";
import { checklist } from "./checklist.js";
import { newFolderButton, newHomeDialog, openHomeIfClusterIsNew } from "./new-home.js";

/** The period that the cluster gives a new bucket. */
const TRASH_PERIOD_MS = 30 * DAY_MS;

/** @type {import("../../lib/routes.js").Page} */
export function filesPage(_params, signal) {
  const pages = new PagedResource(signal, async (after, signal) => {
    const page = await listBuckets(after, signal);
    // After a failure, the page still offers "Set up My files", which reports its errors.
    if (!after && !page.buckets.length) await openHomeIfClusterIsNew(signal).catch(() => {});
    return page;
  });
  const setup = isAdmin() && !homeBucket() ? checklist(signal) : undefined;
  const create = newFolderButton();
  const header = () =>
    homeBucket()
      ? pageHeader(
          "All folders",
          "Your own files, and the other folders that you can open.",
          create,
        )
      : pageHeader("Files", "Choose a folder to browse or upload files.", [
          button("Recent", () => location.assign("#/recent")),
          button("Set up My files", newHomeDialog),
          create,
        ]);
  return () => html`
    ${header()} ${setup?.()}
    ${loaded(pages, "the folders", ({ buckets }) => (buckets.length ? html`<div class="tiles">${buckets.map(tile)}</div>` : html`<div class="card">${noFolders()}</div>`))}
    ${pager(pages)}
  `;
}

/** @param {import("../../api/types.js").Bucket} bucket */
function tile(bucket) {
  // A user whom a policy confines to a folder is told that the bucket is empty.
  const mayBeHidden = bucket.access !== "manage" && !bucket.objects;
  return html`<a class="card bucket" href=${folderLink(bucket.name)}>
    ${icon("folder")}
    <div class="grow">
      <strong>${placeName(bucket.name)}</strong>
      ${mayBeHidden ? nothing : html`<small>${count(bucket.objects, "item")} · ${bytes(bucket.bytes)}</small>`}
      <small>Owned by ${bucket.owner}</small>
      <div class="tags">
        ${bucketBadges(bucket)} ${canWrite(bucket) ? nothing : badge("Read-only")}
      </div>
    </div>
  </a>`;
}

export function noFolders() {
  return emptyState("folder", "No folders yet", "To store files, choose New folder under Files.");
}

export function noBuckets() {
  return emptyState(
    "bucket",
    "No buckets",
    `Applications store their files in buckets. Create one${isAdmin() ? "" : ", or ask a bucket's owner for access"}.`,
  );
}

const NEW_BUCKET_TERMS = html`<p>
  Deleted files are kept for ${roundedDown(TRASH_PERIOD_MS)}. Only you and the administrators can
  open this bucket, until you give others access.
</p>`;

/** @param {(name: string) => void} onCreated */
export function newBucketButton(onCreated) {
  function open() {
    const classes = loadClasses();
    const storageClass = classField(undefined, classes);
    return formDialog({
      title: "New bucket",
      action: "Create",
      isLoading: () => classes.loading,
      body: () => [
        field("Name", "name", { hint: "3 to 63 lower-case letters, digits, dots and hyphens." }),
        storageClass(),
        NEW_BUCKET_TERMS,
      ],
      async submit(value) {
        const name = value("name").trim();
        await createBucket(name, { index_contents: true, class: value("class") });
        onCreated(name);
      },
    });
  }
  return button("New bucket", open, { icon: "plus", style: "primary" });
}
