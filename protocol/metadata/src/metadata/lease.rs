//! Identifies leases, which expire unless they are renewed.
//!
//! The state records a lease's TTL and the log index of its last renewal, but no expiry time. The
//! leader times each lease on its monotonic clock and then proposes [`super::Op::Expire`] with the
//! renewal that it saw. The command does nothing if a later renewal was committed first. A new
//! leader restarts all timers, so a lease can outlast its TTL but never ends early.

use protocol_base::OwnerId;
use serde::{Deserialize, Serialize};

use super::name::LockName;

/// What a lease protects. Each id contains a log index or an upload id, so none is reused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LeaseId {
    /// A peer's upload session.
    Session(u64),
    /// A multi-request upload.
    Upload(OwnerId),
    /// A held lock.
    LockHolder {
        /// Its name.
        name: LockName,
        /// The fencing token of the grant.
        fence: u64,
    },
    /// An entry in a lock's queue.
    LockWaiter {
        /// Its name.
        name: LockName,
        /// The log index at which the waiter joined the queue.
        place: u64,
    },
}

impl core::fmt::Display for LeaseId {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Session(session) => write!(f, "session {session}"),
            Self::Upload(upload) => write!(f, "upload {upload}"),
            Self::LockHolder { name, fence } => write!(f, "lock {name} with fence {fence}"),
            Self::LockWaiter { name, place } => write!(f, "queue position {place} of lock {name}"),
        }
    }
}
