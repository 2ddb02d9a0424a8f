//! Follows a bucket's change feed through any endpoint.

use std::time::Duration;

use cli_base::target::{BucketPrefix, segment};
use protocol_api::{ChangeList, FeedReset, ObjectChange};
use protocol_base::{Fault, Kind};
use reqwest::StatusCode;

use crate::endpoint::{Endpoint, Endpoints, REQUEST_TIMEOUT, Routing};
use crate::error::EndpointError;
use crate::request::{ApiRequest, millis};
use crate::response::{check_status, json_body, send_unchecked};

/// How long a peer may hold a request. It adds to the time in which a hung peer is noticed.
const WAIT: Duration = Duration::from_secs(10);

/// The result of one poll.
#[derive(Debug)]
pub enum FeedEvent {
    /// Keys with their current state. It is empty if nothing changed during the wait.
    Changes(Vec<ObjectChange>),
    /// Changes may have been missed. The feed already has a new cursor, so a listing that starts
    /// now closes the gap.
    ListAgain(FeedReset),
}

/// A position in the changes under a prefix.
#[derive(Debug)]
pub struct Feed<'a> {
    endpoints: &'a Endpoints,
    /// The request without a cursor.
    request: ApiRequest,
    cursor: String,
    has_more: bool,
}

impl<'a> Feed<'a> {
    /// Starts at the present. The feed reports every change that a later listing does not show.
    pub async fn start(endpoints: &'a Endpoints, location: &BucketPrefix) -> Result<Self, Fault> {
        let mut feed = Self::resume(endpoints, location, String::new());
        feed.renew().await?;
        Ok(feed)
    }

    /// Continues from an earlier [`Self::cursor`].
    pub fn resume(endpoints: &'a Endpoints, location: &BucketPrefix, cursor: String) -> Self {
        let path = format!("changes/{}", segment(&location.bucket));
        let request = ApiRequest::get(path, format!("watch {location}"));
        Self {
            endpoints,
            request: request.parameter("prefix", &location.prefix),
            cursor,
            has_more: false,
        }
    }

    /// Returns the position after the last event. It is valid on every peer.
    pub fn cursor(&self) -> &str {
        &self.cursor
    }

    /// Shortens each response, for a caller that only wants to know whether anything has changed.
    pub fn first_change_only(self) -> Self {
        Self { request: self.request.parameter("limit", 1), ..self }
    }

    /// Whether the last event left out changes that had already happened.
    pub const fn has_more(&self) -> bool {
        self.has_more
    }

    /// Waits for the next changes. Cancel-safe.
    ///
    /// # Errors
    /// The most specific error from the endpoints. The cursor is then unchanged.
    pub async fn next(&mut self) -> Result<FeedEvent, Fault> {
        self.next_within(WAIT).await
    }

    /// Like [`Self::next`], with another limit on the wait.
    pub async fn next_within(&mut self, wait: Duration) -> Result<FeedEvent, Fault> {
        let endpoints = self.endpoints;
        let mut response = endpoints
            .with_failover(Routing::InOrder, async |peer| self.poll(peer, wait).await)
            .await?;
        if response.as_ref().is_err_and(FeedReset::is_peer_specific) {
            // Another peer's feed may reach further back, which saves a listing.
            let first = endpoints.last_used();
            let others = endpoints.all().iter().filter(|peer| !std::ptr::eq(*peer, first));
            for peer in others.filter(|peer| !peer.is_standby()) {
                if let Ok(Ok(page)) = self.poll(peer, Duration::ZERO).await {
                    response = Ok(page);
                    break;
                }
            }
        }
        match response {
            Ok(page) => {
                self.cursor = page.cursor;
                self.has_more = page.more;
                Ok(FeedEvent::Changes(page.changes))
            }
            Err(reset) => {
                self.renew().await?;
                Ok(FeedEvent::ListAgain(reset))
            }
        }
    }

    async fn renew(&mut self) -> Result<(), Fault> {
        let page: ChangeList = self.request.send(self.endpoints).await?;
        self.cursor = page.cursor;
        Ok(())
    }

    async fn poll(
        &self,
        peer: &Endpoint,
        wait: Duration,
    ) -> Result<Result<ChangeList, FeedReset>, EndpointError> {
        let operation = &self.request.operation;
        let request = self.request.clone().parameter("cursor", &self.cursor);
        let request = request.parameter("wait_ms", millis(wait)).build(self.endpoints, peer);
        let response = send_unchecked(peer, operation, request, wait + REQUEST_TIMEOUT).await?;
        if response.status() == StatusCode::GONE {
            return json_body(peer, operation, response).await.map(Err);
        }
        let response = check_status(peer, operation, response).await?;
        json_body(peer, operation, response).await.map(Ok)
    }
}

/// Returns whether an error of the feed is an outage, which may pass.
pub fn is_transient(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Unavailable | Kind::Busy | Kind::Internal)
}
