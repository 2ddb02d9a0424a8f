// The grants on one bucket, or of one user or group.

import { GROUP_PREFIX, listGrants, revokeGrant, setGrant } from "../../api/access.js";
import { currentSession } from "../../api/session.js";
import { personName } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { Resource } from "../../lib/resource.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, emptyState, loaded, pageHeader, userText } from "../../ui/elements.js";
import { field, select } from "../../ui/forms.js";
import { icon } from "../../ui/icons.js";
import { table } from "../../ui/table.js";

/** @import { Grant } from "../../api/types.js" */

const ACCESS = { read: "Read", write: "Read and write" };

/** @type {import("../../lib/routes.js").Page} */
export function grantsPage(params, signal) {
  const scope = { bucket: params.get("bucket") ?? "", user: params.get("user") ?? "" };
  const holder = scope.user || currentSession()?.user.name;
  /** @param {Grant} grant */
  const isInherited = ({ user }) => !scope.bucket && user !== holder;
  const grants = new Resource(signal, (signal) => listGrants(scope, signal));
  const create = button("New grant", () => grantDialog(scope).then(grants.reload), {
    icon: "plus",
    style: "primary",
  });

  /** @type {import("../../ui/table.js").Column<Grant>[]} */
  const columns = [
    {
      title: scope.bucket ? "User or group" : "Bucket",
      kind: "name",
      cell: ({ bucket, user }) =>
        html`<div class="entry">
          ${scope.bucket ? [icon(user.startsWith(GROUP_PREFIX) ? "group" : "user"), userText(personName(user, grants.value))] : [icon("bucket"), bucket]}
        </div>`,
    },
    {
      title: "Access",
      cell: (grant) => [
        badge(ACCESS[grant.access], grant.access === "write" ? "info" : "neutral"),
        isInherited(grant) ? ` through ${grant.user}` : nothing,
      ],
    },
    {
      title: "Actions",
      kind: "controls",
      // Changing a group's grant here would look as if it affected only this user.
      cell: (grant) =>
        isInherited(grant)
          ? nothing
          : [
              button("Change", () => grantDialog(grant).then(grants.reload), { style: "small" }),
              button("Revoke", () => revokeDialog(grant).then(grants.reload), { style: "small" }),
            ],
    },
  ];

  /** @param {{ grants: Grant[] }} list */
  const content = ({ grants }) =>
    grants.length
      ? table(grants, ({ bucket, user }) => `${bucket}/${user}`, columns)
      : emptyState(
          "key",
          "No grants",
          "A grant lets a user or a group read or write a bucket that they do not own.",
        );

  const title = scope.bucket
    ? `Access to ${scope.bucket}`
    : `Grants for ${scope.user || "this user"}`;
  return () => html`
    ${pageHeader(userText(title), "Owners and administrators have full access. Unrestricted users can read the buckets that are not private.", create)}
    <div class="card">${loaded(grants, "grants", content)}</div>
  `;
}

/** @param {{ bucket: string, user: string, access?: Grant["access"] }} known Empty names are asked for. */
function grantDialog({ bucket, user, access }) {
  return formDialog({
    title: access ? `Change ${user}'s access to ${bucket}` : "New grant",
    action: "Save",
    body: () => [
      bucket ? "" : field("Bucket", "bucket"),
      user ? "" : field("User or group", "user", { hint: `Write a group as ${GROUP_PREFIX}NAME.` }),
      select("Access", "access", Object.entries(ACCESS), access),
    ],
    submit: (value) =>
      setGrant(bucket || value("bucket").trim(), user || value("user").trim(), value("access")),
  });
}

/** @param {Grant} grant */
function revokeDialog({ bucket, user }) {
  return formDialog({
    title: "Revoke grant",
    action: "Revoke",
    danger: true,
    body: () =>
      html`<p>
        Revoke <b>${user}</b>'s grant on <b>${bucket}</b>? Files that they wrote stay in the bucket.
      </p>`,
    submit: () => revokeGrant(bucket, user),
  });
}
