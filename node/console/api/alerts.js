// The receivers of alerts about the cluster's health.

import { apiUrl, request } from "./client.js";

/**
 * @typedef {object} AlertReceiver
 * @property {string} id
 * @property {string} format
 * @property {string} label
 * @property {string | null} error
 * @property {string | null} notice What the receiver cannot report.
 * @property {{ machine: string, is_sent: boolean | null }[]} [tests]
 */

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
