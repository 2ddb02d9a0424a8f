// Small building blocks shared by all pages.

import { ApiError } from "../api/client.js";
import { isTechnical } from "../api/session.js";
import { errorText, visible } from "../lib/format.js";
import { html, nothing } from "../lib/lit.js";
import { icon } from "./icons.js";

/** @import { IconName } from "./icons.js" */
/** @typedef {"neutral" | "info" | "good" | "warn" | "bad"} Tone */

/**
 * Shows text from a user or another cluster without letting it reorder the text around it.
 * @param {string} text
 */
export function userText(text) {
  return html`<bdi>${visible(text)}</bdi>`;
}

/**
 * Shows a message of the daemon, which puts commands between backticks.
 * @param {string} text
 */
export function daemonText(text) {
  return visible(text)
    .split("`")
    .map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));
}

/**
 * @param {string} label
 * @param {() => unknown} onClick
 * @param {{ icon?: IconName, style?: "primary" | "danger" | "small", disabled?: boolean,
 *   name?: string }} options `name` is a fuller label for screen readers.
 */
export function button(label, onClick, options = {}) {
  return html`<button
    type="button"
    class=${options.style ?? nothing}
    aria-label=${options.name ?? nothing}
    ?disabled=${options.disabled}
    @click=${() => onClick()}
  >
    ${options.icon && icon(options.icon)}${label}
  </button>`;
}

/**
 * @param {IconName} name
 * @param {string} label
 * @param {() => unknown} onClick
 */
export function iconButton(name, label, onClick) {
  const text = visible(label);
  return html`<button
    type="button"
    class="quiet"
    aria-label=${text}
    title=${text}
    @click=${() => onClick()}
  >
    ${icon(name)}
  </button>`;
}

/**
 * @param {unknown} content
 * @param {Tone} tone
 */
export function badge(content, tone = "neutral") {
  return html`<span class="badge ${tone}">${content}</span>`;
}

/**
 * @param {Tone} tone
 * @param {unknown} content
 */
export function notice(tone, content) {
  return html`<div class="notice ${tone}" role="alert">
    ${icon("warning")}
    <div>${content}</div>
  </div>`;
}

/** @param {unknown} content */
export function success(content) {
  return html`<div class="notice good" role="status">
    ${icon("check")}
    <p>${content}</p>
  </div>`;
}

/**
 * Reports on something that happens elsewhere and may take a long time.
 * @param {string} text
 */
export function waiting(text) {
  return html`<p class="waiting" role="status">${text}</p>`;
}

/**
 * @param {string} label
 * @param {number} used
 * @param {number} limit
 */
export function usageBar(label, used, limit) {
  return html`<progress
    class=${used > 0.9 * limit ? "full" : nothing}
    aria-label=${label}
    max=${limit || 1}
    value=${used}
  ></progress>`;
}

/**
 * @param {unknown} title
 * @param {unknown} description
 * @param {unknown} [actions]
 */
export function pageHeader(title, description, actions) {
  return html`<header class="page-header">
    <div>
      <h1>${title}</h1>
      <div class="muted">${description}</div>
    </div>
    <div class="actions">${actions}</div>
  </header>`;
}

/**
 * @param {string} title
 * @param {unknown} content
 * @param {unknown} [actions]
 */
export function card(title, content, actions) {
  return html`<section class="card" aria-label=${title}>
    <header>
      <h2>${title}</h2>
      <div class="actions">${actions}</div>
    </header>
    ${content}
  </section>`;
}

/**
 * Lists what a dialog's action affects, if anything.
 * @param {string} title
 * @param {string[]} items
 */
export function titledList(title, items) {
  if (!items.length) return nothing;
  return html`<div>
    <strong>${title}</strong>
    <ul class="failures" tabindex="0" aria-label=${title}>
      ${items.map((item) => html`<li>${userText(item)}</li>`)}
    </ul>
  </div>`;
}

/** @param {Record<string, unknown>} entries */
export function facts(entries) {
  const rows = Object.entries(entries).map(
    ([term, value]) =>
      html`<dt>${term}</dt>
        <dd>${value}</dd>`,
  );
  return html`<dl class="facts">${rows}</dl>`;
}

/**
 * @param {IconName} name
 * @param {string} title
 * @param {unknown} hint
 * @param {unknown} [action]
 */
export function emptyState(name, title, hint, action) {
  return html`<div class="empty">
    ${icon(name)}<strong>${title}</strong>
    <p>${hint}</p>
    ${action}
  </div>`;
}

/** @param {number} size */
export function logo(size) {
  const { href } = new URL("../logo.svg", import.meta.url);
  return html`<img src=${href} alt="" width=${size} height=${size} />`;
}

export function spinner() {
  return html`<div class="empty" role="status"><span class="spinner"></span>Loading…</div>`;
}

/**
 * Shows a resource's value, its error with a way to retry, or that it is loading.
 * @template T
 * @param {import("../lib/resource.js").Resource<T>} resource
 * @param {string} subject
 * @param {(value: T) => unknown} view
 */
export function loaded(resource, subject, view) {
  /** @param {unknown} error */
  function failure(error) {
    const actions = [button("Try again", resource.reload, { disabled: resource.loading })];
    if (error instanceof ApiError && error.status >= 500 && isTechnical()) {
      actions.push(html`<a href="#/cluster">Check the cluster's health</a>`);
    }
    return html`<div role="alert">
      ${emptyState("warning", `Cannot load ${subject}`, errorText(error), actions)}
    </div>`;
  }

  if (resource.error) return failure(resource.error);
  if (resource.value === undefined) return spinner();
  try {
    return html`<div aria-busy=${resource.loading}>${view(resource.value)}</div>`;
  } catch (error) {
    // Otherwise nothing would be rendered, and the spinner would stay.
    return failure(error);
  }
}
