//! Decides how the leader helps a follower to catch up from a snapshot.
//!
//! The follower needs every entry that is written during the transfer, so the leader defers log
//! compaction, within a bound. A *joiner* is a follower that this process has never seen up to date.
//! Its bound grows with the snapshot, and proposals are limited to half the rate at which it stores
//! data, as far as [`DELAY_MAX`] allows. Other followers never slow the cluster, because a peer
//! on a slow link would do so again and again.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use protocol_base::Instant;
use protocol_base::limits::{CLUSTER_PEERS_MAX, VOTER_LAG_MAX};

/// The compactions in a row that are deferred for any follower that is catching up.
const DEFERRALS_BASE: u64 = 50;

/// How long the log is kept for a follower that accepts nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The bytes of a snapshot that count as one log entry.
const ENTRY_BYTES: u64 = 256;

/// How long proposals are paced after a joiner last stored data.
const PACING_TIMEOUT: Duration = Duration::from_secs(2);

/// The total time for which one joiner may pace proposals. One that would need longer paces none.
const PACING_TIME_MAX: Duration = Duration::from_secs(3_600);

/// The longest delay of one proposal. It is well below the timeout for forwarding one.
const DELAY_MAX: Duration = Duration::from_millis(250);

/// A follower that has begun to receive a snapshot and is not up to date yet.
#[derive(Debug, Default)]
struct LaggingFollower {
    is_joiner: bool,
    /// When the follower last stored data.
    active_at: Instant,
    /// The bytes that a joiner has stored of its current snapshot.
    snapshot_bytes: u64,
    /// The time between proposals that lets the follower catch up, or zero if they are not paced.
    spacing: Duration,
    paced_for: Duration,
}

impl LaggingFollower {
    /// Returns the most entries that are kept for the follower: `base`, and twice its snapshot.
    const fn allowance(&self, base: u64) -> u64 {
        base.saturating_add(self.snapshot_bytes / ENTRY_BYTES * 2)
    }

    /// Records that the follower stored `entries` and still lacks `lag`.
    fn advance(&mut self, entries: u64, lag: u64, now: Instant) {
        let elapsed = now.since(self.active_at);
        self.active_at = now;
        if !self.spacing.is_zero() {
            self.paced_for += elapsed;
        }
        let clamp = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
        let spacing = elapsed * 2 / clamp(entries).max(1);
        let total = self.paced_for.saturating_add(spacing.saturating_mul(clamp(lag)));
        let should_pace = self.is_joiner && total <= PACING_TIME_MAX;
        self.spacing = if should_pace { spacing } else { Duration::ZERO };
    }
}

/// The leader's record of the followers that are catching up.
#[derive(Debug, Default)]
pub struct CatchUp {
    snapshot_entries: u64,
    entries_kept: u64,
    lagging: BTreeMap<u64, LaggingFollower>,
    /// The followers that have been up to date. At most [`CLUSTER_PEERS_MAX`] are remembered.
    established: BTreeSet<u64>,
    /// The entries whose compaction has been deferred.
    deferred: u64,
    /// The applied index at the last compaction since startup.
    compacted: u64,
    /// When the next paced proposal may start.
    next_proposal: Instant,
}

impl CatchUp {
    /// A compaction is attempted every `snapshot_entries`, and leaves `entries_kept` in the log.
    #[must_use]
    pub fn new(snapshot_entries: u64, entries_kept: u64) -> Self {
        Self { snapshot_entries, entries_kept, ..Self::default() }
    }

    const fn base_allowance(&self) -> u64 {
        self.snapshot_entries.saturating_mul(DEFERRALS_BASE)
    }

    /// Records that `follower` stored page `number` of a snapshot, which had `bytes`.
    pub fn page_stored(&mut self, follower: u64, number: u64, bytes: u64, now: Instant) {
        let base = self.base_allowance();
        let is_joiner = !self.established.contains(&follower);
        let new = LaggingFollower { is_joiner, active_at: now, ..LaggingFollower::default() };
        let state = self.lagging.entry(follower).or_insert(new);
        if is_joiner {
            state.snapshot_bytes = if number == 0 { bytes } else { state.snapshot_bytes + bytes };
        }
        state.advance(bytes / ENTRY_BYTES, self.deferred, now);
        // The log can double while the joiner replays it, so a quarter leaves a safe margin.
        if self.deferred < state.allowance(base) / 4 {
            state.spacing = Duration::ZERO;
        }
    }

    /// Records that `follower` stored `count` entries and still lacks `lag` committed ones.
    pub fn entries_stored(&mut self, follower: u64, count: u64, lag: u64, now: Instant) {
        if lag <= self.entries_kept.min(VOTER_LAG_MAX) {
            self.lagging.remove(&follower);
            if self.established.len() >= CLUSTER_PEERS_MAX {
                // This forgets removed members. The others return with their next entries.
                self.established.clear();
            }
            self.established.insert(follower);
        } else if let Some(state) = self.lagging.get_mut(&follower) {
            state.advance(count, lag, now);
        }
    }

    /// Returns whether the log is longer than any follower but a joiner can make it.
    #[must_use]
    pub const fn is_extended(&self) -> bool {
        self.deferred >= self.base_allowance()
    }

    /// Returns whether to compact the log at index `applied`, and records the decision.
    pub fn try_compact(&mut self, applied: u64, is_short_of_space: bool, now: Instant) -> bool {
        self.lagging.retain(|_, state| now.since(state.active_at) < STALL_TIMEOUT);
        let base = self.base_allowance();
        let is_needed = self.lagging.values().any(|state| self.deferred < state.allowance(base));
        if is_needed && !is_short_of_space {
            self.deferred = self.deferred.saturating_add(self.snapshot_entries);
            return false;
        }
        self.deferred = 0;
        self.compacted = applied;
        true
    }

    /// Returns whether a joiner should get a newer snapshot than the one at `index`, because the
    /// entries after that one have been compacted.
    #[must_use]
    pub fn is_snapshot_obsolete(&self, follower: u64, index: u64) -> bool {
        !self.established.contains(&follower)
            && index.saturating_add(self.entries_kept) < self.compacted
    }

    /// Returns whether replication from entry `index` must fail, which makes openraft send a
    /// snapshot. It never purges entries that it is replicating, however slow the follower is.
    #[must_use]
    pub const fn is_too_old(&self, index: u64) -> bool {
        // A compaction leaves fewer than twice `entries_kept` entries.
        let lag_max = self.base_allowance().saturating_add(self.entries_kept.saturating_mul(2));
        index.saturating_add(lag_max) < self.compacted
    }

    /// Counts a proposal, and returns when it may start if it must wait for a joiner.
    pub fn schedule_proposal(&mut self, now: Instant) -> Option<Instant> {
        let active = self.lagging.values().filter(|it| now.since(it.active_at) < PACING_TIMEOUT);
        let spacing = active.map(|state| state.spacing).max().filter(|it| !it.is_zero())?;
        let start = self.next_proposal.clamp(now, now.after(DELAY_MAX));
        self.next_proposal = start.after(spacing);
        (start > now).then_some(start)
    }
}

#[cfg(test)]
mod tests {
    use super::{CatchUp, DELAY_MAX, Instant, PACING_TIMEOUT, STALL_TIMEOUT};

    const FOLLOWER: u64 = 7;
    const NOW: Instant = Instant::from_millis(1_000);

    /// The follower stores a snapshot worth 1,000 entries, then 100 entries in a second.
    fn replaying(is_joiner: bool, lag: u64) -> CatchUp {
        let mut catch_up = CatchUp::new(10, 5);
        if !is_joiner {
            catch_up.entries_stored(FOLLOWER, 1, 0, Instant::ZERO);
        }
        catch_up.page_stored(FOLLOWER, 0, 256_000, Instant::ZERO);
        catch_up.entries_stored(FOLLOWER, 100, lag, NOW);
        catch_up
    }

    fn deferrals(catch_up: &mut CatchUp, now: Instant) -> usize {
        (0..1_000).take_while(|_| !catch_up.try_compact(100, false, now)).count()
    }

    fn is_paced(catch_up: &mut CatchUp, now: Instant) -> bool {
        (0..10).any(|_| catch_up.schedule_proposal(now).is_some())
    }

    #[test]
    fn the_log_is_bounded_by_the_snapshot_and_the_disk() {
        assert_eq!(deferrals(&mut replaying(false, 500), NOW), 50);
        assert!(replaying(true, 500).try_compact(100, true, NOW));
        let mut catch_up = replaying(true, 500);
        assert_eq!(deferrals(&mut catch_up, NOW), 250);
        assert!(catch_up.is_snapshot_obsolete(FOLLOWER, 94));
        assert!(!catch_up.is_snapshot_obsolete(FOLLOWER, 95));
        // A repeated transfer does not add to the bound.
        catch_up.page_stored(FOLLOWER, 0, 256_000, NOW);
        assert_eq!(deferrals(&mut catch_up, NOW), 250);
    }

    #[test]
    fn proposals_run_at_half_the_rate_of_a_joiner_until_it_is_up_to_date() {
        let mut catch_up = replaying(true, 500);
        let starts: Vec<_> = (0..100).map(|_| catch_up.schedule_proposal(NOW)).collect();
        assert_eq!(starts[..2], [None, Some(Instant::from_millis(1_020))]);
        assert_eq!(starts[99], Some(NOW.after(DELAY_MAX)));
        catch_up.entries_stored(FOLLOWER, 500, 5, NOW);
        assert!(!is_paced(&mut catch_up, NOW));
        assert_eq!(deferrals(&mut catch_up, NOW), 0);
    }

    #[test]
    fn a_stalled_joiner_neither_paces_nor_holds_the_log() {
        assert!(!is_paced(&mut replaying(true, 500), NOW.after(PACING_TIMEOUT)));
        assert_eq!(deferrals(&mut replaying(true, 500), NOW.after(STALL_TIMEOUT)), 0);
    }

    #[test]
    fn established_and_very_slow_followers_do_not_pace() {
        assert!(!is_paced(&mut replaying(false, 500), NOW));
        assert!(!is_paced(&mut replaying(true, 1_000_000), NOW));
        let mut catch_up = replaying(true, 500);
        for second in 2..4_000 {
            catch_up.entries_stored(FOLLOWER, 100, 500, Instant::from_millis(second * 1_000));
        }
        assert!(!is_paced(&mut catch_up, Instant::from_millis(3_999_000)));
    }
}
