//! Rollback detection: distinguishes a restarted peer from one whose data directory was replaced
//! with an older copy.
//!
//! A peer creates a random incarnation marker at each start and periodically while it runs, and
//! keeps the recent ones in its directory. Other members remember the latest marker that it
//! reported. A restored copy continues from an older marker with different random values, so its
//! history lacks the one they remember.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Earlier markers that a peer keeps. A member that remembers only an older one cannot compare and
/// must trust the peer. At one marker a minute, that takes an hour.
pub const EARLIER_MARKS_MAX: usize = 63;

/// An incarnation marker: one point in the history of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// The number of earlier markers, including those from before the directory was copied.
    pub number: u64,
    /// A random value, so that two directories that continue from one copy differ.
    pub nonce: u64,
}

/// The most recent consecutive markers of a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    pub latest: Mark,
    /// The nonces of the preceding markers, newest first.
    pub earlier: Vec<u64>,
}

impl Marks {
    /// Returns the history of a new directory.
    #[must_use]
    pub const fn first(nonce: u64) -> Self {
        Self { latest: Mark { number: 0, nonce }, earlier: Vec::new() }
    }

    /// Returns the history with a new marker, dropping the oldest beyond [`EARLIER_MARKS_MAX`].
    #[must_use]
    pub fn next(&self, nonce: u64) -> Self {
        let latest = Mark { number: self.latest.number.saturating_add(1), nonce };
        let earlier = std::iter::once(self.latest.nonce).chain(self.earlier.iter().copied());
        Self { latest, earlier: earlier.take(EARLIER_MARKS_MAX).collect() }
    }
}

/// How a peer's reported markers relate to the one remembered for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerCheck {
    /// The latest is the remembered marker.
    Current,
    /// They descend from the remembered marker, or there is no evidence against it.
    Newer,
    /// They do not include the remembered marker, so the peer has lost state.
    Outdated,
}

/// Compares a peer's reported markers with the one remembered for it, if any.
#[must_use]
pub fn check_markers(remembered: Option<Mark>, shown: &Marks) -> MarkerCheck {
    let Some(remembered) = remembered else { return MarkerCheck::Newer };
    let Some(behind) = shown.latest.number.checked_sub(remembered.number) else {
        return MarkerCheck::Outdated;
    };
    let Some(behind) = behind.checked_sub(1) else {
        let is_same = shown.latest.nonce == remembered.nonce;
        return if is_same { MarkerCheck::Current } else { MarkerCheck::Outdated };
    };
    let same_number = usize::try_from(behind).ok().and_then(|behind| shown.earlier.get(behind));
    match same_number {
        Some(nonce) if *nonce != remembered.nonce => MarkerCheck::Outdated,
        Some(_) | None => MarkerCheck::Newer,
    }
}

/// Returns whether enough members have recorded this peer's marker for it to take part in Raft.
/// That takes a majority of each voter set, counting this peer. Any two such majorities share a
/// voter, which may be this peer.
#[must_use]
pub fn has_marker_quorum(voters: &[BTreeSet<u64>], own: u64, noted: &BTreeSet<u64>) -> bool {
    voters.iter().all(|set| {
        let counted = set.iter().filter(|id| **id == own || noted.contains(id)).count();
        2 * counted > set.len() || set.is_empty()
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{EARLIER_MARKS_MAX, Mark, MarkerCheck, Marks, check_markers, has_marker_quorum};

    /// Returns the history of a directory that generated these nonces.
    fn marks(nonces: impl IntoIterator<Item = u64>) -> Marks {
        let mut nonces = nonces.into_iter();
        let first = Marks::first(nonces.next().unwrap());
        nonces.fold(first, |marks, nonce| marks.next(nonce))
    }

    #[test]
    fn accepts_a_restarted_peer() {
        assert_eq!(check_markers(None, &marks([1])), MarkerCheck::Newer);
        let mut remembered = marks([1]).latest;
        assert_eq!(check_markers(Some(remembered), &marks([1])), MarkerCheck::Current);
        let later = marks([1, 2]);
        assert_eq!(check_markers(Some(remembered), &later), MarkerCheck::Newer);
        // Some restarts were not observed.
        assert_eq!(check_markers(Some(remembered), &marks([1, 2, 3, 4])), MarkerCheck::Newer);
        remembered = later.latest;
        assert_eq!(check_markers(Some(remembered), &marks([1, 2, 3])), MarkerCheck::Newer);
    }

    #[test]
    fn detects_a_restored_copy_after_any_number_of_restarts() {
        // The copy was made after the second start, and the original was seen at the third.
        let seen = Some(marks([1, 2, 3]).latest);
        assert_eq!(check_markers(seen, &marks([1, 2])), MarkerCheck::Outdated);
        for starts in 1..EARLIER_MARKS_MAX as u64 {
            let restored = marks([1, 2].into_iter().chain(100..100 + starts));
            assert_eq!(check_markers(seen, &restored), MarkerCheck::Outdated, "{starts} starts");
        }
        // An empty directory with the same id is outdated too.
        assert_eq!(check_markers(seen, &marks([9])), MarkerCheck::Outdated);
    }

    #[test]
    fn accepts_a_restored_copy_that_lost_nothing() {
        // The directory was copied and restored before anything changed.
        assert_eq!(
            check_markers(Some(marks([1, 2]).latest), &marks([1, 2, 3])),
            MarkerCheck::Newer
        );
    }

    #[test]
    fn trusts_a_peer_when_the_remembered_marker_is_too_old() {
        let all = marks(0..200);
        assert_eq!(all.earlier.len(), EARLIER_MARKS_MAX);
        let earliest = 199 - EARLIER_MARKS_MAX as u64;
        let at = |number, nonce| Some(Mark { number, nonce });
        assert_eq!(check_markers(at(earliest, earliest), &all), MarkerCheck::Newer);
        assert_eq!(check_markers(at(earliest, 7_777), &all), MarkerCheck::Outdated);
        assert_eq!(check_markers(at(earliest - 1, 7_777), &all), MarkerCheck::Newer);
        // Inconsistent histories must not cause a panic.
        let odd = Marks { latest: Mark { number: 1, nonce: 1 }, earlier: vec![2; 5] };
        assert_eq!(check_markers(at(0, 2), &odd), MarkerCheck::Newer);
        let last = Marks { latest: Mark { number: u64::MAX, nonce: 1 }, earlier: Vec::new() };
        assert_eq!(check_markers(at(0, 2), &last), MarkerCheck::Newer);
        assert_eq!(last.next(4).latest, Mark { number: u64::MAX, nonce: 4 });
    }

    #[test]
    fn needs_a_majority_of_each_voter_set() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        let enough = |voters: &[&[u64]], noted: &[u64]| {
            let voters: Vec<_> = voters.iter().map(|ids| set(ids)).collect();
            has_marker_quorum(&voters, 1, &set(noted))
        };
        assert!(enough(&[], &[]) && enough(&[&[]], &[]) && enough(&[&[1]], &[]));
        assert!(!enough(&[&[1, 2]], &[]) && enough(&[&[1, 2]], &[2]));
        assert!(!enough(&[&[1, 2, 3]], &[9]) && enough(&[&[1, 2, 3]], &[3]));
        assert!(!enough(&[&[1, 2, 3, 4, 5]], &[2]) && enough(&[&[1, 2, 3, 4, 5]], &[2, 5]));
        // A learner does not count itself.
        assert!(!enough(&[&[2, 3, 4]], &[2]) && enough(&[&[2, 3, 4]], &[2, 4]));
        assert!(!enough(&[&[1, 2, 3], &[4, 5, 6]], &[2]));
        assert!(enough(&[&[1, 2, 3], &[4, 5, 6]], &[2, 4, 6]));
    }
}
