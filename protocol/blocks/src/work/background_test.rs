//! Tests for background jobs: deduplication, dead letters and separate execution slots.

use core::time::Duration;
use std::collections::BTreeSet;

use protocol_base::limits::{WORK_DEAD_MAX, WORK_RETRY_PAUSE_MAX};
use protocol_base::{Cid, Codec};

use super::testing::{Harness, enqueue, id, lent, spec, started_lease};
use super::{
    Change, Input, JobId, JobKind, JobSpec, LeaseId, LeasedJob, Load, Message, Outcome, Output,
    Priority, Subject,
};

/// Returns a job whose subject is `block`.
fn block_job(block: &[u8], kind: JobKind, payload: u8) -> JobSpec {
    let subject = Subject::Block(Cid::of(Codec::Raw, block));
    JobSpec { subject, payload: vec![payload], ..spec(kind, Priority::Normal, 1) }
}

fn accepted(out: &[Output]) -> JobId {
    let found = out.iter().find_map(|output| {
        if let Output::Accepted { job, .. } = output { Some(*job) } else { None }
    });
    found.expect("the job is accepted")
}

#[test]
fn deduplicates_identical_jobs() {
    let mut harness = Harness::new();
    let first = accepted(&harness.step(enqueue(1, block_job(b"x", JobKind::Repair, 1))));
    for (block, kind, payload, is_same) in [
        (b"x", JobKind::Repair, 1, true),
        (b"x", JobKind::Repair, 2, false),
        (b"x", JobKind::Rebalance, 1, false),
        (b"y", JobKind::Repair, 1, false),
    ] {
        let rows = harness.stored.rows.len();
        let job = accepted(&harness.step(enqueue(2, block_job(block, kind, payload))));
        assert_eq!((job == first, harness.stored.rows.len() == rows), (is_same, is_same));
    }
    // Deduplication survives a restart and ends when the job completes.
    harness.restart();
    assert_eq!(accepted(&harness.step(enqueue(3, block_job(b"x", JobKind::Repair, 1)))), first);
    while harness.stored.rows.contains_key(&first) {
        let (job, run) = harness.queue.running.first_key_value().expect("a job is running");
        let lease = LeaseId { job: *job, token: run.token };
        harness.finish(lease, Outcome::Done);
    }
    assert_ne!(accepted(&harness.step(enqueue(4, block_job(b"x", JobKind::Repair, 1)))), first);
}

#[test]
fn resubmitting_raises_priority() {
    let mut harness = Harness::new();
    let mut lease =
        started_lease(&harness.step(enqueue(1, block_job(b"r", JobKind::Repair, 1)))).unwrap();
    harness.step(enqueue(2, block_job(b"x", JobKind::Repair, 1)));
    let second = accepted(&harness.step(enqueue(3, block_job(b"y", JobKind::Repair, 1))));
    let urgent = JobSpec { priority: Priority::Urgent, ..block_job(b"y", JobKind::Repair, 1) };
    assert_eq!(accepted(&harness.step(enqueue(4, urgent))), second);
    // Resubmitting never lowers the priority.
    assert_eq!(accepted(&harness.step(enqueue(5, block_job(b"y", JobKind::Repair, 1)))), second);
    lease = started_lease(&harness.finish(lease, Outcome::Done)).unwrap();
    assert_eq!(lease.job, second);
}

/// Fails the running job until it fails permanently, and returns the last outputs.
fn fail_permanently(harness: &mut Harness) -> Vec<Output> {
    loop {
        let (job, run) = harness.queue.running.first_key_value().expect("a job is running");
        let lease = LeaseId { job: *job, token: run.token };
        let out = harness.fail(lease);
        if out.iter().any(|output| matches!(output, Output::Died { .. })) {
            return out;
        }
        harness.wait(WORK_RETRY_PAUSE_MAX * 2);
    }
}

#[test]
fn rediscovered_job_keeps_one_dead_letter_until_it_succeeds() {
    let mut harness = Harness::new();
    let dead_letters = |harness: &Harness| {
        harness.queue.dead_letters().map(|dead| dead.job.id).collect::<Vec<_>>()
    };
    let first = accepted(&harness.step(enqueue(1, block_job(b"x", JobKind::Repair, 1))));
    let died = Output::Died { job: first, reason: "no such luck".to_owned() };
    assert!(fail_permanently(&mut harness).contains(&died));
    assert_eq!(dead_letters(&harness), [first]);
    // Another job for the same block replaces the dead letter.
    let second = accepted(&harness.step(enqueue(2, block_job(b"x", JobKind::Repair, 2))));
    fail_permanently(&mut harness);
    assert_eq!(dead_letters(&harness), [second]);
    assert_eq!(harness.stored.rows.len(), 1);
    // An identical job revives the dead letter.
    assert_eq!(accepted(&harness.step(enqueue(3, block_job(b"x", JobKind::Repair, 2)))), second);
    assert_eq!(dead_letters(&harness), []);
    fail_permanently(&mut harness);
    let third = harness.step(enqueue(4, block_job(b"x", JobKind::Repair, 3)));
    harness.finish(started_lease(&third).expect("nothing else is running"), Outcome::Done);
    assert_eq!((dead_letters(&harness), harness.stored.rows.len()), (Vec::new(), 0));
}

#[test]
fn replication_dead_letter_outlives_a_resubmitted_job() {
    let mut harness = Harness::new();
    let first = accepted(&harness.step(enqueue(1, block_job(b"x", JobKind::Replicate, 1))));
    fail_permanently(&mut harness);
    let again = harness.step(enqueue(2, block_job(b"x", JobKind::Replicate, 1)));
    assert_ne!(accepted(&again), first);
    harness.finish(started_lease(&again).expect("nothing else is running"), Outcome::Done);
    assert_eq!(harness.queue.dead_letters().map(|dead| dead.job.id).collect::<Vec<_>>(), [first]);
}

#[test]
fn rediscovered_job_is_dropped_when_dead_letters_are_full() {
    let mut harness = Harness::new();
    for number in 0..WORK_DEAD_MAX as u64 {
        harness.step(enqueue(1, block_job(&number.to_be_bytes(), JobKind::Replicate, 1)));
        fail_permanently(&mut harness);
    }
    let job = accepted(&harness.step(enqueue(2, block_job(b"x", JobKind::Repair, 1))));
    assert!(fail_permanently(&mut harness).contains(&Output::Store(Change::Remove(job))));
    assert_eq!(harness.stored.rows.len(), WORK_DEAD_MAX);
}

#[test]
fn background_and_foreground_jobs_do_not_block_each_other() {
    let mut harness = Harness::new();
    for number in 0..3 {
        harness.step(enqueue(number.into(), block_job(b"b", JobKind::Repair, number)));
        harness.step(enqueue(number.into(), block_job(b"f", JobKind::Replicate, number)));
    }
    let kinds = |harness: &Harness| {
        let running =
            harness.queue.running.keys().map(|id| harness.queue.job(*id).unwrap().spec.kind);
        running.collect::<BTreeSet<JobKind>>()
    };
    let both = BTreeSet::from([JobKind::Repair, JobKind::Replicate]);
    for _ in 0..3 {
        assert_eq!((harness.queue.running.len(), kinds(&harness)), (2, both.clone()));
        for lease in leases(&harness) {
            harness.finish(lease, Outcome::Done);
        }
    }
    assert!(harness.queue.running.is_empty());
}

fn leases(harness: &Harness) -> Vec<LeaseId> {
    let running = harness.queue.running.iter();
    running.map(|(job, run)| LeaseId { job: *job, token: run.token }).collect()
}

#[test]
fn peer_with_background_work_follows_hints_but_does_not_search() {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2)] });
    let out = harness.step(enqueue(1, block_job(b"x", JobKind::Repair, 1)));
    started_lease(&out).expect("nothing else is running");
    let requests = |out: &[Output]| {
        let is_ask = |output: &&Output| {
            let Output::Send { message, .. } = output else { return false };
            matches!(message, Message::Seek { .. } | Message::Steal { .. } | Message::Wait { .. })
        };
        out.iter().filter(is_ask).count()
    };
    assert_eq!(requests(&harness.wait(Duration::from_secs(60))), 0);
    let load = Load { jobs: 1, bytes: 1, bytes_per_s: 0 };
    assert_eq!(requests(&harness.deliver(2, Message::Load { ask: 0, load })), 1);
    // With both kinds of slot busy, it ignores the hint.
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2)] });
    harness.step(enqueue(1, block_job(b"x", JobKind::Repair, 1)));
    harness.step(enqueue(2, block_job(b"y", JobKind::Replicate, 1)));
    assert_eq!(requests(&harness.deliver(2, Message::Load { ask: 0, load })), 0);
}

#[test]
fn idle_origin_reclaims_jobs_from_a_slow_thief() {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2)] });
    harness.wait(Duration::from_secs(1));
    // Given a thief that holds five jobs and runs one at a time.
    let ask = harness.wait(Duration::from_secs(60)).iter().find_map(|output| {
        let Output::Send { message: Message::Wait { ask } | Message::Seek { ask, .. }, .. } =
            output
        else {
            return None;
        };
        Some(*ask)
    });
    let jobs: Vec<LeasedJob> = (1..=5).map(lent).collect();
    harness.deliver(
        2,
        Message::Grant {
            ask: ask.expect("the idle peer requests work"),
            number: 0,
            jobs,
            reach: 1,
        },
    );
    assert_eq!(harness.queue.taken.len(), 5);
    // Each steal request from the origin makes the thief return more jobs at once.
    let mut left = 5;
    for ask in [7, 8, 9] {
        let out = harness.deliver(2, Message::Steal { ask });
        let returned = out.iter().find_map(|output| {
            let Output::Send { message: Message::Report { done, .. }, .. } = output else {
                return None;
            };
            done.iter().all(|done| done.outcome == Outcome::Returned).then_some(done.len())
        });
        left -= returned.unwrap_or(0);
        assert_eq!(harness.queue.taken.len(), left);
    }
    assert_eq!(left, 1, "only the running job remains");
}
