// The section of the share dialog for users and groups.

import { giveAccess, listGiven, revokeAccess, suggestPeople } from "../../api/people.js";
import { personName } from "../../lib/format.js";
import { html, live, nothing, repeat } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { debounce, withInput } from "../../lib/view.js";
import { iconButton, loaded, userText } from "../../ui/elements.js";
import { submitted } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { ChangeQueue, givenLink, stateBadge, targetName } from "./common.js";

/** @import { GivenShare, Recipient } from "../../api/people.js" */

export const ACCESS_LABELS = { read: "Can view", write: "Can edit" };

/** Tells a group from a user of the same name. */
const GROUP_SUFFIX = " (group)";
const SUGGESTION_DELAY_MS = 150;

/** @param {GivenShare} share */
export function recipientName({ userName, group }) {
  return userName ?? `${group}${GROUP_SUFFIX}`;
}

/**
 * A bare name means a group only if no user has it.
 * @param {string} text
 * @returns {Promise<Recipient>}
 */
async function findRecipient(text) {
  const name = text.replace(GROUP_SUFFIX, "").replace(/^@/, "");
  if (name === text) {
    const { users, groups } = await suggestPeople(name);
    if (users.includes(name) || !groups.includes(name)) return { user: name, group: null };
  }
  return { user: null, group: name };
}

/**
 * @param {import("./common.js").ShareTarget} target
 * @param {AbortSignal} signal
 */
export function peopleSection(target, signal) {
  let typed = "";
  const shares = new Resource(signal, async (signal) =>
    target.key ? listGiven(target, signal) : [],
  );
  // If the suggestions fail to load, the user can still type a name.
  const suggestions = new Resource(signal, async (signal) => {
    const found = await suggestPeople(typed.trim().split(" ")[0] ?? "", signal);
    const names = [...found.users, ...found.groups.map((group) => group + GROUP_SUFFIX)];
    return names.map((name) => ({ name, label: personName(name, found) }));
  });
  const suggest = debounce(SUGGESTION_DELAY_MS, signal, suggestions.reload);
  const changes = new ChangeQueue(shares.reload);

  const onInput = withInput(({ value }) => {
    typed = value;
    suggest();
  });

  /** @param {Event} event */
  function add(event) {
    const access = submitted(event)("access");
    const text = typed;
    changes.add(async () => {
      await giveAccess({ ...target, ...(await findRecipient(text.trim())), access });
      if (typed === text) typed = "";
      suggest();
    });
  }

  /** @param {GivenShare} share */
  function controls(share) {
    const name = recipientName(share);
    const setAccess = withInput(({ value }) => {
      share.access = value === "write" ? "write" : "read";
      changes.add(() => giveAccess({ ...share, access: value }));
    });
    return html`<select aria-label="Access of ${name}" @change=${setAccess}>
        ${Object.entries(ACCESS_LABELS).map(
          ([value, label]) =>
            html`<option value=${value} .selected=${live(value === share.access)}>
              ${label}
            </option>`,
        )}
      </select>
      ${iconButton("close", `Remove ${name}`, () => changes.add(() => revokeAccess(share.id)))}`;
  }

  /** @param {GivenShare} share */
  function row(share) {
    const isInherited = share.key !== target.key;
    const origin = html`<small>
      ${ACCESS_LABELS[share.access]} everything in ${userText(targetName(share))}
    </small>`;
    return html`<li class="entry">
      ${icon(share.group ? "group" : "user")}
      <div class="grow">
        ${userText(recipientName(share))} ${share.state === "active" ? nothing : stateBadge(share)}
        ${isInherited ? origin : nothing}
        ${share.no_trash ? html`<small role="alert">What they delete or overwrite here cannot be restored.</small>` : nothing}
      </div>
      ${isInherited ? nothing : controls(share)}
    </li>`;
  }

  /** @param {GivenShare[]} given */
  const list = (given) =>
    given.length
      ? html`<ul>
          ${repeat(given, ({ id }) => id, row)}
        </ul>`
      : html`<p class="muted">People you add find it under Shared.</p>`;

  const form = () =>
    html`<form class="share-add" @submit=${add}>
      <input
        aria-label="Person or group"
        placeholder="Person or group"
        list="share-suggestions"
        required
        autocomplete="off"
        autocapitalize="off"
        spellcheck="false"
        .value=${live(typed)}
        @input=${onInput}
      />
      <datalist id="share-suggestions">
        ${suggestions.value?.map(({ name, label }) => html`<option value=${name} label=${label}></option>`)}
      </datalist>
      <select name="access" aria-label="Access">
        <option value="read">${ACCESS_LABELS.read}</option>
        <option value="write">${ACCESS_LABELS.write}</option>
      </select>
      <button class="primary">Share</button>
    </form>`;

  const view = () =>
    html`<section class="share-section" aria-label="People">
      <h3>People</h3>
      ${
        target.key
          ? [form(), changes.view(), loaded(shares, "who has access", list)]
          : html`<p class="muted">
              To share with people, choose a file or folder inside this one.
              <a href=${givenLink(target)}>See what is shared</a>
            </p>`
      }
    </section>`;
  return { view, changes };
}
