// Menus of actions. The native popover draws above the page and closes on a click outside it.

import { visible } from "../lib/format.js";
import { html, nothing, render } from "../lib/lit.js";
import { icon } from "./icons.js";

/**
 * @typedef {object} Action
 * @property {string} label
 * @property {import("./icons.js").IconName} icon
 * @property {() => unknown} run
 * @property {boolean} [danger]
 */

/** The distance from a menu to its button and to the edges of the window. */
const GAP_PIXELS = 4;

/**
 * A button that opens a menu. Renders nothing if there are no actions.
 * @param {string} label
 * @param {(Action | false)[]} candidates `false` stands for an action that does not apply.
 * @param {"quiet" | "square"} style
 */
export function menuButton(label, candidates, style = "quiet") {
  const actions = candidates.filter((action) => action !== false);
  if (!actions.length) return nothing;
  const text = visible(label);

  /** @param {Event} event */
  function toggle(event) {
    const opener = /** @type {HTMLButtonElement} */ (event.currentTarget);
    // While the menu is the button's popover target, the browser closes it on a click.
    if (opener.popoverTargetElement) return;
    event.preventDefault();
    open(opener, text, actions);
  }
  return html`<button
    type="button"
    class=${style}
    aria-label=${text}
    title=${text}
    aria-haspopup="menu"
    aria-expanded="false"
    @click=${toggle}
  >
    ${icon("more")}
  </button>`;
}

export function closeMenus() {
  for (const menu of document.querySelectorAll(".menu:popover-open")) {
    /** @type {HTMLElement} */ (menu).hidePopover();
  }
}

/**
 * @param {HTMLButtonElement} opener
 * @param {string} label
 * @param {Action[]} actions
 */
function open(opener, label, actions) {
  const menu = document.body.appendChild(document.createElement("div"));
  Object.assign(menu, { className: "menu", popover: "auto", role: "menu", ariaLabel: label });
  const closed = new AbortController();
  const { signal } = closed;

  /** A dialog that opens next then returns the focus to the button. */
  function close() {
    opener.focus({ preventScroll: true });
    closeMenus();
  }

  /** @param {Action} action */
  function item({ label, icon: name, run, danger }) {
    function choose() {
      close();
      run();
    }
    return html`<button
      type="button"
      role="menuitem"
      class=${danger ? "bad" : nothing}
      @click=${choose}
    >
      ${icon(name)}${label}
    </button>`;
  }
  render(actions.map(item), menu);
  const items = [...menu.querySelectorAll("button")];

  menu.addEventListener("keydown", (event) => {
    // Keys in a menu are not shortcuts of the page.
    event.stopPropagation();
    if (event.key === "Escape" || event.key === "Tab") close();
    const index = items.findIndex((item) => item === document.activeElement);
    /** @type {Record<string, number>} */
    const targets = { ArrowDown: (index + 1) % items.length, ArrowUp: index - 1, Home: 0, End: -1 };
    const target = targets[event.key];
    if (target === undefined) return;
    event.preventDefault();
    items.at(target)?.focus();
  });
  menu.addEventListener("beforetoggle", (event) => {
    if (/** @type {ToggleEvent} */ (event).newState === "open") return;
    closed.abort();
    opener.ariaExpanded = "false";
    opener.popoverTargetElement = null;
    setTimeout(() => menu.remove());
  });

  menu.showPopover();
  opener.ariaExpanded = "true";
  opener.popoverTargetElement = menu;
  const follow = () => place(menu, opener);
  follow();
  window.addEventListener("resize", follow, { signal });
  window.addEventListener("scroll", follow, { signal });
  items[0]?.focus({ preventScroll: true });
}

/**
 * Puts a menu below its button, or above it if there is no room below.
 * @param {HTMLElement} menu
 * @param {HTMLElement} opener
 */
function place(menu, opener) {
  const { top, right, bottom } = opener.getBoundingClientRect();
  const fitsBelow = bottom + menu.offsetHeight + 2 * GAP_PIXELS <= window.innerHeight;
  const y = fitsBelow ? bottom + GAP_PIXELS : top - GAP_PIXELS - menu.offsetHeight;
  menu.style.top = `${Math.max(GAP_PIXELS, y)}px`;
  menu.style.left = `${Math.max(GAP_PIXELS, right - menu.offsetWidth)}px`;
}
