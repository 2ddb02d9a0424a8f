// The dialog that stores a copy of another cluster's file.

import { getBucket, importHit, isPublishedAt, isTree, listBuckets } from "../../api/objects.js";
import { displayPath, homeBucket } from "../../api/places.js";
import { canWrite, isTechnical } from "../../api/session.js";
import { bytes } from "../../lib/format.js";
import { html } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { confirmStep, formDialog } from "../../ui/dialog.js";
import { field } from "../../ui/forms.js";
import { toast } from "../../ui/toast.js";
import { confirmTarget } from "../files/dialogs.js";

/** @import { Hit, StoredObject } from "../../api/types.js" */

/** @param {Hit | StoredObject} file */
export async function importDialog(file) {
  const closed = new AbortController();
  const suggestions = new Resource(closed.signal, async (signal) => {
    const { buckets } = await listBuckets(undefined, signal);
    return buckets.filter(canWrite).map(({ name }) => name);
  });
  const home = isTechnical() ? "" : homeBucket();
  const destination = () =>
    home
      ? html`<p>Store a copy (${bytes(file.size)}) in My files.</p>`
      : html`<p>
            Store a copy (${bytes(file.size)}) in this cluster. It is private unless the bucket or
            folder is published.
          </p>
          ${field("Bucket", "bucket", { list: "buckets", hint: "An existing bucket that you can write to." })}
          <datalist id="buckets">
            ${suggestions.value?.map((name) => html`<option>${name}</option>`)}
          </datalist>`;
  await formDialog({
    title: isTree(file) ? "Import directory" : "Import file",
    action: "Import",
    body: () => [destination(), field("Path", "key", { value: file.key })],
    async submit(value, signal) {
      const to = { bucket: home || value("bucket").trim(), key: value("key") };
      if (isPublishedAt(await getBucket(to.bucket, signal), to.key)) {
        const warning = "The destination folder is published, so others can download your copy.";
        await confirmStep("Publish the copy", "Import and publish", warning);
      }
      await importHit(file, to, await confirmTarget(to, signal), signal);
      toast(`Imported as ${displayPath(to.bucket, to.key)}`);
    },
  });
  closed.abort();
}
