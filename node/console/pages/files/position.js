// Keeps the place in a folder for Back, Reload and the links of the path. The filter is in the
// address. The page, the scroll position and the focused row are in the history entry.

import { sessionEvents } from "../../api/session.js";
import { isPlainClick } from "../../gallery/grid.js";
import { debounce, redrawNow } from "../../lib/view.js";

const VISITS_MAX = 50;

/**
 * The history entries of the folders that were left last, by the folder's link.
 * @type {Map<string, { hash: string, state: unknown }>}
 */
const visits = new Map();
sessionEvents.addEventListener("change", () => visits.clear());

/** What is above the list may load later, so positions are those of the list itself. */
function listTop() {
  return document.querySelector(".folder")?.getBoundingClientRect().top ?? 0;
}

/**
 * @param {string} link The folder's link.
 * @param {AbortSignal} signal
 */
export function keepPosition(link, signal) {
  /** @type {{ top: number, focused?: string | null } | undefined} */
  let pending = history.state?.position;
  visits.delete(link);

  /** @param {EventTarget | null} target */
  function save(target) {
    if (pending) return;
    const focused = target instanceof Element ? target.closest(".folder a") : null;
    const position = { top: listTop(), focused: focused?.getAttribute("href") };
    history.replaceState({ ...history.state, position }, "");
    visit = { hash: location.hash, state: history.state };
  }

  /** @type {{ hash: string, state: unknown } | undefined} */
  let visit;
  const saveSoon = debounce(200, signal, () => save(document.activeElement));
  window.addEventListener("scroll", saveSoon, { signal });
  // A click on a link is the last moment at which the history entry is still this page's.
  document.addEventListener(
    "click",
    ({ target }) => target instanceof Element && target.closest("a") && save(target),
    { signal, capture: true },
  );
  signal.addEventListener("abort", () => {
    if (visit) visits.set(link, visit);
    for (const oldest of [...visits.keys()].slice(0, -VISITS_MAX)) visits.delete(oldest);
  });

  return {
    isPending: () => pending !== undefined,
    /** Call this once the rows can be rendered. */
    restore() {
      if (!pending || signal.aborted) return;
      const { top, focused } = pending;
      pending = undefined;
      redrawNow();
      window.scrollBy(0, listTop() - top);
      const row = [...document.links].find((link) => link.getAttribute("href") === focused);
      row?.focus({ preventScroll: true });
    },
  };
}

/**
 * Follows a link to a folder, to the place at which the user left it.
 * @param {MouseEvent} event
 * @param {string} link
 */
export function returnOnClick(event, link) {
  const visit = visits.get(link);
  if (!visit || !isPlainClick(event)) return;
  event.preventDefault();
  history.pushState(visit.state, "", visit.hash);
  window.dispatchEvent(new HashChangeEvent("hashchange"));
}
