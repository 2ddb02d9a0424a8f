// Uploading from Photos, which has no open folder and therefore asks for one.

import { homeBucket, openPlace } from "../../api/places.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { enqueue } from "../../uploads/queue.js";
import { pick } from "../../uploads/sources.js";
import { folderPicker } from "../files/picker.js";
import { shareMarks } from "../files/share-marks.js";

export function uploadPhotos() {
  /** @type {File[]} */
  const files = [];
  pick("files", (_path, file) => {
    files.push(file);
    if (files.length === 1) void destinationDialog(files);
  });
}

/** @param {File[]} files */
async function destinationDialog(files) {
  const closed = new AbortController();
  const home = homeBucket();
  const start = { bucket: home, prefix: home && "Photos/" };
  const picker = folderPicker(start, () => false, closed.signal, false);
  const marks = home ? shareMarks(home, closed.signal) : undefined;
  function sharingNote() {
    const { bucket, prefix } = picker.place();
    return marks && bucket === home ? html`<p>${marks.ofOpenFolder(prefix)}</p>` : nothing;
  }
  await formDialog({
    title: "Upload photos",
    action: "Upload here",
    body: () => [picker.view(), sharingNote()],
    async submit(_value, signal) {
      const { bucket, prefix } = picker.place();
      if (!bucket) throw new Error("Open a folder first.");
      const place = await openPlace(bucket, prefix, signal);
      for (const file of files) enqueue(place, prefix + file.name, file);
    },
  });
  closed.abort();
}
