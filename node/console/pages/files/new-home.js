// Creates a missing home, and folders in the home.

import { listAudit, listUsers } from "../../api/access.js";
import { NameCheck, checkPath } from "../../api/names.js";
import { homeBucket } from "../../api/places.js";
import { createHome, isAdmin } from "../../api/session.js";
import { html } from "../../lib/lit.js";
import { folderLink } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";
import { button } from "../../ui/elements.js";
import { field } from "../../ui/forms.js";
import { asPrefix, openNewFolder } from "./dialogs.js";

/**
 * Opens a new home for an administrator who is the only user and has never removed a bucket.
 * The caller has found that there are no buckets.
 * @param {AbortSignal} signal
 */
export async function openHomeIfClusterIsNew(signal) {
  if (!isAdmin() || (await listUsers(undefined, signal)).users.length > 1) return;
  const { entries, next } = await listAudit(undefined, signal);
  if (next || entries.some(({ action }) => action === "bucket.remove")) return;
  const home = await createHome();
  if (!signal.aborted) location.replace(folderLink(home));
}

async function requireHome() {
  return homeBucket() || (await createHome());
}

/**
 * Asks for a name where no folder is open. The new folder then belongs in the user's home.
 * @param {(bucket: string, prefix: string, signal: AbortSignal) => unknown} use
 */
export function newHomeFolderDialog(use = openNewFolder) {
  const hint = "The folder is created in My files. It is private until you share it.";
  return formDialog({
    title: "New folder",
    action: "Create",
    body: () => field("Name", "name", { hint }),
    async submit(value, signal) {
      const prefix = asPrefix(value("name"));
      // A refused name must not leave a new home behind.
      checkPath(`${prefix}file`);
      const home = await requireHome();
      await new NameCheck().folder(home, prefix, signal);
      await use(home, prefix, signal);
    },
  });
}

export function newHomeDialog() {
  return formDialog({
    title: "Set up My files",
    action: "Set up",
    body: () =>
      html`<p>
        My files is a new folder that only you and the administrators can open. It keeps deleted
        files for 30 days.
      </p>`,
    async submit() {
      location.assign(folderLink(await requireHome()));
    },
  });
}

export function newFolderButton() {
  return button("New folder", newHomeFolderDialog, { icon: "folderPlus", style: "primary" });
}
