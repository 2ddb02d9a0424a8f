//! Tests of a single queue: ordering, limits, retries and cancellation.

use protocol_base::limits::{
    JOB_MOVES_BYTES_MAX, JOB_PAYLOAD_BYTES_MAX, PARTITIONS, WORK_ATTEMPTS_MAX, WORK_BUSY_PAUSE,
    WORK_JOBS_MAX, WORK_REASON_BYTES_MAX, WORK_RETRY_PAUSE, WORK_RETRY_PAUSE_MAX,
};
use protocol_base::{Kind, PeerId, Prng};

use super::testing::{Harness, enqueue, id, replicate, spec, started_lease, with_one_lent};
use super::{
    Change, Input, JobKind, JobSpec, LeaseId, Message, Outcome, Output, Policy, Priority, Queue,
    RowState, Subject,
};

// ---- Order and bounds ----------------------------------------------------------------------

#[test]
fn jobs_start_by_priority_then_age() {
    for seed in 1..=100 {
        // Given jobs queued in random order behind a running job.
        let mut prng = Prng::new(seed);
        let mut harness = Harness::new();
        let mut lease = harness.begin();
        for _ in 0..50 {
            let all = [Priority::Urgent, Priority::Normal, Priority::Idle];
            let priority = all[prng.index(3).unwrap()];
            harness.step(enqueue(prng.below(20), spec(JobKind::Replicate, priority, 1)));
        }
        // When each one finishes, the next starts in order.
        let mut places = Vec::new();
        loop {
            let out = harness.finish(lease, Outcome::Done);
            let Some(next) = started_lease(&out) else { break };
            let Some(Output::Run { job, .. }) =
                out.iter().find(|output| matches!(output, Output::Run { .. }))
            else {
                break;
            };
            places.push((job.spec.priority, job.created, job.id));
            lease = next;
        }
        assert_eq!(places.len(), 50, "seed {seed}");
        assert!(places.is_sorted(), "seed {seed}: {places:?}");
    }
}

#[test]
fn full_queue_rejects_new_jobs_and_drops_none() {
    let mut harness = Harness::new();
    let lease = harness.begin();
    for tag in 1..WORK_JOBS_MAX as u64 {
        harness.step(enqueue(tag, replicate(1)));
    }
    let rows = harness.stored.rows.clone();
    assert_eq!(rows.len(), WORK_JOBS_MAX);

    let out = harness.step(enqueue(7, replicate(1)));

    let [Output::Refused { tag: 7, fault }] = &out[..] else { panic!("{out:?}") };
    assert_eq!((fault.kind, fault.retry_after), (Kind::Busy, Some(WORK_BUSY_PAUSE)));
    assert!(harness.stored.rows == rows);
    assert_eq!(harness.queue.summary().ready + 1, WORK_JOBS_MAX);
    // A completed job makes room for exactly one more.
    harness.finish(lease, Outcome::Done);
    let is_accepted = |out: &[Output]| out.iter().any(|o| matches!(o, Output::Accepted { .. }));
    assert!(is_accepted(&harness.step(enqueue(8, replicate(1)))));
    assert!(!is_accepted(&harness.step(enqueue(9, replicate(1)))));
}

#[test]
fn rediscoverable_jobs_leave_room_for_urgent_ones() {
    let mut harness = Harness::new();
    let mut accepts = |tag, priority| {
        let out = harness.step(enqueue(tag, spec(JobKind::Repair, priority, 1)));
        out.iter().any(|output| matches!(output, Output::Accepted { .. }))
    };
    let taken = (0..WORK_JOBS_MAX as u64).filter(|tag| accepts(*tag, Priority::Normal)).count();
    assert_eq!(taken, WORK_JOBS_MAX / 2);
    assert!(accepts(0, Priority::Urgent) && !accepts(0, Priority::Idle));
}

#[test]
fn rejects_a_job_that_exceeds_its_limits() {
    let mut harness = Harness::new();
    let long = JobSpec { payload: vec![0; JOB_PAYLOAD_BYTES_MAX + 1], ..replicate(1) };
    let nowhere = JobSpec { subject: Subject::Partition(PARTITIONS), ..replicate(1) };
    for spec in [long, nowhere, replicate(JOB_MOVES_BYTES_MAX + 1)] {
        let out = harness.step(enqueue(7, spec));
        let [Output::Refused { tag: 7, fault }] = &out[..] else { panic!("{out:?}") };
        assert_eq!(fault.kind, Kind::Invalid);
    }
    assert!(harness.stored.rows.is_empty());
}

#[test]
fn largest_job_of_similar_age_starts_first() {
    let mut harness = Harness::new();
    let mut lease = harness.begin();
    // The last job is in an earlier age bucket, so it starts first.
    for (created, bytes) in [(1_000, 2), (1_300, 9), (1_999, 5), (2_000, 99), (999, 1)] {
        harness.step(enqueue(created, replicate(bytes << 20)));
    }
    let mut order = Vec::new();
    loop {
        let out = harness.finish(lease, Outcome::Done);
        let Some(next) = started_lease(&out) else { break };
        order.extend(out.iter().find_map(|output| {
            let Output::Run { job, .. } = output else { return None };
            Some(job.spec.bytes >> 20)
        }));
        lease = next;
    }
    assert_eq!(order, [1, 9, 5, 2, 99]);
}

#[test]
fn slow_target_does_not_block_other_targets() {
    let policy = Policy { slots: 4, background_slots: 4, ..Policy::default() };
    for kind in [JobKind::Replicate, JobKind::Repair] {
        let mut harness = Harness::new();
        harness.queue = Queue::new(id(1), policy.clone(), Prng::new(1), 0, []);
        let to = |target: u8, priority| {
            let payload = [&[7; 16][..], id(target).public_key()].concat();
            enqueue(0, JobSpec { payload, ..spec(kind, priority, 1) })
        };
        let targets = |out: &[Output]| -> Vec<(PeerId, LeaseId)> {
            let started_lease = out.iter().filter_map(|output| {
                let Output::Run { job, token } = output else { return None };
                Some((job.spec.target()?, LeaseId { job: job.id, token: *token }))
            });
            started_lease.collect()
        };
        // Jobs for peer 2 stall. They take every slot only while no other target has jobs waiting.
        let mut running = Vec::new();
        for _ in 0..20 {
            running.extend(targets(&harness.step(to(2, Priority::Normal))));
        }
        assert_eq!(running.len(), 4, "no other target is waiting");
        for _ in 0..20 {
            assert_eq!(targets(&harness.step(to(3, Priority::Normal))), []);
        }
        let mut ended = running.pop().expect("four jobs are running").1;
        for _ in 0..20 {
            let [(target, lease)] = targets(&harness.finish(ended, Outcome::Done))[..] else {
                panic!("expected exactly one job to start")
            };
            assert_eq!(target, id(3));
            ended = lease;
        }
        // Urgent jobs go first, except into the last free slot.
        harness.step(to(3, Priority::Idle));
        (0..2).for_each(|_| drop(harness.step(to(2, Priority::Urgent))));
        for (ends, begins) in [(running.pop().expect("three jobs are running").1, 2), (ended, 3)] {
            let [(target, _)] = targets(&harness.finish(ends, Outcome::Done))[..] else {
                panic!("expected exactly one job to start")
            };
            assert_eq!(target, id(begins));
        }
    }
}

// ---- Attempts ------------------------------------------------------------------------------

#[test]
fn backoff_grows_until_the_job_becomes_a_dead_letter() {
    let mut harness = Harness::new();
    let mut lease = harness.begin();
    for attempt in 1..WORK_ATTEMPTS_MAX {
        harness.fail(lease);
        let failed_at = harness.now;
        let next = loop {
            let until = harness.queue.next_deadline().unwrap().since(harness.now);
            if let Some(next) = started_lease(&harness.wait(until)) {
                break next;
            }
        };
        let pause = harness.now.since(failed_at);
        let least = (WORK_RETRY_PAUSE * 2u32.pow(attempt - 1)).min(WORK_RETRY_PAUSE_MAX);
        assert!((least..=least * 3 / 2).contains(&pause), "{attempt}: {pause:?}");
        assert!(next.job == lease.job && next.token > lease.token);
        lease = next;
    }

    let out = harness.fail(lease);

    let reason = "no such luck".to_owned();
    assert!(out.contains(&Output::Died { job: lease.job, reason }));
    let reason = || "no such luck".to_owned();
    let dead: Vec<_> =
        harness.queue.dead_letters().map(|dead| (dead.job.id, dead.reason)).collect();
    assert_eq!(dead, [(lease.job, reason())]);
    assert_eq!(harness.stored.rows()[0].state, RowState::Dead { reason: reason() });
    // The dead letter survives a restart.
    harness.restart();
    assert_eq!(started_lease(&harness.wait(WORK_RETRY_PAUSE_MAX * 2)), None);
    assert_eq!(harness.queue.summary().dead, 1);
}

#[test]
fn reviving_a_dead_letter_resets_its_attempts() {
    let mut harness = Harness::new();
    let mut lease = harness.begin();
    // Nothing to revive yet.
    assert_eq!(harness.step(Input::Revive { job: lease.job }), []);
    for round in 0..2 {
        for attempt in 1..=WORK_ATTEMPTS_MAX {
            let reason = "no such luck".to_owned();
            let died = harness.fail(lease).contains(&Output::Died { job: lease.job, reason });
            assert_eq!(died, attempt == WORK_ATTEMPTS_MAX, "{round}: {attempt}");
            lease = started_lease(&harness.wait(WORK_RETRY_PAUSE_MAX * 2)).unwrap_or(lease);
        }
        let out = harness.step(Input::Revive { job: lease.job });
        lease = started_lease(&out).expect("the job starts at once");
        let [row] = &harness.stored.rows()[..] else { panic!("one row") };
        assert_eq!((row.job.attempts, &row.state), (0, &RowState::Waiting));
    }
}

#[test]
fn refusal_is_final_only_for_rediscoverable_jobs() {
    let refused = || Outcome::Refused { reason: "no room".to_owned() };
    let died = |out: &[Output]| out.iter().any(|out| matches!(out, Output::Died { .. }));
    let mut harness = Harness::new();
    let lease =
        started_lease(&harness.step(enqueue(0, spec(JobKind::Repair, Priority::Normal, 1))))
            .expect("nothing else is running");
    assert!(died(&harness.finish(lease, refused())));
    // No scan would resubmit a replication job, so it is retried.
    let mut harness = Harness::new();
    let lease = harness.begin();
    assert!(!died(&harness.finish(lease, refused())));
    assert!(started_lease(&harness.wait(WORK_RETRY_PAUSE_MAX * 2)).is_some());
}

#[test]
fn truncates_a_long_reason_at_a_character_boundary() {
    let mut harness = Harness::new();
    let mut lease = harness.begin();
    for _ in 0..WORK_ATTEMPTS_MAX {
        let reason = format!("x{}", "ä".repeat(WORK_REASON_BYTES_MAX));
        harness.finish(lease, Outcome::Failed { reason });
        lease = started_lease(&harness.wait(WORK_RETRY_PAUSE_MAX * 2)).unwrap_or(lease);
    }
    let dead = harness.queue.dead_letters().next().expect("the job is a dead letter");
    assert_eq!(dead.reason.len(), WORK_REASON_BYTES_MAX - 1);
}

// ---- Cancelled -----------------------------------------------------------------------------

#[test]
fn cancels_ready_and_running_jobs() {
    let mut harness = Harness::new();
    let running = harness.begin();
    harness.step(enqueue(1, replicate(1)));
    let waiting = *harness.stored.rows.keys().next_back().unwrap();

    assert_eq!(
        harness.step(Input::Cancel { job: waiting }),
        [Output::Store(Change::Remove(waiting))]
    );
    let out = harness.step(Input::Cancel { job: running.job });
    let removed = Output::Store(Change::Remove(running.job));
    assert_eq!(out, [removed, Output::Abandon { lease: running }]);

    assert!(harness.stored.rows.is_empty());
    // A late outcome and a second cancellation change nothing.
    assert_eq!(harness.finish(running, Outcome::Done), []);
    assert_eq!(harness.step(Input::Cancel { job: running.job }), []);
    assert_eq!(harness.stored.rows.len(), 0);
}

#[test]
fn thief_is_told_that_its_job_was_cancelled() {
    let (mut harness, lease) = with_one_lent();
    harness.step(Input::Cancel { job: lease.job });
    let held = Message::Report { done: Vec::new(), held: vec![lease] };
    let lost = Message::Lost { leases: vec![lease] };
    assert_eq!(harness.deliver(2, held), [Output::Send { to: id(2), message: lost }]);
}
