// The viewer's keys and swipes. Pinching is left to the browser's own zoom.

/** @typedef {{ step: (direction: import("./types.js").Direction) => void, close: () => void }} ViewerActions */

const SWIPE_PIXELS_MIN = 60;
/** The height of the strip at the bottom of a video player in which a drag seeks. */
const PLAYER_CONTROLS_PIXELS = 80;

/**
 * @param {HTMLElement} viewer
 * @param {ViewerActions} actions
 */
export function listenForKeys(viewer, { step }) {
  viewer.addEventListener("keydown", (event) => {
    const { key, target, altKey, ctrlKey, metaKey, shiftKey } = event;
    // A player that has the focus seeks with the arrow keys.
    if (altKey || ctrlKey || metaKey || shiftKey || target instanceof HTMLVideoElement) return;
    if (key !== "ArrowLeft" && key !== "ArrowRight") return;
    event.preventDefault();
    step(key === "ArrowLeft" ? -1 : 1);
  });
}

/** @param {TouchEvent} event */
function swipeStart({ touches, target }) {
  const [touch] = touches;
  const isZoomed = (visualViewport?.scale ?? 1) > 1.05;
  if (!touch || touches.length > 1 || isZoomed) return undefined;
  const isSeeking =
    target instanceof HTMLVideoElement &&
    touch.clientY > target.getBoundingClientRect().bottom - PLAYER_CONTROLS_PIXELS;
  return isSeeking ? undefined : { x: touch.clientX, y: touch.clientY };
}

/**
 * A sideways swipe steps, and a downward one closes. The CSS variable `--drag` follows the finger.
 * @param {HTMLElement} viewer
 * @param {ViewerActions} actions
 */
export function listenForSwipes(viewer, { step, close }) {
  /** @type {{ x: number, y: number } | undefined} */
  let start;

  function reset() {
    start = undefined;
    viewer.style.removeProperty("--drag");
  }

  /**
   * Returns the distance along the axis on which the finger has moved further.
   * @param {TouchEvent} event
   */
  function movement({ changedTouches: [touch] }) {
    if (!start || !touch) return { across: 0, down: 0 };
    const across = touch.clientX - start.x;
    const down = touch.clientY - start.y;
    if (Math.abs(across) > Math.abs(down)) return { across, down: 0 };
    return { across: 0, down: Math.max(0, down) };
  }

  viewer.addEventListener("touchstart", (event) => {
    reset();
    start = swipeStart(event);
  });
  viewer.addEventListener("touchmove", (event) => {
    if (!start) return;
    // The browser would scroll the page behind the viewer, or go back.
    if (event.cancelable) event.preventDefault();
    const { across, down } = movement(event);
    viewer.style.setProperty("--drag", `${across}px ${down}px`);
  });
  viewer.addEventListener("touchend", (event) => {
    const { across, down } = movement(event);
    reset();
    if (Math.abs(across) > SWIPE_PIXELS_MIN) step(across < 0 ? 1 : -1);
    else if (down > 2 * SWIPE_PIXELS_MIN) close();
  });
  viewer.addEventListener("touchcancel", reset);
}
