// The full-screen viewer for photos and videos. Link visitors use it too, so it calls no API.

import { errorText, number, visible } from "../lib/format.js";
import { html, keyed, nothing } from "../lib/lit.js";
import { mount, redraw, redrawNow } from "../lib/view.js";
import { icon } from "../ui/icons.js";
import { listenForKeys, listenForSwipes } from "./gestures.js";

/** @import { Direction, Slide, SlideCursor } from "./types.js" */

/**
 * Returns a cursor over a list, or nothing if the index is outside it.
 * @template T
 * @param {T[]} items
 * @param {number} index
 * @param {(item: T) => Slide} toSlide
 * @returns {SlideCursor | undefined}
 */
export function listCursor(items, index, toSlide) {
  const item = items[index];
  if (!item) return undefined;
  return {
    slide: toSlide(item),
    index,
    total: items.length,
    step: async (direction) => listCursor(items, index + direction, toSlide),
  };
}

export function isViewerOpen() {
  return document.querySelector("dialog.viewer") !== null;
}

/** @param {SlideCursor | undefined} cursor */
export function openViewer(cursor) {
  if (cursor && !isViewerOpen()) new Viewer(cursor).open();
}

/**
 * The viewer has its own history entry, at the page's address, so that Back closes it. Every other
 * way to close it also goes back.
 */
class Viewer {
  #dialog = document.createElement("dialog");
  #pageUrl = location.href;
  #cursor;
  /** @type {Direction} */
  #direction = 1;
  /** How many of the slide's sources have failed to load. */
  #failures = 0;
  #isLoaded = false;
  #isStepping = false;
  #stepError = "";
  #isClosing = false;
  #closed = new AbortController();
  #wantsDetails = false;
  #prefetched = new Image();
  /**
   * The slides that were renamed or removed since the viewer opened, by index.
   * @type {Map<number, Slide | undefined>}
   */
  #replaced = new Map();

  /** @param {SlideCursor} cursor */
  constructor(cursor) {
    this.#cursor = cursor;
  }

  open() {
    const dialog = document.body.appendChild(this.#dialog);
    dialog.className = "viewer";
    dialog.ariaLabel = "Viewer";
    dialog.tabIndex = -1;
    mount(dialog, () => this.#view());
    dialog.showModal();
    dialog.focus();
    history.pushState(history.state, "");
    window.addEventListener("popstate", () => this.#remove(), { once: true });
    dialog.addEventListener("close", this.#close);
    dialog.addEventListener("cancel", (event) => {
      event.preventDefault();
      this.#close();
    });
    const actions = { step: this.#step, close: this.#close };
    listenForKeys(dialog, actions);
    listenForSwipes(dialog, actions);
  }

  #close = () => {
    if (!this.#isClosing) history.back();
    this.#isClosing = true;
  };

  #remove() {
    this.#isClosing = true;
    this.#closed.abort();
    this.#stopLoading();
    for (const dialog of document.querySelectorAll("dialog")) dialog.close();
    this.#dialog.remove();
    // The browser restores the page's scroll position after `popstate`.
    setTimeout(() => {
      if (location.href !== this.#pageUrl) return;
      const { slide, reveal } = this.#cursor;
      if (this.#wantsDetails) return location.assign(slide.href);
      reveal?.();
      [...document.links].find((link) => link.getAttribute("href") === slide.href)?.focus();
    });
  }

  /** An element that has left the document would keep its connection. */
  #stopLoading() {
    for (const element of this.#dialog.querySelectorAll("img, video")) {
      element.removeAttribute("src");
      if (element instanceof HTMLVideoElement) element.load();
    }
  }

  /** @param {Direction} direction */
  async #neighbour(direction) {
    let next = await this.#cursor.step(direction);
    while (next && this.#replaced.has(next.index)) {
      const slide = this.#replaced.get(next.index);
      if (slide) return { ...next, slide };
      next = await next.step(direction);
    }
    return next;
  }

  /**
   * Shows a renamed file, or steps away from a removed one.
   * @param {Slide} [slide]
   */
  #replace = async (slide) => {
    const removed = this.#cursor;
    this.#replaced.set(removed.index, slide);
    if (slide) this.#show({ ...removed, slide });
    else {
      removed.slide.onRestored?.(
        (slide) => this.#restore({ ...removed, slide }),
        this.#closed.signal,
      );
    }
    if (this.#cursor === removed) await this.#step(1);
    if (this.#cursor === removed) await this.#step(-1);
    if (this.#cursor === removed) this.#close();
    this.#redrawKeepingFocus();
  };

  /** @param {SlideCursor} cursor */
  #restore(cursor) {
    this.#replaced.set(cursor.index, cursor.slide);
    this.#show(cursor);
    this.#redrawKeepingFocus();
  }

  /** @param {SlideCursor} cursor */
  #show(cursor) {
    this.#stopLoading();
    this.#cursor = cursor;
    this.#failures = 0;
    this.#isLoaded = false;
  }

  /** @param {Direction} direction */
  #step = async (direction) => {
    if (this.#isStepping) return;
    this.#isStepping = true;
    this.#stepError = "";
    try {
      const next = await this.#neighbour(direction);
      if (next) {
        this.#show(next);
        this.#direction = direction;
      }
    } catch (error) {
      this.#stepError = `Cannot load more photos: ${errorText(error)}`;
    }
    this.#isStepping = false;
    this.#redrawKeepingFocus();
  };

  /** The element that has the focus may disappear, and the keys must keep working. */
  #redrawKeepingFocus() {
    redrawNow();
    if (document.activeElement === document.body) this.#dialog.focus();
  }

  /** @param {Event} event */
  #onLoad = async ({ target }) => {
    if (!this.#dialog.contains(/** @type {Node} */ (target))) return;
    this.#isLoaded = true;
    redraw();
    // A failure is reported if the user takes that step.
    const next = await this.#neighbour(this.#direction).catch(() => undefined);
    const url = next?.slide.images[0];
    if (url && !this.#isClosing) this.#prefetched.src = url;
  };

  /** @param {Event} event */
  #onError = ({ target }) => {
    if (!this.#dialog.contains(/** @type {Node} */ (target))) return;
    this.#failures += 1;
    this.#redrawKeepingFocus();
  };

  /**
   * A browser that lacks the video's codec may play only its sound, and report no error.
   * @param {Event} event
   */
  #onVideoData = (event) => {
    if (/** @type {HTMLVideoElement} */ (event.target).videoWidth) void this.#onLoad(event);
    else this.#onError(event);
  };

  #media() {
    const { name, thumbnails, images, video, download } = this.#cursor.slide;
    const url = (video ? [video] : images)[this.#failures];
    if (!url) {
      return html`<div class="empty" role="alert">
        ${icon(video ? "video" : "image")}
        <strong>${video ? "Cannot play this video" : "Cannot show this photo"}</strong>
        <p>Download it to open it in another app.</p>
        <button type="button" class="primary" @click=${download}>Download the file</button>
      </div>`;
    }
    if (video) {
      return html`<video
        controls
        autoplay
        playsinline
        aria-label=${visible(name)}
        poster=${images[0] ?? nothing}
        src=${url}
        @loadeddata=${this.#onVideoData}
        @error=${this.#onError}
      ></video>`;
    }
    // The grid has usually loaded the thumbnail already.
    const placeholder = html`${thumbnails[0] && html`<img alt="" src=${thumbnails[0]} />`}
      <span class="spinner"></span>`;
    return html`${this.#isLoaded ? nothing : placeholder}
      <img alt=${visible(name)} src=${url} @load=${this.#onLoad} @error=${this.#onError} />`;
  }

  #view() {
    const { slide } = this.#cursor;
    const removed = [...this.#replaced].flatMap(([index, slide]) => (slide ? [] : [index]));
    const index = this.#cursor.index - removed.filter((at) => at < this.#cursor.index).length;
    const total = this.#cursor.total - removed.length;
    const position = total > 1 ? `${number(index + 1)} of ${number(total)}` : "";
    const showDetails = () => {
      this.#wantsDetails = true;
      this.#close();
    };
    return html`<header>
        ${control("close", "Close", this.#close)}
        <div class="grow" aria-live="polite" aria-atomic="true">
          <h2><bdi>${visible(slide.name)}</bdi></h2>
          <small>${slide.date}</small>
        </div>
        ${control("download", "Download", slide.download)}
        ${control("info", "Details", showDetails)} ${slide.controls?.(this.#replace)}
      </header>
      ${keyed(slide, html`<div class="stage">${this.#media()}</div>`)}
      ${this.#stepError && html`<div class="notice bad" role="alert">${this.#stepError}</div>`}
      ${
        position &&
        html`<footer>
          ${control("left", "Previous", () => this.#step(-1), index === 0)}
          <small>${position}</small>
          ${control("right", "Next", () => this.#step(1), index === total - 1)}
        </footer>`
      }`;
  }
}

/**
 * Unlike `disabled`, `aria-disabled` lets the button keep the focus.
 * @param {import("../ui/icons.js").IconName} name
 * @param {string} label
 * @param {() => unknown} onClick
 */
export function control(name, label, onClick, isDisabled = false) {
  return html`<button
    type="button"
    class="quiet"
    aria-label=${label}
    title=${label}
    aria-disabled=${isDisabled}
    @click=${() => onClick()}
  >
    ${icon(name)}
  </button>`;
}
