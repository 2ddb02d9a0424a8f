//! Runs the overlay model for one network size, and aggregates its lookups into one table row.

use protocol_base::Prng;

use super::key::{Key, Peer};
use super::lookup::{Outcome, look_up};
use super::network::Network;

/// Target share of successful lookups.
pub(super) const FOUND_MIN: f64 = 0.99;

/// Minimum share of stale routing entries for a row to be meaningful.
pub(super) const STALE_MIN: f64 = 0.25;

/// The daemon's lookup timeout, after which it uses the results so far.
pub(super) const LOOKUP_TIMEOUT_MS: u64 = 10_000;

/// The parameters of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    /// Peers that remain.
    pub(super) live: u32,
    /// Peers that joined and then departed.
    pub(super) departed: u32,
    pub(super) lookups: u32,
    pub(super) seed: u64,
}

impl Plan {
    /// Returns a plan in which `live` peers remain and at least a quarter of their routing
    /// entries are stale.
    ///
    /// 26% of the peers depart. Some peers appear in more tables than others, so in a small network
    /// 25% may not be enough.
    pub(super) const fn with_stale_quarter(live: u32, lookups: u32, seed: u64) -> Self {
        Self { live, departed: (live * 26).div_ceil(74), lookups, seed }
    }
}

/// The median, 99th percentile and maximum of a sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Quantiles {
    pub(super) median: u64,
    pub(super) p99: u64,
    pub(super) max: u64,
}

impl Quantiles {
    fn of(mut values: Vec<u64>) -> Self {
        values.sort_unstable();
        let rank = |percent: usize| {
            let index = (values.len() * percent).div_ceil(100).saturating_sub(1);
            values.get(index).copied().unwrap_or(0)
        };
        Self { median: rank(50), p99: rank(99), max: rank(100) }
    }
}

/// Lookup statistics for one network.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Row {
    pub(super) live: u32,
    /// Mean routing table size.
    pub(super) entries: f64,
    /// Share of entries for departed peers.
    pub(super) stale: f64,
    pub(super) hops: Quantiles,
    pub(super) requests: Quantiles,
    pub(super) timeouts: Quantiles,
    pub(super) took_ms: Quantiles,
    /// Share of lookups that found the closest live peer.
    pub(super) closest: f64,
    /// Share of lookups that found all of the closest live peers.
    pub(super) all: f64,
    /// Share of lookups that reached a holder of the record.
    pub(super) record: f64,
    /// Like `closest`, but within [`LOOKUP_TIMEOUT_MS`]. The same limit applies to
    /// `record_in_time`.
    pub(super) closest_in_time: f64,
    pub(super) record_in_time: f64,
}

impl Row {
    /// Returns whether enough routing entries were stale and enough lookups succeeded.
    pub(super) fn meets_targets(&self) -> bool {
        self.stale >= STALE_MIN && self.closest >= FOUND_MIN && self.record >= FOUND_MIN
    }
}

/// A DHT record and the peers that store it.
struct Record {
    key: Key,
    holders: Vec<Peer>,
}

/// The numerators of the shares in [`Row`].
#[derive(Default)]
struct Counts {
    closest: u32,
    all: u32,
    record: u32,
    closest_in_time: u32,
    record_in_time: u32,
}

/// Builds a network, publishes records, removes peers and then looks the records up.
pub(super) fn measure(plan: &Plan) -> Row {
    let mut prng = Prng::new(plan.seed ^ (u64::from(plan.live) << 32));
    let mut network = Network::build(plan.live + plan.departed, &mut prng);
    let records = publish(&network, plan.lookups, &mut prng);
    network.remove_peers(plan.departed, &mut prng);
    let mut counts = Counts::default();
    let mut outcomes = Vec::new();
    for record in &records {
        let Some(requester) = network.draw_live(&mut prng) else { continue };
        let outcome = look_up(&network, requester, record.key);
        count(&network, requester, record, &outcome, &mut counts);
        outcomes.push(outcome);
    }
    let share = |count: u32| f64::from(count) / outcomes.len() as f64;
    let quantiles =
        |value: fn(&Outcome) -> u64| Quantiles::of(outcomes.iter().map(value).collect());
    let (entries, stale) = network.count_entries();
    Row {
        live: plan.live,
        entries: entries as f64 / f64::from(plan.live),
        stale: stale as f64 / entries as f64,
        hops: quantiles(Outcome::hops),
        requests: quantiles(|outcome| outcome.requests),
        timeouts: quantiles(|outcome| outcome.timeouts),
        took_ms: quantiles(|outcome| outcome.took_ms),
        closest: share(counts.closest),
        all: share(counts.all),
        record: share(counts.record),
        closest_in_time: share(counts.closest_in_time),
        record_in_time: share(counts.record_in_time),
    }
}

/// Stores each record on the closest peers that a lookup from a random publisher finds.
fn publish(network: &Network, count: u32, prng: &mut Prng) -> Vec<Record> {
    let mut records = Vec::new();
    for _ in 0..count {
        let key = Key::draw(prng);
        if let Some(publisher) = network.draw_live(prng) {
            records.push(Record { key, holders: look_up(network, publisher, key).closest() });
        }
    }
    records
}

fn count(
    network: &Network,
    requester: Peer,
    record: &Record,
    outcome: &Outcome,
    counts: &mut Counts,
) {
    let closest: Vec<Peer> = network
        .closest_live(record.key, requester)
        .into_iter()
        .map(|contact| contact.peer)
        .collect();
    let found = outcome.closest();
    counts.closest += u32::from(found.first() == closest.first());
    counts.all += u32::from(found == closest);
    let mut in_time =
        outcome.responses.iter().filter(|response| response.at_ms <= LOOKUP_TIMEOUT_MS);
    let is_closest = |peer: Peer| closest.first() == Some(&peer);
    counts.closest_in_time +=
        u32::from(in_time.clone().any(|response| is_closest(response.contact.peer)));
    let is_holder = |peer: Peer| record.holders.contains(&peer);
    counts.record_in_time += u32::from(in_time.any(|response| is_holder(response.contact.peer)));
    counts.record +=
        u32::from(outcome.responses.iter().any(|response| is_holder(response.contact.peer)));
}

#[cfg(test)]
mod tests {
    use super::{FOUND_MIN, Plan, Quantiles, Row, measure};

    #[test]
    fn seed_determines_the_row() {
        let run = |seed| measure(&Plan::with_stale_quarter(300, 200, seed));
        assert_eq!(run(1), run(1));
        assert_ne!(run(1), run(2));
    }

    #[test]
    fn lookups_succeed_with_a_quarter_of_entries_stale() {
        let row = measure(&Plan::with_stale_quarter(1_000, 500, 1));
        assert!((0.25..0.28).contains(&row.stale), "{row:?}");
        assert!(row.timeouts.median > 0 && row.requests.median > row.timeouts.median, "{row:?}");
        assert!(row.hops.median > 1, "{row:?}");
        // Three departed peers can occupy all of a lookup's request slots until the daemon's
        // timeout.
        assert!((0.5..0.99).contains(&row.closest_in_time), "{row:?}");
        assert!(row.record_in_time >= row.closest_in_time, "{row:?}");
        assert!(row.meets_targets(), "{row:?}");
    }

    #[test]
    fn no_timeouts_without_departures() {
        let row = measure(&Plan { live: 1_000, departed: 0, lookups: 500, seed: 1 });
        assert_eq!((row.timeouts.max, row.stale), (0, 0.0), "{row:?}");
        assert!(row.took_ms.max < 5_000 && row.requests.max < 100, "{row:?}");
        assert_eq!((row.closest_in_time, row.record_in_time), (row.closest, row.record));
        assert!(row.closest >= FOUND_MIN && row.record >= FOUND_MIN, "{row:?}");
    }

    #[test]
    fn mass_departure_misses_the_target() {
        let row = measure(&Plan { live: 50, departed: 1_950, lookups: 500, seed: 1 });
        assert!(row.closest < FOUND_MIN && !row.meets_targets(), "{row:?}");
    }

    #[test]
    fn row_must_meet_every_target() {
        let good = Row { stale: 0.25, closest: FOUND_MIN, record: FOUND_MIN, ..Row::default() };
        assert!(good.meets_targets());
        assert!(!Row { stale: 0.249, ..good }.meets_targets());
        assert!(!Row { closest: 0.989, ..good }.meets_targets());
        assert!(!Row { record: 0.989, ..good }.meets_targets());
    }

    #[test]
    fn quantiles_are_median_p99_and_max() {
        let values = (1..=1_000).rev().collect();
        assert_eq!(Quantiles::of(values), Quantiles { median: 500, p99: 990, max: 1_000 });
        assert_eq!(Quantiles::of(vec![7]), Quantiles { median: 7, p99: 7, max: 7 });
        assert_eq!(Quantiles::of(Vec::new()), Quantiles::default());
    }
}
