//! Repeats requests through a short outage, because a program cannot be asked to try again.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::cell::Cell;
use std::time::Duration;

use cli_client::endpoint::Endpoints;
use cli_client::request::ApiRequest;
use cli_transfer::is_transient;
use protocol_base::{Fault, Kind};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::error::Result;

/// How long an outage may last before requests fail. It covers an election and the restart of a peer.
const RETRY_PERIOD: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) endpoints: Endpoints,
    /// Until when requests are repeated in the current outage. `None` if the last one got a response.
    retry_deadline: Cell<Option<Instant>>,
    /// Whether the last attempt to follow the folder has ended in an outage.
    pub(super) is_down: Cell<bool>,
}

impl Link {
    /// Repeats nothing until the cluster has responded once, so that a mount starts at once without it.
    pub(crate) fn new(endpoints: Endpoints) -> Self {
        Self {
            endpoints,
            retry_deadline: Cell::new(Some(Instant::now())),
            is_down: Cell::new(false),
        }
    }

    pub(crate) async fn with_retries<T>(
        &self,
        attempt: impl AsyncFn() -> std::result::Result<T, Fault>,
    ) -> Result<T> {
        let mut deadline = None;
        loop {
            let began = Instant::now();
            let mut result = attempt().await;
            // A captive portal, or another machine at a peer's address, fails the TLS handshake.
            if let Err(Fault { kind: kind @ Kind::Denied, .. }) = &mut result
                && !Box::pin(self.endpoints.is_reachable()).await
            {
                *kind = Kind::Unavailable;
            }
            if !result.as_ref().is_err_and(is_transient) {
                self.retry_deadline.set(None);
                return Ok(result?);
            }
            let shared = self.retry_deadline.get().unwrap_or(began + RETRY_PERIOD);
            self.retry_deadline.set(Some(shared));
            if Instant::now() >= *deadline.get_or_insert(shared) {
                return Ok(result?);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Every attempt has the same request id, so a write is applied once.
    pub(crate) async fn send<T: DeserializeOwned>(&self, request: &ApiRequest) -> Result<T> {
        Box::pin(self.with_retries(async || request.send(&self.endpoints).await)).await
    }

    /// Turns the result of a read into an outage, if a peer may have answered it without a quorum.
    pub(super) async fn with_quorum<T>(
        &self,
        read: impl Future<Output = std::result::Result<T, Fault>>,
    ) -> std::result::Result<T, Fault> {
        let stale_reads = self.endpoints.stale_reads();
        let result = read.await;
        if self.endpoints.stale_reads() == stale_reads {
            return result;
        }
        Err(Fault::new(Kind::Unavailable, "the cluster has no quorum"))
    }
}
