// Whether search looks inside a bucket's documents.

import { updateBucket } from "../../api/objects.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { button, card } from "../../ui/elements.js";
import { emptyNote } from "./editor.js";

/** @import { Bucket } from "../../api/types.js" */

const PUBLISHED_NOTE = "Other clusters can search the text of files that you publish.";

/**
 * @param {Bucket} bucket
 * @param {unknown} backlog
 * @param {() => unknown} reload
 */
export function contentsCard(bucket, backlog, reload) {
  const state = bucket.index_contents
    ? `On. Search finds files by the words in them. ${PUBLISHED_NOTE}`
    : "Off. Search finds these files only by their names and tags.";
  const toggle = () => contentsDialog(bucket).then(reload);
  return card(
    "Search inside documents",
    [emptyNote(state), backlog],
    bucket.access === "manage" ? button(toggleAction(bucket), toggle, { style: "small" }) : nothing,
  );
}

/** @param {Bucket} bucket */
function toggleAction({ index_contents }) {
  return index_contents ? "Turn off" : "Turn on";
}

/** @param {Bucket} bucket */
function contentsDialog(bucket) {
  const { name, index_contents } = bucket;
  return formDialog({
    title: "Search inside documents",
    action: toggleAction(bucket),
    body: () =>
      index_contents
        ? html`<p>
            Search will find the files in <b>${name}</b> only by their names and tags. The files do
            not change.
          </p>`
        : html`<p>
              Shoal will read the PDFs, office documents, e-mails and text files in <b>${name}</b>,
              including those that are already there. You can keep working meanwhile.
            </p>
            <p>
              People find only the files that they may open. ${PUBLISHED_NOTE} That includes files
              that are already published.
            </p>`,
    submit: () => updateBucket(name, { index_contents: !index_contents }),
  });
}
