//! HTTP API types that report the state of a peer's job queue.

use std::collections::BTreeMap;

use protocol_base::{PeerId, WallTime};
use protocol_blocks::work::{self, Job, Subject, Summary, Tally};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A peer's job queue, and its work stealing totals since startup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Queue {
    /// Peer id.
    pub peer: String,
    /// Jobs waiting to start.
    pub ready: u64,
    /// Failed jobs waiting for a retry.
    pub pausing: u64,
    /// Jobs running on this peer.
    pub running: u64,
    /// Jobs currently stolen by other peers.
    pub granted: u64,
    /// Jobs that failed permanently.
    pub dead: u64,
    /// Unfinished jobs stolen from other peers.
    pub taken: u64,
    /// Pending jobs by kind, such as `replicate` or `repair`.
    pub by_kind: BTreeMap<String, u64>,
    /// Bytes that the pending jobs will transfer.
    pub bytes: u64,
    /// Age of the oldest pending job in milliseconds.
    pub oldest_ms: Option<u64>,
    /// Throughput of a single job in bytes per second; 0 if unknown.
    pub rate_bytes_per_s: u64,
    /// Jobs stolen by each other peer.
    pub given: Vec<Moved>,
    /// Jobs stolen from each other peer.
    pub got: Vec<Moved>,
    /// Up to 1,000 permanently failed jobs, oldest first.
    pub dead_letters: Vec<DeadLetter>,
}

/// Maximum number of permanently failed jobs in a response.
const DEAD_LETTERS_MAX: usize = 1_000;

impl Queue {
    /// Returns the queue of `peer` as it stood at `now`.
    #[must_use]
    pub fn of(
        peer: PeerId,
        now: WallTime,
        summary: &Summary,
        letters: &[work::DeadLetter],
    ) -> Self {
        let age = |since: WallTime| now.as_unix_millis().saturating_sub(since.as_unix_millis());
        let by_kind =
            summary.by_kind.iter().map(|(kind, count)| (kind.name().to_owned(), *count as u64));
        Self {
            peer: peer.to_string(),
            ready: summary.ready as u64,
            pausing: summary.pausing as u64,
            running: summary.running as u64,
            granted: summary.granted as u64,
            dead: summary.dead as u64,
            taken: summary.taken as u64,
            by_kind: by_kind.collect(),
            bytes: summary.bytes,
            oldest_ms: summary.oldest.map(age),
            rate_bytes_per_s: summary.bytes_per_s,
            given: moved(&summary.given),
            got: moved(&summary.got),
            dead_letters: letters.iter().take(DEAD_LETTERS_MAX).map(DeadLetter::of).collect(),
        }
    }
}

fn moved(tallies: &BTreeMap<PeerId, Tally>) -> Vec<Moved> {
    let rows = tallies.iter();
    rows.map(|(peer, Tally { jobs, bytes })| Moved {
        peer: peer.to_string(),
        jobs: *jobs,
        bytes: *bytes,
    })
    .collect()
}

impl DeadLetter {
    fn of(letter: &work::DeadLetter) -> Self {
        let Job { id, spec, attempts, .. } = &letter.job;
        let subject = match spec.subject {
            Subject::Block(cid) => cid.to_string(),
            Subject::Partition(index) => format!("partition {index}"),
            Subject::Everything => "everything".to_owned(),
        };
        Self {
            number: id.number,
            kind: spec.kind.name().to_owned(),
            subject,
            attempts: *attempts,
            reason: letter.reason.clone(),
        }
    }
}

/// Jobs transferred between two peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Moved {
    /// Id of the other peer.
    pub peer: String,
    /// Number of jobs.
    pub jobs: u64,
    /// Bytes that the jobs transfer.
    pub bytes: u64,
}

/// A job that failed permanently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DeadLetter {
    /// Job number in its peer's queue.
    pub number: u64,
    /// Job kind, such as `replicate` or `repair`.
    pub kind: String,
    /// The job's target: a CID, `partition N` or `everything`.
    pub subject: String,
    /// Number of attempts.
    pub attempts: u32,
    /// Error of the last attempt.
    pub reason: String,
}
