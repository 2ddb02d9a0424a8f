//! The interface through which a peer posts events to webhooks.

use std::fmt::Debug;

use futures::future::BoxFuture;
use protocol_metadata::metadata::notification::{SignedRequest, Webhook};

/// Sends requests to webhooks.
pub trait WebhookClient: Debug + Send + Sync {
    /// Posts one request, without a timeout or a retry. Returns the status of the response, or why
    /// there was none. The reason does not contain the URL's path or query.
    fn post<'a>(
        &'a self,
        webhook: &'a Webhook,
        request: SignedRequest,
    ) -> BoxFuture<'a, Result<u16, String>>;
}
