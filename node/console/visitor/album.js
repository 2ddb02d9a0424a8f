// Adds the console's photo grid and viewer to a link's pages. Without scripts, photos stay in the
// list of files, and each opens its own page.

import { photoTile } from "../gallery/grid.js";
import { listCursor, openViewer } from "../gallery/viewer.js";
import { html, render } from "../lib/lit.js";
import { mediaSources } from "../pages/files/media.js";
import { icon } from "../ui/icons.js";

/**
 * @param {HTMLElement} element The peer describes a photo or video in its data attributes.
 * @returns {import("../gallery/types.js").Slide}
 */
function slideOf({ dataset }) {
  const { name = "", url = "", type = "", date = "", size } = dataset;
  const file = { key: name, content_type: type, size: Number(size) };
  const urls = {
    small: `${url}?thumbnail`,
    large: `${url}?thumbnail=large`,
    original: `${url}?preview`,
  };
  return {
    ...mediaSources(file, urls),
    name,
    date,
    href: url,
    download: () => location.assign(`${url}?download`),
  };
}

/**
 * Moves a folder's photos and videos from its list into a grid.
 * @param {Element} list
 */
function showGrid(list) {
  const rows = [...list.querySelectorAll("li")].filter((row) => row.dataset.type);
  if (!rows.length) return;
  const tiles = rows.map((row, index) =>
    photoTile(slideOf(row), () => openViewer(listCursor(rows, index, slideOf))),
  );
  const album = document.createElement("div");
  album.className = "album";
  render(
    html`<ul class="photo-grid" aria-label="Photos and videos">
      ${tiles}
    </ul>`,
    album,
  );
  list.after(album);
  for (const row of rows) row.remove();
  if (!list.children.length) list.remove();
}

/**
 * Lets a photo open in the viewer, and replaces a preview that the browser cannot show.
 * @param {HTMLElement} card
 */
function enhancePreview(card) {
  function showUnavailable() {
    card.replaceChildren();
    render(
      html`<div class="empty">
        ${icon("file")}<strong>No preview</strong>
        <p>Download the file to open it.</p>
      </div>`,
      card,
    );
  }
  // Most phones cannot embed a PDF, and get a picture of its first page.
  if (card.querySelector("iframe") && !navigator.pdfViewerEnabled) {
    const firstPage = new Image();
    firstPage.alt = "First page";
    firstPage.src = "?thumbnail=large";
    firstPage.addEventListener("error", showUnavailable);
    return card.replaceChildren(firstPage);
  }
  const image = card.querySelector("img");
  if (!image) return;
  if (image.complete && !image.naturalWidth) return showUnavailable();
  image.addEventListener("error", showUnavailable);
  const button = card.appendChild(document.createElement("button"));
  button.title = "View full screen";
  button.append(image);
  button.addEventListener("click", () => openViewer(listCursor([card], 0, slideOf)));
}

const list = document.querySelector(".entries");
if (list) showGrid(list);
const preview = document.querySelector(".media");
if (preview instanceof HTMLElement) enhancePreview(preview);
