// The dialog that shares a file or folder with people or by link, and shows who has access.

import { folderEvents } from "../../api/objects.js";
import { html } from "../../lib/lit.js";
import { liveDialog } from "../../ui/dialog.js";
import { userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { toastError } from "../../ui/toast.js";
import { isFolder, targetName } from "./common.js";
import { linksSection } from "./links.js";
import { peopleSection } from "./people.js";
import { publishSection } from "./publish.js";

/**
 * Resolves when the dialog has closed and its changes have ended.
 * @param {string} bucket
 * @param {string} key A file's key, or a folder's prefix, which is empty or ends in a slash.
 * @param {boolean} isWholeHome
 */
export async function shareDialog(bucket, key, isWholeHome = false) {
  const target = { bucket, key };
  const kind = isFolder(target) ? "folder" : "file";
  const closed = new AbortController();
  const sections = [
    peopleSection(target, closed.signal),
    linksSection(target, closed.signal, isWholeHome),
  ];
  const publishing = isFolder(target) ? publishSection(target, closed.signal) : undefined;
  await liveDialog(
    `Share ${kind}`,
    () => html`
      <p class="entry share-target">${icon(kind)}<b>${userText(targetName(target))}</b></p>
      ${sections.map(({ view }) => view())} ${publishing?.()}
    `,
    sections,
  );
  closed.abort();
  for (const { changes } of sections.filter(({ changes }) => changes.pending)) {
    await changes.settled;
    if (changes.failure) toastError("Sharing failed", changes.failure);
  }
  folderEvents.dispatchEvent(new Event("change"));
}
