// The section of the share dialog for links, and the dialogs that show and remove one link.

import { linkOrigin, refreshAddresses } from "../../api/addresses.js";
import { createShare, listAllShares, revokeShare } from "../../api/shares.js";
import { bytes, date, visible } from "../../lib/format.js";
import { html, nothing, repeat } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { redraw } from "../../lib/view.js";
import { formDialog, infoDialog } from "../../ui/dialog.js";
import { button, iconButton, loaded, userText } from "../../ui/elements.js";
import { checkbox, copyField, field, select, submitted } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { linkReach } from "../../ui/reach.js";
import { ChangeQueue, isFolder, stateBadge, targetName } from "./common.js";

/** @import { Share } from "../../api/shares.js" */
/** @import { ShareTarget } from "./common.js" */

const DAY_MS = 86_400_000;
const DEFAULT_DAYS = 30;
const GIB = 2 ** 30;

/** @type {[days: number, label: string][]} */
const LIFETIMES = [
  [1, "In 1 day"],
  [7, "In 7 days"],
  [30, "In 30 days"],
  [365, "In 1 year"],
  [0, "Never"],
];

/** @type {[value: string, label: string][]} */
const PURPOSES = [
  ["download", "View and download its files"],
  ["upload", "Add files, without seeing any"],
];

/** @type {[value: string, label: string][]} */
const VERSIONS = [
  ["latest", "The latest version"],
  ["fixed", "Only the file as it is now"],
];

/**
 * Lists the links that reach a file or folder, newest first.
 * @param {ShareTarget} target
 * @param {AbortSignal} signal
 */
async function linksTo(target, signal) {
  const links = await listAllShares(target, signal);
  // Without a key, the peer lists every link in the bucket.
  return links.filter(({ key }) => target.key.startsWith(key)).reverse();
}

/**
 * @param {ShareTarget} target
 * @param {AbortSignal} signal
 * @param {boolean} isWholeHome Its links are listed, but it gets no new one.
 */
export function linksSection(target, signal, isWholeHome) {
  const links = new Resource(signal, (signal) => linksTo(target, signal));
  const changes = new ChangeQueue(links.reload);
  let hasOptions = false;
  let isEdited = false;
  let isDropBox = false;
  let hasPassword = false;
  /** The link whose address is shown. */
  let shownId = "";
  /** The link that this dialog made without options. Options that follow are usually meant for it. */
  let plainId = "";

  /** The user's newest link of the chosen kind. A link cannot be changed, only replaced. */
  const previousLink = () =>
    links.value?.find(
      ({ path, key, state, upload }) =>
        path && key === target.key && state === "active" && Boolean(upload) === isDropBox,
    );

  /** @param {boolean} isOpen */
  function showOptions(isOpen) {
    hasOptions = isOpen;
    isEdited = false;
    isDropBox = false;
    hasPassword = false;
    redraw();
  }

  /** @param {Event} event */
  function onInput({ target }) {
    if (target instanceof HTMLInputElement && target.name === "password") {
      hasPassword = Boolean(target.value);
    }
    isEdited = true;
    changes.failure = "";
    redraw();
  }

  /** Creates the link that the options describe. The dialog then stays open to show its address. */
  async function finish() {
    if (!isEdited) return true;
    /** @type {HTMLFormElement | null} */
    const form = document.querySelector("dialog[open] .link-form");
    form?.requestSubmit();
    await changes.settled;
    form?.scrollIntoView({ block: "nearest" });
    return false;
  }

  /** @param {Event} event */
  function choosePurpose(event) {
    isDropBox = /** @type {HTMLSelectElement} */ (event.target).value === "upload";
    redraw();
  }

  /** @param {Event} event */
  function create(event) {
    const value = submitted(event);
    if (changes.pending) return;
    const max_bytes = Math.round(Number(value("gib")) * GIB);
    const replaced = value("replace") ? previousLink() : undefined;
    changes.add(async () => {
      const link = await createShare({
        ...target,
        label: value("label"),
        expires_in_ms: Number(value("days") || DEFAULT_DAYS) * DAY_MS || undefined,
        password: value("password") || undefined,
        fixed: value("version") === "fixed" || undefined,
        upload: isDropBox ? { max_bytes, max_files: Number(value("files")) } : undefined,
      });
      await refreshAddresses();
      shownId = link.id;
      plainId = hasOptions ? "" : link.id;
      showOptions(false);
      if (replaced) await revokeShare(replaced.id);
    });
  }

  /** @param {Share} link */
  function row(link) {
    const name = targetName(link);
    const isShown = link.id === shownId;
    const show = () => {
      shownId = link.id;
      redraw();
    };
    return html`<li>
      <div class="entry">
        ${icon(link.upload ? "upload" : "link")}
        <div class="grow">
          ${userText(link.label || (link.upload ? "Link to receive files" : "Link to view"))}
          ${link.state === "active" ? nothing : stateBadge(link)}
          <small>${link.path ? "" : `Created by ${link.creator}.`} ${describe(link)}</small>
        </div>
        ${link.path && !isShown ? iconButton("copy", `Show link to ${name}`, show) : nothing}
        ${removeButton(link, links.reload)}
      </div>
      ${isShown ? address(link) : nothing}
    </li>`;
  }

  /** @param {Share[]} all */
  const list = (all) =>
    all.length
      ? html`<ul>
          ${repeat(all, ({ id }) => id, row)}
        </ul>`
      : html`<p class="muted">Anyone who has a link can use it, without an account.</p>`;

  const options = () => [
    isFolder(target)
      ? html`<div @change=${choosePurpose}>${select("Visitors can", "purpose", PURPOSES)}</div>`
      : select("Visitors see", "version", VERSIONS),
    isDropBox
      ? html`<div class="field-row even">
          ${field("Size limit in GiB", "gib", { type: "number", step: "any", value: 1 })}
          ${field("File limit", "files", { type: "number", value: 1000 })}
        </div>`
      : nothing,
    select("Expires", "days", LIFETIMES, DEFAULT_DAYS),
    passwordField(),
    field("Label", "label", { optional: true, hint: "Who it is for. Visitors do not see it." }),
    previousLink()
      ? checkbox(
          "Replace the previous link, which stops working",
          "replace",
          // A password protects nothing while an open link remains.
          previousLink()?.id === plainId || (hasPassword && !previousLink()?.password),
        )
      : nothing,
  ];

  const view = () =>
    html`<section class="share-section" aria-label="Links">
      <h3>Links</h3>
      ${loaded(links, "links", list)}
      ${isWholeHome ? html`<p class="muted">To create a link, choose a file or folder inside this one.</p>` : nothing}
      <form ?hidden=${isWholeHome} class="stack link-form" @submit=${create} @input=${onInput}>
        ${hasOptions ? options() : nothing} ${changes.view()}
        <div class="actions">
          <button aria-disabled=${changes.pending > 0}>${icon("link")}Create link</button>
          <button type="button" class="share-options" @click=${() => showOptions(!hasOptions)}>
            ${hasOptions ? "Discard options" : "Link options"}
          </button>
        </div>
      </form>
    </section>`;
  return { view, changes, hasDraft: () => isEdited, finish };
}

function passwordField() {
  return html`<div class="field">
    <label for="field-password">Password</label>
    <input
      id="field-password"
      name="password"
      type="password"
      autocomplete="new-password"
      aria-describedby="field-password-hint"
    />
    <small id="field-password-hint">Optional. Send it separately from the link.</small>
  </div>`;
}

/** @param {Share} link */
function describe(link) {
  const { password, expires, upload, state, fixed, created } = link;
  if (expires && state === "expired") return `It expired on ${date(expires)}.`;
  if (state === "ended") return "It no longer works, because what it led to is gone.";
  if (upload && state === "blocked") {
    return "It takes no files while its folder is published, or public access is blocked.";
  }
  const effect = upload ? `add up to ${bytes(upload.max_bytes)} to` : "view";
  const version = fixed
    ? `It shows the file as it was on ${date(created)}, and ends if that version is removed.`
    : "";
  return html`Anyone with this link ${password ? "and its password" : ""} can ${effect}
    <b>${userText(targetName(link))}</b>${expires ? ` until ${date(expires)}` : ""}. ${version}`;
}

/** @param {Share} link One of the user's own links. */
function address({ path }) {
  return [copyField("Link", linkOrigin() + path), linkReach()];
}

/** @param {Share} link One of the user's own links. */
export function showLink(link) {
  return infoDialog("Share link", [html`<p>${describe(link)}</p>`, address(link)]);
}

/**
 * @param {Share} link
 * @param {() => unknown} reload
 */
export function removeButton(link, reload) {
  const name = visible(`Remove link to ${targetName(link)}`);
  return button("Remove link", () => removeDialog(link).then(reload), { style: "small", name });
}

/** @param {Share} share */
function removeDialog(share) {
  return formDialog({
    title: "Remove link",
    action: "Remove",
    danger: true,
    body: () =>
      html`<p>
        Remove this link to <b>${userText(targetName(share))}</b>? It stops working at once. No
        files are deleted.
      </p>`,
    submit: () => revokeShare(share.id),
  });
}
