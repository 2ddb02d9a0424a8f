//! Writes one replica to a peer that the caller chose.
//!
//! Large blocks are first claimed by CID, which avoids sending bytes that the peer already has.

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::calls::{Claim, Held, PutBlock};
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::wire::{BlockOutcome, Call, Class};
use protocol_base::{Cid, Fault, OwnerId, PeerId};

use super::uplink::MeasuredWrite;
use crate::objects::{ObjectContext, Root, coded, download};

/// Smallest block for which a claim is worth the extra round trip.
const CLAIM_BYTES_MIN: usize = 64 << 10;

/// Smallest block whose claim overtakes queued blocks on a LAN. Claims for smaller ones could be
/// numerous enough to crowd out other control requests.
const CONTROL_CLAIM_BYTES_MIN: usize = 512 << 10;

/// Largest block that overtakes queued blocks. A file's root of this size links about 80 leaves.
const OVERTAKING_BYTES_MAX: usize = 4 << 10;

/// The result of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClaimOutcome {
    /// The peer has the block and added the reference.
    Held {
        /// The block's size, if reported.
        bytes: Option<u32>,
    },
    /// The peer does not have the block.
    NotHeld,
}

/// A completed replica write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredReplica {
    pub(crate) outcome: BlockOutcome,
    /// The block's size, unless the peer already had it and did not report one.
    pub(crate) bytes_len: Option<u32>,
}

/// A replica to write.
pub(crate) struct ReplicaWrite<E: Env> {
    pub(crate) context: ObjectContext<E>,
    pub(crate) cid: Cid,
    /// `None` if the cluster already stores the block. It is then fetched only if the target lacks
    /// it. For a local target, this peer must have verified the bytes.
    pub(crate) bytes: Option<Bytes>,
    pub(crate) owner: OwnerId,
    /// The traffic class.
    pub(crate) class: Class,
}

impl<E: Env> ReplicaWrite<E> {
    /// Ensures that `peer` stores and references the block.
    pub(crate) async fn place(self, peer: PeerId) -> Result<StoredReplica, Fault> {
        let claim_first = self.bytes.as_ref().is_none_or(|bytes| bytes.len() >= CLAIM_BYTES_MIN);
        if claim_first && let ClaimOutcome::Held { bytes } = self.claim(peer).await? {
            return Ok(StoredReplica { outcome: BlockOutcome::AlreadyHeld, bytes_len: bytes });
        }
        let bytes = match &self.bytes {
            Some(bytes) => bytes.clone(),
            None => download::block(&self.context, Root::Bare(self.cid)).await?,
        };
        let bytes_len = u32::try_from(bytes.len()).ok();
        Ok(StoredReplica { outcome: self.send(peer, bytes).await?, bytes_len })
    }

    /// Sends a verified block to `peer`, or for a fragment key that peer's fragment of it.
    pub(crate) async fn send_block(
        &self,
        peer: PeerId,
        block: Bytes,
    ) -> Result<BlockOutcome, Fault> {
        if !self.cid.is_fragment() {
            return self.send(peer, block).await;
        }
        let fragment = coded::derive(&self.context.env, self.cid, block, peer).await?;
        let outcome = if peer == self.context.peers.view().own() {
            self.context.store.put_fragment(self.cid, fragment, self.owner).await?
        } else {
            self.send(peer, fragment).await?
        };
        self.context.state.coding.built_fragments.inc_by((outcome == BlockOutcome::Stored).into());
        Ok(outcome)
    }

    /// Sends verified bytes to `peer` and returns once they are durable there.
    pub(crate) async fn send(&self, peer: PeerId, bytes: Bytes) -> Result<BlockOutcome, Fault> {
        let Self { context, cid, owner, class, .. } = self;
        let bytes_len = bytes.len();
        if peer == context.peers.view().own() {
            return Ok(context.store.put_verified(*cid, bytes, *owner, false).await?);
        }
        let measured =
            (*class == Class::Bulk).then(|| MeasuredWrite::begin(context, peer, None, bytes_len));
        let put = PutBlock { cid: *cid, owner: *owner, bytes };
        let (class, _slot) = if bytes_len <= OVERTAKING_BYTES_MAX {
            context.overtake(*class)
        } else {
            (*class, None)
        };
        let outcome = self.call(peer, class, put).await?;
        if let Some(measured) = measured {
            measured.stored();
        }
        Ok(outcome)
    }

    /// Sends a request. Repeating one that is queued on a slow link between zones would only
    /// lengthen that queue.
    async fn call<C: Call>(
        &self,
        peer: PeerId,
        class: Class,
        request: C,
    ) -> Result<C::Response, Fault> {
        let ObjectContext { rpc, peers, .. } = &self.context;
        let own = peers.view().own();
        if class == Class::Bulk && !self.cid.is_fragment() && !peers.view().is_same_zone(own, peer)
        {
            return Box::pin(rpc.call_queued(peer, class, request, BLOCK_REQUEST_TIMEOUT)).await;
        }
        rpc.call(peer, class, request, BLOCK_REQUEST_TIMEOUT).await
    }

    /// Adds the owner's reference if `peer` already has the block.
    pub(crate) async fn claim(&self, peer: PeerId) -> Result<ClaimOutcome, Fault> {
        let Self { context, cid, owner, class, .. } = self;
        if peer == context.peers.view().own() {
            // With the bytes available, a local put does both steps at once.
            if self.bytes.is_some() {
                return Ok(ClaimOutcome::NotHeld);
            }
            let claimed = context.store.claim(vec![*cid], *owner, false).await?;
            return Ok(match claimed[..] {
                [bytes @ Some(_)] => ClaimOutcome::Held { bytes },
                _ => ClaimOutcome::NotHeld,
            });
        }
        let claim = Claim { cids: vec![*cid], owner: *owner };
        // Queued behind blocks, a window's claims would all return together and leave the link idle
        // for a round trip.
        let overtakes = context.rpc.timeouts() == TimeoutPreset::Wan
            || self.bytes.as_ref().is_some_and(|bytes| bytes.len() >= CONTROL_CLAIM_BYTES_MIN);
        let class = if overtakes && *class == Class::Bulk { Class::Control } else { *class };
        let (class, _slot) = context.overtake(class);
        let Held { held, bytes } = self.call(peer, class, claim).await?;
        Ok(match held[..] {
            [true] => ClaimOutcome::Held { bytes: bytes.first().copied() },
            _ => ClaimOutcome::NotHeld,
        })
    }
}
