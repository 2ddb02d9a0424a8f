// The timeline's geometry, in CSS pixels from its top. Tiles are square, so the counts per month
// give the position of every photo before any is listed.

/** @import { Month } from "./timeline.js" */
/** @typedef {{ month: Month, top: number, bottom: number }} MonthSection */
/** @typedef {{ name: string, index: number, offset: number }} ScrollAnchor A distance below a photo's row. */

// These four match `styles/gallery.css`.
export const HEADING_PIXELS = 48;
const GAP_PIXELS = 3;
const TILE_PIXELS_MIN = 160;
const COLUMNS_MIN = 3;

export class TimelineLayout {
  /** @type {MonthSection[]} */
  sections = [];

  /**
   * @param {Month[]} months
   * @param {number} width
   */
  constructor(months, width) {
    const fitting = Math.floor((width + GAP_PIXELS) / (TILE_PIXELS_MIN + GAP_PIXELS));
    this.columns = Math.max(COLUMNS_MIN, fitting);
    this.rowHeight = (width + GAP_PIXELS) / this.columns;
    let top = 0;
    for (const month of months.filter(({ count }) => count > 0)) {
      const bottom = top + HEADING_PIXELS + Math.ceil(month.count / this.columns) * this.rowHeight;
      this.sections.push({ month, top, bottom });
      top = bottom;
    }
  }

  /**
   * Returns the distance from a month's first row to the row of one of its photos.
   * @param {number} index
   */
  rowOffset(index) {
    return Math.floor(index / this.columns) * this.rowHeight;
  }

  /**
   * Returns the months between two heights, each with the range of its photos between them.
   * @param {number} from
   * @param {number} to
   */
  between(from, to) {
    return this.sections
      .filter(({ top, bottom }) => bottom > from && top <= to)
      .map((section) => {
        /** @param {number} y */
        const rowAt = (y) =>
          Math.max(0, Math.floor((y - section.top - HEADING_PIXELS) / this.rowHeight));
        const end = Math.min(section.month.count, (rowAt(to) + 1) * this.columns);
        return { ...section, start: rowAt(from) * this.columns, end };
      });
  }

  /**
   * @param {number} y
   * @returns {ScrollAnchor | undefined}
   */
  anchorAt(y) {
    // Browsers round scroll positions, so a jump may end just above its target.
    const [found] = this.between(y + 2, y + 2);
    if (!found) return undefined;
    const offset = y - found.top - HEADING_PIXELS - this.rowOffset(found.start);
    return { name: found.month.name, index: found.start, offset };
  }

  /**
   * A month without photos resolves to the start of the next older one, or else of the oldest.
   * @param {ScrollAnchor} anchor
   */
  heightOf({ name, index, offset }) {
    const section = this.sections.find(({ month }) => month.name <= name) ?? this.sections.at(-1);
    if (section?.month.name !== name) return section?.top ?? 0;
    const row = this.rowOffset(Math.min(index, section.month.count - 1));
    return section.top + HEADING_PIXELS + row + offset;
  }
}
