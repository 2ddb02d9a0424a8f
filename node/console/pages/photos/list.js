// Presents the timeline as a list, for the selection and the actions that folders have too.

import { loadBucket, placeAt } from "../../api/places.js";
import { Resource } from "../../lib/resource.js";
import { toastError } from "../../ui/toast.js";
import { canOrganise } from "../files/actions.js";
import { ENTRIES_MAX } from "../files/listing.js";
import { Selection, itemId } from "../files/selection.js";
import { filesOfTiles } from "./tile-files.js";
import { firstPhotos, totalCount } from "./timeline.js";

/** @import { Photo } from "../../api/photos.js" */
/** @import { Bucket } from "../../api/types.js" */
/** @import { Month } from "./timeline.js" */

/**
 * @param {{ months: () => Month[], shown: () => Photo[], reload: () => void }} timeline
 * @param {AbortSignal} signal
 */
export function photoList({ months, shown, reload }, signal) {
  const selection = new Selection(itemId);
  /** @type {Map<string, Resource<Bucket>>} */
  const buckets = new Map();
  /** The month of the photo that was toggled last. */
  let anchorMonth = "";

  /** @param {string} name */
  function bucketNamed(name) {
    const bucket = buckets.get(name) ?? new Resource(signal, (signal) => loadBucket(name, signal));
    buckets.set(name, bucket);
    return bucket.value;
  }

  /** @param {import("../files/listing.js").ListedFile} file */
  async function canChange(file) {
    if (!bucketNamed(file.bucket)) await buckets.get(file.bucket)?.reload();
    return canOrganise({ place: list.placeOf(file) });
  }

  /**
   * Photos that were never on screen have to be listed first.
   * @param {Month[]} range
   * @param {(photos: Photo[]) => void} select
   */
  function withPhotos(range, select) {
    return firstPhotos(range, ENTRIES_MAX, signal).then(
      select,
      (error) => signal.aborted || toastError("Cannot select the photos", error),
    );
  }

  /** @type {import("../files/list.js").ItemList} */
  const list = {
    selection,
    isSelectable: true,
    shown,
    reload,
    extent() {
      const total = totalCount(months());
      return { size: Math.min(total, ENTRIES_MAX), isWhole: total <= ENTRIES_MAX };
    },
    selectAll: () =>
      withPhotos(months(), (photos) => {
        selection.clear();
        selection.set(photos, true);
      }),
    toggle(item, isRange) {
      const month = /** @type {Photo} */ (item).taken.slice(0, "YYYY-MM".length);
      const [oldest = month, newest = month] = [anchorMonth || month, month].sort();
      anchorMonth = month;
      if (!isRange) return selection.toggle(item);
      const range = months().filter(({ name }) => oldest <= name && name <= newest);
      return withPhotos(range, (photos) => selection.toggle(item, photos));
    },
    placeOf(item) {
      const bucket = bucketNamed(item.bucket);
      return bucket && placeAt(bucket, /** @type {Photo} */ (item).key);
    },
    filesOf: (items, action) =>
      filesOfTiles(/** @type {Photo[]} */ (items), action, canChange, signal),
  };

  const failed = () => [...buckets.values()].filter(({ error }) => error);
  return {
    list,
    /** Loads what the user may do with the photos on screen, before a menu needs it. */
    prepare: () => shown().forEach(({ bucket }) => bucketNamed(bucket)),
    error: () => failed()[0]?.error,
    retry: () => failed().forEach((bucket) => bucket.poll()),
  };
}
