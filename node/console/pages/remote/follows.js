// The state of followed folders, on the Friends page and above each copy and its original.

import { listFollows } from "../../api/follows.js";
import { displayPath } from "../../api/places.js";
import { currentSession } from "../../api/session.js";
import { baseName, bytes, count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { SecondaryResource } from "../../lib/resource.js";
import { pathLink, splitPath } from "../../lib/routes.js";
import { every } from "../../lib/view.js";
import { publishedLabel } from "../../ui/audience.js";
import { badge, button, loaded, userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { menuButton } from "../../ui/menu.js";
import { approveDialog, consentDialog, limitDialog, stopDialog } from "./dialogs.js";
import { originName } from "./location.js";

/** @import { Follow } from "../../api/types.js" */

export const STATUS_POLL_MS = 2000;

/** @type {Record<Follow["state"], [label: string, tone: import("../../ui/elements.js").Tone]>} */
const STATES = {
  checking: ["Checking", "neutral"],
  up_to_date: ["Up to date", "good"],
  behind: ["Copying", "info"],
  needs_consent: ["Waiting for you", "warn"],
  over_limit: ["Size limit reached", "warn"],
  origin_silent: ["Cannot check for changes", "warn"],
  failed: ["Not updating", "bad"],
};

/** @param {Follow} follow */
function isOwn({ user }) {
  return user === currentSession()?.user.name;
}

/**
 * @param {Follow} follow
 * @param {() => unknown} reload
 */
function row(follow, reload) {
  const { from, to, state, local_edits } = follow;
  const { bucket, prefix } = splitPath(to);
  /** @param {(follow: Follow) => Promise<unknown>} dialog */
  const open = (dialog) => () => dialog(follow).then(reload);
  const original = userText(`${baseName(from)} at ${originName(follow)}`);
  return html`<li class="entry">
    ${icon("refresh")}
    <div class="grow">
      <div class="tags">
        <a href=${pathLink(to)}>${userText(displayPath(bucket, prefix).slice(0, -1))}</a>
        ${badge(...STATES[state])}
        ${local_edits ? badge(`${count(local_edits, "file")} changed here`, "warn") : nothing}
        ${follow.publish ? badge(publishedLabel(), "info") : nothing}
      </div>
      <small>
        Follows <a href=${pathLink(from, follow.cluster_id)}>${original}</a>
        ${isOwn(follow) ? nothing : `for ${follow.user}`} · ${bytes(follow.used_bytes)} of
        ${bytes(follow.max_bytes)} used
      </small>
      <small class="sentence">${userText(follow.message)}</small>
      ${state === "needs_consent" ? button("Review changes", open(consentDialog)) : nothing}
      ${follow.unapproved ? button("Publish adopted files", open(approveDialog)) : nothing}
      ${state === "over_limit" ? button("Raise the limit", open(limitDialog)) : nothing}
    </div>
    ${menuButton(`Actions for ${baseName(to)}`, [
      { label: "Change size limit", icon: "gauge", run: open(limitDialog) },
      { label: "Stop following", icon: "close", danger: true, run: open(stopDialog) },
    ])}
  </li>`;
}

/**
 * @param {Follow[]} follows
 * @param {() => unknown} reload
 */
export function followList(follows, reload) {
  return html`<ul class="statuses">
    ${follows.map((follow) => row(follow, reload))}
  </ul>`;
}

/**
 * Watches the follows that copy from a remote folder, or into a local one.
 * @param {string} origin The id of the folder's cluster, or empty for this one.
 * @param {string} path `BUCKET/PREFIX`.
 * @param {AbortSignal} signal
 */
export function followsAt(origin, path, signal) {
  /** @param {Follow} follow */
  const covers = (follow) =>
    origin
      ? isOwn(follow) && follow.cluster_id === origin && path.startsWith(follow.from)
      : path.startsWith(follow.to);
  const follows = new SecondaryResource(signal, async (signal) =>
    (await listFollows(signal)).follows.filter(covers),
  );
  const exists = () => Boolean(follows.value?.length);
  every(STATUS_POLL_MS, signal, () => exists() && follows.poll());
  const view = () =>
    exists()
      ? html`<section class="card" aria-label="Following">
          ${loaded(follows, "the state of the copy", (rows) => followList(rows, follows.reload))}
        </section>`
      : nothing;
  return { exists, view };
}
