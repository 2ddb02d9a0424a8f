//! Limits for the job queue and work stealing.
//!
//! `protocol_blocks::work` defines the terms thief, grant, waiter, holder and dead letter.

use core::time::Duration;

use super::{DETAIL_BYTES_MAX, FRAME_BODY_BYTES_MAX};

/// Jobs per queue, including dead letters. With jobs of maximum size this takes about 30 MiB. A
/// backlog of a million leaves would be a TiB.
pub const WORK_JOBS_MAX: usize = 1 << 16;

/// Stolen jobs held by one peer, started or not. Two grants, so that the next can arrive while the
/// first is processed.
pub const WORK_STOLEN_MAX: usize = 2 * WORK_GRANT_JOBS_MAX;

/// Jobs per grant. The first thief gets half the backlog of the largest upload, so work spreads in
/// few hops. Fewer fit when jobs carry a holder or payload.
pub const WORK_GRANT_JOBS_MAX: usize = 1 << 14;

/// Maximum encoded size of a job in a grant, excluding its payload and holder.
pub const WORK_LENT_BYTES: usize = 126;
/// Encoded size of a job's holder.
pub const WORK_HOLDER_BYTES: usize = 33;
const _: () = assert!(
    WORK_GRANT_JOBS_MAX * WORK_LENT_BYTES + WORK_MESSAGE_SPARE <= FRAME_BODY_BYTES_MAX as usize
);

/// Jobs per status report, whether done, failed or still held.
pub const WORK_REPORT_JOBS_MAX: usize = 4_096;
const _: () = assert!(
    WORK_REPORT_JOBS_MAX * (DETAIL_BYTES_MAX / 2 + 64) + WORK_MESSAGE_SPARE
        <= FRAME_BODY_BYTES_MAX as usize
);

/// Bytes reserved in a work message for fields other than jobs and reports.
pub const WORK_MESSAGE_SPARE: usize = 1 << 10;

/// Largest stored job: IDs, a subject the size of two CIDs, the holder and the payload.
pub const JOB_BYTES_MAX: usize = 544;

/// Largest stored queue row: a job and its dead-letter reason.
pub const JOB_ROW_BYTES_MAX: usize = JOB_BYTES_MAX + DETAIL_BYTES_MAX + 16;

/// Largest job payload: an owner and a few peers.
pub const JOB_PAYLOAD_BYTES_MAX: usize = 300;
const _: () = assert!(JOB_PAYLOAD_BYTES_MAX + 240 <= JOB_BYTES_MAX);

/// Longest failure reason reported to a job's queue.
pub const WORK_REASON_BYTES_MAX: usize = DETAIL_BYTES_MAX / 2;

/// Dead letters per queue. Beyond this, failing jobs keep retrying at the longest backoff.
pub const WORK_DEAD_MAX: usize = 1_024;
const _: () = assert!(WORK_DEAD_MAX < WORK_JOBS_MAX);

/// Attempts before a job becomes a dead letter. With backoff they span about 15 minutes, longer
/// than a restart of anything the job depends on.
pub const WORK_ATTEMPTS_MAX: u32 = 10;

/// Attempts for jobs that will be rediscovered if still needed. They span a few seconds, enough for
/// a peer to restart.
pub const WORK_ATTEMPTS_FOUND_MAX: u32 = 4;

/// Delay after a job's first failure, doubled after each further one.
pub const WORK_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Longest delay between attempts.
pub const WORK_RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);

/// Lease on a stolen job. It survives a few lost reports but is short compared with a repair.
pub const WORK_LEASE: Duration = Duration::from_secs(30);

/// Retry delay suggested by a full queue, long enough for some jobs to finish.
pub const WORK_BUSY_PAUSE: Duration = Duration::from_secs(1);

/// Job numbers that a queue reserves per sync.
pub const WORK_NUMBERS_RESERVED: u64 = 1 << 16;

/// Largest declared I/O size of a job: 256 TiB, more than a peer stores. The sum over a grant fits
/// in 64 bits.
pub const JOB_MOVES_BYTES_MAX: u64 = 1 << 48;
const _: () = assert!(JOB_MOVES_BYTES_MAX < u64::MAX / (2 * WORK_GRANT_JOBS_MAX as u64));

/// Most jobs that a peer runs concurrently.
pub const WORK_SLOTS_MAX: usize = 64;

/// Idle peers registered with one peer. An idle peer registers at power-of-two distances in ID
/// order, which gives 14 in the largest cluster. The rest allows for differing member lists.
pub const WORK_WAITERS_MAX: usize = 32;

/// Lifetime of an idle peer's registration. The peer renews it after about half this time.
pub const WORK_WAIT: Duration = Duration::from_secs(20);

/// Grants per idle registration, tracked in a 32-bit mask. This covers the batches of work that
/// arrive at upstream peers at about the same time.
pub const WORK_WAITER_GRANTS_MAX: u32 = 32;

/// How long an idle peer keeps receiving shares after its first grant, so that simultaneous batches
/// are spread over the same peers. An estimate: ten 25 ms hops within a continent.
pub const WORK_WAITER_LINGER: Duration = Duration::from_millis(250);

/// Delay before repeating a work hint that a peer did not act on.
pub const WORK_HINT: Duration = Duration::from_millis(200);

/// Peers reached by one search for work. This bounds message amplification.
pub const WORK_SEEK_PEERS_MAX: u8 = 8;

/// Outstanding steal requests per peer.
pub const WORK_REQUESTS_MAX: usize = 256;
