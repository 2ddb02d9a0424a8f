// Webhooks, which receive the events of buckets.

import { apiUrl, request } from "./client.js";

/** @typedef {import("./types.js").WebhookStatus} WebhookStatus */

/** @typedef {{ name: string, arn: string, status: WebhookStatus | null }} Webhook Only administrators get the status. */
/** @typedef {{ url?: string, ca_cert?: string, authorization?: string, batch_size?: number, max_backlog?: number }} WebhookSettings */
/** @typedef {{ name: string, secret: string | null }} SavedWebhook */

/**
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ webhooks: Webhook[] }>}
 */
export function listWebhooks(signal) {
  return request("GET", apiUrl(["webhooks"]), { signal });
}

/**
 * @param {WebhookSettings & { name: string }} body
 * @returns {Promise<SavedWebhook>}
 */
export function createWebhook(body) {
  return request("POST", apiUrl(["webhooks"]), { body });
}

/**
 * @param {string} name
 * @param {WebhookSettings & { rotate_secret?: boolean, reset_dropped?: boolean }} body
 * @returns {Promise<SavedWebhook>}
 */
export function changeWebhook(name, body) {
  return request("PATCH", apiUrl(["webhooks", name]), { body });
}

/**
 * @param {string} name
 * @param {boolean} force Whether to remove its rules and its backlog too.
 */
export function deleteWebhook(name, force) {
  return request("DELETE", apiUrl(["webhooks", name], force ? { force } : {}));
}
