//! The repair status that `GET repair` reports: under-replicated blocks, repair rate, time left and
//! scrub progress.
//!
//! Each peer counts the repairs in its own [`Plan`], and the statuses of several peers can be added
//! up. The caller supplies the scrub figures.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::REPLICAS_MAX;
use protocol_base::{Cid, Instant, OwnerId, PeerId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::plan::Plan;

/// The window over which the repair rate is averaged.
const RATE_WINDOW: Duration = Duration::from_secs(60);

/// Number of buckets in the window.
const RATE_BUCKETS: u32 = 12;

/// Size limit of an encoded status, which holds a few numbers and one count per replica.
const STATUS_BYTES_MAX: usize = 1 << 10;

/// The name of this format in error messages.
const FORMAT_NAME: &str = "repair status";

/// Repair progress; the response to `GET repair`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RepairStatus {
    /// Under-replicated blocks.
    pub blocks_missing_copies: u64,
    /// Bytes that must be copied to repair them.
    pub bytes_missing: u64,
    /// Repair throughput of all peers over the last minute, or since repair began if that is
    /// shorter.
    pub rate_bytes_per_s: u64,
    /// Estimated milliseconds until repair finishes. Absent while the rate is unknown.
    pub left_ms: Option<u64>,
    /// Number of blocks missing one replica, two replicas and so on.
    #[serde(default)]
    pub blocks_by_missing_copies: Vec<u64>,
    /// Offline members. Their replicas count as missing only once substitutes are assigned, and not
    /// if no substitute is available.
    #[serde(default)]
    pub peers_away: u64,
    /// Repairs that failed permanently because no peer had the block. Each has a dead letter.
    #[serde(default)]
    pub copies_given_up: u64,
    /// Whether more blocks are under-replicated than are counted here.
    #[serde(default)]
    pub is_more: bool,
    /// Scrub progress.
    #[serde(default)]
    pub scrub: ScrubProgress,
}

/// Scrub progress of one peer or several, counted since they started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScrubProgress {
    /// Completed passes. For several peers, the minimum.
    pub passes: u64,
    /// Completed fraction of the current pass, in millionths. For several peers, the minimum.
    pub done_millionths: u32,
    /// Milliseconds until the current pass ends or, between passes, until the next starts.
    pub left_ms: u64,
    /// Read rate; zero between passes.
    pub rate_bytes_per_s: u64,
    /// Blocks read.
    pub blocks: u64,
    /// Bytes read.
    pub bytes: u64,
    /// Blocks found corrupt.
    pub blocks_corrupt: u64,
    /// Corrupt blocks rewritten, whether or not the scrub found them.
    pub blocks_repaired: u64,
}

impl ScrubProgress {
    /// Combines the progress of two peers.
    #[must_use]
    pub fn and(self, other: &Self) -> Self {
        Self {
            passes: self.passes.min(other.passes),
            done_millionths: self.done_millionths.min(other.done_millionths),
            left_ms: self.left_ms.max(other.left_ms),
            rate_bytes_per_s: self.rate_bytes_per_s.saturating_add(other.rate_bytes_per_s),
            blocks: self.blocks.saturating_add(other.blocks),
            bytes: self.bytes.saturating_add(other.bytes),
            blocks_corrupt: self.blocks_corrupt.saturating_add(other.blocks_corrupt),
            blocks_repaired: self.blocks_repaired.saturating_add(other.blocks_repaired),
        }
    }
}

impl RepairStatus {
    /// Encodes the status.
    ///
    /// # Errors
    /// As [`protocol_base::format::encode`]. A status that a peer produced always fits.
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode(FORMAT_NAME, self, STATUS_BYTES_MAX)
    }

    /// Decodes a status.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode(FORMAT_NAME, bytes, STATUS_BYTES_MAX)
    }

    /// Combines the statuses of two peers that coordinate different partitions.
    #[must_use]
    pub fn and(mut self, other: &Self) -> Self {
        self.blocks_missing_copies =
            self.blocks_missing_copies.saturating_add(other.blocks_missing_copies);
        self.bytes_missing = self.bytes_missing.saturating_add(other.bytes_missing);
        self.rate_bytes_per_s = self.rate_bytes_per_s.saturating_add(other.rate_bytes_per_s);
        let longest = self.blocks_by_missing_copies.len().max(other.blocks_by_missing_copies.len());
        self.blocks_by_missing_copies.resize(longest, 0);
        for (sum, more) in
            self.blocks_by_missing_copies.iter_mut().zip(&other.blocks_by_missing_copies)
        {
            *sum = sum.saturating_add(*more);
        }
        // Both peers count the same offline members.
        self.peers_away = self.peers_away.max(other.peers_away);
        self.copies_given_up = self.copies_given_up.saturating_add(other.copies_given_up);
        self.is_more |= other.is_more;
        self.scrub = self.scrub.and(&other.scrub);
        // Peers repair in parallel, so the slowest determines the time left.
        self.left_ms = match (self.left_ms, other.left_ms) {
            (Some(one), Some(other)) => Some(one.max(other)),
            (None, _) | (_, None) => None,
        };
        self
    }
}

/// Returns the status of a plan. Cost: O(repairs).
#[must_use]
pub fn status(plan: &Plan, rate_bytes_per_s: u64, is_more: bool) -> RepairStatus {
    status_without(plan, &BTreeSet::new(), rate_bytes_per_s, is_more)
}

/// Like [`status`], but does not count the rows of `uncommitted` uploads, whose writers are still
/// placing them. Any such row marks the count as incomplete.
#[must_use]
pub fn status_without(
    plan: &Plan,
    uncommitted: &BTreeSet<OwnerId>,
    rate_bytes_per_s: u64,
    mut is_more: bool,
) -> RepairStatus {
    // Each owner of a block has its own repair, but one copy serves them all.
    let mut lacking: BTreeMap<Cid, (u32, Vec<PeerId>)> = BTreeMap::new();
    for repair in plan.repairs() {
        if uncommitted.contains(&repair.row.owner) {
            is_more = true;
            continue;
        }
        let (_, targets) = lacking.entry(repair.row.cid).or_insert((repair.row.bytes, Vec::new()));
        if !targets.contains(&repair.target) {
            targets.push(repair.target);
        }
    }
    let mut status = RepairStatus { rate_bytes_per_s, is_more, ..RepairStatus::default() };
    status.blocks_missing_copies = lacking.len() as u64;
    for (bytes, targets) in lacking.values() {
        let copies = targets.len();
        let bytes = u64::from(*bytes).saturating_mul(copies as u64);
        status.bytes_missing = status.bytes_missing.saturating_add(bytes);
        let longest = status.blocks_by_missing_copies.len().max(copies).min(REPLICAS_MAX.into());
        status.blocks_by_missing_copies.resize(longest, 0);
        let place = status.blocks_by_missing_copies.get_mut(copies.min(longest).saturating_sub(1));
        if let Some(count) = place {
            *count += 1;
        }
    }
    status.left_ms = match (status.bytes_missing, rate_bytes_per_s) {
        (0, _) if lacking.is_empty() => Some(0),
        (_, 0) => None,
        (bytes, rate) => Some(bytes.saturating_mul(1000).div_ceil(rate)),
    };
    status
}

/// Measures recent repair throughput.
#[derive(Clone, Debug, Default)]
pub struct Meter {
    /// Bucket numbers and their bytes, oldest first.
    buckets: VecDeque<(u64, u64)>,
}

impl Meter {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Records copied bytes.
    pub fn copied(&mut self, now: Instant, bytes: u64) {
        if bytes == 0 {
            return;
        }
        let bucket = bucket_of(now);
        match self.buckets.back_mut() {
            Some((last, sum)) if *last >= bucket => *sum = sum.saturating_add(bytes),
            Some(_) | None => self.buckets.push_back((bucket, bytes)),
        }
        while self.buckets.len() > RATE_BUCKETS as usize {
            self.buckets.pop_front();
        }
    }

    /// Returns the mean rate from the first copy in the last minute until now.
    #[must_use]
    pub fn bytes_per_second(&self, now: Instant) -> u64 {
        let bucket = bucket_of(now);
        let first = (bucket + 1).saturating_sub(u64::from(RATE_BUCKETS));
        let mut recent = self.buckets.iter().filter(|(bucket, _)| *bucket >= first).peekable();
        let Some((oldest, _)) = recent.peek() else { return 0 };
        let buckets = (bucket + 1).saturating_sub(*oldest);
        let bytes = recent.fold(0u64, |sum, (_, bytes)| sum.saturating_add(*bytes));
        bytes / buckets.saturating_mul((RATE_WINDOW / RATE_BUCKETS).as_secs()).max(1)
    }
}

fn bucket_of(now: Instant) -> u64 {
    let bucket = u64::try_from((RATE_WINDOW / RATE_BUCKETS).as_nanos()).unwrap_or(u64::MAX);
    now.as_nanos() / bucket
}

#[cfg(test)]
mod tests;
