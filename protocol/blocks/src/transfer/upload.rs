//! The state machine that writes an object's blocks to their replicas.
//!
//! It acknowledges the object only when a write quorum of distinct peers has stored every block
//! durably. The caller supplies the blocks with their candidates, keeps their data, sends the puts
//! and reports the results.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::fault_injection::Bugs;
use protocol_base::limits::{
    BLOCK_BYTES_MAX, BLOCK_REQUEST_TIMEOUT, LATE_COPY_GRACE, UPLOAD_BLOCKS_MAX, UPLOAD_WINDOW_BYTES,
};
use protocol_base::topology::ReplicaCount;
use protocol_base::{Cid, Fault, Instant, Kind, PeerId};

use super::candidate::{Candidate, distinct};
use super::recent::RecentBlocks;
use super::replicas::{AvoidedPeers, BlockReplicas, WritePolicy};
use super::route::SlowReplicas;
use super::{Margin, NeededWrite};

/// Upload settings.
#[derive(Clone, Debug)]
pub struct UploadConfig {
    /// Replicas per block. A majority of them is the write quorum.
    pub replicas: ReplicaCount,
    /// Limit on the bytes of blocks below quorum. The same limit applies separately to durable
    /// blocks with replicas still in flight.
    pub window_bytes: u32,
    /// Time after which another peer is tried. A late response still counts.
    pub request_timeout: Duration,
    /// How long replicas beyond the quorum may delay the acknowledgement or keep the window full.
    pub late_copy_grace: Duration,
}

impl UploadConfig {
    /// Returns the defaults from [`protocol_base::limits`].
    #[must_use]
    pub const fn new(replicas: ReplicaCount) -> Self {
        Self {
            replicas,
            window_bytes: UPLOAD_WINDOW_BYTES,
            request_timeout: BLOCK_REQUEST_TIMEOUT,
            late_copy_grace: LATE_COPY_GRACE,
        }
    }
}

/// An event for an upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UploadInput {
    /// Adds a block. A repeated block is stored once.
    Block {
        cid: Cid,
        bytes_len: u32,
        /// The assigned replicas, best first, followed by the fallbacks.
        candidates: Vec<Candidate>,
    },
    /// `peer` has synced the block to disk.
    Stored {
        cid: Cid,
        /// The peer that stored the block. Ignored unless it is one of the block's candidates.
        peer: PeerId,
    },
    /// A put to `peer` failed.
    Failed {
        cid: Cid,
        peer: PeerId,
        /// The kind of error. [`Kind::Full`] is reported to the user if no other peer is left.
        kind: Kind,
    },
    /// A peer disconnected, or the failure detector declared it dead.
    PeerLost(PeerId),
    /// [`Upload::next_deadline`] was reached.
    Tick,
    /// There are no more blocks.
    End,
    /// The client cancelled the upload.
    Abandon,
}

/// An action for the caller of an upload to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UploadOutput {
    /// Send the block to `peer`, then report [`UploadInput::Stored`] or [`UploadInput::Failed`]. It
    /// may be repeated for the same peer after a failure.
    Put { cid: Cid, peer: PeerId },
    /// Cancel a put whose result is no longer needed.
    Cancel { cid: Cid, peer: PeerId },
    /// The block has its write quorum and needs no more puts, so its data can be dropped.
    BlockDone {
        cid: Cid,
        /// Number of peers that hold the block.
        copies: usize,
    },
    /// The upload leaves this block under-replicated, and the caller must arrange the missing
    /// replicas. Precedes the block's [`UploadOutput::BlockDone`].
    CopiesLack {
        cid: Cid,
        bytes_len: u32,
        /// The peers that hold the block.
        stored: Vec<PeerId>,
    },
    /// Every block has its write quorum. Emitted once, after [`UploadInput::End`].
    Durable,
    /// Report success to the client. Emitted once after `Durable`, when all replicas are stored or
    /// the grace period for late ones ends.
    Acknowledge,
    /// Every replica was stored or abandoned. This is the last output.
    Complete,
    /// A block cannot reach its write quorum. This is the last output, and never follows `Durable`.
    FailedUpload {
        /// The error for the user.
        fault: Fault,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UploadPhase {
    /// Accepting blocks.
    Open,
    /// All blocks were added, and some are below quorum.
    Ended,
    /// Every block is durable, and the acknowledgement is waiting for late replicas.
    Durable { since: Instant },
    /// Acknowledged, with late replicas still in flight.
    Acknowledged,
    /// Complete, failed or abandoned.
    Over,
}

/// The upload of one object.
///
/// If the caller adds blocks only while [`Upload::wants_more`], it tracks at most twice
/// [`UPLOAD_BLOCKS_MAX`] blocks and twice `window_bytes`, plus the last batch added.
#[derive(Debug)]
pub struct Upload {
    config: UploadConfig,
    rule: WritePolicy,
    phase: UploadPhase,
    blocks: BTreeMap<Cid, BlockReplicas>,
    recent: RecentBlocks,
    avoided: AvoidedPeers,
    /// The margin of the blocks that have left `blocks`.
    finished: Margin,
}

impl Upload {
    /// Returns an upload with no blocks.
    #[must_use]
    pub fn new(config: UploadConfig) -> Self {
        let rule = WritePolicy {
            replicas: config.replicas,
            request_timeout: config.request_timeout,
            bugs: Bugs::injected(),
        };
        Self {
            config,
            rule,
            phase: UploadPhase::Open,
            blocks: BTreeMap::new(),
            recent: RecentBlocks::default(),
            avoided: BTreeMap::new(),
            finished: Margin::UNLIMITED,
        }
    }

    /// Inherits the injected bugs of the component that starts this upload.
    #[must_use]
    pub fn with_bugs(mut self, bugs: Bugs) -> Self {
        self.rule.bugs = bugs;
        self
    }

    /// Changes the request timeout, also for the requests in flight.
    pub const fn set_request_timeout(&mut self, timeout: Duration) {
        self.config.request_timeout = timeout;
        self.rule.request_timeout = timeout;
    }

    /// Changes [`UploadConfig::late_copy_grace`], also for the replicas in flight.
    pub const fn set_late_copy_grace(&mut self, grace: Duration) {
        self.config.late_copy_grace = grace;
    }

    /// Returns whether there is room for another block. This changes only in [`Upload::handle`].
    #[must_use]
    pub fn wants_more(&self) -> bool {
        self.phase == UploadPhase::Open
            && self.has_room(self.below_quorum())
            && self.has_room(self.late())
    }

    /// Returns the bytes that the caller must keep in memory: those of blocks without a
    /// `BlockDone`.
    #[must_use]
    pub fn bytes_held(&self) -> u64 {
        self.blocks.values().map(|copies| u64::from(copies.bytes_len)).sum()
    }

    /// Returns whether the upload has emitted its last output.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.phase == UploadPhase::Over
    }

    /// Returns when [`UploadInput::Tick`] is due.
    ///
    /// Cost: O(blocks · candidates).
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        let acknowledge_at = match self.phase {
            UploadPhase::Durable { since } => Some(since.after(self.config.late_copy_grace)),
            UploadPhase::Open
            | UploadPhase::Ended
            | UploadPhase::Acknowledged
            | UploadPhase::Over => None,
        };
        let stall_at = self.next_stall().map(|(at, _)| at);
        let blocks = self.blocks.values().filter_map(|copies| copies.next_deadline(&self.rule));
        blocks.chain(acknowledge_at).chain(stall_at).min()
    }

    /// Handles one input and appends the resulting actions to `out`.
    pub fn handle(&mut self, now: Instant, input: UploadInput, out: &mut Vec<UploadOutput>) {
        if self.phase == UploadPhase::Over {
            return;
        }
        match input {
            UploadInput::Block { cid, bytes_len, candidates } => {
                self.accept(now, cid, bytes_len, candidates, out);
            }
            UploadInput::Stored { cid, peer } => {
                if self.blocks.get_mut(&cid).is_some_and(|copies| copies.stored(peer)) {
                    self.avoided.remove(&peer);
                    self.advance(now, cid, out);
                }
            }
            UploadInput::Failed { cid, peer, kind } => {
                if self.blocks.get_mut(&cid).is_some_and(|copies| copies.failed(now, peer, kind)) {
                    self.avoid(now, peer, avoid_duration(kind, self.config.request_timeout));
                    self.advance(now, cid, out);
                }
            }
            UploadInput::PeerLost(peer) => self.lose(now, peer, out),
            UploadInput::Tick => self.tick(now, out),
            UploadInput::End => {
                if self.phase == UploadPhase::Open {
                    self.phase = UploadPhase::Ended;
                }
            }
            UploadInput::Abandon => self.stop(out),
        }
        self.advance_phase(now, out);
    }

    /// Ends a durable upload without its remaining replicas, which are reported as
    /// [`UploadOutput::CopiesLack`]. Does nothing before [`UploadOutput::Durable`].
    pub fn give_up_late_replicas(&mut self, now: Instant, out: &mut Vec<UploadOutput>) {
        if matches!(self.phase, UploadPhase::Durable { .. } | UploadPhase::Acknowledged) {
            while let Some(cid) = self.blocks.keys().next().copied() {
                self.finish(cid, out);
            }
            self.advance_phase(now, out);
        }
    }

    /// Lets a block that has two candidates become durable without the one that is `offline`.
    pub fn degrade(
        &mut self,
        now: Instant,
        cid: Cid,
        offline: PeerId,
        out: &mut Vec<UploadOutput>,
    ) {
        let Some(copies) = self.blocks.get_mut(&cid) else { return };
        copies.degrade(offline);
        self.advance(now, cid, out);
        self.advance_phase(now, out);
    }

    /// Returns the losses that every block survives with the replicas stored so far.
    #[must_use]
    pub fn margin(&self) -> Margin {
        self.blocks.values().map(BlockReplicas::margin).fold(self.finished, Margin::and)
    }

    /// Returns whether an unfinished block has its write quorum, across the available zones.
    #[must_use]
    pub fn is_block_durable(&self, cid: &Cid) -> bool {
        self.blocks.get(cid).is_some_and(|copies| copies.late_since.is_some())
    }

    /// Returns the pending write of a block to `peer`, if the block needs it.
    #[must_use]
    pub fn needed_write(&self, now: Instant, cid: &Cid, peer: PeerId) -> Option<NeededWrite> {
        self.blocks.get(cid)?.needed_write(now, peer, &self.rule)
    }

    /// Keeps the next [`UploadInput::Tick`] from failing the needed writes that `waits` accepts.
    pub fn extend_timeouts(&mut self, now: Instant, waits: impl Fn(NeededWrite) -> bool) {
        for copies in self.blocks.values_mut() {
            copies.extend_timeouts(now, &self.rule, &waits);
        }
    }

    /// Makes a block durable without its slow peers and their zones, if the others are a write
    /// quorum. Returns whether they are. Deferred replicas become [`UploadOutput::CopiesLack`].
    pub fn proceed_without(
        &mut self,
        now: Instant,
        slow: &SlowReplicas,
        out: &mut Vec<UploadOutput>,
    ) -> bool {
        let Some(copies) = self.blocks.get_mut(&slow.cid) else { return false };
        if !copies.awaits_only(&slow.peers, &self.rule) {
            return false;
        }
        copies.late_since.get_or_insert(now);
        if slow.is_deferrable {
            self.finish(slow.cid, out);
        }
        self.advance_phase(now, out);
        true
    }

    fn accept(
        &mut self,
        now: Instant,
        cid: Cid,
        bytes_len: u32,
        candidates: Vec<Candidate>,
        out: &mut Vec<UploadOutput>,
    ) {
        match self.phase {
            UploadPhase::Open => {}
            // A block added now would not be covered by the acknowledgement.
            UploadPhase::Ended | UploadPhase::Durable { .. } => {
                let detail = format!("block {cid} arrived after its upload ended");
                return self.fail(Fault::new(Kind::Internal, detail), out);
            }
            UploadPhase::Acknowledged | UploadPhase::Over => return,
        }
        if self.blocks.contains_key(&cid) {
            return;
        }
        if let Some(copies) = self.recent.copies(&cid) {
            out.push(UploadOutput::BlockDone { cid, copies });
            return;
        }
        let candidates = distinct(candidates);
        let quorum = self.config.replicas.write_quorum();
        let known = candidates.len();
        if known < quorum {
            let detail = format!(
                "{} replicas need at least {quorum} peers with storage capacity, but the cluster has {known}; \
                 add peers, or request fewer replicas for this upload",
                self.config.replicas.get()
            );
            return self.fail(Fault::new(Kind::Unavailable, detail), out);
        }
        self.blocks.insert(cid, BlockReplicas::new(bytes_len, candidates));
        self.advance(now, cid, out);
    }

    /// Sends the puts that a block needs, and handles it becoming durable, finished or impossible.
    fn advance(&mut self, now: Instant, cid: Cid, out: &mut Vec<UploadOutput>) {
        let Some(copies) = self.blocks.get_mut(&cid) else { return };
        let mut targets = Vec::new();
        copies.choose(now, &self.rule, &self.avoided, &mut targets);
        out.extend(targets.into_iter().map(|peer| UploadOutput::Put { cid, peer }));
        // Durability is permanent: a zone that becomes available again must not revoke it.
        if copies.late_since.is_none() && copies.is_durable(now, &self.rule, &self.avoided) {
            if let Err(broken) = copies.guard_quorum(&self.rule) {
                return self.fail(broken.into(), out);
            }
            copies.late_since = Some(now);
        }
        if copies.late_since.is_some() {
            if copies.is_settled(&self.rule) {
                self.finish(cid, out);
            }
        } else if copies.is_quorum_impossible(&self.rule) {
            let fault = copies.fault(cid, &self.rule);
            self.fail(fault, out);
        }
    }

    fn finish(&mut self, cid: Cid, out: &mut Vec<UploadOutput>) {
        let Some(copies) = self.blocks.remove(&cid) else { return };
        out.extend(copies.outstanding().map(|peer| UploadOutput::Cancel { cid, peer }));
        self.recent.insert(cid, copies.stored_count());
        self.finished = self.finished.and(copies.margin());
        if copies.stored_count() < self.config.replicas.get() {
            let bytes_len = copies.bytes_len;
            let stored = copies.stored_peers().collect();
            out.push(UploadOutput::CopiesLack { cid, bytes_len, stored });
        }
        out.push(UploadOutput::BlockDone { cid, copies: copies.stored_count() });
    }

    fn lose(&mut self, now: Instant, peer: PeerId, out: &mut Vec<UploadOutput>) {
        self.avoid(now, peer, self.config.request_timeout);
        let mut affected = Vec::new();
        for (cid, copies) in &mut self.blocks {
            if copies.lost(now, peer) {
                affected.push(*cid);
            }
        }
        for cid in affected {
            self.advance(now, cid, out);
        }
    }

    fn tick(&mut self, now: Instant, out: &mut Vec<UploadOutput>) {
        let mut overdue = Vec::new();
        for copies in self.blocks.values_mut() {
            copies.expire(now, self.config.request_timeout, &mut overdue);
        }
        for peer in overdue {
            self.avoid(now, peer, self.config.request_timeout);
        }
        let cids: Vec<Cid> = self.blocks.keys().copied().collect();
        for cid in cids {
            self.advance(now, cid, out);
        }
        while let Some((at, cid)) = self.next_stall() {
            if at > now {
                break;
            }
            self.stall(now, cid, out);
        }
    }

    /// Stops waiting for a block's pending replicas, and tries fallback peers if there are any.
    fn stall(&mut self, now: Instant, cid: Cid, out: &mut Vec<UploadOutput>) {
        let Some(copies) = self.blocks.get_mut(&cid) else { return };
        let mut overdue = Vec::new();
        copies.expire(now, Duration::ZERO, &mut overdue);
        copies.give_up_busy();
        copies.late_since = Some(now);
        for peer in overdue {
            self.avoid(now, peer, self.config.request_timeout);
        }
        self.advance(now, cid, out);
    }

    /// Returns the block that has waited longest for late replicas, and the end of its grace
    /// period. Returns `None` while such blocks do not fill the window.
    fn next_stall(&self) -> Option<(Instant, Cid)> {
        // After the last block nothing is stalled, and the acknowledgement has its own grace
        // period.
        if self.phase != UploadPhase::Open || self.has_room(self.late()) {
            return None;
        }
        let late = self.blocks.iter().filter_map(|(cid, copies)| Some((copies.late_since?, *cid)));
        late.min().map(|(since, cid)| (since.after(self.config.late_copy_grace), cid))
    }

    fn advance_phase(&mut self, now: Instant, out: &mut Vec<UploadOutput>) {
        if self.phase == UploadPhase::Ended && self.below_quorum().next().is_none() {
            self.phase = UploadPhase::Durable { since: now };
            out.push(UploadOutput::Durable);
        }
        let complete = self.blocks.is_empty();
        if let UploadPhase::Durable { since } = self.phase
            && (complete || since.after(self.config.late_copy_grace) <= now)
        {
            self.phase = UploadPhase::Acknowledged;
            out.push(UploadOutput::Acknowledge);
        }
        if self.phase == UploadPhase::Acknowledged && complete {
            self.phase = UploadPhase::Over;
            out.push(UploadOutput::Complete);
        }
    }

    fn fail(&mut self, fault: Fault, out: &mut Vec<UploadOutput>) {
        if self.phase != UploadPhase::Over {
            self.stop(out);
            out.push(UploadOutput::FailedUpload { fault });
        }
    }

    fn stop(&mut self, out: &mut Vec<UploadOutput>) {
        self.phase = UploadPhase::Over;
        for (cid, copies) in core::mem::take(&mut self.blocks) {
            out.extend(copies.outstanding().map(|peer| UploadOutput::Cancel { cid, peer }));
        }
    }

    fn avoid(&mut self, now: Instant, peer: PeerId, time: Duration) {
        self.avoided.retain(|_, until| *until > now);
        let until = self.avoided.entry(peer).or_insert(now);
        *until = (*until).max(now.after(time));
    }

    fn below_quorum(&self) -> impl Iterator<Item = &BlockReplicas> {
        self.blocks.values().filter(|copies| copies.late_since.is_none())
    }

    fn late(&self) -> impl Iterator<Item = &BlockReplicas> {
        self.blocks.values().filter(|copies| copies.late_since.is_some())
    }

    /// Returns whether the window has room for a maximum-size block beside `blocks`. An empty
    /// window always does.
    fn has_room<'a>(&self, blocks: impl Iterator<Item = &'a BlockReplicas>) -> bool {
        let mut count = 0;
        let mut bytes = 0u64;
        for copies in blocks {
            count += 1;
            bytes += u64::from(copies.bytes_len);
        }
        let fits = bytes + u64::from(BLOCK_BYTES_MAX) <= u64::from(self.config.window_bytes);
        count == 0 || (fits && count < UPLOAD_BLOCKS_MAX)
    }
}

/// Returns how long the upload's other blocks avoid a peer after this kind of failure.
const fn avoid_duration(kind: Kind, request_timeout: Duration) -> Duration {
    match kind {
        // These conditions, such as a full disk, are unlikely to clear during the upload.
        Kind::Full
        | Kind::Denied
        | Kind::Invalid
        | Kind::Conflict
        | Kind::Precondition
        | Kind::NotFound => request_timeout.saturating_mul(3),
        Kind::Unavailable | Kind::Corrupt | Kind::Internal => Duration::from_secs(1),
        // A busy peer recovers soon, and a fallback would hold its blocks in the wrong place.
        Kind::Busy => Duration::ZERO,
    }
}
