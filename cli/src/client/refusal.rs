//! Why a peer did not do what it was asked, and what that says: whether others may, whose word is reported, and when to ask again.
//!
//! Never: asks anybody; that is done in [`crate::client::endpoint`].

use std::time::Duration;

use protocol::{Fault, Kind};

/// How long a busy peer is left alone if it does not say.
const BUSY_WAIT: Duration = Duration::from_millis(250);
/// Longest time that is waited for a busy peer, whatever it asks for.
pub(crate) const BUSY_WAIT_MAX: Duration = Duration::from_secs(5);

/// Why one peer did not do what it was asked.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// It cannot be reached, or broke off. Says nothing about what was asked for.
    Unreachable(Fault),
    /// It answered, and the answer was no.
    Answered(Fault),
    /// Asking another peer would not help.
    Final(Fault),
}

impl Refusal {
    /// Returns the refusal by a peer that answered with `fault`.
    pub(crate) fn of_answer(fault: Fault) -> Self {
        match fault.kind {
            Kind::Busy | Kind::Unavailable | Kind::Corrupt | Kind::NotFound | Kind::Internal => {
                Self::Answered(fault)
            }
            Kind::Invalid | Kind::Denied | Kind::Conflict | Kind::Precondition | Kind::Full => {
                Self::Final(fault)
            }
        }
    }

    /// Orders refusals by how much they say; the most telling one is reported.
    pub(crate) fn weight(&self) -> u8 {
        match self {
            // A TLS error says more than a refused connection.
            Self::Unreachable(fault) => u8::from(fault.kind == Kind::Denied),
            Self::Answered(fault) => match fault.kind {
                Kind::NotFound => 2,
                Kind::Internal => 3,
                // Whoever misses peers cannot say that something does not exist.
                Kind::Unavailable | Kind::Busy => 4,
                Kind::Corrupt => 5,
                Kind::Invalid | Kind::Denied | Kind::Conflict | Kind::Precondition | Kind::Full => {
                    6
                }
            },
            Self::Final(_) => 7,
        }
    }

    /// Says whether the peer is at fault rather than the question: others are asked before it from then on.
    pub(crate) fn is_the_peers(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Answered(fault) => {
                matches!(fault.kind, Kind::Unavailable | Kind::Busy | Kind::Internal)
            }
            Self::Final(_) => false,
        }
    }

    /// Says whether another peer may do what this one did not: all of one cluster know the same objects.
    pub(crate) fn others_may_help(&self) -> bool {
        let has_bad_copy = matches!(self, Self::Answered(fault) if fault.kind == Kind::Corrupt);
        has_bad_copy || self.is_the_peers()
    }

    /// Returns how long to leave a busy peer alone; `None` if asking again would not help, or if it does not say when it would and
    /// `is_patient` is not set.
    pub(crate) fn busy_wait(&self, is_patient: bool) -> Option<Duration> {
        match self {
            Self::Answered(fault) if fault.kind == Kind::Busy => {
                Some(fault.retry_after.unwrap_or(BUSY_WAIT).min(BUSY_WAIT_MAX))
            }
            // Such as a cluster that is choosing its next leader, and says when it will have one.
            Self::Answered(fault) if fault.kind == Kind::Unavailable => {
                let unsaid = is_patient.then_some(BUSY_WAIT);
                fault.retry_after.map(|wait| wait.min(BUSY_WAIT_MAX)).or(unsaid)
            }
            Self::Unreachable(_) | Self::Answered(_) | Self::Final(_) => None,
        }
    }

    /// Returns what was refused, and why.
    pub(crate) fn into_fault(self) -> Fault {
        match self {
            Self::Unreachable(fault) | Self::Answered(fault) | Self::Final(fault) => fault,
        }
    }
}
