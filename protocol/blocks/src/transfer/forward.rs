//! Replica forwarding: the gateway sends a block to one peer, which copies it to the others.
//!
//! A forwarded replica costs two more messages and a few milliseconds, but none of the gateway's
//! uplink. Only sizes decide which blocks are forwarded, because a slow processor or disk
//! distorts any timing.

use core::time::Duration;

use protocol_base::timeouts::TimeoutPreset;
use protocol_base::{Cid, OwnerId, PeerId};

use crate::work::{BlockCopy, JobKind, JobSpec, Priority, Subject};

/// Decides which blocks of an upload are forwarded between replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardPolicy {
    /// An upload forwards its blocks once it has reached this size, or if the gateway has other
    /// transfers. A lone smaller upload is sensitive to latency.
    pub after_bytes: u64,
    /// Smaller blocks are always sent directly.
    pub block_bytes_min: u32,
    /// How long a block's other replicas wait for the first while its peer stores nothing.
    pub first_timeout: Duration,
    /// How long a holder may forward nothing before the gateway sends the replica itself.
    pub forward_timeout: Duration,
}

impl Default for ForwardPolicy {
    fn default() -> Self {
        Self {
            after_bytes: 256 << 10,
            block_bytes_min: 64 << 10,
            first_timeout: Duration::from_millis(500),
            forward_timeout: Duration::from_secs(1),
        }
    }
}

impl ForwardPolicy {
    /// Returns this rule with its timeouts converted to a preset.
    #[must_use]
    pub const fn scaled(self, preset: TimeoutPreset) -> Self {
        Self {
            first_timeout: preset.scale(self.first_timeout),
            forward_timeout: preset.scale(self.forward_timeout),
            ..self
        }
    }

    /// Returns whether to forward a block of an upload that has reached `offered_bytes`.
    #[must_use]
    pub const fn applies(&self, offered_bytes: u64, bytes_len: u32) -> bool {
        offered_bytes >= self.after_bytes && bytes_len >= self.block_bytes_min
    }
}

/// The arguments of a job that forwards a newly uploaded block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardJob {
    /// The owner of the reference to add.
    pub owner: OwnerId,
    /// The peer that receives the block.
    pub target: PeerId,
}

impl ForwardJob {
    /// Returns the job, reserved for `holder`, which has the block.
    #[must_use]
    pub fn job(self, cid: Cid, bytes_len: u32, holder: PeerId) -> JobSpec {
        JobSpec {
            kind: JobKind::Replicate,
            priority: Priority::Urgent,
            subject: Subject::Block(cid),
            holder: Some(holder),
            bytes: bytes_len.into(),
            payload: JobSpec::payload(self.owner, self.target, &[]),
        }
    }

    /// Decodes a job built by [`Self::job`]. Returns `None` for any other job.
    #[must_use]
    pub fn of(spec: &JobSpec) -> Option<(Cid, Self)> {
        let BlockCopy { cid, owner, target, sources } = spec.moved()?;
        let is_one = spec.kind == JobKind::Replicate && sources.is_empty();
        is_one.then_some((cid, Self { owner, target }))
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::{Cid, Codec, OwnerId, PeerId};

    use super::{ForwardJob, ForwardPolicy};
    use crate::work::{JobKind, JobSpec};

    #[test]
    fn job_round_trips_and_rejects_other_jobs() {
        let cid = Cid::of(Codec::Raw, b"block");
        let [holder, target] = [1, 2].map(|byte| PeerId::from_public_key([byte; 32]));
        let bring = ForwardJob { owner: OwnerId::from_bytes([3; 16]), target };
        let job = bring.job(cid, 5, holder);
        assert!(job.is_valid() && job.holder == Some(holder) && job.bytes == 5);
        assert_eq!((ForwardJob::of(&job), job.target()), (Some((cid, bring)), Some(target)));
        let mut short = job.clone();
        short.payload.pop();
        let mut long = job.clone();
        long.payload.push(0);
        let other = JobSpec { kind: JobKind::Repair, ..job };
        assert!([short, long, other].iter().all(|job| ForwardJob::of(job).is_none()));
    }

    #[test]
    fn forwards_only_large_blocks_of_long_uploads() {
        let rule =
            ForwardPolicy { after_bytes: 100, block_bytes_min: 10, ..ForwardPolicy::default() };
        assert!(rule.applies(100, 10));
        assert!(!rule.applies(99, 10) && !rule.applies(100, 9));
    }
}
