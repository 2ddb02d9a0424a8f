//! Fetches and stores single blocks, spreading the requests over the endpoints. Every fetched block
//! is verified against its CID.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it waits in real time"
)]

use std::time::Duration;

use bytes::Bytes;
use protocol::limits::{BLOCK_BYTES_MAX, WAY_BLOCKS_MAX};
use protocol::{Cid, Fault};
use tokio::time::sleep;

use super::{ANSWER_TIMEOUT, Endpoints, First};
use crate::client::origin::Origin;
use crate::client::request::Question;
use crate::client::response::{body, verified};

/// Concurrent block requests, across all transfers of this process.
pub(crate) const BLOCK_REQUESTS_MAX: usize = 16;

/// The timeout for a block from a responsive peer, which may queue it behind others on a slow link.
const QUEUED_BLOCK_TIMEOUT: Duration = protocol::timeouts::QUEUED_REQUEST_TIMEOUT;

impl Endpoints {
    /// Fetches and verifies a block. After a corrupt response, tries the next endpoint.
    ///
    /// # Errors
    /// The most specific error from the endpoints, which is [`Kind::Corrupt`] if one sent corrupt
    /// bytes.
    pub(crate) async fn block(&self, origin: Origin<'_>, cid: Cid) -> Result<Bytes, Fault> {
        self.block_below(origin, &[], cid).await
    }

    /// Like [`Self::block`], with the path `above` from the root to the block's parent. The path
    /// also gives access to another cluster's public content.
    ///
    /// # Errors
    /// As [`Self::block`].
    pub(crate) async fn block_below(
        &self,
        origin: Origin<'_>,
        above: &[Cid],
        cid: Cid,
    ) -> Result<Bytes, Fault> {
        let permit = self.block_requests.acquire().await;
        let _permit = permit.expect("the semaphore is never closed");
        // Other clusters reject a longer path, and this cluster can find its own blocks without
        // one.
        let above = if above.len() > WAY_BLOCKS_MAX { &[] } else { above };
        let below = above.iter().map(Cid::to_string).collect::<Vec<_>>().join(",");
        let question = Question::get(format!("blocks/{cid}"), format!("get block {cid}"))
            .parameter_if("below", Some(below).filter(|below| !below.is_empty()));
        let question = origin.apply(question).within(QUEUED_BLOCK_TIMEOUT);
        self.ask(First::InTurn, async |peer| {
            let hangs = async {
                sleep(ANSWER_TIMEOUT).await;
                while self.is_responsive(peer).await {
                    sleep(ANSWER_TIMEOUT).await;
                }
                let why = format!("no response within {} s", ANSWER_TIMEOUT.as_secs());
                peer.broken(&question.doing, &why)
            };
            let response = tokio::select! {
                biased; // a response counts, even if it came late
                response = Box::pin(question.ask_peer(self, peer)) => response?,
                refusal = Box::pin(hangs) => return Err(refusal),
            };
            let bytes = body(peer, response, BLOCK_BYTES_MAX as usize).await?;
            verified(peer, cid, bytes).await
        })
        .await
    }

    /// Sends a block upload request, and returns once the block is durable.
    ///
    /// # Errors
    /// The most specific error from the endpoints.
    pub(crate) async fn put_block(&self, question: &Question) -> Result<(), Fault> {
        let permit = self.block_requests.acquire().await;
        let _permit = permit.expect("the semaphore is never closed");
        self.ask(First::InTurn, async |peer| question.ask_peer(self, peer).await.map(drop)).await
    }
}
