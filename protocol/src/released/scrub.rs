//! The released pacing of a scrub. The daemon now reads in disk order and in bursts.
//!
//! Blocks are read in digest order, which is stable across compaction. Digests are uniformly
//! distributed, so the cursor also measures progress. The rate is whatever finishes the pass on
//! time, within limits. Only uptime counts, so a peer does not rush after being switched off. A
//! manually requested pass runs at the maximum rate.
//!
//! The caller reads and hashes the blocks, and persists the cursor with [`Scrub::encode`]. A
//! corrupt block leaves the inventory, so the next comparison repairs it at the latest.

use core::time::Duration;

use bytes::Bytes;
use protocol_base::limits::BLOCK_BYTES_MAX;
use protocol_base::{Cid, Instant};
use protocol_blocks::repair::ScrubSettings;

/// Format version of the stored cursor.
const VERSION: u8 = 1;

/// Size of the stored cursor.
const ENCODED_BYTES: usize = 1 + 1 + 33 + 4 * 8;

/// Maximum passes per configured pass duration, which limits the scrub of a nearly empty store.
const PASSES_MAX: u32 = 100;

/// The progress of the current pass, for `shoal repair status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubStatus {
    /// Completed fraction of the pass, in millionths.
    pub done_millionths: u32,
    /// Blocks read in this pass.
    pub blocks: u64,
    /// Bytes read in this pass.
    pub bytes: u64,
    /// Blocks found corrupt in this pass.
    pub found: u64,
    /// The current read rate.
    pub bytes_per_second: u64,
    /// Estimated time until the pass ends.
    pub left: Duration,
}

/// One peer's scrub cursor and pacing.
#[derive(Clone, Debug)]
pub struct Scrub {
    settings: ScrubSettings,
    /// The last block read in this pass.
    after: Option<Cid>,
    /// Uptime from the start of this pass until `at`.
    elapsed: Duration,
    blocks: u64,
    bytes: u64,
    found: u64,
    /// Whether an operator requested this pass.
    is_hurried: bool,
    at: Instant,
    due: Instant,
}

impl Scrub {
    /// Returns a scrub at the start of a pass.
    #[must_use]
    pub fn new(now: Instant, settings: ScrubSettings) -> Self {
        Self {
            settings,
            after: None,
            elapsed: Duration::ZERO,
            blocks: 0,
            bytes: 0,
            found: 0,
            is_hurried: false,
            at: now,
            due: now,
        }
    }

    /// Resumes from an encoded cursor. Invalid bytes start a new pass, since losing the cursor is
    /// harmless.
    #[must_use]
    pub fn resume(now: Instant, settings: ScrubSettings, encoded: &[u8]) -> Self {
        decode(encoded).map_or_else(
            || Self::new(now, settings),
            |(after, [elapsed, blocks, bytes, found])| {
                let elapsed = Duration::from_millis(elapsed);
                Self { after, elapsed, blocks, bytes, found, ..Self::new(now, settings) }
            },
        )
    }

    /// Starts a new pass at the maximum rate. After a restart, it continues at the normal rate.
    pub fn hurry(&mut self, now: Instant) {
        *self = Self { is_hurried: true, ..Self::new(now, self.settings) };
    }

    /// Encodes the cursor. Persisting it a few times an hour is enough.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        out.push(u8::from(self.after.is_some()));
        let (digest, codec) =
            self.after.map_or(([0; 32], 0), |cid| (*cid.digest(), cid.form_byte()));
        out.extend(digest);
        out.push(codec);
        let elapsed = u64::try_from(self.elapsed.as_millis()).unwrap_or(u64::MAX);
        for number in [elapsed, self.blocks, self.bytes, self.found] {
            out.extend(number.to_be_bytes());
        }
        out.into()
    }

    /// Returns the CID after which to read next, or `None` to start with the first block.
    #[must_use]
    pub const fn after(&self) -> Option<Cid> {
        self.after
    }

    /// Returns when the next block may be read.
    #[must_use]
    pub const fn next_deadline(&self) -> Instant {
        self.due
    }

    /// Records that a block of `bytes` on disk was read, and whether it matched its CID.
    /// `held_bytes`, the size of the store, paces the next read. A block at or before the cursor is
    /// ignored.
    pub fn read(&mut self, now: Instant, cid: Cid, bytes: u64, is_sound: bool, held_bytes: u64) {
        if self.after.is_some_and(|after| cid <= after) {
            return;
        }
        self.advance_clock(now);
        self.after = Some(cid);
        self.blocks = self.blocks.saturating_add(1);
        self.bytes = self.bytes.saturating_add(bytes);
        self.found = self.found.saturating_add(u64::from(!is_sound));
        self.due = now.after(time_of(bytes, self.bytes_per_second(held_bytes)));
    }

    /// Ends the pass after its last block and schedules the next.
    ///
    /// The next pass starts without waiting out the remaining time, because it already reaches each
    /// block as late as allowed. Waiting could leave a block unread for twice the pass duration. A
    /// small store is read at most a hundred times per pass duration.
    pub fn ended(&mut self, now: Instant) {
        self.advance_clock(now);
        let due = now.after((self.settings.pass / PASSES_MAX).saturating_sub(self.elapsed));
        *self = Self { at: due, due, ..Self::new(due, self.settings) };
    }

    /// Returns the progress of the current pass.
    #[must_use]
    pub fn status(&self, held_bytes: u64) -> ScrubStatus {
        let part = (u128::from(self.position()) * 1_000_000) >> 64;
        let bytes_per_second = self.bytes_per_second(held_bytes);
        ScrubStatus {
            done_millionths: u32::try_from(part).unwrap_or(1_000_000),
            blocks: self.blocks,
            bytes: self.bytes,
            found: self.found,
            bytes_per_second,
            left: time_of(self.bytes_left(held_bytes), bytes_per_second),
        }
    }

    /// Returns the cursor as a fraction of 2^64.
    fn position(&self) -> u64 {
        let digest = self.after.map_or([0; 32], |cid| *cid.digest());
        digest.first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
    }

    fn bytes_left(&self, held_bytes: u64) -> u64 {
        let left = (u128::from(held_bytes) * u128::from(u64::MAX - self.position())) >> 64;
        u64::try_from(left).unwrap_or(u64::MAX)
    }

    /// Returns the rate that finishes the pass on time.
    fn bytes_per_second(&self, held_bytes: u64) -> u64 {
        let time_left = self.settings.pass.saturating_sub(self.elapsed);
        let max = self.settings.bytes_per_second_max.max(1);
        // Use the maximum rate in the last thousandth of the time, and when overdue.
        if self.is_hurried || time_left <= self.settings.pass / 1000 {
            return max;
        }
        let seconds = time_left.as_secs().max(1);
        // Read at least one full block an hour, so that a pass over a small store ends.
        let min = (u64::from(BLOCK_BYTES_MAX) / 3600).min(max);
        self.bytes_left(held_bytes).div_ceil(seconds).clamp(min, max)
    }

    fn advance_clock(&mut self, now: Instant) {
        self.elapsed = self.elapsed.saturating_add(now.since(self.at));
        self.at = self.at.max(now);
    }
}

fn time_of(bytes: u64, bytes_per_second: u64) -> Duration {
    let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(bytes_per_second.max(1));
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

fn decode(bytes: &[u8]) -> Option<(Option<Cid>, [u64; 4])> {
    let bytes: &[u8; ENCODED_BYTES] = bytes.try_into().ok()?;
    let (head, rest) = bytes.split_first_chunk::<2>()?;
    let (digest, rest) = rest.split_first_chunk::<32>()?;
    let (codec, rest) = rest.split_first()?;
    let after = match head {
        [VERSION, 0] => None,
        [VERSION, 1] => Some(Cid::from_form_byte(*codec, *digest)?),
        _ => return None,
    };
    let mut numbers = [0; 4];
    for (number, bytes) in numbers.iter_mut().zip(rest.chunks_exact(8)) {
        *number = u64::from_be_bytes(bytes.try_into().ok()?);
    }
    Some((after, numbers))
}
