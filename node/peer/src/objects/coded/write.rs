//! Stores or references the fragments of one uploaded leaf on all its holders.
//!
//! There are no retries and no substitutes: after any failure, the upload replicates the leaf.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, try_join_all};
use node_runtime::env::Env;
use node_services::calls::{DistributeFragments, Held, MeasureBlock};
use parking_lot::Mutex;
use protocol_base::erasure::{Coding, Fragment};
use protocol_base::fault_injection::Bug;
use protocol_base::invariant::guard;
use protocol_base::limits::BLOCK_REQUEST_TIMEOUT;
use protocol_base::wire::{BlockOutcome, Class};
use protocol_base::{Cid, Fault, Instant, Kind, OwnerId, PeerId};

use super::{HolderChoice, claim, derive_twice, require_holders};
use crate::objects::{ClaimOutcome, ObjectContext, ReplicaWrite};

/// How often a pending request checks whether its holder has gone offline or turned out slow.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How long uploads avoid a holder that was full or timed out.
const AVOID_FOR: Duration = Duration::from_secs(30);

/// The most leaf lengths that a gateway remembers, at about 60 bytes each.
const LENGTHS_MAX: usize = 1 << 14;

/// What the direct writes of one gateway share.
#[derive(Debug, Default)]
pub(crate) struct DirectState {
    /// Until when each holder is avoided, and the error that caused it.
    avoided: Mutex<BTreeMap<PeerId, (Instant, Kind)>>,
    /// The verified lengths of uncommitted leaves. Each saves its commit the read of a fragment.
    lengths: Mutex<BTreeMap<Cid, u32>>,
}

impl DirectState {
    pub(crate) fn remember_length(&self, leaf: Cid, bytes_len: u32) {
        let mut lengths = self.lengths.lock();
        if lengths.len() >= LENGTHS_MAX {
            lengths.pop_first();
        }
        lengths.insert(leaf, bytes_len);
    }

    pub(crate) fn take_length(&self, leaf: &Cid) -> Option<u32> {
        self.lengths.lock().remove(leaf)
    }

    fn avoid(&self, now: Instant, peer: PeerId, reason: Kind) {
        let mut avoided = self.avoided.lock();
        avoided.retain(|_, (until, _)| *until > now);
        avoided.insert(peer, (now.after(AVOID_FOR), reason));
    }

    fn reason_to_avoid(&self, now: Instant, peer: PeerId) -> Option<Kind> {
        self.avoided.lock().get(&peer).filter(|(until, _)| *until > now).map(|(_, kind)| *kind)
    }
}

/// The fragments to write for one leaf.
pub(crate) struct FragmentWrite<E: Env> {
    pub(crate) context: ObjectContext<E>,
    /// The leaf's fragment key.
    pub(crate) key: Cid,
    pub(crate) owner: OwnerId,
    /// The verified leaf, or `None` to reference fragments that exist.
    pub(crate) block: Option<Bytes>,
}

impl<E: Env> FragmentWrite<E> {
    /// Returns the assigned peers, or `None` unless all of them are usable.
    pub(crate) fn holders(&self) -> Option<Vec<PeerId>> {
        let assigned = require_holders(&self.context, [self.key], HolderChoice::Assigned).ok()?;
        assigned.into_keys().map(|peer| self.is_usable(peer).then_some(peer)).collect()
    }

    fn is_usable(&self, peer: PeerId) -> bool {
        let context = &self.context;
        let reason = context.state.direct.reason_to_avoid(context.env.now(), peer);
        let is_willing = match self.block {
            Some(_) => reason.is_none() && !context.is_slow_peer(peer),
            // A reference needs no bandwidth and little space, and saves decoding the leaf.
            None => reason.is_none_or(|kind| kind == Kind::Full),
        };
        is_willing && context.peers.view().is_online(peer)
    }

    /// Returns the leaf's length once every holder has synced its fragment and the owner's
    /// reference. A holder reports the length if the caller does not know it.
    pub(crate) async fn run(
        &self,
        holders: &[PeerId],
        bytes_len: Option<u32>,
    ) -> Result<u32, Fault> {
        let (Some(block), Some(known)) = (&self.block, bytes_len) else {
            return self.reference(holders, bytes_len).await;
        };
        let context = &self.context;
        // Claims skip the fragments that exist, and find a dead holder before anything is written.
        let mut claims = Vec::new();
        for &peer in holders {
            claims.push(self.on_holder(peer, Box::pin(self.lacks_fragment(peer))));
        }
        let lacking = try_join_all(claims).await?;
        let mut missing: Vec<PeerId> = holders
            .iter()
            .zip(lacking)
            .filter_map(|(peer, lacks)| lacks.then_some(*peer))
            .collect();
        let held = holders.len() - missing.len();
        let needed = self.key.class().coding().map_or(1, Coding::needed);
        if context.bugs.has(Bug::AckBeforeFragments) {
            missing.truncate(needed);
        }
        guard(
            held + missing.len() == holders.len() && holders.len() >= needed,
            "an acknowledged leaf has a fragment on every holder",
        )?;
        let own = context.peers.view().own();
        // More than `k` fragments are larger than the leaf itself.
        let may_delegate =
            missing.len() > needed && !holders.contains(&own) && context.uplink().is_busy();
        if may_delegate && self.delegate(block.clone(), &missing).await? {
            context.state.coding.delegated_blocks.inc();
        } else if !missing.is_empty() {
            self.distribute(block.clone(), missing, Class::Bulk).await?;
        }
        Ok(known)
    }

    /// Returns whether `peer` lacks its fragment, and otherwise references it.
    async fn lacks_fragment(&self, peer: PeerId) -> Result<bool, Fault> {
        let context = self.context.clone();
        // In the bulk class, the claim would wait behind earlier fragments.
        let class = Class::Control;
        let write = ReplicaWrite { context, cid: self.key, bytes: None, owner: self.owner, class };
        Ok(write.claim(peer).await? == ClaimOutcome::NotHeld)
    }

    /// Sends the whole leaf to one holder. Returns whether that peer stored all the fragments.
    async fn delegate(&self, bytes: Bytes, holders: &[PeerId]) -> Result<bool, Fault> {
        let peer = holders[usize::from(self.key.digest()[31]) % holders.len()];
        let put = DistributeFragments { key: self.key, owner: self.owner, block: bytes };
        let request = async {
            let reply = self.context.rpc.call(peer, Class::Bulk, put, BLOCK_REQUEST_TIMEOUT).await;
            // An error may come from any holder, so it is not held against this one.
            Ok(reply.is_ok())
        };
        self.on_holder(peer, Box::pin(request)).await
    }

    /// Computes the fragments of `targets`, and returns once they have synced them.
    pub(super) async fn distribute(
        &self,
        block: Bytes,
        targets: Vec<PeerId>,
        class: Class,
    ) -> Result<(), Fault> {
        let key = self.key;
        // A single job keeps the block in the CPU's cache.
        let derive = move || -> Result<Vec<(PeerId, Bytes)>, Fault> {
            targets.into_iter().map(|peer| Ok((peer, derive_twice(key, &block, peer)?))).collect()
        };
        let mut writes = Vec::new();
        for (peer, fragment) in self.context.env.compute(derive).await? {
            writes.push(self.on_holder(peer, Box::pin(self.send(peer, fragment, class))));
        }
        try_join_all(writes).await.map(drop)
    }

    async fn send(&self, peer: PeerId, fragment: Bytes, class: Class) -> Result<(), Fault> {
        let context = self.context.clone();
        let write = ReplicaWrite { context, cid: self.key, bytes: None, owner: self.owner, class };
        let is_new = write.send(peer, fragment).await? == BlockOutcome::Stored;
        self.context.state.coding.built_fragments.inc_by(is_new.into());
        Ok(())
    }

    async fn reference(&self, holders: &[PeerId], bytes_len: Option<u32>) -> Result<u32, Fault> {
        let own = self.context.peers.view().own();
        let measurer = holders.iter().copied().min_by_key(|peer| *peer != own);
        let mut claims = Vec::new();
        for &peer in holders {
            let measures = bytes_len.is_none() && measurer == Some(peer);
            claims.push(self.on_holder(peer, Box::pin(self.reference_on(peer, measures))));
        }
        let measured = try_join_all(claims).await?.into_iter().flatten().next();
        bytes_len.or(measured).ok_or_else(|| self.not_held())
    }

    /// References one holder's fragment. If it `measures`, returns the length of the leaf.
    async fn reference_on(&self, peer: PeerId, measures: bool) -> Result<Option<u32>, Fault> {
        let context = &self.context;
        let class = if context.is_slow_peer(peer) { Class::Control } else { Class::Bulk };
        let (class, _slot) = context.overtake(class);
        if !measures {
            let lacking = claim(context, peer, self.owner, vec![self.key], class).await?;
            return if lacking.is_empty() { Ok(None) } else { Err(self.not_held()) };
        }
        if peer == context.peers.view().own() {
            return self.claim_and_measure().await.map(Some);
        }
        let measure = MeasureBlock { key: self.key, owner: self.owner };
        let Held { held, bytes } =
            context.rpc.call(peer, class, measure, BLOCK_REQUEST_TIMEOUT).await?;
        if held == [true] { Ok(bytes.first().copied()) } else { Err(self.not_held()) }
    }

    /// References the local fragment, and reads the leaf's length from its header. The index has
    /// only the fragment's padded length.
    pub(super) async fn claim_and_measure(&self) -> Result<u32, Fault> {
        let store = &self.context.store;
        if store.claim(vec![self.key], self.owner, false).await?.contains(&None) {
            return Err(self.not_held());
        }
        let fragment = store.get(self.key).await?.and_then(Fragment::parse);
        fragment.map(|it| it.block_bytes()).ok_or_else(|| self.not_held())
    }

    fn not_held(&self) -> Fault {
        Fault::new(Kind::NotFound, format!("a holder lacks fragment {}", self.key))
    }

    /// Awaits a request for as long as its holder is usable.
    async fn on_holder<T: Send>(
        &self,
        peer: PeerId,
        mut request: BoxFuture<'_, Result<T, Fault>>,
    ) -> Result<T, Fault> {
        let ObjectContext { env, rpc, state, .. } = &self.context;
        let started = env.now();
        while self.is_usable(peer) {
            let failure = tokio::select! {
                biased; // a response makes the check unnecessary
                result = &mut request => match result {
                    Ok(value) => return Ok(value),
                    Err(fault) => Some(fault),
                },
                () = env.sleep_until(env.now().after(CHECK_INTERVAL)) => None,
            };
            if env.now().since(started) >= rpc.block_timeout() {
                state.direct.avoid(env.now(), peer, Kind::Unavailable);
            }
            if let Some(fault) = failure {
                if fault.kind == Kind::Full {
                    state.direct.avoid(env.now(), peer, Kind::Full);
                }
                return Err(fault);
            }
        }
        Err(Fault::new(Kind::Unavailable, format!("peer {peer} is offline, slow or full")))
    }
}
