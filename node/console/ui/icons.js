// Line icons on a 20 by 20 grid.

import { html } from "../lib/lit.js";
import { typeName } from "../lib/type-names.js";

const CIRCLE = "M10 2.5a7.5 7.5 0 1 0 0 15a7.5 7.5 0 1 0 0-15";
const PAGE = "M4.5 2.5h7l4 4v11h-11zM11.5 2.5v4h4";

const PATHS = {
  account: `${CIRCLE}M10 6a2.3 2.3 0 1 0 0 4.6a2.3 2.3 0 1 0 0-4.6M5.3 15.7c1.5-3.6 7.9-3.6 9.4 0`,
  archive: "M2.5 3.5h15v4h-15zM4 7.5v9h12v-9M8 10.5h4",
  audio: "M3 9v2M6.5 6v8M10 3v14M13.5 7v6M17 9v2",
  bell: "M3.5 14.5L5 12V8a5 5 0 0 1 10 0v4l1.5 2.5zM8.5 17.5h3",
  book: "M10 5.5C8 4 5 3.7 2.5 4v11.5c2.5-.3 5.5 0 7.5 1.5c2-1.5 5-1.8 7.5-1.5V4C15 3.7 12 4 10 5.5V17",
  bucket: "M3 5c0-3 14-3 14 0s-14 3-14 0l2 11c1 2 9 2 10 0l2-11",
  check: `${CIRCLE}M6.5 10l2.5 2.5 4.5-5`,
  close: "M5 5l10 10M15 5L5 15",
  cluster: "M3 3h14v5.5H3zM3 11.5h14V17H3zM6 5.8h1M6 14.3h1",
  collapse: "M5 8l5 5 5-5",
  copy: "M7 7h10v10H7zM13 4V3H3v10h1",
  document: `${PAGE}M7 9.5h6M7 12h6M7 14.5h4`,
  download: "M10 3v10M6 9l4 4 4-4M3 14v3h14v-3",
  edit: "M3 17l1-4L14 3l3 3L7 16zM12 5l3 3",
  expand: "M5 12l5-5 5 5",
  file: PAGE,
  folder: "M2.5 4h5l2 2.5h8V16h-15z",
  folderPlus: "M2.5 4h5l2 2.5h8V16h-15zM10 9v4.6M7.7 11.3h4.6",
  globe: `${CIRCLE}c-4.5 4-4.5 11 0 15c4.5-4 4.5-11 0-15M2.5 10h15`,
  gauge: "M4.3 15.5a7.5 7.5 0 1 1 11.4 0zM10 11.5l3-4",
  grid: "M3 3h5.5v5.5H3zM11.5 3H17v5.5h-5.5zM3 11.5h5.5V17H3zM11.5 11.5H17V17h-5.5z",
  group:
    "M7.5 4a2.5 2.5 0 1 0 0 5a2.5 2.5 0 1 0 0-5M2 16c0-6 11-6 11 0M13 4.2a2.5 2.5 0 0 1 0 4.6M14.5 11.5c2 .6 3.5 2 3.5 4.5",
  image: "M3 3.5h14v13H3zM3 14l4.5-5 4 4.5 2-2L17 15M13 7h.5",
  info: `${CIRCLE}M10 9.5V14M10 6.4v.1`,
  key: "M6.5 10a3.5 3.5 0 1 0 0 7a3.5 3.5 0 1 0 0-7M9 11l8-8M14.5 5.5L17 8M12 8l1.5 1.5",
  left: "M12.5 4.5L7 10l5.5 5.5",
  link: "M8 12l4-4M9 5.5l1.5-1.5a3.9 3.9 0 0 1 5.5 5.5L14.5 11M11 14.5L9.5 16A3.9 3.9 0 0 1 4 10.5L5.5 9",
  list: "M7 5h10M7 10h10M7 15h10M3 5h.5M3 10h.5M3 15h.5",
  lock: "M4.5 9h11v8h-11zM7 9V6a3 3 0 0 1 6 0v3",
  mail: "M2.5 4.5h15v11h-15zM2.5 5l7.5 6 7.5-6",
  moon: "M8.5 3A7.2 7.2 0 1 0 17 11.5 6.2 6.2 0 0 1 8.5 3",
  more: "M4 9.3a.7.7 0 1 0 0 1.4a.7.7 0 1 0 0-1.4M10 9.3a.7.7 0 1 0 0 1.4a.7.7 0 1 0 0-1.4M16 9.3a.7.7 0 1 0 0 1.4a.7.7 0 1 0 0-1.4",
  move: "M2.5 4h5l2 2.5h8V16h-15zM7 11.3h6M11 9l2.3 2.3-2.3 2.3",
  pdf: `${PAGE}M8 15V9.5h2.3a1.7 1.7 0 0 1 0 3.4H8`,
  phone: "M5.5 2.5h9v15h-9zM9 15h2",
  pin: "M7 3h6M8 3v5l-3 4h10l-3-4V3M10 12v5.5",
  play: "M6.5 4l9.5 6-9.5 6z",
  plus: "M10 4v12M4 10h12",
  refresh: "M16.5 12a6.8 6.8 0 1 1-.5-5M16.5 3v4h-4",
  right: "M7.5 4.5L13 10l-5.5 5.5",
  restore: "M3.5 12a6.8 6.8 0 1 0 .5-5M3.5 3v4h4M10.2 6.5v4l2.5 1.5",
  search: "M8.5 3a5.5 5.5 0 1 0 0 11a5.5 5.5 0 1 0 0-11M12.5 12.5L17 17",
  settings:
    "M3 6h2M9 6h8M7 4a2 2 0 1 0 0 4a2 2 0 1 0 0-4M3 14h8M15 14h2M13 12a2 2 0 1 0 0 4a2 2 0 1 0 0-4",
  share:
    "M5 8a2 2 0 1 0 0 4a2 2 0 1 0 0-4M15 3a2 2 0 1 0 0 4a2 2 0 1 0 0-4M15 13a2 2 0 1 0 0 4a2 2 0 1 0 0-4M6.8 9l6.4-3M6.8 11l6.4 3",
  sheet: "M3 3.5h14v13H3zM3 8h14M3 12.3h14M8 3.5v13",
  signOut: "M8 3H3.5v14H8M8 10h9M13.5 6.5L17 10l-3.5 3.5",
  slides: "M2.5 3.5h15v10h-15zM10 13.5V17M7 17h6M6.5 10.5l2.5-2.5 2 1.5 2.5-3",
  sun: "M10 7a3 3 0 1 0 0 6a3 3 0 1 0 0-6M10 2v2M10 16v2M2 10h2M16 10h2M4.5 4.5l1 1M14.5 14.5l1 1M4.5 15.5l1-1M14.5 5.5l1-1",
  text: `${PAGE}M7 10.5h6M7 13.5h6`,
  trash: "M3 5.5h14M7.5 5.5V3h5v2.5M5 5.5L6 17h8l1-11.5",
  unlock: "M4.5 9h11v8h-11zM7 9V6a3 3 0 0 1 5.8-1",
  upload: "M10 13V3M6 7l4-4 4 4M3 14v3h14v-3",
  user: "M10 3a3 3 0 1 0 0 6a3 3 0 1 0 0-6M3.5 17c0-7 13-7 13 0",
  video: "M2.5 4h15v12h-15zM8.5 7.5l4 2.5-4 2.5z",
  warning: "M10 2.5L18 17H2zM10 8v3.5M10 14.2v.1",
};

/** @typedef {keyof typeof PATHS} IconName */

/** @param {IconName} name */
export function icon(name) {
  return html`<svg class="icon icon-${name}" viewBox="0 0 20 20" aria-hidden="true">
    <path d=${PATHS[name]}></path>
  </svg>`;
}

/** @type {Record<string, IconName>} */
const TYPE_ICONS = {
  Archive: "archive",
  Audio: "audio",
  Document: "document",
  "E-book": "book",
  "E-mail": "mail",
  Image: "image",
  "PDF document": "pdf",
  Presentation: "slides",
  Spreadsheet: "sheet",
  Text: "text",
  Video: "video",
  "Web page": "globe",
  "Word document": "document",
};

/** @param {{ key: string, content_type: string }} file */
export function fileIcon(file) {
  if (file.content_type === "inode/directory") return icon("folder");
  return icon(TYPE_ICONS[typeName(file)] ?? "file");
}
