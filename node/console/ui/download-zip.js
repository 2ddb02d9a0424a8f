// Downloads a folder or a selection as a ZIP archive, through the browser's download manager.

import { apiUrl, request } from "../api/client.js";
import { toastError } from "./toast.js";

/** Common proxies refuse a request line above 8 KiB. */
const URL_LENGTH_MAX = 6000;

/**
 * @param {string} bucket
 * @param {string} prefix The folder that becomes the archive's root: empty, or ending in a slash.
 * @param {string[]} names Files and `folders/` below it. None selects everything.
 */
export async function downloadZip(bucket, prefix, names = []) {
  try {
    const fields = new URLSearchParams(names.map((name) => ["name", name])).toString();
    // A download manager does not show why a request failed, so ask first.
    await request("POST", apiUrl(["zip", bucket], { prefix, check: true }), {
      body: fields,
      headers: { "Content-Type": "application/x-www-form-urlencoded" },
    });
    const url = apiUrl(["zip", bucket], { prefix });
    const whole = fields ? `${url}${prefix ? "&" : "?"}${fields}` : url;
    if (whole.length <= URL_LENGTH_MAX) {
      Object.assign(document.createElement("a"), { href: whole, download: "" }).click();
    } else if (names.some((name) => /[\r\n]/.test(name))) {
      // A form would change the line breaks, and so the names.
      throw new Error("Select fewer files, or download the whole folder.");
    } else {
      submit(url, names);
    }
  } catch (error) {
    toastError("Cannot download", error);
  }
}

/**
 * Posts the names into a hidden frame, so that the page does not begin to unload.
 * @param {string} action
 * @param {string[]} names
 */
function submit(action, names) {
  // Photos from two places start two archives at once. In one frame, the second would cancel the first.
  const target = `zip ${action}`;
  if (!document.getElementsByName(target).length) {
    const frame = { name: target, title: "Download", hidden: true };
    document.body.append(Object.assign(document.createElement("iframe"), frame));
  }
  const form = document.createElement("form");
  Object.assign(form, { method: "post", action, target, hidden: true });
  for (const value of names) {
    const field = { type: "hidden", name: "name", value };
    form.append(Object.assign(document.createElement("input"), field));
  }
  document.body.append(form);
  form.submit();
  form.remove();
}
