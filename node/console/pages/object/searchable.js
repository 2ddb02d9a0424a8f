// Whether search finds a file by its text, and if not, why.

import { getTextStatus } from "../../api/contents.js";
import { errorText, visible } from "../../lib/format.js";
import { Resource } from "../../lib/resource.js";
import { every } from "../../lib/view.js";
import { BACKLOG_POLL_MS } from "../search/backlog.js";

/** @import { StoredObject, TextStatus } from "../../api/types.js" */

/**
 * Returns a view that loads each version's status, and follows it until the file has been read.
 * @param {AbortSignal} signal
 */
export function createSearchable(signal) {
  /** @type {{ version: string, status: Resource<TextStatus> } | undefined} */
  let shown;
  every(BACKLOG_POLL_MS, signal, () => {
    if (shown?.status.value?.state === "pending" && !shown.status.error) shown.status.poll();
  });
  return (/** @type {StoredObject | undefined} */ object) => {
    if (!object) {
      shown = undefined;
      return undefined;
    }
    if (shown?.version !== object.version) {
      const status = new Resource(signal, (signal) => getTextStatus(object, signal));
      shown = { version: object.version, status };
    }
    const { value, error } = shown.status;
    if (error) return `Unknown: ${errorText(error)}`;
    return value ? describe(value) : "Checking…";
  };
}

/** @param {TextStatus} status */
function describe({ state, message, truncated }) {
  if (state === "pending") return "By name for now. Its text is waiting to be read.";
  if (state !== "indexed") return `By name only${message ? `, because ${visible(message)}` : ""}.`;
  return truncated
    ? "By name and by the first part of its text, because it is very long."
    : "By name and by its text.";
}
