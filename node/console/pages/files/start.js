// The start page: the user's home, or the list of buckets if there is none.

import { currentSession, loadHome } from "../../api/session.js";
import { Resource } from "../../lib/resource.js";
import { loaded } from "../../ui/elements.js";
import { filesPage } from "./buckets.js";
import { folderPage } from "./folder.js";

/** @type {import("../../lib/routes.js").Page} */
export function startPage(params, signal) {
  /** @param {string | null} bucket */
  function open(bucket) {
    if (!bucket) return filesPage(params, signal);
    params.set("bucket", bucket);
    return folderPage(params, signal);
  }
  const known = params.get("bucket") || currentSession()?.home;
  if (known !== undefined) return open(known);
  const view = new Resource(signal, async (signal) => open(await loadHome(signal)));
  return () => view.value?.() ?? loaded(view, "your files", (view) => view());
}
