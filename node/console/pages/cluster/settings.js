// Cluster-wide settings, the members' versions, and the actions that follow an upgrade or a recovery.

import { resumeGc, upgradeCluster } from "../../api/cluster.js";
import { isAdmin } from "../../api/session.js";
import { duration } from "../../lib/format.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, card, facts, loaded, userText } from "../../ui/elements.js";
import { table } from "../../ui/table.js";
import { optionsDialog } from "./options.js";

/** @import { ClusterSettings, MemberVersion } from "../../api/types.js" */
/** @import { Options } from "./options.js" */
/** @typedef {import("../../lib/resource.js").Resource<ClusterSettings>} Settings */

/**
 * @param {Settings} settings
 * @param {Options} options
 * @param {boolean} hasQuorum
 */
export function settingsCard(settings, options, hasQuorum) {
  /** @type {(label: string, dialog: () => Promise<unknown>) => unknown} */
  const action = (label, dialog) =>
    button(label, () => dialog().then(settings.reload), { style: "small", disabled: !hasQuorum });
  const current = isAdmin() ? settings.value : undefined;
  const editable = isAdmin() ? options.value : undefined;
  const content = loaded(settings, "settings", (value) => details(value, options));
  return card("Settings", content, [
    editable ? action("Edit", () => optionsDialog(editable).then(options.reload)) : nothing,
    current && current.feature_level < current.latest_feature_level
      ? action("Upgrade", upgradeDialog)
      : nothing,
    current?.gc_paused ? action("Resume collection", resumeDialog) : nothing,
  ]);
}

/**
 * @param {ClusterSettings} settings
 * @param {Options} options
 */
function details(settings, { value: options }) {
  const { replicas, grace_ms, timeouts, gc_paused, feature_level, latest_feature_level } = settings;
  return facts({
    ...(options && {
      "Cluster URL": userText(options.url ?? "Not set"),
      "Degraded writes": options.degraded_writes ? "On" : "Off",
      "Wait for a slow site": options.wait_for_zones ? "On" : "Off",
      "List people when sharing": options.list_people ? "On" : "Off",
    }),
    Replicas: replicas,
    "Grace period": duration(grace_ms),
    Timeouts: timeouts.toUpperCase(),
    "Garbage collection": gc_paused ? badge("Paused", "warn") : "Running",
    "Feature level":
      feature_level < latest_feature_level
        ? badge(`${feature_level} of ${latest_feature_level}`, "warn")
        : feature_level,
  });
}

/** @type {import("../../ui/table.js").Column<MemberVersion>[]} */
const VERSION_COLUMNS = [
  { title: "Peer", kind: "name", cell: ({ name, peer_id }) => userText(name || peer_id.slice(-8)) },
  { title: "Version", cell: ({ version }) => userText(version ?? "Unknown") },
  {
    title: "Highest level",
    kind: "number",
    cell: ({ feature_level }) => feature_level ?? "Unknown",
  },
];

/** @param {Settings} settings */
export function versionsCard(settings) {
  return card(
    "Versions",
    loaded(settings, "versions", ({ members }) =>
      table(members, ({ peer_id }) => peer_id, VERSION_COLUMNS),
    ),
  );
}

function upgradeDialog() {
  return formDialog({
    title: "Raise the feature level",
    action: "Upgrade",
    danger: true,
    body: () =>
      html`<p>
        Every peer must be online and run the new version. This cannot be undone: older versions can
        no longer run in this cluster.
      </p>`,
    submit: upgradeCluster,
  });
}

function resumeDialog() {
  return formDialog({
    title: "Resume garbage collection",
    action: "Resume",
    danger: true,
    body: () =>
      html`<p>
        Blocks that no file references will be deleted permanently. After a recovery, that includes
        files whose metadata was lost.
      </p>`,
    submit: resumeGc,
  });
}
