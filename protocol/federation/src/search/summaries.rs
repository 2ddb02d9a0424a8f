//! A bounded cache of remote catalog summaries, with each cluster's record of accuracy and speed.
//!
//! When it is full, a new summary can evict only those that have gone unused for a while.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol_base::limits::SUMMARIES_BYTES_MAX;
use protocol_base::{ClusterId, Instant};

use super::route::{route, route_max};
use super::{Estimate, Statistics, Summary, SummaryQuery};

/// Approximate memory used per encoded byte of a summary.
const MEMORY_FACTOR: usize = 3;

/// A cluster's penalty drops by one after this time.
const PENALTY_DECAY: Duration = Duration::from_secs(300);

/// The highest penalty, which scales a cluster's estimates by 1/8. It is capped because the cause
/// of its failures may be temporary or local.
const PENALTY_MAX: u32 = 3;

/// How long an unused summary is protected from eviction.
const EVICTABLE_AFTER: Duration = Duration::from_secs(3_600);

/// A response within this time does not count as a delay. It allows for an intercontinental round
/// trip.
const FREE_DELAY: Duration = Duration::from_millis(300);

/// Accumulated delay after which a cluster is skipped for a while.
const DELAY_MAX: Duration = Duration::from_millis(500);

/// A delay takes this many times its length to expire, so a cluster can delay searches for at most
/// 1% of the time.
const DELAY_REPAYMENT_FACTOR: u32 = 100;

/// Tracks how much a cluster has delayed searches.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DelayBudget {
    /// When all recorded delay will have expired.
    repaid_at: Instant,
    /// The end of the last recorded delay.
    counted_until: Instant,
}

impl DelayBudget {
    /// Records a wait that ended now. Concurrent waits count once.
    pub(super) fn add(&mut self, waited: Duration, now: Instant) {
        let more = waited.saturating_sub(FREE_DELAY).min(now.since(self.counted_until));
        if !more.is_zero() {
            self.counted_until = now;
            self.repaid_at = self.repaid_at.max(now).after(more * DELAY_REPAYMENT_FACTOR);
        }
    }

    pub(super) fn is_too_long(self, now: Instant) -> bool {
        self.repaid_at.since(now) > DELAY_MAX * DELAY_REPAYMENT_FACTOR
    }
}

/// How often a cluster recently returned fewer hits than its summary predicted.
#[derive(Clone, Copy, Debug, Default)]
struct Penalty {
    times: u32,
    since: Instant,
}

impl Penalty {
    fn at(self, now: Instant) -> u32 {
        let faded = now.since(self.since).as_secs() / PENALTY_DECAY.as_secs();
        self.times.saturating_sub(u32::try_from(faded).unwrap_or(u32::MAX))
    }
}

/// A summary and its cluster's track record.
#[derive(Debug)]
struct CachedSummary {
    summary: Arc<Summary>,
    penalty: Penalty,
    delay: DelayBudget,
    /// When the summary's cluster last returned a hit, or else when the summary was first cached.
    last_useful: Instant,
}

/// The cache of remote catalog summaries.
#[derive(Debug)]
pub struct Summaries {
    bytes_max: usize,
    kept: BTreeMap<ClusterId, CachedSummary>,
    /// Memory reserved for summaries being fetched.
    reserved: BTreeMap<ClusterId, usize>,
}

impl Default for Summaries {
    fn default() -> Self {
        Self::new(SUMMARIES_BYTES_MAX)
    }
}

impl Summaries {
    /// Returns an empty cache with a memory limit of `bytes_max`.
    #[must_use]
    pub const fn new(bytes_max: usize) -> Self {
        Self { bytes_max, kept: BTreeMap::new(), reserved: BTreeMap::new() }
    }

    /// Returns the memory used or reserved by all other clusters.
    fn taken(&self, cluster: ClusterId) -> usize {
        let kept = self.kept.iter().filter(|(other, _)| **other != cluster);
        let reserved = self.reserved.iter().filter(|(other, _)| **other != cluster);
        kept.map(|(_, cached)| cached.summary.memory()).sum::<usize>()
            + reserved.map(|(_, bytes)| *bytes).sum::<usize>()
    }

    /// Returns the summaries to evict so that `bytes` fit for `cluster`, or `None` if that is
    /// impossible. Those unused for [`EVICTABLE_AFTER`] can be evicted, or clusters that arrived first
    /// would lock out all others.
    fn room(&self, cluster: ClusterId, bytes: usize, now: Instant) -> Option<Vec<ClusterId>> {
        // Reservations may exceed the limit, because their evictions have not happened yet.
        let lacking = (self.taken(cluster) + bytes).saturating_sub(self.bytes_max);
        let idle = |cached: &CachedSummary| now.since(cached.last_useful);
        let others = self.kept.iter().filter(|(other, _)| **other != cluster);
        let mut others: Vec<_> =
            others.filter(|(_, cached)| idle(cached) >= EVICTABLE_AFTER).collect();
        others.sort_by_key(|(_, cached)| core::cmp::Reverse(idle(cached)));
        let mut evicted = Vec::new();
        let mut freed = 0;
        for (other, cached) in others {
            if freed >= lacking {
                break;
            }
            freed += cached.summary.memory();
            evicted.push(*other);
        }
        (freed >= lacking).then_some(evicted)
    }

    /// Reserves memory for a summary of `bytes` encoded bytes until [`Self::settle`]. Returns
    /// whether there is room.
    pub fn expect(&mut self, cluster: ClusterId, bytes: usize, now: Instant) -> bool {
        let has_room = self.room(cluster, bytes * MEMORY_FACTOR, now).is_some();
        if has_room {
            self.reserved.insert(cluster, bytes * MEMORY_FACTOR);
        }
        has_room
    }

    /// Releases a reservation.
    pub fn settle(&mut self, cluster: ClusterId) {
        self.reserved.remove(&cluster);
    }

    /// Caches a summary if its actual size fits, and returns whether it did. It may evict others;
    /// see [`Self::has`].
    pub fn keep(&mut self, cluster: ClusterId, summary: Summary, now: Instant) -> bool {
        let Some(evicted) = self.room(cluster, summary.memory(), now) else { return false };
        evicted.iter().for_each(|other| drop(self.kept.remove(other)));
        let summary = Arc::new(summary);
        let penalty = Penalty::default();
        let delay = DelayBudget::default();
        let cached = match self.kept.remove(&cluster) {
            Some(before) => CachedSummary { summary, ..before },
            None => CachedSummary { summary, penalty, delay, last_useful: now },
        };
        self.kept.insert(cluster, cached);
        true
    }

    /// Drops the summaries of unwanted clusters.
    pub fn retain(&mut self, is_wanted: impl Fn(ClusterId) -> bool) {
        self.kept.retain(|cluster, _| is_wanted(*cluster));
    }

    /// Returns whether a cluster's summary is cached.
    #[must_use]
    pub fn has(&self, cluster: ClusterId) -> bool {
        self.kept.contains_key(&cluster)
    }

    /// Returns a cluster's summary and its current penalty.
    #[must_use]
    pub fn get(&self, cluster: ClusterId, now: Instant) -> Option<(Arc<Summary>, u32)> {
        let CachedSummary { summary, penalty, .. } = self.kept.get(&cluster)?;
        Some((Arc::clone(summary), penalty.at(now)))
    }

    /// Records a cluster's response: `had` hits, and whether that met its summary's prediction.
    pub fn judge(&mut self, cluster: ClusterId, had: usize, met_estimate: bool, now: Instant) {
        if let Some(cached) = self.kept.get_mut(&cluster) {
            let times = cached.penalty.at(now);
            let times =
                if met_estimate { times.saturating_sub(1) } else { (times + 1).min(PENALTY_MAX) };
            cached.penalty = Penalty { times, since: now };
            if had > 0 {
                cached.last_useful = now;
            }
        }
    }

    /// Records that a search waited `time` for a cluster, whether or not it responded.
    pub fn waited(&mut self, cluster: ClusterId, time: Duration, now: Instant) {
        if let Some(cached) = self.kept.get_mut(&cluster) {
            cached.delay.add(time, now);
        }
    }

    /// Returns whether to skip a cluster because it has recently delayed searches too much.
    #[must_use]
    pub fn is_late(&self, cluster: ClusterId, now: Instant) -> bool {
        self.kept.get(&cluster).is_some_and(|cached| cached.delay.is_too_long(now))
    }
}

/// Selects the clusters to query, given their summaries and penalties.
///
/// Returns each one's index and predicted number of hits. The prediction is 0 if a summary cannot
/// evaluate the whole query. Cost: O(names).
#[must_use]
pub fn select_clusters(
    summary_query: &SummaryQuery,
    summaries: &[(Arc<Summary>, u32)],
) -> Vec<(usize, u32)> {
    let mut statistics = Statistics::default();
    summaries.iter().for_each(|(summary, _)| statistics.add(summary, summary_query));
    let estimate = |(summary, penalty): &(Arc<Summary>, u32)| {
        summary.estimate(summary_query, &statistics).doubted(*penalty)
    };
    let estimates: Vec<Estimate> = summaries.iter().map(estimate).collect();
    let predicted = |at: usize| if summary_query.is_known() { estimates[at].found } else { 0 };
    let chosen = route(&estimates, route_max(estimates.len()));
    chosen.into_iter().map(|at| (at, predicted(at))).collect()
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use protocol_base::limits::REMOTE_SEARCH_TIMEOUT;
    use protocol_base::{ClusterId, Instant};

    use super::{
        EVICTABLE_AFTER, FREE_DELAY, MEMORY_FACTOR, PENALTY_DECAY, PENALTY_MAX, Summaries,
    };
    use crate::search::{Summary, SummaryBuilder};

    fn cluster(number: u8) -> ClusterId {
        ClusterId::from_bytes([number; 16])
    }

    /// Returns a summary of `names` identical names.
    fn summary(names: u32) -> Summary {
        let mut outline = SummaryBuilder::default();
        (0..names).for_each(|_| outline.add(["word".to_owned()], []));
        Summary::decode(outline.encode().unwrap()).unwrap()
    }

    #[test]
    fn slow_cluster_delays_searches_at_most_one_percent_of_the_time() {
        for answers_after in
            [FREE_DELAY * 2, REMOTE_SEARCH_TIMEOUT * 19 / 20, REMOTE_SEARCH_TIMEOUT]
        {
            let slow = cluster(1);
            let quick = cluster(2);
            let mut summaries = Summaries::default();
            let mut now = Instant::from_millis(60_000);
            for one in [slow, quick] {
                assert!(summaries.keep(one, summary(1), now));
            }
            let start = now;
            let mut delay = Duration::ZERO;
            while now.since(start) < Duration::from_secs(24 * 3_600) {
                let waits = !summaries.is_late(slow, now);
                let took = if waits { answers_after } else { FREE_DELAY };
                now = now.after(took);
                // Many searches wait concurrently, with some fast responses in between.
                for _ in 0..if waits { 64 } else { 0 } {
                    summaries.waited(slow, took, now);
                    summaries.waited(slow, FREE_DELAY, now);
                    summaries.judge(slow, 9, true, now);
                }
                delay += took - FREE_DELAY;
                summaries.waited(quick, FREE_DELAY, now);
                assert!(!summaries.is_late(quick, now));
            }
            let part = delay.as_secs_f64() / now.since(start).as_secs_f64();
            assert!((0.005..0.011).contains(&part), "{part} of the time with {answers_after:?}");
        }
    }

    #[test]
    fn replacing_a_summary_keeps_the_track_record() {
        let mut summaries = Summaries::default();
        let now = Instant::from_millis(60_000);
        assert!(summaries.keep(cluster(1), summary(1), now));
        summaries.waited(cluster(1), REMOTE_SEARCH_TIMEOUT, now);
        summaries.judge(cluster(1), 0, false, now);
        assert!(summaries.keep(cluster(1), summary(2), now));
        assert!(summaries.is_late(cluster(1), now));
        let (kept, penalty) = summaries.get(cluster(1), now).unwrap();
        assert_eq!((kept.names(), penalty), (2, 1));
    }

    #[test]
    fn penalty_is_capped_and_decays() {
        let mut summaries = Summaries::default();
        let now = Instant::from_millis(60_000);
        assert!(summaries.keep(cluster(1), summary(1), now));
        (0..99).for_each(|_| summaries.judge(cluster(1), 0, false, now));
        let penalty = |now| summaries.get(cluster(1), now).unwrap().1;
        assert_eq!(penalty(now), PENALTY_MAX);
        assert_eq!(penalty(now.after(PENALTY_DECAY * PENALTY_MAX)), 0);
    }

    #[test]
    fn evicts_a_summary_that_stays_unused() {
        let one = summary(8);
        let most = 6;
        let mut summaries = Summaries::new(usize::from(most) * one.memory());
        let mut now = Instant::from_millis(60_000);
        for number in 0..most {
            assert!(summaries.keep(cluster(number), one.clone(), now));
        }
        let bytes = one.memory() / MEMORY_FACTOR;
        assert!(!summaries.expect(cluster(99), bytes, now));
        now = now.after(EVICTABLE_AFTER);
        // All but one are still useful.
        (0..most).filter(|number| *number != 2).for_each(|number| {
            summaries.judge(cluster(number), 1, true, now);
        });
        summaries.judge(cluster(2), 0, true, now);
        assert!(summaries.expect(cluster(99), bytes, now));
        assert!(summaries.has(cluster(2)), "a reservation alone evicts nothing");
        assert!(!summaries.expect(cluster(98), bytes, now), "there is room for one");
        assert!(summaries.keep(cluster(99), one, now));
        assert!(!summaries.has(cluster(2)) && summaries.has(cluster(0)));
    }
}
