// The files whose text could not be read, each with the reason and a way to try again.

import { listUnreadable, retryUnreadable } from "../../api/contents.js";
import { displayPath, loadShares, placeName } from "../../api/places.js";
import { isMissingIndex } from "../../api/search.js";
import { isAdmin } from "../../api/session.js";
import { asSentence, count, visible } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { PagedResource, Resource } from "../../lib/resource.js";
import { objectLink, saveQuery } from "../../lib/routes.js";
import { every, redraw } from "../../lib/view.js";
import { button, emptyState, loaded, pageHeader, userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { pager } from "../../ui/table.js";
import { toast, toastError } from "../../ui/toast.js";
import { BACKLOG_POLL_MS } from "./backlog.js";
import { homesChoice, searchElsewhere } from "./scope.js";

/** @import { UnreadableFile, UnreadableFiles, UnreadableScope } from "../../api/types.js" */

/** @type {import("../../lib/routes.js").Page} */
export function unreadablePage(params, signal) {
  const scope = { bucket: params.get("bucket") ?? "", homes: params.get("homes") ?? "" };
  const pages = new PagedResource(signal, (after, signal) => listUnreadable(scope, after, signal));
  // Files in a newly received share are shown under its name.
  new Resource(signal, loadShares);
  let isRetrying = false;
  let hasRetried = false;
  every(BACKLOG_POLL_MS, signal, () => {
    if (hasRetried || pages.value?.building) pages.poll();
  });

  /** @param {UnreadableScope} files */
  async function retry(files) {
    isRetrying = true;
    redraw();
    try {
      const retried = await retryUnreadable(files);
      toast(`Reading ${count(retried, "file")} again. A file that fails returns to this list.`);
      hasRetried = true;
    } catch (error) {
      toastError("Cannot try again", error);
    }
    isRetrying = false;
    await pages.reload();
  }

  /** @param {string} homes */
  function setHomes(homes) {
    scope.homes = homes;
    saveQuery(scope);
    return pages.first();
  }

  /** @param {UnreadableFile} file */
  function fileView({ bucket, key, message, can_retry }) {
    const path = displayPath(bucket, key);
    const action = button("Try again", () => retry({ ...scope, bucket, key }), {
      style: "small",
      name: `Try again: ${visible(path)}`,
      disabled: isRetrying,
    });
    return html`<li>
      ${icon("file")}
      <div class="grow">
        <strong><a href=${objectLink({ bucket, key })}>${userText(path)}</a></strong>
        <small>${userText(asSentence(`${message}.`))}</small>
      </div>
      <div class="actions">${can_retry ? action : nothing}</div>
    </li>`;
  }

  /** @param {UnreadableFiles} page */
  const listView = ({ files, building }) => [
    files.length
      ? html`<ul class="hits">
          ${files.map(fileView)}
        </ul>`
      : emptyState(
          "check",
          pages.page > 1 ? "No more unreadable files" : "No unreadable files",
          "Files that have no text, such as videos and most photos, are not listed.",
        ),
    building ? html`<p class="coverage muted">Shoal is still looking for more.</p>` : nothing,
  ];

  return () => {
    const where = scope.bucket ? html` in ${userText(placeName(scope.bucket))}` : nothing;
    const canRetry = pages.value?.next || pages.value?.files?.some((file) => file.can_retry);
    return html`
      ${pageHeader(
        "Unreadable files",
        html`Search finds these files${where} only by name. You can still download them.`,
        canRetry ? button("Try all again", () => retry(scope), { disabled: isRetrying }) : nothing,
      )}
      ${isAdmin() && !scope.bucket ? homesChoice(scope.homes, setHomes) : nothing}
      <section class="card" aria-label="Unreadable files">
        ${isMissingIndex(pages.error) ? searchElsewhere() : loaded(pages, "the files", listView)}
        ${pager(pages)}
      </section>
    `;
  };
}
