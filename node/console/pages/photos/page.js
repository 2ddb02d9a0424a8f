// Photos and videos by the date taken. Only the rows near the screen are listed and rendered.

import { folderEvents } from "../../api/objects.js";
import { PHOTO_ROWS_MAX, listMonths } from "../../api/photos.js";
import { photoTile } from "../../gallery/grid.js";
import { isViewerOpen, openViewer } from "../../gallery/viewer.js";
import { count, errorText, number } from "../../lib/format.js";
import { html, nothing, repeat } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { currentRoute, saveQuery } from "../../lib/routes.js";
import { debounce, every, redrawNow, withInput } from "../../lib/view.js";
import { button, emptyState, iconButton, loaded, notice } from "../../ui/elements.js";
import { uploadEvents } from "../../uploads/queue.js";
import { itemCheckbox, listenToList, selectOnClick, selectionBar } from "../files/list.js";
import { slideOf } from "../files/viewer.js";
import { HEADING_PIXELS, TimelineLayout } from "./layout.js";
import { photoList } from "./list.js";
import { Month, neighbourOf, totalCount, trimCache } from "./timeline.js";
import { uploadPhotos } from "./upload.js";

/** @import { Photo } from "../../api/photos.js" */
/** @import { Slide, SlideCursor } from "../../gallery/types.js" */
/** @import { ScrollAnchor } from "./layout.js" */

/** Rows this far off screen are rendered too, so that Tab reaches them. */
const OVERSCAN_PIXELS = 400;
/** Dragging the scroll bar passes many months, whose listings must not queue up. */
const CONCURRENT_LISTINGS_MAX = 3;
const REFRESH_INTERVAL_MS = 2000;
/** The peer lists a file shortly after a change, so the page keeps refreshing for this long. */
const INDEXING_DELAY_MS = 10_000;

let refreshUntil = 0;
const expectChanges = () => (refreshUntil = Date.now() + INDEXING_DELAY_MS);
uploadEvents.addEventListener("stored", expectChanges);
folderEvents.addEventListener("change", expectChanges);

// A date taken has no zone. Parsing and formatting it as UTC leaves it unchanged.
const monthFormat = new Intl.DateTimeFormat(undefined, {
  month: "long",
  year: "numeric",
  calendar: "gregory",
  timeZone: "UTC",
});
const takenFormat = new Intl.DateTimeFormat(undefined, {
  dateStyle: "medium",
  timeStyle: "short",
  timeZone: "UTC",
});

/** @param {Month} month */
function monthLabel({ name }) {
  return monthFormat.format(Date.parse(name));
}

/**
 * @param {string} name
 * @returns {ScrollAnchor}
 */
function anchorOf(name, index = 0) {
  return index > 0 ? { name, index, offset: 0 } : { name, index: 0, offset: -HEADING_PIXELS };
}

/**
 * @param {number} start
 * @param {number} end
 */
function indexesOf(start, end) {
  return Array.from({ length: end - start }, (_, offset) => start + offset);
}

/** Returns the timeline's width, and the height within it at which the sticky header ends. */
function measure() {
  const header = document.querySelector(".photos > header");
  const timeline = document.querySelector(".timeline");
  if (!header || !timeline) return { width: 0, y: 0 };
  const { width, top } = timeline.getBoundingClientRect();
  return { width, y: header.clientHeight - top };
}

/** @type {import("../../lib/routes.js").Page} */
export function photosPage(params, signal) {
  /** @type {Month[]} */
  let months = [];
  let layout = new TimelineLayout(months, 0);
  /** @type {ReturnType<TimelineLayout["between"]>} */
  let shown = [];
  /**
   * The top of the screen, unless that is above the timeline.
   * @type {ScrollAnchor | undefined}
   */
  let anchor;
  let isStale = false;
  /** @type {WeakMap<Photo, Slide>} */
  const slides = new WeakMap();

  const { list, ...places } = photoList(
    {
      months: () => months,
      shown: () =>
        shown.flatMap(({ month, start, end }) =>
          indexesOf(start, end).flatMap((index) => month.at(index) ?? []),
        ),
      reload() {
        expectChanges();
        isStale = true;
      },
    },
    signal,
  );
  listenToList(list, signal);

  /** @param {Photo} photo */
  function photoSlide(photo) {
    const slide =
      slides.get(photo) ?? slideOf(photo, takenFormat.format(Date.parse(`${photo.taken}Z`)), list);
    slides.set(photo, slide);
    return slide;
  }

  const summary = new Resource(signal, async (signal) => {
    const found = await listMonths(signal);
    signal.throwIfAborted();
    const start = months.length ? null : params.get("month");
    const previous = new Map(months.map((month) => [month.name, month]));
    months = found.months.map(({ month, count }) => new Month(month, count, previous.get(month)));
    arrange(start ? anchorOf(start, Number(params.get("item"))) : undefined);
    return found;
  });

  /**
   * Lays the timeline out again. Without a target, the photos on screen stay where they are.
   * @param {ScrollAnchor} [target]
   */
  function arrange(target) {
    if (signal.aborted) return;
    const { width, y } = measure();
    target ??= layout.anchorAt(y);
    layout = new TimelineLayout(months, width);
    redrawNow();
    const distance = target ? layout.heightOf(target) - measure().y : 0;
    // Even scrolling by nothing would stop a flick.
    if (Math.abs(distance) >= 1) window.scrollBy(0, distance);
    update();
  }

  /** Renders the rows near the screen, and lists the photos that they lack. */
  function update() {
    const { y } = measure();
    anchor = layout.anchorAt(y);
    shown = layout.between(y - OVERSCAN_PIXELS, y + innerHeight + OVERSCAN_PIXELS);
    for (const { month, end, bottom } of shown) {
      // The last rows of a large month need its whole listing, which would slow down a jump.
      const isDeferred = bottom <= y + 2 && end - month.photos.length > PHOTO_ROWS_MAX;
      if (isDeferred || !month.lacks(end) || month.isLoading || month.error) continue;
      if (months.filter(({ isLoading }) => isLoading).length >= CONCURRENT_LISTINGS_MAX) break;
      void month
        .loadPage(end, signal)
        .catch((error) => (month.error = error))
        .then(() => arrange());
    }
    places.prepare();
    if (!isViewerOpen()) {
      trimCache(
        months,
        shown.map(({ month }) => month),
      );
    }
    redrawNow();
    savePosition();
  }

  const savePosition = debounce(200, signal, () => {
    // The viewer's history entry must keep the address of the entry before it.
    if (isViewerOpen() || !months.length || currentRoute().name !== "photos") return;
    saveQuery({ month: anchor?.name, item: anchor?.index || undefined });
  });

  /**
   * @param {Month[]} sequence The months at the time when the viewer opened.
   * @param {import("./timeline.js").TimelinePosition} position
   * @returns {SlideCursor | undefined}
   */
  function cursorAt(sequence, position) {
    const { month, index } = position;
    const photo = month.at(index);
    if (!photo) return undefined;
    return {
      slide: photoSlide(photo),
      index: totalCount(sequence.slice(0, sequence.indexOf(month))) + index,
      total: totalCount(sequence),
      async step(direction) {
        const next = await neighbourOf(sequence, position, direction, signal);
        return next && cursorAt(sequence, next);
      },
      reveal() {
        const isRendered = shown.some(
          (rows) => rows.month === month && rows.start <= index && index < rows.end,
        );
        arrange(isRendered ? undefined : anchorOf(month.name, index));
      },
    };
  }

  // The body also gets narrower when a scroll bar appears, which fires no `resize`.
  const observer = new ResizeObserver(() => requestAnimationFrame(() => arrange()));
  observer.observe(document.body);
  signal.addEventListener("abort", () => observer.disconnect());
  window.addEventListener("resize", () => arrange(), { signal });
  window.addEventListener("scroll", update, { signal });
  uploadEvents.addEventListener("stored", () => (isStale = true), { signal });
  document.addEventListener("visibilitychange", () => (isStale = true), { signal });
  every(REFRESH_INTERVAL_MS, signal, () => {
    const isBusy = isViewerOpen() || summary.loading || months.some(({ isLoading }) => isLoading);
    const { pending, building } = summary.value ?? {};
    const mayChange = isStale || pending || building || Date.now() < refreshUntil;
    if (isBusy || !mayChange) return;
    isStale = false;
    void summary.reload();
  });

  function monthPicker() {
    if (layout.sections.length < 2) return nothing;
    const current = anchor?.name ?? layout.sections[0]?.month.name;
    const options = repeat(
      layout.sections,
      ({ month }) => month.name,
      ({ month }) =>
        html`<option value=${month.name} .selected=${month.name === current}>
          ${monthLabel(month)}
        </option>`,
    );
    const jump = withInput(({ value }) => arrange(anchorOf(value)));
    return html`<select aria-label="Go to month" @change=${jump}>
      ${options}
    </select>`;
  }

  /**
   * Styles are set as properties, because the content security policy forbids the attribute.
   * @param {(typeof shown)[number]} rows
   */
  function section({ month, top, start, end }) {
    /** @param {number} index */
    function tile(index) {
      const photo = month.at(index);
      if (!photo) return html`<li></li>`;
      return photoTile(photoSlide(photo), () => openViewer(cursorAt(months, { month, index })), {
        checkbox: itemCheckbox(photo, list),
        onClick: (event) => selectOnClick(event, photo, list),
      });
    }
    const style = `--columns: ${layout.columns}; margin-top: ${layout.rowOffset(start)}px`;
    return html`<section aria-label=${monthLabel(month)} .style=${`top: ${top}px`}>
      <h2>${monthLabel(month)}</h2>
      <ul class="photo-grid" .style=${style}>
        ${repeat(indexesOf(start, end), (index) => index, tile)}
      </ul>
    </section>`;
  }

  function description() {
    const total = totalCount(months);
    const pending = summary.value?.pending;
    if (summary.value?.building) return "Looking for photos…";
    if (pending) return `Sorting ${number(pending)} by date…`;
    return total ? count(total, "item") : nothing;
  }

  function status() {
    if (!layout.sections.length) {
      const hint = "Photos and videos from your files appear here, by the date they were taken.";
      const empty = () =>
        emptyState(
          "image",
          "No photos yet",
          hint,
          button("Upload some", uploadPhotos, { icon: "upload", style: "primary" }),
        );
      return html`<div class="card">${loaded(summary, "your photos", empty)}</div>`;
    }
    const error =
      summary.error ?? shown.find(({ month }) => month.error)?.month.error ?? places.error();
    if (!error) return nothing;
    function retry() {
      places.retry();
      return summary.reload();
    }
    return notice(
      "bad",
      html`<p>Cannot load your photos: ${errorText(error)}</p>
        <div class="actions">${button("Try again", retry)}</div>`,
    );
  }

  /** Leaves room to scroll the oldest month to the top of the screen. */
  function height() {
    const { top = 0, bottom = 0 } = layout.sections.at(-1) ?? {};
    return top ? Math.max(bottom, top + innerHeight - HEADING_PIXELS) : bottom;
  }

  return () =>
    html`<div class="photos">
      <header>
        <h1>Photos</h1>
        <span class="muted grow">${description()}</span>
        ${monthPicker()} ${iconButton("upload", "Upload photos", uploadPhotos)}
        ${selectionBar(list)}
      </header>
      <div class="timeline" .style=${`height: ${height()}px`}>
        ${repeat(shown, ({ month }) => month.name, section)}
      </div>
      ${status()}
    </div>`;
}
