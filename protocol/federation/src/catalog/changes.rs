//! Incremental catalog sync: tells a follower which of its entries were withdrawn.
//!
//! An entry's sequence number never changes, and followers fetch entries in order, so new entries
//! always follow the last one they have. A checksum shows whether any earlier entry was withdrawn.
//! If so, the publisher sends the remaining ones as run lengths. If that list is too long or its
//! checksum does not match, both sides fall back to set reconciliation ([`super::Reconciler`]).

use protocol_base::limits::{CATALOG_RUNS_MAX, CATALOG_RUNS_OF_ONE};
use serde::{Deserialize, Serialize};

use super::EntryId;

/// The count and checksum of a set of entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub count: u64,
    /// The wrapping sum of the first eight bytes of each id. A publisher could construct
    /// collisions, but only within its own catalog.
    pub sum: u64,
}

impl Tally {
    /// Returns the tally of `entries`.
    pub fn of<'a>(entries: impl IntoIterator<Item = &'a (u64, EntryId)>) -> Self {
        entries.into_iter().fold(Self::default(), |tally, (_, EntryId(id))| {
            let [a, b, c, d, e, f, g, h, ..] = *id;
            let first = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
            tally.and(Self { count: 1, sum: first })
        })
    }

    /// Combines the tallies of two disjoint sets.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self { count: self.count + other.count, sum: self.sum.wrapping_add(other.sum) }
    }
}

/// Which of a follower's entries are still published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemainingEntries {
    /// The follower's entries are exactly those published up to its last sequence.
    All,
    /// The remaining entries, as runs of sequence numbers.
    Runs {
        /// Pairs of a gap length and a run length.
        runs: Vec<(u32, u32)>,
        /// The tally of the remaining entries.
        tally: Tally,
    },
    /// The publisher does not list the remaining entries; the follower must use set reconciliation.
    Unsaid,
}

impl RemainingEntries {
    /// Describes the remaining entries for a follower whose tally is `had`. `published` holds the
    /// published entries up to the follower's last one, in sequence order.
    #[must_use]
    pub fn of(had: Tally, published: &[(u64, EntryId)]) -> Self {
        let tally = Tally::of(published);
        if tally == had {
            return Self::All;
        }
        let gone = usize::try_from(had.count.saturating_sub(tally.count)).unwrap_or(usize::MAX);
        let runs_max = gone.saturating_mul(CATALOG_RUNS_OF_ONE).min(CATALOG_RUNS_MAX);
        runs_of(published, runs_max).map_or(Self::Unsaid, |runs| Self::Runs { runs, tally })
    }

    /// Returns the withdrawn entries among `has`, which is in sequence order. Returns `None` if the
    /// follower must reconcile instead, for example because the tally does not match.
    #[must_use]
    pub fn gone(&self, has: &[(u64, EntryId)]) -> Option<Vec<(u64, EntryId)>> {
        let (runs, wanted) = match self {
            Self::All => return Some(Vec::new()),
            Self::Runs { runs, tally } => (runs, tally),
            Self::Unsaid => return None,
        };
        let mut runs = runs.iter();
        let mut run = 0..0;
        let mut end = 0_u64;
        let (left, gone): (Vec<_>, Vec<_>) = has.iter().copied().partition(|(sequence, _)| {
            while run.end <= *sequence
                && let Some((gap, length)) = runs.next()
            {
                let start = end.saturating_add((*gap).into());
                end = start.saturating_add((*length).into());
                run = start..end;
            }
            run.contains(sequence)
        });
        (Tally::of(&left) == *wanted).then_some(gone)
    }
}

/// Run-length encodes the sequence numbers. Returns `None` if that takes more than `runs_max` runs.
fn runs_of(entries: &[(u64, EntryId)], runs_max: usize) -> Option<Vec<(u32, u32)>> {
    let mut runs = Vec::<(u32, u32)>::new();
    let mut end = 0;
    for (sequence, _) in entries {
        let gap = u32::try_from(sequence.checked_sub(end)?).ok()?;
        if gap == 0
            && let Some((_, length)) = runs.last_mut()
        {
            *length = length.checked_add(1)?;
        } else if runs.len() < runs_max {
            runs.push((gap, 1));
        } else {
            return None;
        }
        end = sequence + 1;
    }
    Some(runs)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use protocol_base::format::encode;

    use super::{RemainingEntries, Tally};
    use crate::catalog::EntryId;
    use crate::catalog::catalog_test::entry;

    fn entries(sequences: &BTreeSet<u64>) -> Vec<(u64, EntryId)> {
        sequences.iter().map(|sequence| (*sequence, entry(*sequence).id())).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn follower_finds_withdrawn_entries_or_falls_back(
            had in prop::collection::btree_set(1_u64..400, 0..200),
            gone in prop::collection::btree_set(1_u64..400, 0..100),
            lost in prop::option::weighted(0.2, 1_u64..400),
        ) {
            let published = entries(&had.difference(&gone).copied().collect());
            // Sometimes the follower has lost an entry.
            let has: BTreeSet<u64> = had.iter().copied().filter(|one| Some(*one) != lost).collect();
            let has = entries(&has);
            let left = RemainingEntries::of(Tally::of(&has), &published);
            let wanted = entries(&had.intersection(&gone).copied().collect());
            let is_whole = published.iter().all(|one| has.contains(one));
            match left.gone(&has) {
                Some(found) => {
                    let wanted: Vec<_> = wanted.into_iter().filter(|one| has.contains(one)).collect();
                    prop_assert!(is_whole, "a lost entry went unnoticed");
                    prop_assert_eq!(found, wanted);
                }
                None => prop_assert!(!is_whole || left == RemainingEntries::Unsaid),
            }
        }
    }

    #[test]
    fn runs_are_compact_and_skipped_for_sparse_catalogs() {
        let had: BTreeSet<u64> = (1..=20_000).collect();
        let published = entries(&had.iter().copied().filter(|one| one % 100 != 7).collect());
        let has = entries(&had);
        let left = RemainingEntries::of(Tally::of(&has), &published);
        assert_eq!(left.gone(&has).map(|gone| gone.len()), Some(200));
        let bytes = encode("what is left", &left, usize::MAX).unwrap().len();
        assert!(bytes < 700, "{bytes} bytes for 200 withdrawn entries");

        let had: BTreeSet<u64> = (1..=20_000).map(|one| 2 * one).collect();
        let has = entries(&had);
        assert_eq!(RemainingEntries::of(Tally::of(&has), &has[1..]), RemainingEntries::Unsaid);
        assert_eq!(RemainingEntries::of(Tally::of(&has), &has), RemainingEntries::All);
    }

    #[test]
    fn detects_different_entries_with_the_same_sequences() {
        let mine = entries(&(1..=50).collect());
        let theirs: Vec<_> = mine[..40].iter().map(|(n, _)| (*n, entry(n + 1_000).id())).collect();
        let left = RemainingEntries::of(Tally::of(&mine), &theirs);
        assert!(matches!(left, RemainingEntries::Runs { .. }));
        assert_eq!(left.gone(&mine), None);
    }

    #[test]
    fn oversized_runs_do_not_overflow() {
        let has = entries(&(1..=50).collect());
        let runs = vec![(u32::MAX, u32::MAX); 9];
        assert_eq!(RemainingEntries::Runs { runs, tally: Tally::default() }.gone(&has), Some(has));
    }
}
