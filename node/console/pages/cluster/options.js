// The controls for the cluster's URL, the copies that an upload waits for, and the list of people.

import { refreshAddresses } from "../../api/addresses.js";
import { setOptions } from "../../api/cluster.js";
import { html, nothing } from "../../lib/lit.js";
import { formDialog } from "../../ui/dialog.js";
import { button } from "../../ui/elements.js";
import { checkbox, field } from "../../ui/forms.js";
import { isWitness } from "./members.js";

/** @import { ClusterOptions, Status } from "../../api/types.js" */
/** @typedef {import("../../lib/resource.js").Resource<ClusterOptions>} Options */

const TRADE_OFF =
  "With two storage machines and a witness, uploads stop while either storage machine is off. " +
  "Degraded writes keep them going, but new files have only one copy until that machine is back. " +
  "If the disk with that copy fails first, those files are lost.";

/** @param {ClusterOptions} current */
export function optionsDialog(current) {
  return formDialog({
    title: "Cluster settings",
    action: "Save",
    body: () => [
      field("Cluster URL", "url", {
        value: current.url,
        optional: true,
        placeholder: "https://home.local:4780",
        hint: "Share links and invitations start with this address. If it is empty, they use the one in your browser.",
      }),
      checkbox("Allow degraded writes", "degraded", current.degraded_writes),
      html`<small>${TRADE_OFF}</small>`,
      checkbox("Wait for a slow site", "zones", current.wait_for_zones),
      html`<small>Otherwise uploads are faster, but can be at one site only for a while.</small>`,
      checkbox("List people when sharing", "people", Boolean(current.list_people)),
      html`<small>
        Users can pick anyone whom an administrator added. Otherwise they must know a person's user
        name, unless they already share something or a group.
      </small>`,
    ],
    async submit(value) {
      const url = value("url").trim();
      const degraded_writes = Boolean(value("degraded"));
      const wait_for_zones = Boolean(value("zones"));
      const list_people = Boolean(value("people"));
      // Unchanged fields are left out, so that another administrator's change stays.
      await setOptions({
        ...(url !== (current.url ?? "") && { url }),
        ...(degraded_writes !== current.degraded_writes && { degraded_writes }),
        ...(wait_for_zones !== current.wait_for_zones && { wait_for_zones }),
        ...(list_people !== Boolean(current.list_people) && { list_people }),
      });
      await refreshAddresses();
    },
  });
}

/**
 * Offers degraded writes to a cluster of two storage peers and a witness.
 * @param {Status} status
 * @param {Options} options
 */
export function degradedWritesOffer(status, options) {
  const storagePeers = status.peers.filter(({ capacity }) => capacity > 0);
  const hasWitness = status.peers.some((peer) => isWitness(peer, status));
  if (storagePeers.length !== 2 || !hasWitness || !options.value) return nothing;
  if (options.value.degraded_writes) {
    return html`<p>Degraded writes are on, so uploads continue while one machine is off.</p>`;
  }
  const allow = () =>
    formDialog({
      title: "Allow degraded writes",
      action: "Allow",
      body: () =>
        html`<p>
          Files will have one copy while a storage machine is off. You can turn this off in the
          cluster's settings.
        </p>`,
      submit: () => setOptions({ degraded_writes: true }),
    }).then(options.reload);
  return html`<p><b>Keep uploading while a machine is off?</b> ${TRADE_OFF}</p>
    <div class="actions">${button("Allow degraded writes", allow)}</div>`;
}
