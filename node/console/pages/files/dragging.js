// Dragging rows, or files from the desktop, onto a folder's row or a folder of the path.

import { NameCheck } from "../../api/names.js";
import { createFolder, findObject } from "../../api/objects.js";
import { displayPath } from "../../api/places.js";
import { canWrite } from "../../api/session.js";
import { count } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { redraw } from "../../lib/view.js";
import { userText } from "../../ui/elements.js";
import { icon } from "../../ui/icons.js";
import { enqueue } from "../../uploads/queue.js";
import { draggedFiles, readDrop } from "../../uploads/sources.js";
import { ROW, rowAt } from "./list.js";
import { transferDialog } from "./transfer.js";

/** @import { Entry } from "./listing.js" */

/** @typedef {{ text: string, row?: Element }} DropHint */

/** Marks a drag of rows. The rows themselves stay in the page, so no other page can start a move. */
const ROWS_TYPE = "application/x-shoal-rows";

/**
 * Accepts drops until the signal aborts. Returns a view that says what a drop would do.
 * @param {import("./list.js").ItemList} list
 * @param {string} openPrefix The open folder, which gets the files that are dropped anywhere else.
 * @param {() => import("../../api/types.js").Bucket | undefined} settings
 * @param {AbortSignal} signal
 */
export function acceptDrops(list, openPrefix, settings, signal) {
  /** @type {Entry[]} */
  let dragged = [];
  /** @type {DropHint | undefined} */
  let hint;
  // Entering a child element fires before leaving its parent.
  let depth = 0;

  function writablePlace() {
    const place = settings();
    return place && canWrite(place) ? place : undefined;
  }

  /** @param {DropHint | undefined} next */
  function show(next) {
    if (hint?.text === next?.text && hint?.row === next?.row) return;
    hint?.row?.classList.remove("drop-folder");
    next?.row?.classList.add("drop-folder");
    hint = next;
    redraw();
  }

  /**
   * Returns what a drop at this point would do, if anything.
   * @param {DragEvent} event
   */
  function dropAt(event) {
    const { target, dataTransfer } = event;
    const place = writablePlace();
    if (!place || !(target instanceof Element) || document.querySelector("dialog")) return;
    const link = target.closest(`${ROW}, .breadcrumbs li`)?.querySelector("[data-prefix]");
    const prefix = link?.getAttribute("data-prefix") ?? openPrefix;
    const row = link?.closest("tr, li") ?? undefined;
    const path = displayPath(place.name, prefix).slice(0, -1);
    if (dataTransfer?.types.includes(ROWS_TYPE)) {
      const entries = dragged;
      const isDragged = entries.some((entry) => "prefix" in entry && entry.prefix === prefix);
      if (!entries.length || isDragged || prefix === openPrefix) return;
      const run = () => transferDialog("Move", entries, place, prefix).then(list.reload);
      return { text: `Move ${count(entries.length, "item")} to ${path}`, row, run };
    }
    const files = draggedFiles(event);
    if (!files) return;
    const run = () =>
      readDrop(
        files,
        (name, file) => enqueue(place, prefix + name, file),
        (name) => keepFolder(place.name, prefix + name),
      );
    return { text: `Upload to ${path}`, row, run };
  }

  /** @param {DragEvent} event */
  function onDrag(event) {
    const { type } = event;
    if (type === "dragenter") depth += 1;
    if (type === "dragleave") {
      depth = Math.max(0, depth - 1);
      if (!depth) show(undefined);
      return;
    }
    const drop = dropAt(event);
    if (drop) event.preventDefault();
    if (type !== "drop") return show(drop);
    end();
    void drop?.run();
  }

  function end() {
    depth = 0;
    dragged = [];
    show(undefined);
  }

  /** @param {DragEvent} event */
  function onStart(event) {
    const found = rowAt(event, list);
    if (!found || !writablePlace()) return;
    dragged = /** @type {Entry[]} */ (list.selection.around(found.item));
    event.dataTransfer?.setData(ROWS_TYPE, "rows");
  }

  /**
   * Only a mouse drags a whole row. A long press with a finger opens the menu instead.
   * @param {PointerEvent} event
   */
  function onPress(event) {
    const found = rowAt(event, list);
    if (found) found.row.draggable = event.pointerType === "mouse" && Boolean(writablePlace());
  }

  document.addEventListener("pointerdown", onPress, { signal });
  document.addEventListener("dragstart", onStart, { signal });
  document.addEventListener("dragend", end, { signal });
  for (const type of /** @type {const} */ (["dragenter", "dragover", "dragleave", "drop"])) {
    document.addEventListener(type, onDrag, { signal });
  }
  return () =>
    hint
      ? html`<div class="drop-zone ${hint.row ? "" : "whole"}">
          <strong>${icon(dragged.length ? "move" : "upload")}${userText(hint.text)}</strong>
        </div>`
      : nothing;
}

/**
 * Stores the marker of an empty folder. Like an upload, this continues after the user leaves the page.
 * @param {string} bucket
 * @param {string} key
 */
async function keepFolder(bucket, key) {
  const { signal } = new AbortController();
  await new NameCheck().folder(bucket, key, signal);
  if (!(await findObject({ bucket, key }))) await createFolder({ bucket, key });
}
