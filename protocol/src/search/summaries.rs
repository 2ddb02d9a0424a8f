//! A bounded cache of remote catalog summaries, with each cluster's record of accuracy and speed.
//!
//! When it is full, a new summary can evict only those that have gone unused for a while.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::route::{route, route_max};
use super::{Estimate, Statistics, Summary, Wish};
use crate::limits::SUMMARIES_BYTES_MAX;
use crate::{ClusterId, Instant};

/// Approximate memory used per encoded byte of a summary.
const MEMORY_TIMES: usize = 3;

/// A cluster's penalty drops by one after this time.
const DOUBTED_FOR: Duration = Duration::from_secs(300);

/// The highest penalty, which scales a cluster's estimates by 1/8. It is capped because the cause
/// of its failures may be temporary or local.
const DOUBTS_MAX: u32 = 3;

/// How long an unused summary is protected from eviction.
const KEPT_FOR: Duration = Duration::from_secs(3_600);

/// A response within this time does not count as a delay. It allows for an intercontinental round
/// trip.
const QUICK: Duration = Duration::from_millis(300);

/// Accumulated delay after which a cluster is skipped for a while.
const HELD_UP_MAX: Duration = Duration::from_millis(500);

/// A delay takes this many times its length to expire, so a cluster can delay searches for at most
/// 1% of the time.
const FORGIVEN_AFTER: u32 = 100;

/// Tracks how much a cluster has delayed searches.
#[derive(Clone, Copy, Debug, Default)]
struct HeldUp {
    /// When all recorded delay will have expired.
    forgiven_at: Instant,
    /// The end of the last recorded delay.
    counted_until: Instant,
}

impl HeldUp {
    /// Records a wait that ended now. Concurrent waits count once.
    fn add(&mut self, waited: Duration, now: Instant) {
        let more = waited.saturating_sub(QUICK).min(now.since(self.counted_until));
        if !more.is_zero() {
            self.counted_until = now;
            self.forgiven_at = self.forgiven_at.max(now).after(more * FORGIVEN_AFTER);
        }
    }

    fn is_too_long(self, now: Instant) -> bool {
        self.forgiven_at.since(now) > HELD_UP_MAX * FORGIVEN_AFTER
    }
}

/// How often a cluster recently returned fewer hits than its summary predicted.
#[derive(Clone, Copy, Debug, Default)]
struct Doubts {
    times: u32,
    since: Instant,
}

impl Doubts {
    fn at(self, now: Instant) -> u32 {
        let faded = now.since(self.since).as_secs() / DOUBTED_FOR.as_secs();
        self.times.saturating_sub(u32::try_from(faded).unwrap_or(u32::MAX))
    }
}

/// A summary and its cluster's track record.
#[derive(Debug)]
struct Given {
    summary: Arc<Summary>,
    doubts: Doubts,
    held_up: HeldUp,
    /// When its cluster last returned a hit, or else when it was first cached.
    of_use_at: Instant,
}

/// The cache of remote catalog summaries.
#[derive(Debug)]
pub struct Summaries {
    bytes_max: usize,
    kept: BTreeMap<ClusterId, Given>,
    /// Memory reserved for summaries being fetched.
    coming: BTreeMap<ClusterId, usize>,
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
        Self { bytes_max, kept: BTreeMap::new(), coming: BTreeMap::new() }
    }

    /// Returns the memory used or reserved by all other clusters.
    fn taken(&self, cluster: ClusterId) -> usize {
        let kept = self.kept.iter().filter(|(other, _)| **other != cluster);
        let coming = self.coming.iter().filter(|(other, _)| **other != cluster);
        kept.map(|(_, given)| given.summary.memory()).sum::<usize>()
            + coming.map(|(_, bytes)| *bytes).sum::<usize>()
    }

    /// Returns the summaries to evict so that `bytes` fit for `cluster`, or `None` if that is
    /// impossible. Those unused for [`KEPT_FOR`] can be evicted, or clusters that arrived first
    /// would lock out all others.
    fn room(&self, cluster: ClusterId, bytes: usize, now: Instant) -> Option<Vec<ClusterId>> {
        // Reservations may exceed the limit, because their evictions have not happened yet.
        let lacking = (self.taken(cluster) + bytes).saturating_sub(self.bytes_max);
        let idle = |given: &Given| now.since(given.of_use_at);
        let others = self.kept.iter().filter(|(other, _)| **other != cluster);
        let mut others: Vec<_> = others.filter(|(_, given)| idle(given) >= KEPT_FOR).collect();
        others.sort_by_key(|(_, given)| core::cmp::Reverse(idle(given)));
        let (mut gone, mut freed) = (Vec::new(), 0);
        for (other, given) in others {
            if freed >= lacking {
                break;
            }
            freed += given.summary.memory();
            gone.push(*other);
        }
        (freed >= lacking).then_some(gone)
    }

    /// Reserves memory for a summary of `bytes` encoded bytes until [`Self::settle`]. Returns
    /// whether there is room.
    pub fn expect(&mut self, cluster: ClusterId, bytes: usize, now: Instant) -> bool {
        let has_room = self.room(cluster, bytes * MEMORY_TIMES, now).is_some();
        if has_room {
            self.coming.insert(cluster, bytes * MEMORY_TIMES);
        }
        has_room
    }

    /// Releases a reservation.
    pub fn settle(&mut self, cluster: ClusterId) {
        self.coming.remove(&cluster);
    }

    /// Caches a summary if its actual size fits, and returns whether it did. It may evict others;
    /// see [`Self::has`].
    pub fn keep(&mut self, cluster: ClusterId, summary: Summary, now: Instant) -> bool {
        let Some(gone) = self.room(cluster, summary.memory(), now) else { return false };
        gone.iter().for_each(|other| drop(self.kept.remove(other)));
        let summary = Arc::new(summary);
        let (doubts, held_up) = (Doubts::default(), HeldUp::default());
        let given = match self.kept.remove(&cluster) {
            Some(before) => Given { summary, ..before },
            None => Given { summary, doubts, held_up, of_use_at: now },
        };
        self.kept.insert(cluster, given);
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
        let Given { summary, doubts, .. } = self.kept.get(&cluster)?;
        Some((Arc::clone(summary), doubts.at(now)))
    }

    /// Records a cluster's response: `had` hits, and whether that met its summary's prediction.
    pub fn judge(&mut self, cluster: ClusterId, had: usize, has_kept: bool, now: Instant) {
        if let Some(given) = self.kept.get_mut(&cluster) {
            let times = given.doubts.at(now);
            let times =
                if has_kept { times.saturating_sub(1) } else { (times + 1).min(DOUBTS_MAX) };
            given.doubts = Doubts { times, since: now };
            if had > 0 {
                given.of_use_at = now;
            }
        }
    }

    /// Records that a search waited `time` for a cluster, whether or not it responded.
    pub fn waited(&mut self, cluster: ClusterId, time: Duration, now: Instant) {
        if let Some(given) = self.kept.get_mut(&cluster) {
            given.held_up.add(time, now);
        }
    }

    /// Returns whether to skip a cluster because it has recently delayed searches too much.
    #[must_use]
    pub fn is_late(&self, cluster: ClusterId, now: Instant) -> bool {
        self.kept.get(&cluster).is_some_and(|given| given.held_up.is_too_long(now))
    }
}

/// Selects the clusters to query, given their summaries and penalties.
///
/// Returns each one's index and predicted number of hits. The prediction is 0 if a summary cannot
/// evaluate the whole query. Cost: O(names).
#[must_use]
pub fn whom_to_ask(wish: &Wish, summaries: &[(Arc<Summary>, u32)]) -> Vec<(usize, u32)> {
    let mut statistics = Statistics::default();
    summaries.iter().for_each(|(summary, _)| statistics.add(summary, wish));
    let estimate = |(summary, doubts): &(Arc<Summary>, u32)| {
        summary.estimate(wish, &statistics).doubted(*doubts)
    };
    let estimates: Vec<Estimate> = summaries.iter().map(estimate).collect();
    let promised = |at: usize| if wish.is_known() { estimates[at].found } else { 0 };
    let chosen = route(&estimates, route_max(estimates.len()));
    chosen.into_iter().map(|at| (at, promised(at))).collect()
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::{DOUBTED_FOR, DOUBTS_MAX, KEPT_FOR, MEMORY_TIMES, QUICK, Summaries};
    use crate::limits::REMOTE_SEARCH_TIMEOUT;
    use crate::search::{Outline, Summary};
    use crate::{ClusterId, Instant};

    fn cluster(number: u8) -> ClusterId {
        ClusterId::from_bytes([number; 16])
    }

    /// Returns a summary of `names` identical names.
    fn summary(names: u32) -> Summary {
        let mut outline = Outline::default();
        (0..names).for_each(|_| outline.add(["word".to_owned()], []));
        Summary::decode(outline.encode().unwrap()).unwrap()
    }

    #[test]
    fn nobody_holds_up_searches_for_more_than_a_hundredth_of_the_time() {
        for answers_after in [QUICK * 2, REMOTE_SEARCH_TIMEOUT * 19 / 20, REMOTE_SEARCH_TIMEOUT] {
            let (slow, quick) = (cluster(1), cluster(2));
            let mut summaries = Summaries::default();
            let mut now = Instant::from_millis(60_000);
            for one in [slow, quick] {
                assert!(summaries.keep(one, summary(1), now));
            }
            let (begun, mut held_up) = (now, Duration::ZERO);
            while now.since(begun) < Duration::from_secs(24 * 3_600) {
                let waits = !summaries.is_late(slow, now);
                let took = if waits { answers_after } else { QUICK };
                now = now.after(took);
                // Many searches wait concurrently, with some fast responses in between.
                for _ in 0..if waits { 64 } else { 0 } {
                    summaries.waited(slow, took, now);
                    summaries.waited(slow, QUICK, now);
                    summaries.judge(slow, 9, true, now);
                }
                held_up += took - QUICK;
                summaries.waited(quick, QUICK, now);
                assert!(!summaries.is_late(quick, now));
            }
            let part = held_up.as_secs_f64() / now.since(begun).as_secs_f64();
            assert!((0.005..0.011).contains(&part), "{part} of the time with {answers_after:?}");
        }
    }

    #[test]
    fn a_later_summary_changes_nothing_of_what_is_known_of_its_cluster() {
        let mut summaries = Summaries::default();
        let now = Instant::from_millis(60_000);
        assert!(summaries.keep(cluster(1), summary(1), now));
        summaries.waited(cluster(1), REMOTE_SEARCH_TIMEOUT, now);
        summaries.judge(cluster(1), 0, false, now);
        assert!(summaries.keep(cluster(1), summary(2), now));
        assert!(summaries.is_late(cluster(1), now));
        let (kept, doubts) = summaries.get(cluster(1), now).unwrap();
        assert_eq!((kept.names(), doubts), (2, 1));
    }

    #[test]
    fn what_many_searches_doubted_at_once_is_soon_forgiven() {
        let mut summaries = Summaries::default();
        let now = Instant::from_millis(60_000);
        assert!(summaries.keep(cluster(1), summary(1), now));
        (0..99).for_each(|_| summaries.judge(cluster(1), 0, false, now));
        let doubts = |now| summaries.get(cluster(1), now).unwrap().1;
        assert_eq!(doubts(now), DOUBTS_MAX);
        assert_eq!(doubts(now.after(DOUBTED_FOR * DOUBTS_MAX)), 0);
    }

    #[test]
    fn what_was_of_no_use_gives_way_after_its_time() {
        let (one, most) = (summary(8), 6);
        let mut summaries = Summaries::new(usize::from(most) * one.memory());
        let mut now = Instant::from_millis(60_000);
        for number in 0..most {
            assert!(summaries.keep(cluster(number), one.clone(), now));
        }
        let bytes = one.memory() / MEMORY_TIMES;
        assert!(!summaries.expect(cluster(99), bytes, now));
        now = now.after(KEPT_FOR);
        // All but one are still useful.
        (0..most).filter(|number| *number != 2).for_each(|number| {
            summaries.judge(cluster(number), 1, true, now);
        });
        summaries.judge(cluster(2), 0, true, now);
        assert!(summaries.expect(cluster(99), bytes, now));
        assert!(summaries.has(cluster(2)), "nobody goes for what is only promised");
        assert!(!summaries.expect(cluster(98), bytes, now), "there is room for one");
        assert!(summaries.keep(cluster(99), one, now));
        assert!(!summaries.has(cluster(2)) && summaries.has(cluster(0)));
    }
}
