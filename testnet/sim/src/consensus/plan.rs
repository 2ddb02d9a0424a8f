//! The parameters of a `meta` run, drawn from its seed.

use std::time::Duration;

use protocol_base::Prng;

/// The workload, Raft settings and fault mix of one run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Peers at the start.
    pub peers: usize,
    /// Number of register clients.
    pub clients: u64,
    /// Number of lock clients.
    pub lock_clients: u64,
    /// Duration of the fault phase.
    pub fault_phase: Duration,
    /// Mean pause between two faults.
    pub fault_interval: Duration,
    /// Maximum downtime of a crashed machine, in milliseconds.
    pub down_millis: u64,
    /// Log entries between snapshots. This and `log_entries_kept` are small, so that a peer that
    /// was offline needs a snapshot.
    pub snapshot_entries: u64,
    pub log_entries_kept: u64,
    /// Whether appends wait for their sync.
    pub sync_before_return: bool,
    /// Whether to isolate new leaders and cut the power of the peers that elected them.
    pub isolates_new_leaders: bool,
    /// Whether members join and leave.
    pub churn: bool,
    /// Whether the fault phase ends with a power cut on every machine.
    pub ends_in_blackout: bool,
}

impl Plan {
    /// Draws a plan. `peers` overrides the seed's choice of their number.
    pub fn draw(prng: &mut Prng, peers: Option<usize>) -> Self {
        let drawn = if prng.chance(2, 3) { 3 } else { 5 };
        Self {
            peers: peers.unwrap_or(drawn).max(1),
            clients: 2 + prng.below(4),
            lock_clients: prng.below(5),
            fault_phase: Duration::from_millis(15_000 + prng.below(30_000)),
            fault_interval: Duration::from_millis(200 + prng.below(2_500)),
            // Often shorter than the time that the other peers need to detect the crash.
            down_millis: [60, 300, 3_000][prng.index(3).unwrap_or(2)],
            snapshot_entries: 10 + prng.below(100),
            log_entries_kept: 2 + prng.below(20),
            sync_before_return: prng.chance(1, 4),
            isolates_new_leaders: prng.chance(1, 3),
            churn: prng.chance(1, 2),
            ends_in_blackout: prng.chance(1, 2),
        }
    }
}
