// A file's tags and their editor.

import { updateObject } from "../../api/objects.js";
import { html, nothing, repeat } from "../../lib/lit.js";
import { redrawNow, withInput } from "../../lib/view.js";
import { formDialog } from "../../ui/dialog.js";
import { badge, button, card, iconButton, userText } from "../../ui/elements.js";

/** @import { StoredObject } from "../../api/types.js" */

/**
 * @param {StoredObject} object
 * @param {import("./page.js").Editing} editing
 */
export function tagsCard(object, { writable, reload }) {
  const tags = Object.entries(object.tags).map(([name, value]) =>
    badge([userText(name), value && "=", userText(value)]),
  );
  const content = tags.length
    ? html`<div class="padded tags">${tags}</div>`
    : html`<p class="padded muted">No tags. Tags make a file easier to find.</p>`;
  const edit = button("Edit tags", () => tagsDialog(object).then(reload), { style: "small" });
  return card("Tags", content, writable ? edit : nothing);
}

/** @param {StoredObject} object */
function tagsDialog(object) {
  const rows = Object.entries(object.tags).map(([name, value]) => ({ name, value }));
  if (!rows.length) rows.push({ name: "", value: "" });

  function showRows() {
    redrawNow();
    [...document.querySelectorAll(".tag-row")].at(-1)?.querySelector("input")?.focus();
  }

  function add() {
    rows.push({ name: "", value: "" });
    showRows();
  }

  /**
   * @param {{ name: string, value: string }} row
   * @param {number} index
   */
  function editor(row, index) {
    const remove = () => {
      rows.splice(index, 1);
      showRows();
    };
    return html`<div class="tag-row">
      <input
        aria-label="Tag ${index + 1} name"
        placeholder="Name"
        ?required=${row.value}
        .value=${row.name}
        @input=${withInput(({ value }) => (row.name = value))}
      />
      <input
        aria-label="Tag ${index + 1} value"
        placeholder="Value"
        .value=${row.value}
        @input=${withInput(({ value }) => (row.value = value))}
      />
      ${iconButton("close", `Remove tag ${index + 1}`, remove)}
    </div>`;
  }

  return formDialog({
    title: "Edit tags",
    action: "Save",
    body: () =>
      html`${repeat(rows, (row) => row, editor)}
        <div>${button("Add tag", add, { icon: "plus" })}</div>`,
    submit() {
      /** @type {Map<string, string>} */
      const tags = new Map();
      for (const { name, value } of rows) {
        if (tags.has(name)) throw new Error(`The tag "${name}" appears twice. Remove one of them.`);
        if (name) tags.set(name, value);
      }
      return updateObject(object, { tags: Object.fromEntries(tags) });
    },
  });
}
