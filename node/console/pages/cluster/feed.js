// The live status stream, and the recent snapshots that the charts draw.

import { refreshAddresses } from "../../api/addresses.js";
import { apiUrl } from "../../api/client.js";
import { checkSession } from "../../api/session.js";
import { redraw } from "../../lib/view.js";

/** Snapshots arrive about once a second. */
const HISTORY_LENGTH = 60;
const RECONNECT_MS = 2000;
/** A frozen peer or a dead link leaves the connection open but silent. */
const SILENCE_MS = 10_000;

export class StatusFeed {
  /** @type {import("../../api/types.js").Status[]} */
  history = [];
  disconnected = false;
  /** @type {EventSource | undefined} */
  #source;
  #timer = 0;
  #onStatus;

  /**
   * @param {AbortSignal} signal
   * @param {(status: import("../../api/types.js").Status) => void} [onStatus]
   */
  constructor(signal, onStatus) {
    this.#onStatus = onStatus;
    document.addEventListener("visibilitychange", this.#connect, { signal });
    signal.addEventListener("abort", this.#close);
    this.#connect();
  }

  get latest() {
    return this.history.at(-1);
  }

  #close = () => {
    clearTimeout(this.#timer);
    this.#source?.close();
  };

  #connect = () => {
    this.#close();
    // All tabs share six connections to the peer, so hidden tabs release theirs.
    if (document.hidden) return;
    this.#source = new EventSource(apiUrl(["events"]));
    this.#source.addEventListener("status", ({ data }) => this.#receive(JSON.parse(data)));
    this.#source.addEventListener("error", this.#reconnect);
    this.#timer = setTimeout(this.#reconnect, SILENCE_MS);
  };

  /** @param {import("../../api/types.js").Status} status */
  #receive(status) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.#reconnect, SILENCE_MS);
    if (this.latest && responders(this.latest) !== responders(status)) void refreshAddresses();
    const followsGap = status.time_ms - (this.latest?.time_ms ?? 0) > SILENCE_MS;
    this.history = followsGap ? [status] : [...this.history, status].slice(-HISTORY_LENGTH);
    this.disconnected = false;
    this.#onStatus?.(status);
    redraw();
  }

  #reconnect = () => {
    this.#close();
    this.#timer = setTimeout(this.#connect, RECONNECT_MS);
    // EventSource does not expose a 401. If the check fails too, `disconnected` reports it.
    checkSession().catch(() => {});
    this.disconnected = true;
    redraw();
  };
}

/** @param {import("../../api/types.js").Status} status */
function responders({ peer_details = {} }) {
  return Object.keys(peer_details).join();
}
