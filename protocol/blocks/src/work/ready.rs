//! Orders the jobs that are ready to start, and selects the ones to grant to a thief.
//!
//! It holds local and stolen jobs alike and knows nothing about leases.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use protocol_base::invariant::Invariant;
use protocol_base::limits::{REPAIR_BATCH_BLOCKS_MAX, REPAIR_BATCH_BYTES_MAX, WORK_GRANT_JOBS_MAX};
use protocol_base::{PeerId, WallTime, invariant};

use super::interface::{Affinity, StealAmount};
use super::job::{Job, JobId, Priority};

/// Jobs examined for one grant. Half of them make a full grant.
const SCAN_JOBS_MAX: usize = 2 * WORK_GRANT_JOBS_MAX;

/// Jobs created within the same interval count as equally old, and the largest starts first,
/// because a small job left for last delays completion less. Peer clocks differ by about this much.
const AGE_BUCKET_MILLIS: u64 = 1_000;

/// How far ahead to look for a job whose target is not saturated. Equal to the size of a grant.
const LOOKAHEAD_JOBS_MAX: usize = WORK_GRANT_JOBS_MAX;

/// A job's position in the execution order.
///
/// Source: Graham, "Bounds on multiprocessing timing anomalies", 1969 (largest first).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct OrderKey {
    is_background: bool,
    priority: Priority,
    /// Creation time, in units of [`AGE_BUCKET_MILLIS`].
    age: u64,
    bytes: Reverse<u64>,
    created: WallTime,
    id: JobId,
}

impl OrderKey {
    /// Sorts before every job.
    const FIRST: Self = Self {
        is_background: false,
        priority: Priority::Urgent,
        age: 0,
        bytes: Reverse(u64::MAX),
        created: WallTime::from_unix_millis(0),
        id: JobId { origin: PeerId::from_public_key([0; 32]), number: 0 },
    };

    const fn of(job: &Job) -> Self {
        Self {
            is_background: job.spec.kind.is_background(),
            priority: job.spec.priority,
            age: job.created.as_unix_millis() / AGE_BUCKET_MILLIS,
            bytes: Reverse(job.weight()),
            created: job.created,
            id: job.id,
        }
    }
}

/// A fraction of the ready work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fraction {
    pub numerator: u64,
    pub denominator: u64,
}

impl Fraction {
    pub(super) const HALF: Self = Self { numerator: 1, denominator: 2 };

    pub(super) fn of(self, bytes: u64) -> u64 {
        let wide = u128::from(bytes) * u128::from(self.numerator.min(self.denominator));
        u64::try_from(wide / u128::from(self.denominator.max(1))).unwrap_or(u64::MAX)
    }
}

/// A job that this peer may start.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    weight: u64,
    /// The peer that receives the job's block.
    target: Option<PeerId>,
    /// The size of the job's block, if the job may run in a batch.
    batch_bytes: Option<u64>,
}

/// The jobs that are ready to start.
#[derive(Debug, Default)]
pub(super) struct Ready {
    /// Jobs that this peer may start or grant to a suitable peer.
    jobs: BTreeMap<OrderKey, Waiting>,
    /// Weights of the jobs reserved for other peers, by peer.
    reserved: BTreeMap<(PeerId, OrderKey), u64>,
    /// Total weight of `jobs`. It saturates, because a full queue of the largest jobs overflows it.
    bytes: u64,
}

impl Ready {
    pub(super) fn insert(&mut self, job: &Job) {
        let target = job.spec.target();
        let batch_bytes = (target.is_some() && job.spec.is_batchable()).then_some(job.spec.bytes);
        let waiting = Waiting { weight: job.weight(), target, batch_bytes };
        let before = self.jobs.insert(OrderKey::of(job), waiting);
        assert!(before.is_none(), "a job must be queued only once");
        self.bytes = self.bytes.saturating_add(job.weight());
    }

    /// Adds a job that only `holder` may run.
    pub(super) fn insert_reserved(&mut self, holder: PeerId, job: &Job) {
        let before = self.reserved.insert((holder, OrderKey::of(job)), job.weight());
        assert!(before.is_none(), "a job must be queued only once");
    }

    /// Removes a job. Returns whether it was present.
    pub(super) fn remove(&mut self, job: &Job) -> bool {
        let key = OrderKey::of(job);
        if let Some(Waiting { weight, .. }) = self.jobs.remove(&key) {
            self.bytes = self.bytes.saturating_sub(weight);
            return true;
        }
        job.spec.holder.is_some_and(|holder| self.reserved.remove(&(holder, key)).is_some())
    }

    /// Removes a job that must be present.
    pub(super) fn remove_queued(&mut self, job: &Job) {
        let was_queued = self.remove(job);
        invariant!(was_queued, "a ready job is queued");
    }

    /// Returns the id and weight of each job reserved for `peer`, in execution order.
    pub(super) fn reserved_for(&self, peer: PeerId) -> impl Iterator<Item = (JobId, u64)> {
        let of_peer = self
            .reserved
            .range((peer, OrderKey::FIRST)..)
            .take_while(move |((of, _), _)| *of == peer);
        of_peer.map(|((_, key), weight)| (key.id, *weight))
    }

    /// Returns the peers that have reserved jobs.
    pub(super) fn holders(&self) -> Vec<PeerId> {
        let mut holders: Vec<PeerId> = self.reserved.keys().map(|(holder, _)| *holder).collect();
        holders.dedup();
        holders
    }

    /// Removes and returns the next background or foreground job. With `batches`, a small copy job
    /// is followed by the rest of its batch.
    ///
    /// `slots_by_target` counts the occupied slots per target. Once a target has half of the `slots`,
    /// other targets' jobs of the same priority go first. Once it has all but one, other targets'
    /// jobs of any priority do.
    pub(super) fn pop(
        &mut self,
        is_background: bool,
        slots: usize,
        slots_by_target: &BTreeMap<PeerId, usize>,
        batches: bool,
    ) -> Option<Vec<JobId>> {
        let first = self.next(is_background, slots, slots_by_target)?;
        let keys = if batches { self.batch(first) } else { vec![first] };
        for key in &keys {
            let waiting = self.jobs.remove(key).invariant("a batch holds distinct ready jobs");
            if let Some(Waiting { weight, .. }) = waiting {
                self.bytes = self.bytes.saturating_sub(weight);
            }
        }
        Some(keys.into_iter().map(|key| key.id).collect())
    }

    /// Returns `first` and, if it copies a small block, the next such jobs with the same priority
    /// and target that fit in a batch.
    fn batch(&self, first: OrderKey) -> Vec<OrderKey> {
        let mut keys = vec![first];
        let Some(&Waiting { target, batch_bytes: Some(mut total), .. }) = self.jobs.get(&first)
        else {
            return keys;
        };
        for (key, job) in self.jobs.range(first..).skip(1).take(LOOKAHEAD_JOBS_MAX) {
            if key.priority != first.priority || keys.len() == REPAIR_BATCH_BLOCKS_MAX {
                break;
            }
            if let Some(bytes) = job.batch_bytes.filter(|_| job.target == target) {
                total += bytes;
                if total > REPAIR_BATCH_BYTES_MAX {
                    break;
                }
                keys.push(*key);
            }
        }
        keys
    }

    fn next(
        &self,
        is_background: bool,
        slots: usize,
        slots_by_target: &BTreeMap<PeerId, usize>,
    ) -> Option<OrderKey> {
        let (first, _) = self.of_kind(is_background).next()?;
        let has_less_than = |job: &Waiting, limit: usize| {
            job.target
                .and_then(|target| slots_by_target.get(&target))
                .is_none_or(|slots| *slots < limit)
        };
        let jobs = || self.of_kind(is_background).take(LOOKAHEAD_JOBS_MAX);
        let is_equal = |(key, _): &(&OrderKey, &Waiting)| key.priority == first.priority;
        let half = slots.div_ceil(2);
        let equal = jobs().take_while(is_equal).find(|(_, job)| has_less_than(job, half));
        let any = || jobs().find(|(_, job)| has_less_than(job, slots - 1));
        Some(equal.or_else(any).map_or(*first, |(key, _)| *key))
    }

    /// Returns the background or foreground jobs, in execution order.
    fn of_kind(&self, is_background: bool) -> impl Iterator<Item = (&OrderKey, &Waiting)> {
        let from = OrderKey { is_background, ..OrderKey::FIRST };
        self.jobs.range(from..).take_while(move |(key, _)| key.is_background == is_background)
    }

    /// Returns whether a foreground job is ready.
    pub(super) fn has_foreground(&self) -> bool {
        self.of_kind(false).next().is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.jobs.len()
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Selects about `part` of the ready bytes for a thief, and at least one job if any suits it.
    ///
    /// Jobs that suit the thief well are preferred. The selection is spread evenly over priorities,
    /// so that both peers start with urgent work. It covers few origins, because each needs its own
    /// reports.
    ///
    /// Cost: O(jobs examined · log origins).
    pub(super) fn choose(
        &self,
        share: StealAmount,
        part: Fraction,
        suits: impl Fn(JobId) -> Affinity,
    ) -> Vec<JobId> {
        let mut classes: [Vec<GrantCandidate>; 2] = [Vec::new(), Vec::new()];
        let mut seen_bytes = 0u64;
        for (key, &Waiting { weight: bytes, .. }) in self.jobs.iter().take(SCAN_JOBS_MAX) {
            seen_bytes = seen_bytes.saturating_add(bytes);
            let rank = (key.is_background, key.priority);
            let candidate = GrantCandidate { id: key.id, rank, bytes };
            match suits(key.id) {
                Affinity::Well => classes[0].push(candidate),
                Affinity::Enough => classes[1].push(candidate),
                Affinity::Not => {}
            }
        }
        let first = classes.iter().flatten().map(|candidate| candidate.id).next();
        let mut chosen = Vec::new();
        if share == StealAmount::Half {
            let mut quota = part.of(seen_bytes);
            for class in &classes {
                quota = divide(class, quota, &mut chosen);
            }
            chosen.truncate(WORK_GRANT_JOBS_MAX);
        }
        if chosen.is_empty() {
            chosen.extend(first);
        }
        chosen
    }
}

/// A job that may be granted.
#[derive(Clone, Copy, Debug)]
struct GrantCandidate {
    id: JobId,
    /// The part of the execution order that takes precedence over age.
    rank: (bool, Priority),
    bytes: u64,
}

fn total_of(candidates: &[GrantCandidate]) -> i128 {
    candidates.iter().map(|candidate| i128::from(candidate.bytes)).sum()
}

/// Selects about `quota` bytes from `class` and returns the unused quota. It takes the same
/// fraction of each priority, exhausting one origin before moving to the next.
fn divide(class: &[GrantCandidate], quota: u64, chosen: &mut Vec<JobId>) -> u64 {
    let total = total_of(class);
    if total == 0 {
        return quota;
    }
    let wanted = i128::from(quota).min(total);
    // Bytes still owed to the thief, and bytes selected so far.
    let mut owed = 0i128;
    let mut given = 0i128;
    for equals in class.chunk_by(|one, next| one.rank == next.rank) {
        owed += total_of(equals) * wanted / total;
        let mut queues: BTreeMap<PeerId, Vec<GrantCandidate>> = BTreeMap::new();
        for candidate in equals {
            queues.entry(candidate.id.origin).or_default().push(*candidate);
        }
        for of_queue in queues.into_values() {
            let bytes = spread(&of_queue, owed, chosen);
            owed -= bytes;
            given += bytes;
        }
    }
    quota.saturating_sub(u64::try_from(given).unwrap_or(u64::MAX))
}

/// Selects about `wanted` bytes, evenly spaced over `candidates`. Returns the bytes selected.
fn spread(candidates: &[GrantCandidate], wanted: i128, chosen: &mut Vec<JobId>) -> i128 {
    let total = total_of(candidates);
    let wanted = wanted.clamp(0, total);
    // `owed` is scaled by `total`. A job is selected if that brings `owed` closer to zero.
    let mut owed = 0i128;
    let mut given = 0i128;
    for candidate in candidates {
        let bytes = i128::from(candidate.bytes);
        owed += bytes * wanted;
        if 2 * owed >= bytes * total {
            owed -= bytes * total;
            given += bytes;
            chosen.push(candidate.id);
        }
    }
    given
}

#[cfg(test)]
impl Ready {
    /// Checks the invariants, and returns the ids of all jobs, including the reserved ones.
    pub(super) fn checked_ids(&self) -> std::collections::BTreeSet<JobId> {
        let bytes: u64 = self.jobs.values().map(|job| job.weight).sum();
        invariant!(self.bytes == bytes, "the load is the total weight of the ready jobs");
        let mut ids = std::collections::BTreeSet::new();
        for key in self.jobs.keys().chain(self.reserved.keys().map(|(_, key)| key)) {
            let is_new = ids.insert(key.id);
            invariant!(is_new, "a job is queued only once");
        }
        ids
    }
}
