//! Limits for Raft replication and voter changes.

use core::time::Duration;

use super::CLUSTER_PEERS_MAX;

/// How long a voter may be offline before it is replaced. This exceeds a restart with a long log
/// replay, but is short compared with the time between failures.
pub const VOTER_AWAY: Duration = Duration::from_secs(30);

/// Most log entries that a learner may lag and still be promoted. It catches up within a second.
pub const VOTER_LAG_MAX: u64 = 1000;

/// Raft log entries per message and per write. Their size is limited separately.
pub const META_ENTRIES_MAX: u64 = 1_024;

/// Raft IDs whose latest incarnation is kept: all members, and as many former ones.
pub const META_MARKS_MAX: usize = 2 * CLUSTER_PEERS_MAX;

/// Proposals in flight from one peer to the leader, including forwarded ones. At most 8 MiB.
pub const META_PROPOSALS_MAX: usize = 128;

/// Page size of a snapshot sent to a peer that cannot catch up from the log.
pub const META_PAGE_BYTES: usize = 512 << 10;

/// Events queued per subscriber. A subscriber that falls behind is notified and rereads the state.
pub const META_EFFECTS_MAX: usize = 1_024;
