//! Tests of work stealing on one queue: leases, tokens across restarts, searches, grants and
//! reports.

use core::time::Duration;
use std::collections::BTreeSet;

use protocol_base::limits::{
    JOB_MOVES_BYTES_MAX, WORK_GRANT_JOBS_MAX, WORK_LEASE, WORK_REQUESTS_MAX,
    WORK_WAITER_GRANTS_MAX, WORK_WAITER_LINGER,
};
use protocol_base::{Cid, Codec, Instant, PeerId, Prng};

use super::testing::{
    Harness, enqueue, granted, id, lent, replicate, started_lease, with_one_lent,
};
use super::waiters::Waiters;
use super::{
    Done, Input, JobSpec, LeaseId, Load, Message, Outcome, Output, Policy, Priority, Queue, Subject,
};

// ---- Leases --------------------------------------------------------------------------------

/// Returns a report that `lease` completed.
fn done(lease: LeaseId) -> Message {
    Message::Report { done: vec![Done { lease, outcome: Outcome::Done }], held: Vec::new() }
}

#[test]
fn restart_reruns_leased_jobs_with_higher_tokens() {
    let (mut harness, lease) = with_one_lent();
    let rows = harness.stored.rows.clone();

    harness.restart();
    let first = started_lease(&harness.wait(Duration::ZERO)).expect("the interrupted job restarts");
    // A report from the lease holder before the crash is ignored.
    harness.deliver(2, done(lease));
    assert_eq!(harness.stored.rows, rows);
    let second =
        started_lease(&harness.finish(first, Outcome::Done)).expect("the leased job restarts");

    assert_eq!(second.job, lease.job);
    assert!(first.token > lease.token && second.token > lease.token);
    harness.deliver(2, done(lease));
    harness.finish(lease, Outcome::Done);
    assert_eq!(harness.stored.rows.len(), 1);
    harness.finish(second, Outcome::Done);
    assert!(harness.stored.rows.is_empty());
}

#[test]
fn ignores_outcome_with_stale_token() {
    let (mut harness, lease) = with_one_lent();
    let running = LeaseId { job: *harness.stored.rows.keys().next().unwrap(), token: 1 };
    // The lease expires and the job runs here.
    harness.wait(WORK_LEASE);
    let again =
        started_lease(&harness.finish(running, Outcome::Done)).expect("the next job starts");
    assert!(again.job == lease.job && again.token > lease.token);
    let rows = harness.stored.rows.clone();

    for outcome in [Outcome::Done, Outcome::Returned, Outcome::Failed { reason: String::new() }] {
        let done = vec![Done { lease, outcome: outcome.clone() }];
        assert_eq!(harness.deliver(2, Message::Report { done, held: Vec::new() }), []);
        assert_eq!(harness.finish(lease, outcome), []);
        assert_eq!(harness.stored.rows, rows);
    }
    harness.finish(again, Outcome::Done);
    assert!(harness.stored.rows.is_empty());
}

#[test]
fn renewal_extends_a_lease() {
    let (mut harness, lease) = with_one_lent();
    let half = WORK_LEASE / 2;
    harness.wait(half);
    assert_eq!(harness.deliver(2, Message::Report { done: Vec::new(), held: vec![lease] }), []);
    harness.wait(half);
    assert_eq!(harness.queue.summary().granted, 1);
    harness.wait(half);
    assert_eq!(harness.queue.summary().granted, 0);
}

// ---- Waiting for work ----------------------------------------------------------------------

#[test]
fn waiter_gets_a_share_of_each_closely_spaced_burst() {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2), id(3)] });
    harness.deliver(2, Message::Wait { ask: 9 });
    for (number, pause) in [
        (Some(0), WORK_WAITER_LINGER / 2),
        (Some(1), WORK_WAITER_LINGER),
        (None, WORK_WAITER_LINGER),
    ] {
        (0..40).for_each(|tag| drop(harness.step(enqueue(tag, replicate(1)))));
        let given = granted(&harness.wait(Duration::from_millis(5)));
        assert_eq!(given.as_ref().map(|(_, number, _)| *number), number);
        assert!(given.is_none_or(|(ask, _, jobs)| ask == 9 && jobs.len() > 8));
        harness.now = harness.now.after(pause);
    }
}

/// Returns a queue that has searched until it registered as a waiter at peer 2, and the id of that
/// request.
fn waiting() -> (Harness, u64) {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2)] });
    let ask = (0..20).find_map(|_| {
        let pause = harness.queue.next_deadline().unwrap().since(harness.now);
        harness.wait(pause).iter().find_map(|output| {
            let Output::Send { message: Message::Wait { ask }, .. } = output else { return None };
            Some(*ask)
        })
    });
    (harness, ask.expect("the peer waits after a few searches"))
}

#[test]
fn accepts_each_grant_number_once() {
    let (mut harness, ask) = waiting();
    let grant = |number, job| Message::Grant { ask, number, jobs: vec![lent(job)], reach: 1 };
    for (number, job, taken) in [(1, 1, 1), (0, 2, 2), (1, 3, 2), (0, 4, 2), (31, 5, 3)] {
        harness.deliver(2, grant(number, job));
        assert_eq!(harness.queue.summary().taken, taken, "{number}");
    }
    // A grant from a different peer is rejected too.
    harness.deliver(3, grant(2, 6));
    assert_eq!(harness.queue.summary().taken, 3);
}

#[test]
fn returns_jobs_granted_for_an_unknown_request() {
    let (mut harness, ask) = waiting();
    let grant = Message::Grant { ask, number: 0, jobs: vec![lent(1), lent(2)], reach: 1 };
    let held = started_lease(&harness.deliver(2, grant.clone())).expect("the job starts at once");
    // A duplicate grant changes nothing.
    harness.deliver(2, grant);
    assert_eq!(harness.queue.summary().taken, 2);
    let late = Message::Grant { ask: ask ^ 1, number: 0, jobs: vec![lent(3)], reach: 1 };
    harness.deliver(2, late);

    let reports = sent(harness.finish(held, Outcome::Done));
    let reports = reports.into_iter().chain(sent(harness.wait(Duration::from_secs(2))));
    let ends: Vec<Done> = reports
        .flat_map(|message| {
            let Message::Report { done, .. } = message else { panic!("{message:?}") };
            done
        })
        .collect();
    let returned = LeaseId { job: lent(3).job.id, token: lent(3).token };
    let expected = [(returned, Outcome::Returned), (held, Outcome::Done)];
    assert_eq!(ends, expected.map(|(lease, outcome)| Done { lease, outcome }));
}

#[test]
fn wait_request_survives_many_steal_requests() {
    let (mut harness, waits) = waiting();
    for number in 0..8 * WORK_REQUESTS_MAX as u64 {
        let load = Load { jobs: 1, bytes: 300, bytes_per_s: 1 };
        let outputs = harness.deliver(2, Message::Load { ask: 0, load });
        let [Message::Steal { ask }] = sent(outputs)[..] else {
            panic!("{number}: expected a steal request")
        };
        let jobs = vec![lent(number)];
        let lease =
            started_lease(&harness.deliver(2, Message::Grant { ask, number: 0, jobs, reach: 1 }));
        harness.finish(lease.expect("the job starts at once"), Outcome::Done);
    }
    let grant = Message::Grant { ask: waits, number: 0, jobs: vec![lent(10_000)], reach: 1 };
    assert!(started_lease(&harness.deliver(2, grant)).is_some(), "the wait request is still open");
}

fn sent(out: Vec<Output>) -> Vec<Message> {
    let message = |output| {
        let Output::Send { message, .. } = output else { return None };
        Some(message)
    };
    out.into_iter().filter_map(message).collect()
}

#[test]
fn waiter_stops_searching() {
    let mut harness = Harness::new();
    let mut rounds =
        vec![sent(harness.step(Input::Peers { peers: vec![id(2), id(3), id(4), id(5)] }))];
    for _ in 0..8 {
        let pause =
            harness.queue.next_deadline().expect("a deadline is pending").since(harness.now);
        rounds.push(sent(harness.wait(pause)));
    }
    let is_search = |sent: &[Message]| matches!(sent, [Message::Seek { .. }]);
    let searches = rounds.iter().take_while(|sent| is_search(sent)).count();
    assert_eq!(u32::try_from(searches), Ok(Policy::default().wait_after), "{rounds:?}");
    // It registers with the peers one, two and four positions before it.
    let is_wait = |sent: &[Message]| {
        sent.len() == 3 && sent.iter().all(|message| matches!(message, Message::Wait { .. }))
    };
    assert!(rounds[searches..].iter().all(|sent| is_wait(sent)), "{rounds:?}");
}

#[test]
fn search_is_forwarded_until_a_peer_has_work() {
    let thief = id(2);
    let seek = |more| Message::Seek { ask: 9, thief, more };
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![thief, id(3), id(4)] });
    // An idle peer forwards the search while hops remain, but never to the thief.
    let mut reached = BTreeSet::new();
    for _ in 0..40 {
        let out = harness.deliver(4, seek(2));
        let [Output::Send { to, message }] = &out[..] else { panic!("{out:?}") };
        assert_eq!(*message, seek(1));
        reached.insert(*to);
    }
    assert_eq!(reached, BTreeSet::from([id(3), id(4)]));
    assert_eq!(harness.deliver(4, seek(0)), []);
    // A peer with work responds directly to the thief.
    harness.begin();
    harness.step(enqueue(1, replicate(1)));
    let unknown_thief = Message::Seek { ask: 9, thief: id(7), more: 2 };
    assert_eq!(harness.deliver(4, unknown_thief), [], "the thief is unknown");
    let out = harness.deliver(4, seek(0));
    assert_eq!(granted(&out).map(|(ask, number, jobs)| (ask, number, jobs.len())), Some((9, 0, 1)));
    assert!(out.iter().all(|o| !matches!(o, Output::Send { to, .. } if *to != thief)), "{out:?}");
}

#[test]
fn search_accepts_one_grant_from_any_known_peer() {
    let mut harness = Harness::new();
    let out = harness.step(Input::Peers { peers: vec![id(2), id(3), id(4)] });
    let Some(Output::Send { message: Message::Seek { ask, thief, .. }, .. }) = out.last() else {
        panic!("{out:?}")
    };
    assert_eq!(*thief, id(1));
    let ask = *ask;
    let grant = |job| Message::Grant { ask, number: 0, jobs: vec![lent(job)], reach: 1 };
    for (from, job, taken) in [(9, 1, 0), (4, 2, 1), (4, 3, 1), (3, 4, 1)] {
        harness.deliver(from, grant(job));
        assert_eq!(harness.queue.summary().taken, taken, "{from}");
    }
}

#[test]
fn grant_spans_priorities_and_few_origins() {
    // Given eight jobs from each of four origins, half of them urgent.
    let mut harness = Harness::new();
    let out = harness.step(Input::Peers { peers: vec![id(2)] });
    let Some(Output::Send { message: Message::Seek { ask, .. }, .. }) = out.last() else {
        panic!("{out:?}")
    };
    let jobs = (0..32u64).map(|number| {
        let mut lent = lent(number);
        lent.job.id.origin = id(11 + u8::try_from(number / 2 % 4).unwrap());
        lent.job.spec.bytes = 1 << 20;
        let is_urgent = number < 16;
        lent.job.spec.priority = if is_urgent { Priority::Urgent } else { Priority::Idle };
        lent
    });
    let grant = Message::Grant { ask: *ask, number: 0, jobs: jobs.collect(), reach: 1 };
    assert!(started_lease(&harness.deliver(2, grant)).is_some());

    let out = harness.deliver(2, Message::Steal { ask: 9 });

    let (_, _, given) = granted(&out).expect("jobs are granted");
    let urgent = given.iter().filter(|lent| lent.job.spec.priority == Priority::Urgent).count();
    // One of the urgent jobs is running.
    assert!((15..=16).contains(&given.len()) && (7..=8).contains(&urgent), "{urgent} of {given:?}");
    let queues: BTreeSet<PeerId> = given.iter().map(|lent| lent.job.id.origin).collect();
    assert!(queues.len() <= 3, "{queues:?}");
}

#[test]
fn comparison_grants_half_the_difference() {
    let mib = |count: u64| count << 20;
    for (theirs, given) in [(0, 6), (4, 4), (6, 3), (9, 0), (12, 0), (17, 0)] {
        let mut harness = Harness::new();
        harness.begin();
        (0..12).for_each(|tag| drop(harness.step(enqueue(tag, replicate(mib(1))))));
        let out = harness.deliver(2, Message::Compare { ask: 9, bytes: mib(theirs) });
        let jobs = granted(&out).map_or(0, |(ask, number, jobs)| {
            assert_eq!((ask, number), (9, 0));
            jobs.len()
        });
        assert_eq!(jobs, given, "{theirs}");
        assert_eq!(out.is_empty(), given == 0, "{theirs}: {out:?}");
    }
    // The less loaded peer responds with its own load, unless comparisons are disabled.
    for (comparisons, answers) in [(1, 1), (0, 0)] {
        let mut harness = Harness::new();
        let policy = Policy { comparisons, ..Policy::default() };
        harness.queue = Queue::new(id(1), policy, Prng::new(1), 0, []);
        let out = sent(harness.deliver(2, Message::Compare { ask: 9, bytes: mib(1) }));
        assert_eq!(out.len(), answers, "{out:?}");
        assert!(out.iter().all(|message| matches!(message, Message::Compare { bytes: 0, .. })));
    }
}

#[test]
fn comparison_never_reverses_the_imbalance() {
    for (sizes, theirs) in [(&[1, 1][..], 1), (&[100, 100], 130), (&[1], 0)] {
        let mut harness = Harness::new();
        harness.begin();
        for (tag, size) in (0..).zip(sizes) {
            harness.step(enqueue(tag, replicate(size << 20)));
        }
        let out = harness.deliver(2, Message::Compare { ask: 9, bytes: theirs << 20 });
        assert_eq!(out, [], "{sizes:?} against {theirs}");
    }
}

#[test]
fn keeps_one_open_comparison_per_peer() {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2), id(3)] });
    let mut asked = |peer| match sent(
        harness.deliver(peer, Message::Compare { ask: 9, bytes: u64::MAX }),
    )[..]
    {
        [Message::Compare { ask, .. }] => ask,
        ref other => panic!("{other:?}"),
    };
    let requests = [(3, asked(3), 1), (2, asked(2), 1), (2, asked(2), 2)];
    for (number, (peer, ask, taken)) in (1..).zip(requests) {
        harness
            .deliver(peer, Message::Grant { ask, number: 0, jobs: vec![lent(number)], reach: 1 });
        assert_eq!(harness.queue.summary().taken, taken, "{number}");
    }
}

#[test]
fn local_job_resets_search_backoff() {
    let (mut harness, _) = waiting();
    harness.wait(Duration::from_secs(10));
    let own = started_lease(&harness.step(enqueue(1, replicate(1)))).expect("a slot is free");
    harness.finish(own, Outcome::Done);
    let pause = harness.queue.next_deadline().expect("a deadline is pending").since(harness.now);
    assert!(pause < Duration::from_secs(1), "{pause:?}");
    assert!(matches!(sent(harness.wait(pause))[..], [Message::Seek { .. }]));
}

#[test]
fn share_triggers_comparisons_at_growing_intervals() {
    for (jobs, expected) in [(7, 0), (8, 4)] {
        let (mut harness, ask) = waiting();
        let jobs = (0..jobs).map(lent).collect();
        harness.deliver(2, Message::Grant { ask, number: 0, jobs, reach: 1 });
        let begin = harness.now;
        let mut times = Vec::new();
        while harness.now.since(begin) < Duration::from_secs(10) {
            let out = sent(harness.wait(Duration::from_millis(10)));
            let compares = out.iter().any(|message| matches!(message, Message::Compare { .. }));
            times.extend(compares.then(|| harness.now.since(begin).as_millis()));
        }
        assert_eq!(times.len(), expected, "{times:?}");
        assert!(times.windows(2).all(|pair| pair[1] > pair[0]), "{times:?}");
        assert!(times.first().is_none_or(|first| (100..=310).contains(first)), "{times:?}");
        assert!(times.last().is_none_or(|last| (800..=2_500).contains(last)), "{times:?}");
    }
}

#[test]
fn a_grant_that_repeats_a_job_runs_it_once() {
    let (mut harness, ask) = waiting();
    let jobs = vec![lent(1), lent(1), lent(1)];
    let out = harness.deliver(2, Message::Grant { ask, number: 0, jobs, reach: 1 });
    let lease = started_lease(&out).expect("a slot is free");
    assert_eq!(started_lease(&harness.finish(lease, Outcome::Done)), None);
}

#[test]
fn new_share_restarts_the_comparison_schedule() {
    let (mut harness, ask) = waiting();
    let grant = |number| Message::Grant {
        ask,
        number,
        jobs: (0..8).map(|job| lent(u64::from(8 * number) + job)).collect(),
        reach: 1,
    };
    harness.deliver(2, grant(0));
    let is_compare = |message: &Message| matches!(message, Message::Compare { .. });
    let mut made = 0;
    while made < 3 {
        made +=
            sent(harness.wait(Duration::from_millis(10))).iter().filter(|m| is_compare(m)).count();
    }
    // Without a new share, the fourth comparison would be at least 0.4 s away.
    harness.deliver(2, grant(1));
    let out = sent(harness.wait(Duration::from_millis(310)));
    assert!(out.iter().any(is_compare), "{out:?}");
}

#[test]
fn duplicate_wait_request_keeps_the_grant_count() {
    let mut waiters = Waiters::default();
    waiters.insert(Instant::ZERO, id(2), 9);
    for answers in 0..WORK_WAITER_GRANTS_MAX {
        let taken = waiters.take(Instant::ZERO);
        assert_eq!(taken.iter().map(|waiter| waiter.answers).collect::<Vec<_>>(), [answers]);
        waiters.put_back_served(Instant::ZERO, taken[0]);
        waiters.insert(Instant::ZERO, id(2), 9);
    }
}

#[test]
fn reserved_job_waits_for_its_holder_until_it_leaves() {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2), id(3)] });
    let spec = JobSpec { holder: Some(id(2)), ..replicate(1) };
    assert_eq!(
        started_lease(&harness.step(enqueue(1, spec))),
        None,
        "a free local slot must not take a reserved job"
    );
    // Only the holder gets a hint, after the coalescing delay.
    let outputs = harness.wait(Duration::from_millis(5));
    let is_hint = |output: &Output| matches!(output, Output::Send { to, message: Message::Load { load, .. } } if *to == id(2) && load.jobs == 1);
    assert_eq!(outputs.iter().filter(|output| is_hint(output)).count(), 1, "{outputs:?}");
    let jobs = |out: &[Output]| {
        out.iter().find_map(|output| {
            let Output::Send { message: Message::Grant { jobs, .. }, .. } = output else {
                return None;
            };
            Some(jobs.len())
        })
    };
    assert_eq!(jobs(&harness.deliver(3, Message::Steal { ask: 1 })), Some(0));
    assert_eq!(jobs(&harness.deliver(2, Message::Steal { ask: 1 })), Some(1));
    // The holder goes offline, which ends its lease.
    harness.step(Input::Gone { peer: id(2) });
    assert_eq!(
        jobs(&harness.deliver(3, Message::Steal { ask: 2 })),
        Some(0),
        "the holder may still return"
    );
    assert!(started_lease(&harness.step(Input::Peers { peers: vec![id(3)] })).is_some());
}

#[test]
fn the_largest_grant_fits_a_frame() {
    for holder in [None, Some(id(2))] {
        let mut harness = Harness::new();
        harness.step(Input::Peers { peers: vec![id(2)] });
        let subject = |tag: u64| Subject::Block(Cid::of(Codec::Raw, &tag.to_be_bytes()));
        let payload = vec![7; if holder.is_some() { 48 } else { 0 }];
        let bytes = JOB_MOVES_BYTES_MAX;
        let spec = JobSpec { holder, payload, bytes, ..replicate(1) };
        for tag in 0..3 * WORK_GRANT_JOBS_MAX as u64 {
            let spec = JobSpec { subject: subject(tag), ..spec.clone() };
            harness.step(enqueue(u64::MAX - tag, spec));
        }
        let out = harness.deliver(2, Message::Steal { ask: u64::MAX });
        let grant = out.iter().find_map(|output| {
            let Output::Send { message: message @ Message::Grant { jobs, .. }, .. } = output else {
                return None;
            };
            Some((jobs.len(), message.encode().expect("the grant fits").len()))
        });
        let (jobs, bytes) = grant.expect("a grant is sent");
        assert!(jobs > WORK_GRANT_JOBS_MAX / 2, "{jobs} jobs in {bytes} bytes");
    }
}

#[test]
fn new_peer_restarts_the_search() {
    let mut harness = Harness::new();
    let asked = |out: &[Output], peer: u8| {
        out.iter().any(|output| matches!(output, Output::Send { to, .. } if *to == id(peer)))
    };
    harness.step(Input::Peers { peers: vec![id(2)] });
    (0..100).for_each(|_| drop(harness.wait(Duration::from_millis(100))));
    // An unchanged or smaller peer list does not restart it.
    assert!(!asked(&harness.step(Input::Peers { peers: vec![id(2)] }), 2));
    assert!(!asked(&harness.step(Input::Peers { peers: vec![] }), 2));
    assert!(asked(&harness.step(Input::Peers { peers: vec![id(3)] }), 3));
}

#[test]
fn follows_a_hint_once_a_slot_is_free() {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2), id(3)] });
    let lease = harness.begin();
    let load = Load { jobs: 1, bytes: 1, bytes_per_s: 0 };
    let steals = |out: &[Output]| {
        out.iter().any(|output| matches!(output, Output::Send { to, message: Message::Steal { .. } } if *to == id(2)))
    };
    assert!(!steals(&harness.deliver(2, Message::Load { ask: 0, load })), "no slot is free");
    assert!(!steals(&harness.deliver(9, Message::Load { ask: 0, load })), "the thief is unknown");
    assert!(steals(&harness.finish(lease, Outcome::Done)));
}

#[test]
fn reports_are_batched_until_the_last_job_of_an_origin() {
    let mut harness = Harness::new();
    harness.step(Input::Peers { peers: vec![id(2)] });
    let load = Load { jobs: 2, bytes: 2, bytes_per_s: 0 };
    let ask = harness.deliver(2, Message::Load { ask: 0, load }).iter().find_map(|output| {
        let Output::Send { message: Message::Steal { ask }, .. } = output else { return None };
        Some(*ask)
    });
    let jobs = vec![lent(1), lent(2)];
    let first = harness.deliver(2, Message::Grant { ask: ask.unwrap(), number: 0, jobs, reach: 1 });
    let moment = Duration::from_millis(2);
    let reports = |out: &[Output]| {
        let is_report = |output: &&Output| {
            matches!(output, Output::Send { message: Message::Report { .. }, .. })
        };
        out.iter().filter(is_report).count()
    };

    let next = harness.finish(started_lease(&first).expect("a slot is free"), Outcome::Done);
    assert_eq!(reports(&next) + reports(&harness.wait(moment)), 0, "another job is pending");
    let last = harness.finish(started_lease(&next).expect("the next job starts"), Outcome::Done);
    assert_eq!(reports(&last) + reports(&harness.wait(moment)), 1, "nothing else is left");
}
