//! Tests for starting small copy jobs in batches.

use protocol_base::OwnerId;
use protocol_base::limits::{
    REPAIR_BATCH_BLOCKS_MAX, REPAIR_BATCH_BYTES_MAX, REPAIR_SMALL_BLOCK_BYTES,
};

use super::testing::{Harness, enqueue, id, spec};
use super::{Job, JobKind, JobSpec, LeaseId, Outcome, Output, Priority};

fn copy(target: u8, priority: Priority, bytes: u64) -> JobSpec {
    let payload = JobSpec::payload(OwnerId::from_bytes([7; 16]), id(target), &[id(1)]);
    JobSpec { payload, ..spec(JobKind::Repair, priority, bytes) }
}

fn started(out: Vec<Output>) -> Vec<(Job, LeaseId)> {
    let runs = out.into_iter().filter_map(|output| {
        let Output::Run { job, token } = output else { return None };
        let lease = LeaseId { job: job.id, token };
        Some((job, lease))
    });
    runs.collect()
}

/// Queues `specs` behind a job that occupies the only slot, then returns what starts after it.
fn first_batch(harness: &mut Harness, specs: Vec<JobSpec>) -> Vec<(Job, LeaseId)> {
    let blocker = started(harness.step(enqueue(0, copy(2, Priority::Normal, 1))));
    for spec in specs {
        harness.step(enqueue(0, spec));
    }
    started(harness.finish(blocker[0].1, Outcome::Done))
}

fn batching() -> Harness {
    let mut harness = Harness::new();
    harness.queue.enable_batches();
    harness
}

#[test]
fn a_batch_is_bounded_by_blocks_and_bytes() {
    let by_bytes = usize::try_from(REPAIR_BATCH_BYTES_MAX / 50_000).unwrap();
    for (bytes, expected) in
        [(100, REPAIR_BATCH_BLOCKS_MAX), (50_000, by_bytes), (REPAIR_SMALL_BLOCK_BYTES, 1), (0, 1)]
    {
        let batch = first_batch(&mut batching(), vec![copy(2, Priority::Normal, bytes); 200]);
        assert_eq!(batch.len(), expected, "blocks of {bytes} bytes");
    }
}

#[test]
fn jobs_start_alone_until_batches_are_enabled() {
    assert_eq!(first_batch(&mut Harness::new(), vec![copy(2, Priority::Normal, 100); 9]).len(), 1);
}

#[test]
fn a_batch_has_one_target_and_the_highest_priority() {
    let kinds = [(2, Priority::Normal), (2, Priority::Urgent), (3, Priority::Urgent)];
    let specs = (0..5).flat_map(|_| kinds).map(|(target, priority)| copy(target, priority, 100));
    let batch = first_batch(&mut batching(), specs.collect());
    assert_eq!(batch.len(), 5);
    for (job, _) in batch {
        assert_eq!((job.spec.target(), job.spec.priority), (Some(id(2)), Priority::Urgent));
    }
}

#[test]
fn jobs_of_a_batch_end_separately_and_the_last_frees_the_slot() {
    let mut harness = batching();
    let specs = vec![copy(2, Priority::Normal, 100); REPAIR_BATCH_BLOCKS_MAX + 3];
    let mut batch = first_batch(&mut harness, specs);
    let (_, failing) = batch.pop().unwrap();
    for (job, lease) in batch {
        assert_eq!(harness.queue.slot_of(job.id), harness.queue.slot_of(failing.job));
        assert!(started(harness.finish(lease, Outcome::Done)).is_empty());
    }
    assert_eq!(started(harness.fail(failing)).len(), 3);
    let summary = harness.queue.summary();
    assert_eq!((summary.pausing, summary.running, summary.ready), (1, 3, 0));
}
