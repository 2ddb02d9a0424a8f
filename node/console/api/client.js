// HTTP requests to the peer that served the console. The session cookie authenticates them.

import { plainError } from "../lib/plain-errors.js";
import { withQuery } from "../lib/routes.js";
import { sleep } from "../lib/view.js";

export const PAGE_ROWS = 100;
export const SESSION_ENDED = "Your session has ended. Sign in again to continue.";

const CSRF_HEADER = { "X-Shoal-CSRF": "1" };
const COPIES_HEADER = "X-Shoal-Copies";
const REQUEST_HEADER = "X-Shoal-Request";
const UNREACHABLE =
  "The peer did not respond. Check your connection, or open the console on another peer.";
/** A frozen peer or a dead link leaves a request open, and its page loading, indefinitely. */
const READ_TIMEOUT_MS = 30_000;
/** An upload that makes no progress is given up just before the peer would do so. */
const STALL_TIMEOUT_MS = 50_000;
/** After the last byte has left the browser, it may still have a slow link to cross. */
const RESPONSE_TIMEOUT_MS = 300_000;
/** The pauses before a change whose response was lost is sent again. */
const REPEAT_DELAYS_MS = [500, 1500, 4000];
/** A POST to another route may create a secret, and a repetition would create a second one. */
const REPEATABLE_POST = /^\/api\/v1\/(objects|trash|operations)\b/;

/**
 * Dispatches `unauthorized` when the peer rejects the session, `denied` when it refuses a change,
 * and `unreachable` when it is silent.
 */
export const apiEvents = new EventTarget();

let hasPlainErrors = false;

/** @param {boolean} isPlain Whether to reword the peer's errors without storage terms. */
export function setPlainErrors(isPlain) {
  hasPlainErrors = isPlain;
}

/** An error response. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** No complete response arrived, so a change may or may not have been applied. */
export class NetworkError extends Error {}

/**
 * Whether a request failed because of the connection or the cluster, and may succeed later.
 * @param {unknown} error
 */
export function isTransient(error) {
  if (error instanceof ApiError) return [429, 502, 503, 504].includes(error.status);
  return error instanceof NetworkError;
}

/**
 * Returns a rejection handler that turns "permission denied" into a value.
 * @template T
 * @param {T} value
 */
export function ifDenied(value) {
  return (/** @type {unknown} */ error) => {
    if (error instanceof ApiError && error.status === 403) return value;
    throw error;
  };
}

/**
 * Browsers resolve `.` and `..` in a path even when they are percent-encoded.
 * @param {string} name
 */
export function isAddressable(name) {
  return !["", ".", ".."].includes(name);
}

/**
 * Encodes a path segment. Throws if the request would go to another resource.
 * @param {string} name
 */
export function segment(name) {
  if (!name) throw new Error("A name is required.");
  if (!isAddressable(name)) {
    throw new Error(`Browsers cannot address the name "${name}". Use the shoal command for it.`);
  }
  return encodeURIComponent(name);
}

/**
 * @param {string[]} path
 * @param {import("../lib/routes.js").Query} [query]
 */
export function apiUrl(path, query) {
  return withQuery(`/api/v1/${path.map(segment).join("/")}`, query);
}

/**
 * @param {string} method
 * @param {number} status
 * @param {{ detail?: string } | null} problem Null if a proxy produced the response.
 * @param {boolean} isSignIn A wrong password does not end the current session.
 */
function failure(method, status, problem, isSignIn = false) {
  if (status === 401 && !isSignIn) {
    apiEvents.dispatchEvent(new Event("unauthorized"));
    return new ApiError(status, SESSION_ENDED);
  }
  if (status === 403 && method !== "GET") apiEvents.dispatchEvent(new Event("denied"));
  if (status === 412) {
    return new ApiError(
      status,
      "The file has changed since it was loaded. Check it and try again.",
    );
  }
  const detail = problem?.detail ?? `The request failed with HTTP status ${status}.`;
  return new ApiError(status, problemText({ status, detail }));
}

/** @param {{ status: number, detail: string }} problem */
export function problemText({ status, detail }) {
  return hasPlainErrors ? plainError(status, detail) : detail;
}

/**
 * @typedef {object} Options
 * @property {object | string} [body]
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal]
 * @property {() => void} [onSingleCopy] Called if the write was stored with only one copy.
 * @property {boolean} [keepalive] Whether the request may outlive the tab.
 * @property {boolean} [isRemote] Whether the bytes come from another cluster, whose link may be slow.
 *   The peer ends such a request when it stalls.
 */

/**
 * The timeout also covers reading the body.
 * @param {AbortSignal} [signal]
 */
function withTimeout(signal) {
  const timeout = new AbortController();
  setTimeout(() => timeout.abort(new NetworkError(UNREACHABLE)), READ_TIMEOUT_MS);
  return signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal;
}

/**
 * Returns a successful response, or throws.
 * @param {string} method
 * @param {string} url
 * @param {Options} options
 */
export async function send(
  method,
  url,
  { body, headers, signal, keepalive, isRemote, onSingleCopy } = {},
) {
  // A change gets no timeout, because aborting it would leave its outcome unknown.
  if (method === "GET" && !isRemote) signal = withTimeout(signal);
  const response = await fetch(url, {
    method,
    headers: { ...CSRF_HEADER, ...(body && { "Content-Type": "application/json" }), ...headers },
    body: typeof body === "object" ? JSON.stringify(body) : body,
    cache: "no-store",
    keepalive,
    signal,
  }).catch((cause) => {
    signal?.throwIfAborted();
    apiEvents.dispatchEvent(new Event("unreachable"));
    throw new NetworkError(UNREACHABLE, { cause });
  });
  if (!response.ok) {
    const isSignIn = method === "POST" && url === apiUrl(["session"]);
    throw failure(method, response.status, await response.json().catch(() => null), isSignIn);
  }
  if (response.headers.get(COPIES_HEADER) === "1") onSingleCopy?.();
  return response;
}

/** Returns a header by which the cluster recognises a repeated change, and applies it only once. */
export function newRequestId() {
  const words = [...crypto.getRandomValues(new Uint32Array(4))];
  return { [REQUEST_HEADER]: words.map((word) => word.toString(16).padStart(8, "0")).join("") };
}

/**
 * Returns the JSON document of a successful response, or throws. If the response to a change is
 * lost, it repeats the change with the same request id, which returns the first result.
 * @template [T=unknown]
 * @param {string} method
 * @param {string} url
 * @param {Options} [options]
 * @returns {Promise<T>}
 */
export async function request(method, url, options) {
  if (method === "GET" || (method === "POST" && !REPEATABLE_POST.test(url))) {
    return requestOnce(method, url, options);
  }
  options = { ...options, headers: { ...newRequestId(), ...options?.headers } };
  for (const delayMs of REPEAT_DELAYS_MS) {
    try {
      return await requestOnce(method, url, options);
    } catch (error) {
      // A proxy reports a lost response with one of these statuses.
      const isGatewayError = error instanceof ApiError && [502, 504].includes(error.status);
      if (!(error instanceof NetworkError || isGatewayError)) throw error;
    }
    await sleep(delayMs);
  }
  return requestOnce(method, url, options);
}

/**
 * @template T
 * @param {string} method
 * @param {string} url
 * @param {Options} [options]
 * @returns {Promise<T>}
 */
async function requestOnce(method, url, options) {
  const response = await send(method, url, options);
  const text = await response.text().catch((cause) => {
    options?.signal?.throwIfAborted();
    throw new NetworkError(UNREACHABLE, { cause });
  });
  try {
    return JSON.parse(method === "GET" ? text : text || "null");
  } catch (cause) {
    throw new Error("The response is not valid JSON. Check any proxy in front of the peer.", {
      cause,
    });
  }
}

/**
 * Reads every page of a listing, and returns the rows in `field`.
 * @template {string} Field
 * @template {{ next: string | null } & Record<Field, unknown[]>} Page
 * @param {Field} field
 * @param {(after: string | undefined, signal: AbortSignal) => Promise<Page>} list
 * @param {AbortSignal} signal
 * @returns {Promise<Page[Field]>}
 */
export async function allPages(field, list, signal) {
  let page = await list(undefined, signal);
  const rows = page[field];
  while (page.next) {
    page = await list(page.next, signal);
    rows.push(...page[field]);
  }
  return rows;
}

/**
 * @typedef {object} UploadOptions
 * @property {Record<string, string>} headers
 * @property {AbortSignal} signal
 * @property {(sentBytes: number) => void} onProgress
 * @property {() => void} onSingleCopy Called if the content was stored with only one copy.
 */

/**
 * Streams a file from disk and returns the JSON response. Unlike fetch, XMLHttpRequest reports
 * upload progress.
 * @template [T=unknown]
 * @param {string} url
 * @param {Blob} file
 * @param {UploadOptions & { method?: string }} options
 * @returns {Promise<T>}
 */
export function sendFile(url, file, { method = "PUT", headers, signal, onProgress, onSingleCopy }) {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const xhr = new XMLHttpRequest();
    const abort = () => xhr.abort();
    let timer = setTimeout(abort, STALL_TIMEOUT_MS);
    xhr.open(method, url);
    xhr.responseType = "json";
    for (const [name, value] of Object.entries({ ...CSRF_HEADER, ...headers })) {
      xhr.setRequestHeader(name, value);
    }
    xhr.upload.onprogress = ({ loaded }) => {
      clearTimeout(timer);
      timer = setTimeout(abort, loaded < file.size ? STALL_TIMEOUT_MS : RESPONSE_TIMEOUT_MS);
      onProgress(loaded);
    };
    xhr.onload = () => {
      if (xhr.getResponseHeader(COPIES_HEADER) === "1") onSingleCopy();
      if (xhr.status < 300) resolve(xhr.response);
      else reject(failure(method, xhr.status, xhr.response));
    };
    xhr.onerror = () => uploadError(file).then(reject);
    xhr.onabort = () => reject(signal.reason ?? new NetworkError("The connection stalled."));
    xhr.onloadend = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", abort);
    };
    signal.addEventListener("abort", abort);
    xhr.send(file);
  });
}

/**
 * XMLHttpRequest reports an unreadable file in the same way as a lost connection.
 * @param {Blob} file
 */
async function uploadError(file) {
  try {
    await file.slice(0, 1).arrayBuffer();
    return new NetworkError("The connection was lost.");
  } catch (cause) {
    return new Error("The file was changed or removed on disk. Choose it again.", { cause });
  }
}
