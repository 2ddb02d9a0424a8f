//! Fetches and stores single blocks, spreading the requests over the endpoints. Every fetched block
//! is verified against its CID.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::time::Duration;

use bytes::Bytes;
use protocol_base::limits::{BLOCK_BYTES_MAX, BLOCK_PATH_LENGTH_MAX};
use protocol_base::{Cid, Fault};
use tokio::time::sleep;

use super::{Endpoints, REQUEST_TIMEOUT, Routing};
use crate::origin::Origin;
use crate::request::ApiRequest;
use crate::response::{body, verify_block};

/// Concurrent block requests, across all transfers of this process.
pub const BLOCK_REQUESTS_MAX: usize = 16;

/// The timeout for a block from a responsive peer, which may queue it behind others on a slow link.
const QUEUED_BLOCK_TIMEOUT: Duration = protocol_base::timeouts::QUEUED_REQUEST_TIMEOUT;

impl Endpoints {
    /// Fetches and verifies a block. After a corrupt response, tries the next endpoint.
    ///
    /// # Errors
    /// The most specific error from the endpoints, which is `Kind::Corrupt` if one sent corrupt
    /// bytes.
    pub async fn block(&self, origin: Origin<'_>, cid: Cid) -> Result<Bytes, Fault> {
        self.block_with_ancestors(origin, &[], cid).await
    }

    /// Like [`Self::block`], with the path `ancestors` from the root to the block's parent. The
    /// path also gives access to another cluster's public content.
    pub async fn block_with_ancestors(
        &self,
        origin: Origin<'_>,
        ancestors: &[Cid],
        cid: Cid,
    ) -> Result<Bytes, Fault> {
        self.pace_download(Box::pin(self.fetch_block(origin, ancestors, cid))).await
    }

    async fn fetch_block(
        &self,
        origin: Origin<'_>,
        ancestors: &[Cid],
        cid: Cid,
    ) -> Result<Bytes, Fault> {
        let permit = self.block_requests.acquire().await;
        let _permit = permit.expect("the semaphore is never closed");
        // Other clusters reject a longer path, and this cluster can find its own blocks without
        // one.
        let ancestors = if ancestors.len() > BLOCK_PATH_LENGTH_MAX { &[] } else { ancestors };
        let below = ancestors.iter().map(Cid::to_string).collect::<Vec<_>>().join(",");
        let request = ApiRequest::get(format!("blocks/{cid}"), format!("get block {cid}"))
            .parameter_if("below", Some(below).filter(|below| !below.is_empty()));
        let request = origin.apply(request).timeout(QUEUED_BLOCK_TIMEOUT);
        self.with_failover(Routing::RoundRobin, async |peer| {
            let hang_detector = async {
                sleep(REQUEST_TIMEOUT).await;
                while self.is_responsive(peer).await {
                    sleep(REQUEST_TIMEOUT).await;
                }
                let reason = format!("no response within {} s", REQUEST_TIMEOUT.as_secs());
                peer.connection_error(&request.operation, &reason)
            };
            let response = tokio::select! {
                biased; // a response counts, even if it came late
                response = Box::pin(request.send_to(self, peer)) => response?,
                failure = Box::pin(hang_detector) => return Err(failure),
            };
            let bytes = body(peer, response, BLOCK_BYTES_MAX as usize).await?;
            verify_block(peer, cid, bytes).await
        })
        .await
    }

    /// Sends a block upload request, and returns once the block is durable.
    pub async fn put_block(&self, request: &ApiRequest) -> Result<(), Fault> {
        let permit = self.block_requests.acquire().await;
        let _permit = permit.expect("the semaphore is never closed");
        self.with_failover(Routing::RoundRobin, async |peer| {
            request.send_to(self, peer).await.map(drop)
        })
        .await
    }
}
