//! Tests of catalog quotas and eviction.

use std::collections::BTreeSet;

use super::super::catalog_test::head;
use super::super::{Book, BookLimits, Head, Pulled, Reach, Standing};
use super::{at, hear, id, known, limits, pull, said, whole};
use crate::limits::{
    CATALOG_GROWTH, CATALOG_KEPT, CATALOG_TRIAL, SUMMARY_CROWDED_PAUSE, SUMMARY_RATE_BYTES,
};

#[test]
fn pulls_under_way_count_towards_the_quota() {
    let mut book = Book::new(limits());
    for seed in 1..=4 {
        hear(&mut book, 0, &Head { entries: 90, ..head(seed, 1) }, seed);
    }
    let room: Vec<u64> = (0..4).map(|_| book.next_pull(at(0).0).unwrap().entries_max).collect();
    assert_eq!(room, [100, 100, 50, 50]);
}

#[test]
fn what_is_kept_of_a_cluster_is_not_believed_without_its_entries() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    pull(&mut book, 1, whole(5, 3));
    let (_, kept) = book.take_changed().pop().unwrap();
    let mut again = Book::new(limits());
    assert!(again.take_in(at(0).0, kept.clone().unwrap(), false));
    assert_eq!((known(&again, 0, 1).held, known(&again, 0, 1).current_at), (0, None));
    assert_eq!(pull(&mut again, 0, whole(5, 3)), Some(id(1)));
    let blocked = BookLimits { blocked: BTreeSet::from([id(1)]), ..limits() };
    assert!(!Book::new(blocked).take_in(at(0).0, kept.unwrap(), true));
}

#[test]
fn quotas_bound_what_is_pulled() {
    let mut book = Book::new(limits());
    for (seed, entries) in [(1, 90), (2, 90), (3, 90)] {
        hear(&mut book, 0, &head(seed, 1), seed);
        let pull = book.next_pull(at(0).0).unwrap();
        assert!(pull.entries_max <= 100);
        let room = 250 - 90 * (u64::from(seed) - 1);
        assert_eq!(pull.entries_max, room.min(100), "cluster {seed}");
        book.pulled(at(0), pull.cluster, whole(1, entries), (None, 0));
    }
    // A catalog that outgrows its space loses its entries and is queried remotely.
    hear(&mut book, 1, &Head { entries: 71, ..head(1, 2) }, 1);
    assert_eq!(book.give_way(at(1).0, at(1).1), [id(1)]);
    assert_eq!((known(&book, 1, 1).held, known(&book, 1, 1).reach), (0, Reach::TooLarge));
    assert!(book.next_pull(at(1).0).unwrap().is_too_large);
    let summed = Pulled::Summed { standing: Standing { epoch: 1, sequence: 2 }, bytes: 9 };
    book.pulled(at(1), id(1), summed, (None, 0));
    // Its head declares a smaller catalog.
    hear(&mut book, 600, &head(1, 3), 1);
    assert_eq!(pull(&mut book, 600, whole(3, 1)), Some(id(1)));
    assert_eq!(known(&book, 600, 1).reach, Reach::Reached);
}

#[test]
fn whoever_says_less_than_it_has_gets_no_more_room_than_it_says() {
    let mut book = Book::new(BookLimits { entries_of_one: 1 << 20, entries: 1 << 20, ..limits() });
    for seed in 1..=4 {
        hear(&mut book, 0, &Head { entries: 0, ..head(seed, 1) }, seed);
        assert_eq!(book.next_pull(at(0).0).unwrap().entries_max, CATALOG_GROWTH);
    }
}

#[test]
fn one_that_is_kept_does_not_go_for_what_others_only_promise() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &Head { entries: 50, ..head(1, 1) }, 1);
    pull(&mut book, 0, whole(1, 50));
    book.used(at(0).1, id(1));
    for seed in [2, 3] {
        hear(&mut book, 1, &Head { entries: 100, ..head(seed, 1) }, seed);
        assert!(!book.next_pull(at(1).0).unwrap().is_too_large);
    }
    hear(&mut book, 2, &Head { entries: 51, ..head(1, 2) }, 1);
    assert_eq!(book.give_way(at(2).0, at(2).1), []);
}

#[test]
fn of_a_catalog_that_is_too_large_the_summary_is_asked_for_but_not_at_every_change() {
    let mut book = Book::new(limits());
    let large = |sequence| Head { entries: 101, ..head(1, sequence) };
    let summed =
        |sequence, bytes| Pulled::Summed { standing: Standing { epoch: 1, sequence }, bytes };
    hear(&mut book, 0, &large(1), 1);
    assert!(book.clone().next_pull(at(0).0).unwrap().is_too_large);
    assert_eq!(pull(&mut book, 0, summed(1, 1_000 * SUMMARY_RATE_BYTES)), Some(id(1)));
    assert!(book.is_too_large(id(1)));
    assert_eq!(pull(&mut book, 5_000, summed(1, 0)), None, "nothing changed");
    hear(&mut book, 10, &large(2), 1);
    assert_eq!(pull(&mut book, 999, summed(2, 0)), None, "it would cost too much");
    assert_eq!(pull(&mut book, 1_000, summed(2, 0)), Some(id(1)));
    // An evicted summary is fetched again after a pause.
    let later = 1_000 + SUMMARY_CROWDED_PAUSE.as_secs();
    for (is_kept, again) in [(true, None), (false, Some(id(1)))] {
        let mut book = book.clone();
        book.summaries_kept(at(1_000).0, |_| is_kept);
        assert_eq!(pull(&mut book, later - 1, summed(2, 0)), None);
        assert_eq!(pull(&mut book, later, summed(2, 0)), again);
    }
    let reach = |seconds| known(&book, seconds, 1).reach;
    assert_eq!((reach(11), reach(1_000)), (Reach::TooLarge, Reach::Unreached), "it is silent");
    // Its head declares a smaller catalog.
    hear(&mut book, 1_001, &head(1, 3), 1);
    assert!(!book.next_pull(at(1_001).0).unwrap().is_too_large);
}

#[test]
fn a_catalog_of_no_use_gives_way_to_one_that_has_no_room_and_one_in_use_never() {
    let mut book = Book::new(limits());
    for seed in 1..=3 {
        hear(&mut book, 0, &said(seed, 0, 80), seed);
        pull(&mut book, 0, whole(1, 80));
    }
    let week = CATALOG_TRIAL.as_secs();
    book.used(at(week - 5).1, id(1));
    book.used(at(week - 5).1, id(3));
    let (now, wall) = at(week);
    for seed in 1..=3 {
        hear(&mut book, week, &said(seed, week, 80), seed);
    }
    assert_eq!(book.give_way(now, wall), [], "nobody wants anything");
    hear(&mut book, week, &said(4, week, 90), 4);
    assert_eq!(book.give_way(now, wall), [id(2)]);
    assert_eq!(book.give_way(now, wall), [], "there is room now");
    let kept = book.take_changed().into_iter().find(|(cluster, _)| *cluster == id(2));
    assert_eq!(kept.unwrap().1.unwrap().held, 0);
    let taken = book.next_pull(now).unwrap();
    assert_eq!((taken.cluster, taken.entries_max), (id(4), 90));
    book.pulled((now, wall), id(4), whole(1, 90), (Some(90), 90));
    // The evicted catalog cannot return by displacing used or new ones.
    hear(&mut book, week + 60, &said(2, week + 60, 80), 2);
    assert_eq!(book.give_way(at(week + 60).0, at(week + 60).1), []);
    assert!(book.next_pull(at(week + 60).0).unwrap().is_too_large);
    assert_eq!([1, 3, 4].map(|seed| known(&book, week + 60, seed).held), [80, 80, 90]);
}

#[test]
fn nobody_gives_way_to_one_that_is_larger_than_any_may_be() {
    let mut book = Book::new(limits());
    for seed in 1..=3 {
        hear(&mut book, 0, &said(seed, 0, 80), seed);
        pull(&mut book, 0, whole(1, 80));
    }
    let late = 2 * CATALOG_TRIAL.as_secs();
    hear(&mut book, late, &said(4, late, 101), 4);
    assert_eq!(book.give_way(at(late).0, at(late).1), []);
}

#[test]
fn new_names_do_not_push_out_what_people_use_while_it_is_away() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 1), 1);
    pull(&mut book, 0, whole(1, 3));
    book.used(at(0).1, id(1));
    let later = 2 * CATALOG_KEPT.as_secs();
    for seed in 2..20 {
        let second = later + u64::from(seed) * 3_600;
        hear(&mut book, second, &said(seed, second, 3), seed);
    }
    assert_eq!(known(&book, later + 99 * 3_600, 1).held, 3);
}
