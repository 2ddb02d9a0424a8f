//! Tests whether latency distinguishes responses for existing blocks from those for missing ones.
//!
//! The test compares ranks, so outliers and machine speed do not affect it. See Mann and Whitney,
//! "On a test of whether one of two random variables is stochastically larger than the other",
//! 1947.

use std::time::Duration;

/// Deviation from 0.5 that counts as a difference. Far above the noise with 40 samples of each
/// kind.
const EFFECT_MIN: f64 = 0.25;

/// The latencies of the two kinds of response.
#[derive(Clone, Debug)]
pub(super) struct Comparison {
    /// Total samples.
    pub(super) count: usize,
    /// The median for existing blocks.
    pub(super) median_present: Duration,
    /// The median for missing blocks.
    pub(super) median_absent: Duration,
    /// The fraction of pairs in which the existing block was slower. 0.5 means no difference.
    pub(super) longer: f64,
    times: Vec<(bool, Duration)>,
}

impl Comparison {
    /// Compares samples of `(block exists, latency)`. Returns `None` unless both kinds are present.
    pub(super) fn of(times: &[(bool, Duration)]) -> Option<Self> {
        let sorted = |exists: bool| {
            let mut found: Vec<Duration> =
                times.iter().filter(|(of, _)| *of == exists).map(|(_, time)| *time).collect();
            found.sort_unstable();
            found
        };
        let (there, absent) = (sorted(true), sorted(false));
        let median = |times: &[Duration]| times.get(times.len() / 2).copied();
        let won: usize = there
            .iter()
            .map(|time| {
                let shorter = absent.partition_point(|other| other < time);
                shorter + absent.partition_point(|other| other <= time)
            })
            .sum();
        Some(Self {
            count: times.len(),
            median_present: median(&there)?,
            median_absent: median(&absent)?,
            longer: won as f64 / (2 * there.len() * absent.len()) as f64,
            times: times.to_vec(),
        })
    }
}

/// Merges the samples of all rounds.
pub(super) fn together(rounds: &[Comparison]) -> Comparison {
    let times: Vec<_> = rounds.iter().flat_map(|round| round.times.iter().copied()).collect();
    Comparison::of(&times).expect("each round has both kinds")
}

/// Returns whether every round shows a large difference in the same direction.
pub(super) fn tell_apart(rounds: &[Comparison]) -> bool {
    rounds.iter().all(|round| round.longer > 0.5 + EFFECT_MIN)
        || rounds.iter().all(|round| round.longer < 0.5 - EFFECT_MIN)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol_base::Prng;

    use super::{Comparison, tell_apart, together};

    /// Latencies of 300 to 400 µs with occasional tenfold outliers. Existing blocks take `more_us`
    /// longer.
    fn rounds(more_us: u64) -> Vec<Comparison> {
        let mut prng = Prng::new(7);
        let mut time = |exists: bool| {
            let slow = if prng.chance(1, 20) { 10 } else { 1 };
            let more = if exists { more_us } else { 0 };
            (exists, Duration::from_micros((300 + prng.below(100)) * slow + more))
        };
        let mut round = || {
            Comparison::of(&[true, false].repeat(40).into_iter().map(&mut time).collect::<Vec<_>>())
        };
        (0..5).map(|_| round().unwrap()).collect()
    }

    #[test]
    fn detects_the_latency_of_an_extra_lookup() {
        let (same, more) = (rounds(0), rounds(80));
        assert!(!tell_apart(&same) && tell_apart(&more));
        let all = together(&same);
        assert!((0.4..0.6).contains(&all.longer) && all.count == 400, "{all:?}");
        assert!(together(&more).median_present > together(&more).median_absent);
    }

    #[test]
    fn ties_count_as_equal_and_both_kinds_are_required() {
        let same = [(true, Duration::ZERO), (false, Duration::ZERO)];
        assert!((Comparison::of(&same).unwrap().longer - 0.5).abs() < 1e-9);
        assert!(Comparison::of(&same[..1]).is_none());
    }
}
