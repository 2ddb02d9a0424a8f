//! A broken promise, as it is printed.

use std::fmt;

/// The promises that the simulation judges, by the numbers that it prints them with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    /// 1: an acknowledged write is readable while fewer than the write quorum of its holders are lost.
    Readable,
    /// 2: nothing acknowledged points at bytes that were not synced.
    Synced,
    /// 3: every byte delivered is the right one.
    Genuine,
    /// 4: reads return the last acknowledged write or a later one; preconditions are enforced.
    Named,
    /// 4: all peers carry out the same commands in the same order.
    Agreed,
    /// 5: a lock has one holder at a time, and fencing tokens only rise.
    Locked,
    /// 6: what a committed object refers to is never collected.
    Kept,
    /// 8: what a cluster withdrew does not come back at peers of others that knew so.
    Withdrawn,
    /// 9: with faults removed, everything works again by itself.
    Heals,
    /// No unreferenced block outlasts the faults and the grace period.
    Collected,
    /// Nothing is purged or expired early in real time.
    Deadline,
    /// A version under object lock does not change.
    Immutable,
    /// Users read and change only what their permissions allow.
    Permitted,
    /// No write exceeds a quota.
    Quota,
    /// No number: the daemon's code panicked, or broke the contract of the machine below it.
    Sound,
}

impl Property {
    /// Returns the name used in messages.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Readable => "1-readable",
            Self::Synced => "2-synced",
            Self::Genuine => "3-genuine",
            Self::Named => "4-named",
            Self::Agreed => "4-agreed",
            Self::Locked => "5-locked",
            Self::Kept => "6-kept",
            Self::Withdrawn => "8-withdrawn",
            Self::Heals => "9-heals",
            Self::Collected => "collected",
            Self::Deadline => "deadline",
            Self::Immutable => "immutable",
            Self::Permitted => "permitted",
            Self::Quota => "quota",
            Self::Sound => "sound",
        }
    }
}

/// One broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Which.
    pub property: Property,
    /// When, in virtual milliseconds since the start of the run.
    pub at_millis: u64,
    /// What was seen.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ms: {}", self.property.name(), self.at_millis, self.detail)
    }
}
