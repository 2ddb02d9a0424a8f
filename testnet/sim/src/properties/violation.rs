//! The names of the checked properties, and the report of a violation.

use std::fmt;

/// A property that the simulation checks. The numbers appear in its output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Property {
    /// 1: an acknowledged write stays readable as long as fewer replicas are lost than the write
    /// quorum.
    Readable,
    /// 2: data is synced before it is acknowledged.
    Synced,
    /// 3: downloads return exactly the uploaded bytes.
    Genuine,
    /// 4: reads return the last acknowledged write or a later one; preconditions are enforced.
    Named,
    /// 4: all peers apply the same commands in the same order.
    Agreed,
    /// 5: a lock has one holder at a time, and fencing tokens only rise.
    Locked,
    /// 6: garbage collection never deletes a block of a committed object.
    Kept,
    /// 8: a withdrawn catalog entry never reappears at a peer that has removed it.
    Withdrawn,
    /// 9: the cluster recovers by itself once faults stop.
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
    /// The daemon does not panic or break the contract of its environment.
    Sound,
    /// The change feed and the webhooks report every committed change.
    Delivered,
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
            Self::Delivered => "delivered",
        }
    }
}

/// One violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The violated property.
    pub property: Property,
    /// The time of the violation, in virtual milliseconds since the start of the run.
    pub at_millis: u64,
    /// What was observed.
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ms: {}", self.property.name(), self.at_millis, self.detail)
    }
}
