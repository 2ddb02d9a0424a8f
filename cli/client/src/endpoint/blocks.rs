//! Fetches and stores single blocks, spreading the requests over the endpoints. Every fetched block
//! is verified against its CID.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::time::Duration;

use bytes::Bytes;
use cli_base::chunk_hash;
use protocol_base::limits::{BLOCK_BYTES_MAX, BLOCK_PATH_LENGTH_MAX};
use protocol_base::{Cid, Codec, Fault};
use reqwest::Response;
use tokio::time::sleep;

use super::{Endpoint, Endpoints, REQUEST_TIMEOUT, Routing};
use crate::error::EndpointError;
use crate::origin::{Inside, Origin};
use crate::request::ApiRequest;
use crate::response::{body, verify_block};

/// Concurrent block requests, across all transfers of this process.
pub const BLOCK_REQUESTS_MAX: usize = 16;

/// The timeout for a block while its peer is responsive. It lets all concurrent blocks share a link
/// of 20 kbit/s.
pub const BLOCK_TIMEOUT: Duration = Duration::from_secs(2 * 3600);

/// How often a peer is checked while a block is sent to it.
const UPLOAD_CHECK_INTERVAL: Duration = Duration::from_secs(180);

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
        let ancestors = match origin {
            Origin::Inside(Inside { content: Some(content), .. }) => return Ok(content.clone()),
            Origin::Inside(inside) => &[&inside.ancestors, ancestors].concat(),
            Origin::Cid | Origin::Object(..) => ancestors,
        };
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
        // The leaves below one node count as one transfer.
        let transfer = ancestors.last().copied().filter(|_| cid.codec() == Codec::Raw);
        if let Some(transfer) = transfer {
            chunk_hash::announce_block(transfer);
        }
        // Other clusters reject a longer path, and this cluster can find its own blocks without
        // one.
        let ancestors = if ancestors.len() > BLOCK_PATH_LENGTH_MAX { &[] } else { ancestors };
        let below = ancestors.iter().map(Cid::to_string).collect::<Vec<_>>().join(",");
        let whole = if let Origin::Inside(inside) = origin { inside.root() } else { origin };
        let operation = match whole {
            Origin::Object(name, _) => format!("read {name}"),
            Origin::Cid | Origin::Inside(_) => format!("get block {cid}"),
        };
        let request = ApiRequest::get(format!("blocks/{cid}"), operation)
            .parameter_if("below", Some(below).filter(|below| !below.is_empty()));
        let request = origin.apply(request).timeout(BLOCK_TIMEOUT);
        self.with_failover(Routing::RoundRobin, async |peer| {
            let is_alive = async || self.is_responsive(peer).await;
            let response = self.send_while(&request, peer, REQUEST_TIMEOUT, is_alive).await?;
            let bytes = body(peer, response, BLOCK_BYTES_MAX as usize).await?;
            verify_block(peer, cid, bytes, transfer).await
        })
        .await
    }

    /// Sends a block upload request, and returns once the block is durable.
    pub async fn put_block(&self, request: &ApiRequest) -> Result<(), Fault> {
        let permit = self.block_requests.acquire().await;
        let _permit = permit.expect("the semaphore is never closed");
        self.with_failover(Routing::RoundRobin, async |peer| {
            self.send_block(request, peer).await.map(drop)
        })
        .await
    }

    /// Sends a request whose body is a block, and waits for as long as `peer` is ready.
    pub async fn send_block(
        &self,
        request: &ApiRequest,
        peer: &Endpoint,
    ) -> Result<Response, EndpointError> {
        // The check shares the full uplink, so it gets the longer timeout.
        let is_alive = async || self.is_ready(peer).await.is_ok();
        self.send_while(request, peer, UPLOAD_CHECK_INTERVAL, is_alive).await
    }

    async fn send_while(
        &self,
        request: &ApiRequest,
        peer: &Endpoint,
        interval: Duration,
        is_alive: impl AsyncFn() -> bool,
    ) -> Result<Response, EndpointError> {
        let hang_detector = async {
            sleep(interval).await;
            while is_alive().await {
                sleep(interval).await;
            }
            let reason = format!("no response within {} s", interval.as_secs());
            peer.connection_error(&request.operation, &reason)
        };
        tokio::select! {
            biased; // a response counts, even if it came late
            response = Box::pin(request.send_to(self, peer)) => response,
            failure = Box::pin(hang_detector) => Err(failure),
        }
    }
}
