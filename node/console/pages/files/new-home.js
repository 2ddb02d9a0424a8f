// Creates a missing home. A home changes what other users see, so that needs a confirmation unless
// the cluster is unused.

import { listAudit, listUsers } from "../../api/access.js";
import { createHome, isAdmin } from "../../api/session.js";
import { html } from "../../lib/lit.js";
import { folderLink } from "../../lib/routes.js";
import { formDialog } from "../../ui/dialog.js";

export const HOME_EFFECT = html`<p>
  Once you have My files, unrestricted users no longer see your pins, or the details of failed
  background jobs. Access to existing buckets stays the same.
</p>`;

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
  if (home && !signal.aborted) location.replace(folderLink(home));
}

export function newHomeDialog() {
  return formDialog({
    title: "Set up My files",
    action: "Set up",
    body: () =>
      html`<p>
          My files is a new folder that only you and the administrators can open. It keeps deleted
          files for 30 days.
        </p>
        ${HOME_EFFECT}`,
    async submit() {
      const home = await createHome();
      if (!home) throw new Error("An administrator must finish upgrading the cluster first.");
      location.assign(folderLink(home));
    },
  });
}
