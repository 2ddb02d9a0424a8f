// What the views of shares with people and of links have in common.

import { placeName } from "../../api/places.js";
import { asSentence, baseName, errorText } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { withQuery } from "../../lib/routes.js";
import { redraw } from "../../lib/view.js";
import { badge, notice, pageHeader } from "../../ui/elements.js";

/** @typedef {{ bucket: string, key: string }} ShareTarget A folder's key is empty or ends in a slash. */

/** @type {Record<string, [label: string, tone: import("../../ui/elements.js").Tone]>} */
const STATES = {
  active: ["Active", "good"],
  expired: ["Expired", "neutral"],
  denied: ["Creator has no access", "bad"],
  blocked: ["Public access blocked", "bad"],
  missing: ["Moved or deleted", "warn"],
  ended: ["Ended", "warn"],
  full: ["Full", "warn"],
};

/** @param {{ state: string }} share */
export function stateBadge({ state }) {
  const [label, tone] = STATES[state] ?? ["Unavailable", "warn"];
  return badge(label, tone);
}

/** @param {ShareTarget} target */
export function isFolder({ key }) {
  return !key || key.endsWith("/");
}

/** @param {ShareTarget} target */
export function targetName({ bucket, key }) {
  return key ? baseName(key) : placeName(bucket);
}

/**
 * Returns the address of "Shared by me".
 * @param {Partial<ShareTarget>} filter
 */
export function givenLink({ bucket, key }) {
  return withQuery("#/shared", { by: "me", bucket, key });
}

/**
 * @param {string} current The label of the open tab.
 * @param {unknown} [actions]
 */
export function sharedHeader(current, actions) {
  const tabs = {
    "Shared with me": "#/shared",
    "Shared by me": givenLink({}),
    Friends: "#/friends",
  };
  const links = Object.entries(tabs).map(
    ([label, href]) =>
      html`<a href=${href} aria-current=${label === current ? "page" : nothing}>${label}</a>`,
  );
  return html`${pageHeader("Shared", "", actions)}
    <nav class="share-tabs" aria-label="Shares">${links}</nav>`;
}

/** Applies the changes of one section of the share dialog in order, and keeps the last error. */
export class ChangeQueue {
  pending = 0;
  failure = "";
  /** Resolves when the changes so far have ended. */
  settled = Promise.resolve();
  #reload;

  /** @param {() => Promise<void>} reload */
  constructor(reload) {
    this.#reload = reload;
  }

  /** @param {() => Promise<unknown>} change */
  add(change) {
    this.pending++;
    this.failure = "";
    redraw();
    this.settled = this.settled.then(async () => {
      await change().catch((error) => (this.failure = asSentence(errorText(error))));
      // A change whose response was lost may have been applied.
      await this.#reload();
      this.pending--;
      redraw();
    });
  }

  view() {
    return this.failure ? notice("bad", this.failure) : nothing;
  }
}
