// The pages that start in the user's home, and in a list of buckets if there is none.

import { currentSession, loadHome } from "../../api/session.js";
import { Resource } from "../../lib/resource.js";
import { loaded } from "../../ui/elements.js";

/** @import { Page } from "../../lib/routes.js" */

/**
 * @param {Page} page Gets the home as its `bucket` parameter, unless the address names another.
 * @param {Page} fallback For a user without a home.
 * @returns {Page}
 */
export function startingAtHome(page, fallback) {
  return (params, signal) => {
    /** @param {string | null} bucket */
    function open(bucket) {
      if (!bucket) return fallback(params, signal);
      params.set("bucket", bucket);
      return page(params, signal);
    }
    const known = params.get("bucket") || currentSession()?.home;
    if (known !== undefined) return open(known);
    const view = new Resource(signal, async (signal) => open(await loadHome(signal)));
    return () => view.value?.() ?? loaded(view, "your files", (view) => view());
  };
}
