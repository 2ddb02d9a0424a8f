// Controls what the search pages cover: an administrator's choice of homes, and another machine
// if this one has no index.

import { storageAddresses } from "../../api/addresses.js";
import { html } from "../../lib/lit.js";
import { withInput } from "../../lib/view.js";
import { addressLinks } from "../../ui/connection.js";

/**
 * @param {string} homes The API's parameter: "all", or "" for the user's own and shared files.
 * @param {(homes: string) => unknown} onChange
 */
export function homesChoice(homes, onChange) {
  return html`<label class="check">
    <input
      type="checkbox"
      .checked=${homes === "all"}
      @change=${withInput(({ checked }) => onChange(checked ? "all" : ""))}
    />
    Include other people's private files
  </label>`;
}

export function searchElsewhere() {
  return html`<div class="padded stack" role="alert">
    <p><b>This machine cannot search.</b> Use a machine that stores files.</p>
    ${addressLinks(storageAddresses())}
  </div>`;
}
