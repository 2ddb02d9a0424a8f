// The section of the share dialog for users and groups.

import { giveAccess, listGiven, revokeAccess, suggestPeople } from "../../api/people.js";
import { currentSession } from "../../api/session.js";
import { personName } from "../../lib/format.js";
import { html, live, nothing, repeat } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { debounce, redraw, withInput } from "../../lib/view.js";
import { iconButton, loaded, userText } from "../../ui/elements.js";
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
 * An exact name wins, and a user wins over a group of the same name. Another letter case matches if
 * it is unique. A display name never matches, because anyone can choose any.
 * @param {string} text
 * @returns {Promise<Recipient | undefined>} Undefined if the peer suggests no such name.
 */
async function findRecipient(text) {
  const name = text.replace(GROUP_SUFFIX, "").replace(/^@/, "");
  const { users, groups } = await suggestPeople(name);
  const known = [
    ...(name === text ? users : []).map((user) => ({ user, group: null })),
    ...groups.map((group) => ({ user: null, group })),
  ];
  const alike = known.filter((it) => (it.user ?? it.group).toLowerCase() === name.toLowerCase());
  const exact = alike.find((it) => (it.user ?? it.group) === name);
  if (exact || alike.length < 2) return exact ?? alike[0];
  throw new Error(`Several names match “${text}”. Choose one from the list.`);
}

/**
 * @param {import("./common.js").ShareTarget} target
 * @param {string} text
 * @param {string} access
 */
async function shareWith(target, text, access) {
  const recipient = await findRecipient(text);
  if (!recipient) {
    const isOwn = text.toLowerCase() === currentSession()?.user.name.toLowerCase();
    const reason = isOwn ? "That is your own name" : `No person or group is called “${text}”`;
    throw new Error(`${reason}. Choose from the list, type a full user name, or clear the field.`);
  }
  await giveAccess({ ...target, ...recipient, access });
}

/**
 * @param {import("./common.js").ShareTarget} target
 * @param {AbortSignal} signal
 */
export function peopleSection(target, signal) {
  let typed = "";
  /** @type {Set<string>} The suggestions that are switched on. */
  const picked = new Set();
  let access = "read";
  const hasDraft = () => picked.size > 0 || Boolean(typed.trim());
  const shares = new Resource(signal, async (signal) =>
    target.key ? listGiven(target, signal) : [],
  );
  const suggestions = new Resource(signal, async (signal) => {
    const prefix = typed.trim().replace(/^@/, "").split(" ")[0] ?? "";
    const found = await suggestPeople(prefix, signal);
    // Groups come first, because a few users already fill the visible part of the list.
    const names = [...found.groups.map((group) => group + GROUP_SUFFIX), ...found.users];
    const choices = names.map((name) => ({ name, label: personName(name, found) }));
    return { choices, prefix, more: found.more };
  });
  const suggest = debounce(SUGGESTION_DELAY_MS, signal, suggestions.reload);
  const changes = new ChangeQueue(shares.reload);

  const onInput = withInput(({ value }) => {
    typed = value;
    changes.failure = "";
    suggest();
  });

  function add() {
    const [names, text, level] = [[...picked], typed, access];
    changes.add(async () => {
      for (const name of names) {
        await shareWith(target, name, level);
        picked.delete(name);
      }
      if (text.trim()) await shareWith(target, text.trim(), level);
      if (typed === text) typed = "";
      suggest();
    });
  }

  /** @param {Event} event */
  function onSubmit(event) {
    event.preventDefault();
    if (hasDraft()) add();
  }

  /** Shares with the picked and typed names. Returns whether the dialog may close. */
  async function finish() {
    // The user may have pressed Share just before.
    if (hasDraft()) await changes.settled;
    if (!hasDraft()) return true;
    add();
    await changes.settled;
    // Sharing empties the field. `changes.failure` is no guide, because typing a correction clears it.
    if (!hasDraft()) return true;
    // On a phone, the reason may be out of sight.
    document.querySelector("dialog[open] .share-add")?.scrollIntoView({ block: "center" });
    return false;
  }

  /** @param {{ name: string, label: string }} choice */
  function choiceButton({ name, label }) {
    function choose() {
      if (!picked.delete(name)) picked.add(name);
      // The text only served to find this name. The list stays, so a second click hits the same one.
      typed = "";
      changes.failure = "";
      redraw();
    }
    return html`<button type="button" aria-pressed=${picked.has(name)} @click=${choose}>
      ${icon(name.endsWith(GROUP_SUFFIX) ? "group" : "user")}${userText(label)}
    </button>`;
  }

  function choiceList() {
    const { value, error } = suggestions;
    if (!value && !error) return nothing;
    const given = shares.value?.filter(({ key }) => key === target.key) ?? [];
    const names = new Set(given.map(({ user, group }) => user ?? group + GROUP_SUFFIX));
    const choices = value?.choices.filter(({ name }) => !names.has(name)) ?? [];
    // A picked name stays in sight while the user looks for another.
    const unlisted = [...picked].filter((name) => !choices.some((it) => it.name === name));
    choices.unshift(...unlisted.map((name) => ({ name, label: name })));
    let hint = value?.more || (value?.prefix && !typed) ? "Type to find more." : "";
    if (!choices.length) hint = "To add someone, type their full user name, or a group's name.";
    if (error) hint = "Cannot load the list. Type a full user name.";
    return [choices.map(choiceButton), hint && html`<small>${hint}</small>`];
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
    html`<form class="share-add" @submit=${onSubmit}>
      <input
        aria-label="Person or group"
        placeholder="Person or group"
        ?required=${!picked.size}
        autocomplete="off"
        autocapitalize="off"
        spellcheck="false"
        .value=${live(typed)}
        @input=${onInput}
      />
      <div class="share-choices" role="group" aria-label="Suggestions">${choiceList()}</div>
      <select aria-label="Access" @change=${withInput(({ value }) => (access = value))}>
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
  return { view, changes, hasDraft, finish };
}
