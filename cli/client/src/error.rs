//! Classifies the failure of a request to one endpoint: whether to fail over, when to retry, and
//! which error to report.

use std::time::Duration;

use protocol_base::{Fault, Kind};

/// The retry delay if the peer sends no `Retry-After`.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// The longest retry delay, whatever `Retry-After` says.
pub(crate) const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);

/// An outage that the peer expects to last this long is reported at once.
const LONG_OUTAGE: Duration = Duration::from_secs(60);

/// Why a request to one endpoint failed.
#[derive(Debug)]
pub enum EndpointError {
    /// The connection failed, so nothing is known about the request itself.
    Unreachable(Fault),
    /// The peer returned an error that another peer might not.
    Response(Fault),
    /// Another peer would fail in the same way.
    Final(Fault),
}

impl EndpointError {
    /// Classifies an error response.
    pub(crate) fn from_response(fault: Fault) -> Self {
        match fault.kind {
            Kind::Unavailable if fault.retry_after >= Some(LONG_OUTAGE) => Self::Final(fault),
            Kind::Busy | Kind::Unavailable | Kind::Corrupt | Kind::NotFound | Kind::Internal => {
                Self::Response(fault)
            }
            Kind::Invalid | Kind::Denied | Kind::Conflict | Kind::Precondition | Kind::Full => {
                Self::Final(fault)
            }
        }
    }

    /// Ranks errors by how specific they are. The highest is reported.
    pub(crate) fn specificity(&self) -> u8 {
        match self {
            // A TLS error says more than a refused connection.
            Self::Unreachable(fault) => u8::from(fault.kind == Kind::Denied),
            Self::Response(fault) => match fault.kind {
                Kind::NotFound => 2,
                Kind::Internal => 3,
                // This outranks "not found", because an unreachable peer may have the data.
                Kind::Unavailable | Kind::Busy => 4,
                Kind::Corrupt => 5,
                Kind::Invalid | Kind::Denied | Kind::Conflict | Kind::Precondition | Kind::Full => {
                    6
                }
            },
            Self::Final(_) => 7,
        }
    }

    /// Returns whether the peer is at fault rather than the request. It is then tried last.
    pub(crate) fn is_peer_fault(&self) -> bool {
        match self {
            Self::Unreachable(_) => true,
            Self::Response(fault) => {
                matches!(fault.kind, Kind::Unavailable | Kind::Busy | Kind::Internal)
            }
            Self::Final(_) => false,
        }
    }

    /// Returns whether failover could help. "Not found" does not count, as all peers share the
    /// metadata.
    pub fn can_fail_over(&self) -> bool {
        let has_corrupt_replica =
            matches!(self, Self::Response(fault) if fault.kind == Kind::Corrupt);
        has_corrupt_replica || self.is_peer_fault()
    }

    /// Returns whether the peer cannot serve the request, even after a short wait for its queues.
    pub(crate) fn is_outage(&self) -> bool {
        self.can_fail_over() && !matches!(self, Self::Response(fault) if fault.kind == Kind::Busy)
    }

    /// Returns the delay before a retry, or `None` if a retry would not help. An `Unavailable`
    /// error without a `Retry-After` is retried only if `retry_unavailable`.
    pub(crate) fn retry_delay(&self, retry_unavailable: bool) -> Option<Duration> {
        match self {
            Self::Response(fault) if fault.kind == Kind::Busy => {
                Some(fault.retry_after.unwrap_or(RETRY_DELAY).min(RETRY_DELAY_MAX))
            }
            // For example, during a leader election.
            Self::Response(fault) if fault.kind == Kind::Unavailable => {
                let default_delay = retry_unavailable.then_some(RETRY_DELAY);
                fault.retry_after.map(|wait| wait.min(RETRY_DELAY_MAX)).or(default_delay)
            }
            Self::Unreachable(_) | Self::Response(_) | Self::Final(_) => None,
        }
    }

    pub fn into_fault(self) -> Fault {
        match self {
            Self::Unreachable(fault) | Self::Response(fault) | Self::Final(fault) => fault,
        }
    }
}
