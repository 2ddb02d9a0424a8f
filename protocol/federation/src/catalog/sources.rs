//! The remote peers that may serve one root of another cluster's content.
//!
//! Each source has a penalty that grows with its failures. [`super::parts::Scheduler`] chooses among
//! the usable ones.

use core::time::Duration;

use protocol_base::limits::CONTENT_SOURCES_MAX;

/// Penalty for corrupt data. A source that reaches it is never used again.
const CORRUPT_PENALTY: u32 = 1_000;
/// Penalty for lacking a block that the source should have.
const MISSING_PENALTY: u32 = 5;
/// Penalty for a timeout, a `busy` response or a slow response.
const TIMEOUT_PENALTY: u32 = 1;

/// A block that takes longer counts as slow. This is 1 MiB at about 0.5 MB/s.
const SLOW_RESPONSE: Duration = Duration::from_secs(2);

/// Pause after a timeout. It is multiplied by the attempt number, up to four.
const PAUSE_AFTER_TIMEOUT: Duration = Duration::from_millis(250);

/// The longest pause that a busy source may request.
const BUSY_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The result of a block request to one source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceOutcome {
    /// The block arrived after this time.
    Right(Duration),
    /// The block was corrupt, or the response was invalid.
    Wrong,
    /// The source does not have the block.
    Missing,
    /// The source is overloaded and requested this pause.
    Busy(Duration),
    /// The source did not respond.
    Not,
}

/// Up to [`CONTENT_SOURCES_MAX`] source addresses with their penalties.
#[derive(Clone, Debug, Default)]
pub struct Sources(Vec<(String, u32)>);

impl Sources {
    /// Adds a source unless it is known. If the list is full, it replaces the most penalised
    /// source, and is dropped if none has a penalty.
    pub fn add(&mut self, contact: String) {
        self.insert(contact, false);
    }

    /// Like [`Self::add`], but the source is tried before the others that have no penalty.
    pub fn prefer(&mut self, contact: String) {
        self.insert(contact, true);
    }

    fn insert(&mut self, contact: String, is_next: bool) {
        if self.0.iter().any(|(known, _)| *known == contact) {
            return;
        }
        if self.0.len() >= CONTENT_SOURCES_MAX {
            let worst = self.0.iter().enumerate().max_by_key(|(_, (_, penalty))| *penalty);
            let Some((at, _)) = worst.filter(|(_, (_, penalty))| *penalty > 0) else { return };
            self.0.remove(at);
        }
        let at = if is_next { 0 } else { self.0.len() };
        self.0.insert(at, (contact, 0));
    }

    /// Returns whether no usable source remains.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|(_, penalty)| *penalty >= CORRUPT_PENALTY)
    }

    /// Returns up to `max` sources, in the order in which they would be tried.
    #[must_use]
    pub fn contacts(&self, max: usize) -> Vec<String> {
        let mut all: Vec<&(String, u32)> = self.0.iter().collect();
        all.sort_by_key(|(_, penalty)| *penalty);
        all.into_iter().take(max).map(|(contact, _)| contact.clone()).collect()
    }

    /// Returns the sources that have sent no corrupt data. Unless `is_retry`, it omits those that
    /// lacked a block or failed often, if there are others.
    pub fn usable(&self, is_retry: bool) -> impl Iterator<Item = &String> {
        let has_reliable = self.0.iter().any(|(_, penalty)| *penalty < MISSING_PENALTY);
        let limit = if has_reliable && !is_retry { MISSING_PENALTY } else { CORRUPT_PENALTY };
        self.0.iter().filter(move |(_, penalty)| *penalty < limit).map(|(contact, _)| contact)
    }

    /// Records the result of attempt number `attempt`, counted from 1. Returns the pause before the
    /// next attempt.
    pub fn note(&mut self, contact: &str, answered: SourceOutcome, attempt: u32) -> Duration {
        let (weight, pause) = match answered {
            SourceOutcome::Right(took) => {
                // Success clears earlier penalties. A slow source is used only when the others are
                // no better.
                let now = if took > SLOW_RESPONSE { TIMEOUT_PENALTY } else { 0 };
                let one = self
                    .0
                    .iter_mut()
                    .find(|(one, penalty)| one == contact && *penalty < CORRUPT_PENALTY);
                if let Some((_, penalty)) = one {
                    *penalty = now;
                }
                return Duration::ZERO;
            }
            SourceOutcome::Wrong => (CORRUPT_PENALTY, Duration::ZERO),
            SourceOutcome::Missing => (MISSING_PENALTY, Duration::ZERO),
            // Penalise `busy` too, or a source that never delivers would keep its turn.
            SourceOutcome::Busy(pause) => (TIMEOUT_PENALTY, pause.min(BUSY_PAUSE_MAX)),
            SourceOutcome::Not => (TIMEOUT_PENALTY, PAUSE_AFTER_TIMEOUT * attempt.min(4)),
        };
        if let Some((_, penalty)) = self.0.iter_mut().find(|(one, _)| one == contact) {
            // No number of timeouts adds up to a ban, so a source survives a long outage.
            let limit = weight.max(*penalty).max(CORRUPT_PENALTY - 1);
            *penalty = (*penalty + weight).min(limit);
        }
        pause
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use protocol_base::limits::CONTENT_SOURCES_MAX;

    use super::{BUSY_PAUSE_MAX, PAUSE_AFTER_TIMEOUT, SLOW_RESPONSE, SourceOutcome, Sources};

    const RIGHT: SourceOutcome = SourceOutcome::Right(Duration::ZERO);

    fn sources(contacts: &[&str]) -> Sources {
        let mut sources = Sources::default();
        contacts.iter().for_each(|contact| sources.add((*contact).to_owned()));
        sources
    }

    #[test]
    fn failed_sources_go_last() {
        let mut all = sources(&["a", "b", "c"]);
        assert_eq!(all.note("b", SourceOutcome::Not, 1), PAUSE_AFTER_TIMEOUT);
        assert_eq!(all.contacts(9), ["a", "c", "b"]);
        // A missing block costs more than a few timeouts.
        assert_eq!(all.note("a", SourceOutcome::Missing, 1), Duration::ZERO);
        assert_eq!(all.note("c", SourceOutcome::Not, 9), PAUSE_AFTER_TIMEOUT * 4);
        all.note("c", SourceOutcome::Not, 2);
        assert_eq!(all.contacts(9), ["b", "c", "a"]);
        // A successful response clears the penalty.
        all.note("a", RIGHT, 1);
        all.note("b", RIGHT, 1);
        assert_eq!(all.contacts(9), ["a", "b", "c"]);
    }

    #[test]
    fn responsive_sources_come_first() {
        let mut all = sources(&["a", "b", "c", "d"]);
        for contact in all.contacts(3) {
            all.note(&contact, SourceOutcome::Not, 1);
        }
        all.note("b", RIGHT, 1);
        assert_eq!(all.contacts(9), ["b", "d", "a", "c"]);
    }

    #[test]
    fn slow_source_comes_first_only_when_all_are_slow() {
        let mut all = sources(&["a", "b", "c"]);
        let slowly = SourceOutcome::Right(SLOW_RESPONSE * 2);
        all.note("a", slowly, 1);
        assert_eq!(all.contacts(9), ["b", "c", "a"]);
        all.note("b", slowly, 1);
        all.note("c", slowly, 1);
        assert_eq!(all.contacts(9), ["a", "b", "c"]);
    }

    #[test]
    fn corrupt_source_is_never_used_again() {
        let mut all = sources(&["a", "b"]);
        all.note("a", SourceOutcome::Wrong, 1);
        for attempt in 1..1_000 {
            assert!(all.usable(true).eq(["b"]));
            all.note("b", SourceOutcome::Missing, attempt);
        }
        all.note("b", SourceOutcome::Wrong, 1);
        all.note("b", RIGHT, 1);
        assert!(all.is_empty() && all.usable(true).next().is_none());
        // Adding it again does not clear the ban.
        all.add("a".to_owned());
        assert!(all.usable(true).next().is_none());
        all.add("c".to_owned());
        assert!(all.usable(true).eq(["c"]));
    }

    #[test]
    fn busy_pause_is_honoured_up_to_a_limit() {
        let mut all = sources(&["a"]);
        let second = Duration::from_secs(1);
        assert_eq!(all.note("a", SourceOutcome::Busy(second), 1), second);
        assert_eq!(all.note("a", SourceOutcome::Busy(second * 3_600), 1), BUSY_PAUSE_MAX);
        assert!(all.usable(true).eq(["a"]));
        // A busy source comes after the others.
        all.add("b".to_owned());
        assert_eq!(all.contacts(9), ["b", "a"]);
    }

    #[test]
    fn source_list_is_bounded() {
        let mut all = Sources::default();
        (0..1_000).for_each(|number| all.add(number.to_string()));
        assert_eq!(all.0.len(), CONTENT_SOURCES_MAX);
        assert!(all.0.iter().all(|(contact, _)| contact != "999"));
        all.note("7", SourceOutcome::Missing, 1);
        all.add("999".to_owned());
        assert_eq!(all.0.len(), CONTENT_SOURCES_MAX);
        assert!(
            all.0.iter().all(|(contact, _)| contact != "7"),
            "the penalised source is replaced"
        );
        all.note("8", SourceOutcome::Not, 1);
        all.prefer("1000".to_owned());
        assert_eq!(all.contacts(1), ["1000"]);
    }
}
