// The receivers of alerts about the cluster's health.

import { apiUrl, request } from "./client.js";

/** @typedef {import("./types.js").AlertReceiver} AlertReceiver */

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ receivers: AlertReceiver[] }>}
 */
export function listAlerts(signal) {
  return request("GET", apiUrl(["alerts"]), { signal });
}

/** @param {{ url: string, format?: string }} body */
export function addAlert(body) {
  return request("POST", apiUrl(["alerts"]), { body });
}

/**
 * @param {string} id
 * @returns {Promise<AlertReceiver>}
 */
export function testAlert(id) {
  return request("POST", apiUrl(["alerts", id, "test"]));
}

/** @param {string} id */
export function removeAlert(id) {
  return request("DELETE", apiUrl(["alerts", id]));
}
