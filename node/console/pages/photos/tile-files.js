// Finds the files behind a tile. The timeline shows identical files as one, and a Live Photo as its
// still image, so moving or deleting only the listed file would leave the others behind.

import { walkObjects } from "../../api/objects.js";
import { listCopies, listFolderPhotos } from "../../api/photos.js";
import { displayPath } from "../../api/places.js";
import { html } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { titledList, userText } from "../../ui/elements.js";
import { checkbox } from "../../ui/forms.js";
import { parentOf } from "../files/listing.js";
import { itemId } from "../files/selection.js";

/** @import { ListedFile } from "../files/listing.js" */

const LOOKUP_CONCURRENCY = 4;
const STILL = /\.(hei[cf]|jpe?g)$/i;
const CLIP = /\.(mov|mp4)$/i;
/** The timeline takes no larger video for the clip of a Live Photo. */
const CLIP_BYTES_MAX = 12 * 2 ** 20;

/** @param {ListedFile} file */
const stemOf = ({ key }) => key.slice(0, key.lastIndexOf(".") + 1);
/** @param {ListedFile} file */
const pathOf = ({ bucket, key }) => displayPath(bucket, key);

/**
 * Returns the files to move or delete for some tiles, or none if the user cancels.
 * @param {ListedFile[]} photos
 * @param {string} action `Move` or `Delete`.
 * @param {(file: ListedFile) => Promise<boolean>} canChange
 * @param {AbortSignal} signal
 */
export async function filesOfTiles(photos, action, canChange, signal) {
  const copies = await flatMapLimited(photos, async (photo) => {
    const others = (await listCopies(photo, signal)).filter((it) => itemId(it) !== itemId(photo));
    return others.length ? [photo, ...others] : [];
  });
  const chosen = copies.length ? await chooseCopies(copies, photos, action, canChange) : [];
  if (!chosen) return [];
  const asked = new Set(copies.map(itemId));
  return withClips([...photos.filter((photo) => !asked.has(itemId(photo))), ...chosen], signal);
}

/**
 * @param {ListedFile[]} copies
 * @param {ListedFile[]} shown The files that the tiles stand for.
 * @param {string} action
 * @param {(file: ListedFile) => Promise<boolean>} canChange
 */
async function chooseCopies(copies, shown, action, canChange) {
  /** @type {ListedFile[]} */
  const offered = [];
  /** @type {string[]} */
  const readOnly = [];
  for (const copy of copies) {
    if (await canChange(copy)) offered.push(copy);
    else readOnly.push(pathOf(copy));
  }
  // Any of the copies may be the one that the user has filed, so none is deleted by default.
  const ticked = new Set(action === "Move" ? shown : []);
  /** @type {ListedFile[]} */
  let chosen = [];
  const agreed = await formDialog({
    title: `${action} which copies?`,
    action: "Continue",
    body: () => [
      html`<p>
        Photos shows identical files once. A photo stays there until its last copy is gone.
      </p>`,
      checkbox("All of these", "all", false),
      offered.map((copy, index) => checkbox(userText(pathOf(copy)), `${index}`, ticked.has(copy))),
      titledList("You cannot change these copies", readOnly),
    ],
    submit(value) {
      chosen = offered.filter((_, index) => value("all") || value(`${index}`));
      if (!chosen.length) throw new Error("Choose at least one copy.");
    },
  });
  return agreed ? chosen : undefined;
}

/**
 * Adds the clips of Live Photos. A video of the same name is not a clip if it has its own tile, as
 * when a camera has reused a number.
 * @param {ListedFile[]} files
 * @param {AbortSignal} signal
 */
async function withClips(files, signal) {
  const leaving = new Set(files.map(itemId));
  /** @type {Map<string, Promise<ListedFile[]>>} */
  const tilesByFolder = new Map();

  /** @param {ListedFile} video */
  async function hasTile(video) {
    const folder = `${video.bucket}/${parentOf(video)}`;
    const tiles =
      tilesByFolder.get(folder) ?? listFolderPhotos(video.bucket, parentOf(video), signal);
    tilesByFolder.set(folder, tiles);
    return (await tiles).some(({ cid }) => cid === video.cid);
  }

  const found = await flatMapLimited(files, async (file) => {
    if (!STILL.test(file.key)) return [file];
    const namesakes = [];
    for await (const object of walkObjects(file.bucket, { prefix: stemOf(file) }, signal)) {
      if (stemOf(object) === stemOf(file)) namesakes.push(object);
    }
    // `IMG_1.MOV` stays with `IMG_1.HEIC` when only `IMG_1.JPG` goes.
    if (namesakes.some((it) => STILL.test(it.key) && !leaving.has(itemId(it)))) return [file];
    const parts = [file];
    for (const video of namesakes.filter(({ key }) => CLIP.test(key))) {
      if (video.size <= CLIP_BYTES_MAX && !(await hasTile(video))) parts.push(video);
    }
    return parts;
  });
  return [...new Map(found.map((file) => [itemId(file), file])).values()];
}

/**
 * @param {ListedFile[]} files
 * @param {(file: ListedFile) => Promise<ListedFile[]>} lookUp
 */
async function flatMapLimited(files, lookUp) {
  const found = [];
  for (let start = 0; start < files.length; start += LOOKUP_CONCURRENCY) {
    found.push(...(await Promise.all(files.slice(start, start + LOOKUP_CONCURRENCY).map(lookUp))));
  }
  return found.flat();
}
