//! Tests of the order and timing of catalog pulls.

use super::super::catalog_test::head;
use super::super::{Book, BookLimits, Head, Pull, Pulled, Reach, Standing};
use super::{at, hear, id, known, limits, pull, pull_many, whole};
use crate::limits::{
    CATALOG_BAN, CATALOG_CHANGE_PAUSE, CATALOG_CHANGES_FREE, CATALOG_FAULTS_MAX,
    CATALOG_PULL_PENALTY, CATALOG_RETRY, CATALOG_RETRY_HEARD, CATALOG_SLOW, CATALOG_UNPROVEN_MAX,
    CATALOG_UNUSED_MAX,
};
use crate::{ClusterId, WallTime};

#[test]
fn a_catalog_is_pulled_until_it_is_whole_and_again_when_it_changed() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    assert_eq!(known(&book, 0, 1).current_at, None);
    assert_eq!(pull(&mut book, 1, whole(5, 3)), Some(id(1)));
    assert_eq!(pull(&mut book, 2, whole(5, 3)), None, "nothing is new");
    let now = known(&book, 9, 1);
    assert_eq!((now.held, now.reach, now.current_at), (3, Reach::Reached, Some(at(1).1)));
    // A refreshed head confirms that the stored entries are current.
    let life = Head { issued: WallTime::from_unix_millis(60_000), ..head(1, 5) };
    hear(&mut book, 30, &life, 1);
    assert_eq!(known(&book, 30, 1).current_at, Some(at(30).1));
    hear(&mut book, 40, &head(1, 6), 1);
    assert_eq!(known(&book, 40, 1).current_at, Some(at(30).1));
    // Each cluster has at most one pull in progress.
    assert!(book.next_pull(at(41).0).is_some());
    assert!(book.next_pull(at(41).0).is_none());
}

#[test]
fn who_does_not_answer_is_asked_less_and_less_until_heard_of() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    let mut tries = 0;
    for second in 0..600 {
        tries += u64::from(pull(&mut book, second, Pulled::Unreached).is_some());
    }
    assert!((8..14).contains(&tries), "{tries} tries in ten minutes");
    assert_eq!(known(&book, 600, 1).reach, Reach::Unreached);
    let deadline = book.next_deadline().unwrap();
    assert!(deadline > at(600).0);
    // A new head brings the retry forward, but not once per head.
    let soon = 600 + CATALOG_RETRY_HEARD.as_secs();
    for sequence in 6..16 {
        hear(&mut book, 600, &head(1, sequence), 1);
        assert_eq!(pull(&mut book, 600, whole(6, 1)), None);
    }
    assert_eq!(pull(&mut book, soon, whole(15, 1)), Some(id(1)));
    assert_eq!(known(&book, soon, 1).reach, Reach::Reached);
}

#[test]
fn what_was_pulled_is_never_asked_for_as_it_was_before() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    // The contact was ahead of the gossiped head.
    assert_eq!(pull(&mut book, 1, whole(9, 3)), Some(id(1)));
    hear(&mut book, 20, &head(1, 7), 1);
    assert_eq!(book.next_pull(at(30).0), None, "it has that already");
    hear(&mut book, 40, &head(1, 10), 1);
    assert_eq!(book.next_pull(at(40).0).unwrap().standing, Standing { epoch: 1, sequence: 10 });
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    let first = book.next_pull(at(0).0).unwrap();
    hear(&mut book, 1, &head(1, 6), 1);
    book.pulled(at(1), first.cluster, whole(5, 3), (None, 0));
    assert_eq!(book.next_pull(at(1).0), None, "one that was behind is not asked at once");
    assert_eq!(book.next_pull(at(3).0).unwrap().standing, Standing { epoch: 1, sequence: 6 });
}

#[test]
fn who_lies_is_cut_off_for_a_while() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    let mut second = 0;
    for _ in 0..CATALOG_FAULTS_MAX {
        while pull(&mut book, second, Pulled::Lied).is_none() {
            second += 1;
        }
    }
    assert_eq!(known(&book, second, 1).reach, Reach::CutOff);
    hear(&mut book, second + 600, &head(1, 6), 1);
    assert_eq!(pull(&mut book, second + 600, whole(6, 1)), None);
    let after = second + CATALOG_BAN.as_secs();
    assert_eq!(book.next_deadline(), Some(at(second).0.after(CATALOG_BAN)));
    assert_eq!(pull(&mut book, after, whole(6, 1)), Some(id(1)));
}

#[test]
fn a_catalog_that_nothing_is_known_of_waits_longer_and_not_for_ever() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 1), 1);
    pull(&mut book, 0, whole(1, 3));
    let waits = CATALOG_PULL_PENALTY.as_secs();
    hear(&mut book, 10, &head(2, 1), 2);
    hear(&mut book, 20, &head(1, 2), 1);
    assert_eq!(pull(&mut book, 20, whole(2, 3)), Some(id(1)));
    hear(&mut book, 11 + waits, &head(1, 3), 1);
    assert_eq!(pull(&mut book, 11 + waits, whole(1, 3)), Some(id(2)), "whatever others do");
}

#[test]
fn those_that_nothing_came_of_hold_up_nobody_who_answers() {
    let mut book = Book::new(BookLimits { clusters: 100, ..limits() });
    hear(&mut book, 0, &head(1, 1), 1);
    pull(&mut book, 0, whole(1, 3));
    (2..20).for_each(|seed| drop(hear(&mut book, 1, &head(seed, 1), seed)));
    let begun: Vec<Pull> = (0..20).map_while(|_| book.next_pull(at(1).0)).collect();
    assert_eq!(begun.len(), CATALOG_UNPROVEN_MAX);
    assert_eq!(book.next_deadline(), None, "one of them has to end first");
    hear(&mut book, 20, &head(1, 2), 1);
    assert_eq!(pull(&mut book, 20, whole(2, 3)), Some(id(1)));
    // A cluster that failed goes after those not tried yet.
    book.pulled(at(20), begun[0].cluster, Pulled::Unreached, (None, 0));
    let later = 20 + CATALOG_RETRY.as_secs();
    let next = book.next_pull(at(later).0).unwrap().cluster;
    assert!(begun.iter().all(|begun| begun.cluster != next));
}

#[test]
fn one_that_changes_everything_all_the_time_is_pulled_now_and_then() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 1), 1);
    let free = u64::from(CATALOG_CHANGES_FREE);
    pull_many(&mut book, 0, whole(1, 3), free);
    hear(&mut book, 10, &head(1, 2), 1);
    let minute = u64::try_from(60_000 / CATALOG_CHANGE_PAUSE.as_millis()).unwrap();
    assert_eq!(pull_many(&mut book, 10, whole(2, 3), free + minute), Some(id(1)));
    for second in 11..70 {
        hear(&mut book, second, &head(1, second), 1);
        assert_eq!(pull(&mut book, second, whole(second, 3)), None, "{second}");
    }
    assert_eq!(pull(&mut book, 70, whole(70, 3)), Some(id(1)));
    // Small batches and failed pulls do not evade the limit.
    for (from, taken, is_whole) in [(1_000, free, true), (2_000, minute, false)] {
        let mut brought = 0;
        for second in from..from + 600 {
            hear(&mut book, second, &head(1, second), 1);
            let end = if is_whole { whole(second, 3) } else { Pulled::Unreached };
            brought += pull_many(&mut book, second, end, taken).map_or(0, |_| taken);
        }
        assert!(brought <= taken + 10 * minute, "{brought}");
        assert!(brought >= 5 * minute, "{brought}");
    }
}

#[test]
fn what_people_search_does_not_wait_for_what_nobody_uses() {
    let mut book = Book::new(BookLimits { clusters: 100, ..limits() });
    for seed in 1..20 {
        hear(&mut book, 0, &head(seed, 1), seed);
        pull(&mut book, 0, whole(1, 3));
    }
    book.used(at(1).1, id(19));
    (1..20).for_each(|seed| drop(hear(&mut book, 60 + u64::from(seed), &head(seed, 2), seed)));
    let next = |book: &mut Book| book.next_pull(at(90).0).map(|pull| pull.cluster);
    let begun: Vec<ClusterId> = (0..20).map_while(|_| next(&mut book)).collect();
    assert_eq!(begun.len(), CATALOG_UNUSED_MAX + 1);
    assert_eq!(begun.last(), Some(&id(19)));
}

#[test]
fn one_that_people_use_does_not_queue_behind_new_names_once_it_speaks_again() {
    let mut book = Book::new(BookLimits { clusters: 100, ..limits() });
    hear(&mut book, 0, &head(1, 1), 1);
    pull(&mut book, 0, whole(1, 3));
    book.used(at(0).1, id(1));
    hear(&mut book, 10, &head(1, 2), 1);
    for second in 10..1_000 {
        pull(&mut book, second, Pulled::Unreached);
    }
    for seed in 2..20 {
        hear(&mut book, 1_000, &head(seed, 1), seed);
    }
    let silent = core::iter::from_fn(|| book.next_pull(at(1_000).0)).count();
    assert_eq!(silent, CATALOG_UNPROVEN_MAX);
    hear(&mut book, 1_001, &head(1, 3), 1);
    let soon = 1_001 + CATALOG_RETRY_HEARD.as_secs();
    assert_eq!(book.next_pull(at(soon).0).map(|pull| pull.cluster), Some(id(1)));
}

#[test]
fn one_that_answers_slowly_holds_up_nobody_who_is_quick() {
    let mut book = Book::new(BookLimits { clusters: 100, ..limits() });
    for seed in 1..20 {
        hear(&mut book, 0, &head(seed, 1), seed);
        let cluster = book.next_pull(at(0).0).unwrap().cluster;
        // All but the first respond slowly.
        let took = if cluster == id(1) { 0 } else { CATALOG_SLOW.as_secs() + 1 };
        book.pulled(at(took), cluster, whole(1, 3), (Some(3), 3));
    }
    (1..20).for_each(|seed| drop(hear(&mut book, 60, &head(seed, 2), seed)));
    let begun: Vec<ClusterId> =
        (0..20).map_while(|_| Some(book.next_pull(at(60).0)?.cluster)).collect();
    assert_eq!(begun.len(), CATALOG_UNPROVEN_MAX + 1);
    assert!(begun.contains(&id(1)));
}
