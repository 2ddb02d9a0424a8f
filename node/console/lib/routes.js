// Hash routes of the form `#/page?name=value`. Keys travel as parameters, so any key is safe.

/** @typedef {Record<string, string | number | boolean | null | undefined>} Query */

/**
 * Opens a page. The signal aborts when the user leaves it.
 * @typedef {(params: URLSearchParams, signal: AbortSignal) => import("./view.js").View} Page
 */

/**
 * Appends the parameters that have a value.
 * @param {string} path
 * @param {Query} query
 */
export function withQuery(path, query = {}) {
  const params = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value || value === 0) params.set(name, String(value));
  }
  return params.size ? `${path}?${params}` : path;
}

export function currentRoute() {
  const [name, ...query] = location.hash.slice(2).split("?");
  return { name: name || "files", params: new URLSearchParams(query.join("?")) };
}

/**
 * Records filters in the address without reopening the page.
 * @param {Query} query
 */
export function saveQuery(query) {
  history.replaceState(history.state, "", withQuery(`#/${currentRoute().name}`, query));
}

/** @param {string} bucket */
export function folderLink(bucket, prefix = "", owner = "") {
  return withQuery("#/folder", { bucket, prefix, owner });
}

/** @param {string} path `BUCKET/PREFIX`. */
export function splitPath(path) {
  const [bucket = "", ...names] = path.split("/");
  return { bucket, prefix: names.join("/") };
}

/**
 * @param {string} path A folder, as `BUCKET/PREFIX`.
 * @param {string} [origin] The id of its cluster, unless that is this one.
 */
export function pathLink(path, origin) {
  return withQuery(origin ? "#/remote" : "#/folder", { origin, ...splitPath(path) });
}

/** @param {string} name */
export function bucketLink(name) {
  return withQuery("#/bucket", { name });
}

/**
 * @param {import("../api/types.js").ObjectName} name
 * @param {import("../api/types.js").Snippet | null} [snippet] Where the preview opens.
 */
export function objectLink({ origin, bucket, key }, snippet) {
  const query = { origin, bucket, key, page: snippet?.page, passage: snippet?.text };
  return withQuery(origin ? "#/remote-file" : "#/object", query);
}

/** @param {import("../api/types.js").ObjectName} name */
export function versionsLink({ bucket, key }) {
  return withQuery("#/object", { bucket, key, versions: true });
}

/** @param {{ bucket: string } | { user: string }} scope */
export function grantsLink(scope) {
  return withQuery("#/grants", scope);
}
