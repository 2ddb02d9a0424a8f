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

/** @typedef {{ x: number, y: number }} Point Relative to the top left corner of the opener. */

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

/**
 * Opens a menu at the pointer, in place of the browser's.
 * @param {MouseEvent} event
 * @param {HTMLElement} opener It gets the focus back.
 * @param {string} label
 * @param {Action[]} actions
 */
export function openMenuAt(event, opener, label, actions) {
  if (!actions.length) return;
  event.preventDefault();
  closeMenus();
  const { left, top } = opener.getBoundingClientRect();
  open(opener, visible(label), actions, { x: event.clientX - left, y: event.clientY - top });
}

export function closeMenus() {
  for (const menu of document.querySelectorAll(".menu:popover-open")) {
    /** @type {HTMLElement} */ (menu).hidePopover();
  }
}

/**
 * @param {HTMLElement} opener
 * @param {string} label
 * @param {Action[]} actions
 * @param {Point} [point] Where a right click was.
 */
function open(opener, label, actions, point) {
  // Everything outside a modal dialog is inert.
  const parent = opener.closest("dialog") ?? document.body;
  const menu = parent.appendChild(document.createElement("div"));
  // Releasing the right button would count as a click outside an automatic popover.
  const popover = point ? "manual" : "auto";
  Object.assign(menu, { className: "menu", popover, role: "menu", ariaLabel: label });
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
    // Escape would also close the dialog that holds the menu.
    if (event.key === "Escape") event.preventDefault();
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
    setTimeout(() => menu.remove());
  });

  menu.showPopover();
  if (opener instanceof HTMLButtonElement) {
    Object.assign(opener, { ariaExpanded: "true", popoverTargetElement: menu });
    signal.addEventListener("abort", () =>
      Object.assign(opener, { ariaExpanded: "false", popoverTargetElement: null }),
    );
  } else {
    /** @param {Event} event */
    const closeIfOutside = (event) => event.composedPath().includes(menu) || closeMenus();
    document.addEventListener("pointerdown", closeIfOutside, { signal });
    // Windows sends the event of the menu key to the item that has just got the focus.
    menu.addEventListener("contextmenu", (event) => event.preventDefault());
  }
  const follow = () => place(menu, opener, point);
  follow();
  window.addEventListener("resize", follow, { signal });
  window.addEventListener("scroll", follow, { signal });
  items[0]?.focus({ preventScroll: true });
}

/**
 * Puts a menu below its button or the pointer, or above it if there is no room below.
 * @param {HTMLElement} menu
 * @param {HTMLElement} opener
 * @param {Point} [point]
 */
function place(menu, opener, point) {
  const box = opener.getBoundingClientRect();
  const { top, right, bottom } = point
    ? new DOMRect(box.left + point.x, box.top + point.y, menu.offsetWidth, 0)
    : box;
  const x = Math.min(right, document.documentElement.clientWidth - GAP_PIXELS) - menu.offsetWidth;
  const fitsBelow = bottom + menu.offsetHeight + 2 * GAP_PIXELS <= window.innerHeight;
  const y = fitsBelow ? bottom + GAP_PIXELS : top - GAP_PIXELS - menu.offsetHeight;
  menu.style.top = `${Math.max(GAP_PIXELS, y)}px`;
  menu.style.left = `${Math.max(GAP_PIXELS, x)}px`;
}
