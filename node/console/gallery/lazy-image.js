// Thumbnails that load only while they are on screen, a few at a time.
// `loading="lazy"` would fetch several screens ahead, and never cancel.

import { html, keyed, nothing } from "../lib/lit.js";

/** Browsers open six connections to a host. The rest stay free for browsing. */
const CONCURRENCY = 4;
/** An image cannot tell a busy peer from a damaged file, so it tries once more after this delay. */
const RETRY_DELAY_MS = 3000;

/** @type {Set<LazyImage>} */
const waiting = new Set();
/** @type {Map<LazyImage, HTMLImageElement>} */
const loading = new Map();

const observer = new IntersectionObserver((changes) => {
  for (const { target, isIntersecting } of changes) {
    if (!(target instanceof LazyImage)) continue;
    if (isIntersecting && target.isPending) waiting.add(target);
    else stop(target);
  }
  startWaiting();
});

/** Shows the first of its `urls` that loads. */
class LazyImage extends HTMLElement {
  /** @type {string[]} */
  urls = [];
  failures = 0;
  #hasRetried = false;

  retryOnce() {
    if (this.#hasRetried || !this.isConnected) return;
    this.#hasRetried = true;
    this.failures = 0;
    // A new observation reports whether the element is still on screen.
    observer.unobserve(this);
    observer.observe(this);
  }

  get isPending() {
    return this.isConnected && !this.firstChild && this.failures < this.urls.length;
  }

  connectedCallback() {
    observer.observe(this);
  }

  disconnectedCallback() {
    observer.unobserve(this);
    stop(this);
    // By then, the other images that leave with this one have stopped too.
    queueMicrotask(startWaiting);
  }
}
customElements.define("lazy-image", LazyImage);

/** @param {LazyImage} element */
function stop(element) {
  waiting.delete(element);
  const image = loading.get(element);
  if (!image) return;
  loading.delete(element);
  image.onload = image.onerror = null;
  image.removeAttribute("src");
}

function startWaiting() {
  for (const element of waiting) {
    if (loading.size === CONCURRENCY) return;
    waiting.delete(element);
    if (!loading.has(element)) start(element);
  }
}

/** @param {LazyImage} element */
function start(element) {
  const image = new Image();
  function finish() {
    loading.delete(element);
    if (element.isPending) waiting.add(element);
    startWaiting();
  }
  image.alt = "";
  image.draggable = false;
  image.onload = () => {
    element.append(image);
    finish();
  };
  image.onerror = () => {
    element.failures += 1;
    if (!element.isPending) setTimeout(() => element.retryOnce(), RETRY_DELAY_MS);
    finish();
  };
  image.src = element.urls[element.failures] ?? "";
  loading.set(element, image);
}

/** @param {string[]} urls The addresses to try, in order. */
export function lazyImage(urls) {
  return urls.length ? keyed(urls[0], html`<lazy-image .urls=${urls}></lazy-image>`) : nothing;
}
