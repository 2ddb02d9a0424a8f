//! The state machine that downloads a byte range of an object, reading ahead from several replicas.
//!
//! The caller locates blocks, sends the requests and verifies each block against its CID. This
//! module buffers up to one window of verified blocks and delivers their bytes in order.

use core::time::Duration;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;
use protocol_base::dag::{BlockRequest, ByteRange, DagError, Reader};
use protocol_base::limits::{
    BLOCK_REQUEST_TIMEOUT, CHUNK_BYTES, DOWNLOAD_BLOCKS_MAX, DOWNLOAD_WINDOW_BYTES, HEDGE_AFTER_MAX,
};
use protocol_base::{Cid, Fault, Instant, Kind, PeerId, Prng};

use super::candidate::Candidate;
use super::fetch::{Fetch, FetchStep};
use super::latency::LatencyTracker;
use super::requests::OpenRequests;

/// Download settings.
#[derive(Clone, Debug)]
pub struct DownloadConfig {
    /// The peer running the download, whose own replicas are read first.
    pub local: Option<PeerId>,
    /// Limit on the bytes requested, buffered or delivered but not yet consumed.
    pub window_bytes: u32,
    /// Time after which another replica is tried. A late response is still used.
    pub request_timeout: Duration,
}

impl DownloadConfig {
    /// Returns the defaults from [`protocol_base::limits`].
    #[must_use]
    pub const fn new(local: Option<PeerId>) -> Self {
        Self { local, window_bytes: DOWNLOAD_WINDOW_BYTES, request_timeout: BLOCK_REQUEST_TIMEOUT }
    }
}

/// An event for a download.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DownloadInput {
    /// Must be the first input.
    Start,
    /// Responds to [`DownloadOutput::Locate`] or [`DownloadOutput::LocateStray`].
    Holders {
        cid: Cid,
        /// The peers that may hold the block, best first. If empty, the download asks again in a later pass.
        candidates: Vec<Candidate>,
    },
    /// A block arrived and matched its CID. The caller may also respond to
    /// [`DownloadOutput::Locate`] this way if it already has the block, with the local peer as
    /// `peer`.
    Got { cid: Cid, peer: PeerId, bytes: Bytes },
    /// `peer` does not have the block.
    Missing { cid: Cid, peer: PeerId },
    /// The bytes did not match `cid`, or `peer` reported its replica corrupt.
    Corrupt { cid: Cid, peer: PeerId },
    /// The request to `peer` failed for another reason.
    Failed {
        cid: Cid,
        peer: PeerId,
        /// The kind of error. [`Kind::Busy`] is retried after a pause.
        kind: Kind,
    },
    /// A peer disconnected, or the failure detector declared it dead.
    PeerLost(PeerId),
    /// The consumer read some of the delivered bytes.
    Taken {
        /// Bytes consumed since the previous such input.
        bytes: u32,
    },
    /// [`Download::next_deadline`] was reached.
    Tick,
    /// The consumer cancelled the download.
    Abandon,
}

/// An action for the caller of a download to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DownloadOutput {
    /// Supply the block's candidates with [`DownloadInput::Holders`], or the block itself with
    /// [`DownloadInput::Got`]. It may be repeated for the same block.
    Locate { cid: Cid },
    /// No peer in a full candidate list supplied the block. Supply any other holders, or an empty
    /// list, with [`DownloadInput::Holders`]. Emitted at most once per pass.
    LocateStray {
        cid: Cid,
        /// The peers already tried.
        asked: Vec<PeerId>,
    },
    /// Request the block from `peer`.
    Get {
        cid: Cid,
        peer: PeerId,
        /// Whether this duplicates a slow request to another peer.
        is_hedge: bool,
    },
    /// Cancel a request whose response is no longer needed.
    Cancel { cid: Cid, peer: PeerId },
    /// The object exists. Emitted once, before any data.
    Opened {
        /// The size of the whole object in bytes, regardless of the range.
        size: u64,
    },
    /// The next bytes of the range.
    Deliver {
        /// The data to deliver; never empty.
        bytes: Bytes,
    },
    /// Overwrite a corrupt replica with the verified block.
    Repair {
        cid: Cid,
        /// The peer whose replica is corrupt.
        peer: PeerId,
        bytes: Bytes,
    },
    /// The whole range was delivered. This is the last output.
    Done,
    /// The download failed. This is the last output.
    FailedDownload {
        /// The error for the user.
        fault: Fault,
    },
}

/// The download of a range of one object.
#[derive(Debug)]
pub struct Download {
    config: DownloadConfig,
    /// The bytes of open requests that the replicas share. Tests lower it to suit their small blocks.
    pub(super) request_budget_bytes: u32,
    root: Cid,
    reader: Reader,
    prng: Prng,
    fetches: BTreeMap<Cid, Fetch>,
    /// The next block to fetch, waiting for room in the window.
    next: Option<BlockRequest>,
    bytes_untaken: u64,
    /// Blocks requested so far, used to number them in delivery order.
    wanted_count: u64,
    is_opened: bool,
    is_over: bool,
    failed_block: Option<Cid>,
}

impl Download {
    /// Returns a download that has not started. `prng` picks among equally good replicas.
    #[must_use]
    pub fn new(config: DownloadConfig, root: Cid, range: ByteRange, prng: Prng) -> Self {
        Self {
            request_budget_bytes: DOWNLOAD_WINDOW_BYTES,
            root,
            reader: Reader::new(root, range),
            prng,
            fetches: BTreeMap::new(),
            next: None,
            bytes_untaken: 0,
            wanted_count: 0,
            is_opened: false,
            is_over: false,
            failed_block: None,
            config,
        }
    }

    /// Returns the bytes that count against the window.
    #[must_use]
    pub fn bytes_held(&self) -> u64 {
        let under_way: u64 = self.fetches.values().map(|fetch| fetch.bytes_reserved).sum();
        under_way + self.reader.bytes_ready() + self.bytes_untaken
    }

    /// Changes the read-ahead window. Blocks already fetched are kept, and the block that the
    /// consumer needs next is always fetched.
    pub const fn set_window(&mut self, bytes: u32) {
        self.config.window_bytes = bytes;
    }

    /// Returns the block that no replica supplied, if that is why the download failed.
    #[must_use]
    pub const fn failed_block(&self) -> Option<Cid> {
        self.failed_block
    }

    /// Returns the likely size of a block that is being fetched. An unknown size counts as a chunk.
    #[must_use]
    pub fn bytes_expected(&self, cid: &Cid) -> Option<u64> {
        self.fetches.get(cid).map(|fetch| fetch.bytes_expected)
    }

    /// Changes the request timeout, also for the requests in flight.
    pub const fn set_request_timeout(&mut self, timeout: Duration) {
        self.config.request_timeout = timeout;
    }

    /// Returns whether the download has emitted its last output.
    #[must_use]
    pub const fn is_over(&self) -> bool {
        self.is_over
    }

    /// Returns when [`DownloadInput::Tick`] is due.
    ///
    /// Cost: O(blocks in flight · candidates).
    #[must_use]
    pub fn next_deadline(&self, pace: &LatencyTracker) -> Option<Instant> {
        let timeout = self.config.request_timeout;
        self.fetches.values().filter_map(|fetch| fetch.next_deadline(timeout, pace)).min()
    }

    /// Suspends the fetch of a block while the caller looks for it elsewhere, as if
    /// [`DownloadOutput::Locate`] had just been emitted. Returns the peers whose requests the caller
    /// must cancel, or `None` if the block is not being fetched.
    pub fn relocate(&mut self, cid: Cid, pace: &mut LatencyTracker) -> Option<Vec<PeerId>> {
        let fetch = self.fetches.get_mut(&cid)?;
        let open: Vec<PeerId> = fetch.open().collect();
        open.iter().for_each(|peer| pace.closed(*peer, fetch.bytes_expected));
        fetch.restart();
        Some(open)
    }

    /// Handles one input and appends the resulting actions to `out`.
    ///
    /// `pace` is shared by the peer's downloads. Abandon an unfinished download before dropping it,
    /// or its requests stay counted as in flight there.
    pub fn handle(
        &mut self,
        now: Instant,
        input: DownloadInput,
        pace: &mut LatencyTracker,
        out: &mut Vec<DownloadOutput>,
    ) {
        if self.is_over {
            return;
        }
        let mut call = DownloadContext { now, pace, out };
        let is_tick = matches!(input, DownloadInput::Tick);
        match input {
            DownloadInput::Start => {}
            DownloadInput::Holders { cid, candidates } => {
                if let Some(fetch) = self.fetches.get_mut(&cid) {
                    fetch.locate(candidates);
                    fetch.needs_step = true;
                }
            }
            DownloadInput::Got { cid, peer, bytes } => self.receive(cid, peer, bytes, &mut call),
            DownloadInput::Missing { cid, peer } => {
                self.answer(cid, peer, &mut call, |fetch, pace| {
                    pace.record_miss(fetch.missing(peer))
                });
            }
            DownloadInput::Corrupt { cid, peer } => {
                self.answer(cid, peer, &mut call, |fetch, _| fetch.corrupted(peer));
            }
            DownloadInput::Failed { cid, peer, kind } => self.fail_get(cid, peer, kind, &mut call),
            DownloadInput::PeerLost(peer) => {
                let cids: Vec<Cid> = self.fetches.keys().copied().collect();
                for cid in cids {
                    self.fail_get(cid, peer, Kind::Unavailable, &mut call);
                }
                self.fetches.values_mut().for_each(|fetch| fetch.mark_offline(peer));
            }
            DownloadInput::Taken { bytes } => {
                self.bytes_untaken = self.bytes_untaken.saturating_sub(u64::from(bytes));
            }
            DownloadInput::Tick => self.expire(&mut call),
            DownloadInput::Abandon => self.stop(&mut call),
        }
        self.advance(&mut call);
        // Hedges come last, because every other request can earn one.
        if is_tick {
            self.hedge(&mut call);
        }
        self.deliver(&mut call);
        self.fetch_ahead(&mut call);
    }

    /// Records an expected response that brought no block, so that the next replica is tried.
    fn answer(
        &mut self,
        cid: Cid,
        peer: PeerId,
        call: &mut DownloadContext<'_>,
        note: impl FnOnce(&mut Fetch, &mut LatencyTracker),
    ) {
        let Some(fetch) = self.fetches.get_mut(&cid) else { return };
        if fetch.asked_since(peer).is_none() {
            return;
        }
        call.pace.closed(peer, fetch.bytes_expected);
        note(fetch, call.pace);
        fetch.needs_step = true;
    }

    fn fail_get(&mut self, cid: Cid, peer: PeerId, kind: Kind, call: &mut DownloadContext<'_>) {
        let now = call.now;
        self.answer(cid, peer, call, |fetch, pace| match fetch.failed(now, peer, kind) {
            Some(until) => pace.mark_busy(peer, until),
            // A peer that fails quickly must not look fast.
            None => pace.record_lag(now, peer, HEDGE_AFTER_MAX),
        });
    }

    fn receive(&mut self, cid: Cid, peer: PeerId, bytes: Bytes, call: &mut DownloadContext<'_>) {
        // Another replica may already have supplied the block.
        let Some(fetch) = self.fetches.remove(&cid) else { return };
        let now = call.now;
        if let Some(since) = fetch.asked_since(peer) {
            call.pace.closed(peer, fetch.bytes_expected);
            // Local reads must not affect the hedge delay for remote peers.
            let latency = now.since(since);
            if self.config.local == Some(peer) {
                call.pace.read(now, peer, latency);
                call.pace.record_local_bytes(now, peer, bytes.len() as u64);
            } else {
                call.pace.answered(now, peer, latency);
            }
        }
        for other in fetch.open().filter(|other| *other != peer) {
            call.pace.closed(other, fetch.bytes_expected);
            let since = fetch.asked_since(other).unwrap_or(now);
            call.pace.record_lag(now, other, now.since(since));
            call.out.push(DownloadOutput::Cancel { cid, peer: other });
        }
        for corrupt in fetch.corrupt().iter().filter(|corrupt| **corrupt != peer) {
            let bytes = bytes.clone();
            call.out.push(DownloadOutput::Repair { cid, peer: *corrupt, bytes });
        }
        // The reader also fills the occurrence of this block that was waiting for room.
        self.next = self.next.take().filter(|next| next.cid != cid);
        if let Err(error) = self.reader.supply(cid, bytes) {
            self.fail(fault_of(self.root, &error), call);
        }
    }

    fn expire(&mut self, call: &mut DownloadContext<'_>) {
        let timeout = self.config.request_timeout;
        let now = call.now;
        for fetch in self.fetches.values_mut() {
            fetch.expire(now, timeout, |peer| call.pace.record_lag(now, peer, timeout));
            fetch.needs_step = true;
        }
    }

    fn hedge(&mut self, call: &mut DownloadContext<'_>) {
        let now = call.now;
        for cid in self.in_delivery_order(|_| true) {
            let Some(fetch) = self.fetches.get_mut(&cid) else { continue };
            let slow: Vec<PeerId> = fetch.open().collect();
            if let Some(peer) = fetch.hedge(now, self.config.local, call.pace, &mut self.prng) {
                for slow in slow {
                    // Record the delay now, so that other downloads avoid this peer.
                    let since = fetch.asked_since(slow).unwrap_or(now);
                    call.pace.record_lag(now, slow, now.since(since));
                }
                call.pace.asked(peer, fetch.bytes_expected, true);
                call.out.push(DownloadOutput::Get { cid, peer, is_hedge: true });
            }
        }
    }

    /// The block needed soonest gets a replica's room and the hedge budget first.
    fn in_delivery_order(&self, is_included: impl Fn(&Fetch) -> bool) -> Vec<Cid> {
        let included = self.fetches.iter().filter(|(_, fetch)| is_included(fetch));
        let mut blocks: Vec<(u64, Cid)> =
            included.map(|(cid, fetch)| (fetch.order, *cid)).collect();
        blocks.sort_unstable();
        blocks.into_iter().map(|(_, cid)| cid).collect()
    }

    /// Takes the next step for every block that needs one.
    fn advance(&mut self, call: &mut DownloadContext<'_>) {
        let due = self.in_delivery_order(|fetch| fetch.needs_step);
        if due.is_empty() {
            return;
        }
        let mut requests = OpenRequests::new(self.request_budget_bytes);
        for fetch in self.fetches.values() {
            for peer in fetch.pending().filter(|peer| self.config.local != Some(*peer)) {
                requests.add(peer, fetch.bytes_expected);
            }
        }
        for cid in due {
            self.step(cid, &mut requests, call);
        }
    }

    fn step(&mut self, cid: Cid, requests: &mut OpenRequests, call: &mut DownloadContext<'_>) {
        let Some(fetch) = self.fetches.get_mut(&cid) else { return };
        let open: Vec<PeerId> = fetch.open().collect();
        match fetch.step(call.now, cid, self.config.local, call.pace, requests, &mut self.prng) {
            FetchStep::Wait => {}
            FetchStep::Ask(peer) => {
                if self.config.local != Some(peer) {
                    requests.add(peer, fetch.bytes_expected);
                }
                call.pace.asked(peer, fetch.bytes_expected, false);
                call.out.push(DownloadOutput::Get { cid, peer, is_hedge: false });
            }
            FetchStep::Locate => {
                // The next pass may use the same peers, and one response must not count for two
                // requests.
                for peer in open {
                    call.pace.closed(peer, fetch.bytes_expected);
                    call.out.push(DownloadOutput::Cancel { cid, peer });
                }
                fetch.forget();
                call.out.push(DownloadOutput::Locate { cid });
            }
            FetchStep::LocateStray(asked) => {
                call.out.push(DownloadOutput::LocateStray { cid, asked })
            }
            FetchStep::GiveUp(fault) => {
                self.failed_block = Some(cid);
                self.fail(fault, call);
            }
        }
    }

    /// Emits the size once known, the bytes that are next in order, and finally `Done`.
    fn deliver(&mut self, call: &mut DownloadContext<'_>) {
        if self.is_over {
            return;
        }
        if !self.is_opened
            && let Some(size) = self.reader.size()
        {
            self.is_opened = true;
            call.out.push(DownloadOutput::Opened { size });
        }
        while let Some(bytes) = self.reader.next_bytes() {
            self.bytes_untaken += bytes.len() as u64;
            call.out.push(DownloadOutput::Deliver { bytes });
        }
        if self.reader.is_finished() {
            self.stop(call);
            call.out.push(DownloadOutput::Done);
        }
    }

    /// Starts fetching the blocks that fit in the window.
    fn fetch_ahead(&mut self, call: &mut DownloadContext<'_>) {
        while !self.is_over {
            let Some(wanted) = self.next.take().or_else(|| self.reader.next_wanted()) else {
                return;
            };
            let bytes = match wanted.bytes_hint {
                0 => u64::from(CHUNK_BYTES),
                hint => hint,
            };
            if !self.has_room(bytes) {
                self.next = Some(wanted);
                return;
            }
            let cid = wanted.cid;
            match self.fetches.entry(cid) {
                Entry::Occupied(mut entry) => entry.get_mut().add_occurrence(bytes),
                Entry::Vacant(entry) => {
                    entry.insert(Fetch::new(self.wanted_count, bytes, cid == self.root));
                    self.wanted_count += 1;
                    call.out.push(DownloadOutput::Locate { cid });
                }
            }
        }
    }

    /// Returns whether a block of `bytes` fits in the window or is needed for progress.
    fn has_room(&self, bytes: u64) -> bool {
        // With nothing in flight or unconsumed, everything buffered is waiting for this block.
        if self.fetches.is_empty() && self.bytes_untaken == 0 {
            return true;
        }
        let occurrences: usize = self.fetches.values().map(|fetch| fetch.occurrences).sum();
        occurrences < DOWNLOAD_BLOCKS_MAX
            && self.bytes_held().saturating_add(bytes) <= u64::from(self.config.window_bytes)
    }

    fn fail(&mut self, fault: Fault, call: &mut DownloadContext<'_>) {
        self.stop(call);
        call.out.push(DownloadOutput::FailedDownload { fault });
    }

    fn stop(&mut self, call: &mut DownloadContext<'_>) {
        self.is_over = true;
        for (cid, fetch) in core::mem::take(&mut self.fetches) {
            for peer in fetch.open() {
                call.pace.closed(peer, fetch.bytes_expected);
                call.out.push(DownloadOutput::Cancel { cid, peer });
            }
        }
    }
}

/// The arguments of one [`Download::handle`] call.
struct DownloadContext<'a> {
    now: Instant,
    pace: &'a mut LatencyTracker,
    out: &'a mut Vec<DownloadOutput>,
}

/// Returns the user-facing error for verified blocks that do not form a valid file.
#[must_use]
pub fn fault_of(root: Cid, error: &DagError) -> Fault {
    Fault::new(error.kind(), format!("cannot read {root}: {error}"))
}
