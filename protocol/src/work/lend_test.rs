//! Tests of work stealing on one queue: leases, tokens across restarts, searches, grants and
//! reports.

use core::time::Duration;
use std::collections::BTreeSet;

use super::testing::{Desk, begun, enqueue, granted, id, lent, replicate, with_one_lent};
use super::waiters::Waiters;
use super::{
    Done, Input, JobSpec, LeaseName, Load, Message, Outcome, Output, Policy, Priority, Queue,
    Subject,
};
use crate::limits::{
    JOB_MOVES_BYTES_MAX, WORK_GRANT_JOBS_MAX, WORK_LEASE, WORK_REQUESTS_MAX,
    WORK_WAITER_GRANTS_MAX, WORK_WAITER_LINGER,
};
use crate::{Cid, Codec, Instant, PeerId, Prng};

// ---- Leases --------------------------------------------------------------------------------

/// Returns a report that `lease` completed.
fn done(lease: LeaseName) -> Message {
    Message::Report { done: vec![Done { lease, outcome: Outcome::Done }], held: Vec::new() }
}

#[test]
fn what_ran_or_was_lent_before_a_crash_is_done_again_under_higher_tokens() {
    let (mut desk, lease) = with_one_lent();
    let rows = desk.stored.rows.clone();

    desk.restart();
    let first = begun(&desk.wait(Duration::ZERO)).expect("what ran begins again");
    // A report from the lease holder before the crash is ignored.
    desk.hear(2, done(lease));
    assert_eq!(desk.stored.rows, rows);
    let second = begun(&desk.finish(first, Outcome::Done)).expect("so does what was lent");

    assert_eq!(second.job, lease.job);
    assert!(first.token > lease.token && second.token > lease.token);
    desk.hear(2, done(lease));
    desk.finish(lease, Outcome::Done);
    assert_eq!(desk.stored.rows.len(), 1);
    desk.finish(second, Outcome::Done);
    assert!(desk.stored.rows.is_empty());
}

#[test]
fn a_word_under_an_old_token_changes_nothing() {
    let (mut desk, lease) = with_one_lent();
    let running = LeaseName { job: *desk.stored.rows.keys().next().unwrap(), token: 1 };
    // The lease expires and the job runs here.
    desk.wait(WORK_LEASE);
    let again = begun(&desk.finish(running, Outcome::Done)).expect("it is next");
    assert!(again.job == lease.job && again.token > lease.token);
    let rows = desk.stored.rows.clone();

    for outcome in [Outcome::Done, Outcome::Returned, Outcome::Failed { reason: String::new() }] {
        let done = vec![Done { lease, outcome: outcome.clone() }];
        assert_eq!(desk.hear(2, Message::Report { done, held: Vec::new() }), []);
        assert_eq!(desk.finish(lease, outcome), []);
        assert_eq!(desk.stored.rows, rows);
    }
    desk.finish(again, Outcome::Done);
    assert!(desk.stored.rows.is_empty());
}

#[test]
fn a_renewed_lease_goes_on() {
    let (mut desk, lease) = with_one_lent();
    let half = WORK_LEASE / 2;
    desk.wait(half);
    assert_eq!(desk.hear(2, Message::Report { done: Vec::new(), held: vec![lease] }), []);
    desk.wait(half);
    assert_eq!(desk.queue.summary().granted, 1);
    desk.wait(half);
    assert_eq!(desk.queue.summary().granted, 0);
}

// ---- Waiting for work ----------------------------------------------------------------------

#[test]
fn piles_that_come_within_a_moment_are_all_shared_with_whoever_waited() {
    let mut desk = Desk::new();
    desk.step(Input::Peers { peers: vec![id(2), id(3)] });
    desk.hear(2, Message::Wait { ask: 9 });
    for (number, pause) in [
        (Some(0), WORK_WAITER_LINGER / 2),
        (Some(1), WORK_WAITER_LINGER),
        (None, WORK_WAITER_LINGER),
    ] {
        (0..40).for_each(|tag| drop(desk.step(enqueue(tag, replicate(1)))));
        let given = granted(&desk.wait(Duration::from_millis(5)));
        assert_eq!(given.as_ref().map(|(_, number, _)| *number), number);
        assert!(given.is_none_or(|(ask, _, jobs)| ask == 9 && jobs.len() > 8));
        desk.now = desk.now.after(pause);
    }
}

/// Returns a queue that has searched until it registered as a waiter at peer 2, and the id of that
/// request.
fn waiting() -> (Desk, u64) {
    let mut desk = Desk::new();
    desk.step(Input::Peers { peers: vec![id(2)] });
    let ask = (0..20).find_map(|_| {
        let pause = desk.queue.next_deadline().unwrap().since(desk.now);
        desk.wait(pause).iter().find_map(|output| {
            let Output::Send { message: Message::Wait { ask }, .. } = output else { return None };
            Some(*ask)
        })
    });
    (desk, ask.expect("it waits after a few searches"))
}

#[test]
fn each_answer_counts_once() {
    let (mut desk, ask) = waiting();
    let grant = |number, job| Message::Grant { ask, number, jobs: vec![lent(job)], reach: 1 };
    for (number, job, taken) in [(1, 1, 1), (0, 2, 2), (1, 3, 2), (0, 4, 2), (31, 5, 3)] {
        desk.hear(2, grant(number, job));
        assert_eq!(desk.queue.summary().taken, taken, "{number}");
    }
    // A grant from a different peer is rejected too.
    desk.hear(3, grant(2, 6));
    assert_eq!(desk.queue.summary().taken, 3);
}

#[test]
fn what_comes_for_a_question_of_before_a_restart_goes_back_at_once() {
    let (mut desk, ask) = waiting();
    let grant = Message::Grant { ask, number: 0, jobs: vec![lent(1), lent(2)], reach: 1 };
    let held = begun(&desk.hear(2, grant.clone())).expect("it begins at once");
    // A duplicate grant changes nothing.
    desk.hear(2, grant);
    assert_eq!(desk.queue.summary().taken, 2);
    let late = Message::Grant { ask: ask ^ 1, number: 0, jobs: vec![lent(3)], reach: 1 };
    desk.hear(2, late);

    let reports = sent(desk.finish(held, Outcome::Done));
    let reports = reports.into_iter().chain(sent(desk.wait(Duration::from_secs(2))));
    let ends: Vec<Done> = reports
        .flat_map(|message| {
            let Message::Report { done, .. } = message else { panic!("{message:?}") };
            done
        })
        .collect();
    let returned = LeaseName { job: lent(3).job.id, token: lent(3).token };
    let expected = [(returned, Outcome::Returned), (held, Outcome::Done)];
    assert_eq!(ends, expected.map(|(lease, outcome)| Done { lease, outcome }));
}

#[test]
fn whoever_takes_job_after_job_still_gets_what_it_waits_for() {
    let (mut desk, waits) = waiting();
    for number in 0..8 * WORK_REQUESTS_MAX as u64 {
        let load = Load { jobs: 1, bytes: 300, bytes_per_s: 1 };
        let told = desk.hear(2, Message::Load { ask: 0, load });
        let [Message::Steal { ask }] = sent(told)[..] else { panic!("{number}: it comes for it") };
        let jobs = vec![lent(number)];
        let lease = begun(&desk.hear(2, Message::Grant { ask, number: 0, jobs, reach: 1 }));
        desk.finish(lease.expect("it begins at once"), Outcome::Done);
    }
    let grant = Message::Grant { ask: waits, number: 0, jobs: vec![lent(10_000)], reach: 1 };
    assert!(begun(&desk.hear(2, grant)).is_some(), "the question is still open");
}

fn sent(out: Vec<Output>) -> Vec<Message> {
    let message = |output| {
        let Output::Send { message, .. } = output else { return None };
        Some(message)
    };
    out.into_iter().filter_map(message).collect()
}

#[test]
fn a_peer_that_waits_searches_no_more() {
    let mut desk = Desk::new();
    let mut rounds =
        vec![sent(desk.step(Input::Peers { peers: vec![id(2), id(3), id(4), id(5)] }))];
    for _ in 0..8 {
        let pause = desk.queue.next_deadline().expect("it goes on").since(desk.now);
        rounds.push(sent(desk.wait(pause)));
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
fn a_question_goes_on_until_somebody_has_something() {
    let thief = id(2);
    let seek = |more| Message::Seek { ask: 9, thief, more };
    let mut desk = Desk::new();
    desk.step(Input::Peers { peers: vec![thief, id(3), id(4)] });
    // An idle peer forwards the search while hops remain, but never to the thief.
    let mut reached = BTreeSet::new();
    for _ in 0..40 {
        let out = desk.hear(4, seek(2));
        let [Output::Send { to, message }] = &out[..] else { panic!("{out:?}") };
        assert_eq!(*message, seek(1));
        reached.insert(*to);
    }
    assert_eq!(reached, BTreeSet::from([id(3), id(4)]));
    assert_eq!(desk.hear(4, seek(0)), []);
    // A peer with work responds directly to the thief.
    desk.begin();
    desk.step(enqueue(1, replicate(1)));
    let stranger = Message::Seek { ask: 9, thief: id(7), more: 2 };
    assert_eq!(desk.hear(4, stranger), [], "nobody knows that peer");
    let out = desk.hear(4, seek(0));
    assert_eq!(granted(&out).map(|(ask, number, jobs)| (ask, number, jobs.len())), Some((9, 0, 1)));
    assert!(out.iter().all(|o| !matches!(o, Output::Send { to, .. } if *to != thief)), "{out:?}");
}

#[test]
fn a_search_is_answered_once_by_anybody_who_is_known() {
    let mut desk = Desk::new();
    let out = desk.step(Input::Peers { peers: vec![id(2), id(3), id(4)] });
    let Some(Output::Send { message: Message::Seek { ask, thief, .. }, .. }) = out.last() else {
        panic!("{out:?}")
    };
    assert_eq!(*thief, id(1));
    let ask = *ask;
    let grant = |job| Message::Grant { ask, number: 0, jobs: vec![lent(job)], reach: 1 };
    for (from, job, taken) in [(9, 1, 0), (4, 2, 1), (4, 3, 1), (3, 4, 1)] {
        desk.hear(from, grant(job));
        assert_eq!(desk.queue.summary().taken, taken, "{from}");
    }
}

#[test]
fn what_is_given_is_of_all_priorities_and_of_few_queues() {
    // Given eight jobs from each of four origins, half of them urgent.
    let mut desk = Desk::new();
    let out = desk.step(Input::Peers { peers: vec![id(2)] });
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
    assert!(begun(&desk.hear(2, grant)).is_some());

    let out = desk.hear(2, Message::Steal { ask: 9 });

    let (_, _, given) = granted(&out).expect("there is enough");
    let urgent = given.iter().filter(|lent| lent.job.spec.priority == Priority::Urgent).count();
    // One of the urgent jobs is running.
    assert!((15..=16).contains(&given.len()) && (7..=8).contains(&urgent), "{urgent} of {given:?}");
    let queues: BTreeSet<PeerId> = given.iter().map(|lent| lent.job.id.origin).collect();
    assert!(queues.len() <= 3, "{queues:?}");
}

#[test]
fn whoever_has_half_more_gives_half_of_the_difference() {
    let mib = |count: u64| count << 20;
    for (theirs, given) in [(0, 6), (4, 4), (6, 3), (9, 0), (12, 0), (17, 0)] {
        let mut desk = Desk::new();
        desk.begin();
        (0..12).for_each(|tag| drop(desk.step(enqueue(tag, replicate(mib(1))))));
        let out = desk.hear(2, Message::Compare { ask: 9, bytes: mib(theirs) });
        let jobs = granted(&out).map_or(0, |(ask, number, jobs)| {
            assert_eq!((ask, number), (9, 0));
            jobs.len()
        });
        assert_eq!(jobs, given, "{theirs}");
        assert_eq!(out.is_empty(), given == 0, "{theirs}: {out:?}");
    }
    // The less loaded peer responds with its own load, unless comparisons are disabled.
    for (comparisons, answers) in [(1, 1), (0, 0)] {
        let mut desk = Desk::new();
        let policy = Policy { comparisons, ..Policy::default() };
        desk.queue = Queue::new(id(1), policy, Prng::new(1), 0, []);
        let out = sent(desk.hear(2, Message::Compare { ask: 9, bytes: mib(1) }));
        assert_eq!(out.len(), answers, "{out:?}");
        assert!(out.iter().all(|message| matches!(message, Message::Compare { bytes: 0, .. })));
    }
}

#[test]
fn nothing_moves_that_would_come_back() {
    for (sizes, theirs) in [(&[1, 1][..], 1), (&[100, 100], 130), (&[1], 0)] {
        let mut desk = Desk::new();
        desk.begin();
        for (tag, size) in (0..).zip(sizes) {
            desk.step(enqueue(tag, replicate(size << 20)));
        }
        let out = desk.hear(2, Message::Compare { ask: 9, bytes: theirs << 20 });
        assert_eq!(out, [], "{sizes:?} beside {theirs}");
    }
}

#[test]
fn whoever_says_again_that_it_has_more_is_asked_again_under_one_question() {
    let mut desk = Desk::new();
    desk.step(Input::Peers { peers: vec![id(2), id(3)] });
    let mut asked =
        |peer| match sent(desk.hear(peer, Message::Compare { ask: 9, bytes: u64::MAX }))[..] {
            [Message::Compare { ask, .. }] => ask,
            ref other => panic!("{other:?}"),
        };
    let asks = [(3, asked(3), 1), (2, asked(2), 1), (2, asked(2), 2)];
    for (number, (peer, ask, taken)) in (1..).zip(asks) {
        desk.hear(peer, Message::Grant { ask, number: 0, jobs: vec![lent(number)], reach: 1 });
        assert_eq!(desk.queue.summary().taken, taken, "{number}");
    }
}

#[test]
fn whoever_did_work_of_its_own_looks_for_more_soon() {
    let (mut desk, _) = waiting();
    desk.wait(Duration::from_secs(10));
    let own = begun(&desk.step(enqueue(1, replicate(1)))).expect("it has time");
    desk.finish(own, Outcome::Done);
    let pause = desk.queue.next_deadline().expect("it goes on").since(desk.now);
    assert!(pause < Duration::from_secs(1), "{pause:?}");
    assert!(matches!(sent(desk.wait(pause))[..], [Message::Seek { .. }]));
}

#[test]
fn whoever_got_a_share_compares_a_few_times_ever_later() {
    for (jobs, expected) in [(7, 0), (8, 4)] {
        let (mut desk, ask) = waiting();
        let jobs = (0..jobs).map(lent).collect();
        desk.hear(2, Message::Grant { ask, number: 0, jobs, reach: 1 });
        let begin = desk.now;
        let mut times = Vec::new();
        while desk.now.since(begin) < Duration::from_secs(10) {
            let out = sent(desk.wait(Duration::from_millis(10)));
            let compares = out.iter().any(|message| matches!(message, Message::Compare { .. }));
            times.extend(compares.then(|| desk.now.since(begin).as_millis()));
        }
        assert_eq!(times.len(), expected, "{times:?}");
        assert!(times.windows(2).all(|pair| pair[1] > pair[0]), "{times:?}");
        assert!(times.first().is_none_or(|first| (100..=310).contains(first)), "{times:?}");
        assert!(times.last().is_none_or(|last| (800..=2_500).contains(last)), "{times:?}");
    }
}

#[test]
fn a_new_share_is_compared_as_soon_as_the_first() {
    let (mut desk, ask) = waiting();
    let grant = |number| Message::Grant {
        ask,
        number,
        jobs: (0..8).map(|job| lent(u64::from(8 * number) + job)).collect(),
        reach: 1,
    };
    desk.hear(2, grant(0));
    let is_compare = |message: &Message| matches!(message, Message::Compare { .. });
    let mut made = 0;
    while made < 3 {
        made += sent(desk.wait(Duration::from_millis(10))).iter().filter(|m| is_compare(m)).count();
    }
    // Without a new share, the fourth comparison would be at least 0.4 s away.
    desk.hear(2, grant(1));
    let out = sent(desk.wait(Duration::from_millis(310)));
    assert!(out.iter().any(is_compare), "{out:?}");
}

#[test]
fn answers_are_counted_on_when_a_question_arrives_again() {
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
fn a_job_for_its_holder_waits_for_it_and_is_done_by_others_once_it_is_gone() {
    let mut desk = Desk::new();
    desk.step(Input::Peers { peers: vec![id(2), id(3)] });
    let spec = JobSpec { holder: Some(id(2)), ..replicate(1) };
    assert_eq!(begun(&desk.step(enqueue(1, spec))), None, "the peer itself has time");
    // Only the holder gets a hint, after the coalescing delay.
    let told = desk.wait(Duration::from_millis(5));
    let is_hint = |output: &Output| matches!(output, Output::Send { to, message: Message::Load { load, .. } } if *to == id(2) && load.jobs == 1);
    assert_eq!(told.iter().filter(|output| is_hint(output)).count(), 1, "{told:?}");
    let jobs = |out: &[Output]| {
        out.iter().find_map(|output| {
            let Output::Send { message: Message::Grant { jobs, .. }, .. } = output else {
                return None;
            };
            Some(jobs.len())
        })
    };
    assert_eq!(jobs(&desk.hear(3, Message::Steal { ask: 1 })), Some(0));
    assert_eq!(jobs(&desk.hear(2, Message::Steal { ask: 1 })), Some(1));
    // The holder goes offline, which ends its lease.
    desk.step(Input::Gone { peer: id(2) });
    assert_eq!(jobs(&desk.hear(3, Message::Steal { ask: 2 })), Some(0), "it may come back");
    assert!(begun(&desk.step(Input::Peers { peers: vec![id(3)] })).is_some());
}

#[test]
fn the_largest_grant_fits_a_frame() {
    for holder in [None, Some(id(2))] {
        let mut desk = Desk::new();
        desk.step(Input::Peers { peers: vec![id(2)] });
        let subject = |tag: u64| Subject::Block(Cid::of(Codec::Raw, &tag.to_be_bytes()));
        let payload = vec![7; if holder.is_some() { 48 } else { 0 }];
        let bytes = JOB_MOVES_BYTES_MAX;
        let spec = JobSpec { holder, payload, bytes, ..replicate(1) };
        for tag in 0..3 * WORK_GRANT_JOBS_MAX as u64 {
            let spec = JobSpec { subject: subject(tag), ..spec.clone() };
            desk.step(enqueue(u64::MAX - tag, spec));
        }
        let out = desk.hear(2, Message::Steal { ask: u64::MAX });
        let grant = out.iter().find_map(|output| {
            let Output::Send { message: message @ Message::Grant { jobs, .. }, .. } = output else {
                return None;
            };
            Some((jobs.len(), message.encode().expect("it fits").len()))
        });
        let (jobs, bytes) = grant.expect("an answer");
        assert!(jobs > WORK_GRANT_JOBS_MAX / 2, "{jobs} jobs in {bytes} bytes");
    }
}

#[test]
fn whoever_waits_searches_anew_when_there_is_another_peer() {
    let mut desk = Desk::new();
    let asked = |out: &[Output], peer: u8| {
        out.iter().any(|output| matches!(output, Output::Send { to, .. } if *to == id(peer)))
    };
    desk.step(Input::Peers { peers: vec![id(2)] });
    (0..100).for_each(|_| drop(desk.wait(Duration::from_millis(100))));
    // An unchanged or smaller peer list does not restart it.
    assert!(!asked(&desk.step(Input::Peers { peers: vec![id(2)] }), 2));
    assert!(!asked(&desk.step(Input::Peers { peers: vec![] }), 2));
    assert!(asked(&desk.step(Input::Peers { peers: vec![id(3)] }), 3));
}

#[test]
fn whoever_is_told_of_work_comes_for_it_when_it_has_time() {
    let mut desk = Desk::new();
    desk.step(Input::Peers { peers: vec![id(2), id(3)] });
    let lease = desk.begin();
    let load = Load { jobs: 1, bytes: 1, bytes_per_s: 0 };
    let steals = |out: &[Output]| {
        out.iter().any(|output| matches!(output, Output::Send { to, message: Message::Steal { .. } } if *to == id(2)))
    };
    assert!(!steals(&desk.hear(2, Message::Load { ask: 0, load })), "it is busy");
    assert!(!steals(&desk.hear(9, Message::Load { ask: 0, load })), "nobody knows that peer");
    assert!(steals(&desk.finish(lease, Outcome::Done)));
}

#[test]
fn the_last_job_of_a_queue_is_reported_at_once_and_others_wait_for_more() {
    let mut desk = Desk::new();
    desk.step(Input::Peers { peers: vec![id(2)] });
    let load = Load { jobs: 2, bytes: 2, bytes_per_s: 0 };
    let ask = desk.hear(2, Message::Load { ask: 0, load }).iter().find_map(|output| {
        let Output::Send { message: Message::Steal { ask }, .. } = output else { return None };
        Some(*ask)
    });
    let jobs = vec![lent(1), lent(2)];
    let first = desk.hear(2, Message::Grant { ask: ask.unwrap(), number: 0, jobs, reach: 1 });
    let moment = Duration::from_millis(2);
    let reports = |out: &[Output]| {
        let is_report = |output: &&Output| {
            matches!(output, Output::Send { message: Message::Report { .. }, .. })
        };
        out.iter().filter(is_report).count()
    };

    let next = desk.finish(begun(&first).expect("it is idle"), Outcome::Done);
    assert_eq!(reports(&next) + reports(&desk.wait(moment)), 0, "there is another one");
    let last = desk.finish(begun(&next).expect("it is next"), Outcome::Done);
    assert_eq!(reports(&last) + reports(&desk.wait(moment)), 1, "nothing else is left");
}
