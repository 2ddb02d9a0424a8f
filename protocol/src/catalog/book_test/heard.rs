//! Tests of which heads the registry accepts and forwards, and which clusters it evicts.

use core::time::Duration;
use std::collections::BTreeSet;

use bytes::Bytes;

use super::super::catalog_test::{head, key};
use super::super::pace::silent_after;
use super::super::{Book, BookLimits, ClusterKey, Head, Heard, Reach, Standing};
use super::{at, hear, id, known, limits, pull, said, whole};
use crate::limits::{
    CATALOG_CLOCK_SKEW_MAX, CATALOG_EXPIRY, CATALOG_HEAD_PAUSE, CATALOG_KEPT, CATALOG_NEW_BURST,
    CATALOG_NEW_FORWARD_INTERVAL, CATALOG_RESIDENCY_MIN, CATALOG_TRIAL,
};
use crate::{Instant, WallTime};

#[test]
fn a_later_head_is_news_and_an_earlier_one_never_is() {
    let mut book = Book::new(limits());
    assert_eq!(hear(&mut book, 0, &head(1, 5), 1), Heard::New(id(1)));
    for sequence in [5, 4, 1] {
        assert_eq!(hear(&mut book, 60, &head(1, sequence), 1), Heard::Old, "{sequence}");
    }
    let earlier = Head { issued: WallTime::from_unix_millis(9_000_000), ..head(1, 4) };
    assert_eq!(hear(&mut book, 60, &earlier, 1), Heard::Old, "rolled back");
    assert!(matches!(hear(&mut book, 60, &head(1, 9), 2), Heard::Refused(_)));
    assert_eq!(hear(&mut book, 60, &head(1, 6), 1), Heard::New(id(1)));
    let begun_anew = Head { standing: Standing { epoch: 2, sequence: 1 }, ..head(1, 1) };
    assert_eq!(hear(&mut book, 61, &begun_anew, 1), Heard::New(id(1)));
}

#[test]
fn a_head_of_its_own_cluster_is_passed_on_once_and_not_kept() {
    let mut book = Book::new(limits());
    assert_eq!(hear(&mut book, 9, &head(0, 5), 0), Heard::New(id(0)));
    for sequence in [5, 4] {
        assert_eq!(hear(&mut book, 60, &head(0, sequence), 0), Heard::Old, "{sequence}");
    }
    assert_eq!(hear(&mut book, 60, &head(0, 6), 0), Heard::New(id(0)));
    assert_eq!((book.known(at(60).0), book.take_changed()), (Vec::new(), Vec::new()));
}

#[test]
fn signs_of_life_are_taken_now_and_then_and_changes_at_once() {
    let mut book = Book::new(limits());
    let mut life = head(1, 5);
    hear(&mut book, 100, &life, 1);
    let pause = CATALOG_HEAD_PAUSE.as_secs();
    life.issued = WallTime::from_unix_millis(50_000);
    assert_eq!(hear(&mut book, 101, &life, 1), Heard::Old);
    assert_eq!(hear(&mut book, 101, &head(1, 6), 1), Heard::New(id(1)));
    let life = Head { issued: WallTime::from_unix_millis(60_000), ..head(1, 6) };
    assert_eq!(hear(&mut book, 101 + pause, &life, 1), Heard::New(id(1)));
}

#[test]
fn many_new_names_at_once_are_not_all_taken() {
    let mut book = Book::new(BookLimits { clusters: 10_000, ..limits() });
    let mut news = 0;
    for seed in 0..2_000_u16 {
        let mut bytes = [7; 32];
        bytes[..2].copy_from_slice(&seed.to_be_bytes());
        let secret = ClusterKey::from_seed(bytes);
        let head = Head { key: secret.public(), ..head(1, 1) };
        let heard = book.hear(at(1).0, at(1).1, &head.sign(&secret).unwrap());
        news += u32::from(matches!(heard, Heard::New(_)));
    }
    assert!((CATALOG_NEW_BURST..CATALOG_NEW_BURST + 2).contains(&news), "{news}");
}

#[test]
fn changes_that_follow_each_other_closely_are_taken_and_not_all_passed_on() {
    let mut book = Book::new(limits());
    hear(&mut book, 1, &head(1, 1), 1);
    assert_eq!(hear(&mut book, 1, &head(1, 2), 1), Heard::Soon);
    assert_eq!(book.next_pull(at(1).0).unwrap().standing.sequence, 2);
    assert_eq!(hear(&mut book, 2, &head(1, 3), 1), Heard::New(id(1)));
}

#[test]
fn what_this_peer_asked_for_is_passed_on_once_everybody_is_told() {
    let mut book = Book::new(limits());
    let signed = |sequence| head(1, sequence).sign(&key(1)).unwrap();
    book.learn(at(1).0, at(1).1, &signed(1));
    assert_eq!(hear(&mut book, 1, &head(1, 1), 1), Heard::New(id(1)));
    assert_eq!(hear(&mut book, 1, &head(1, 1), 1), Heard::Old);
    book.learn(at(3).0, at(3).1, &signed(3));
    assert_eq!(hear(&mut book, 3, &head(1, 2), 1), Heard::Old);
    assert_eq!(hear(&mut book, 3, &head(1, 3), 1), Heard::New(id(1)));
    book.learn(at(5).0, at(5).1, &signed(3));
    assert_eq!(hear(&mut book, 5, &head(1, 3), 1), Heard::Old);
}

#[test]
fn a_clock_that_is_ahead_is_not_believed() {
    let mut book = Book::new(limits());
    let ahead = CATALOG_CLOCK_SKEW_MAX.as_secs() + 2;
    let head_of = |seconds: u64| Head { issued: at(seconds).1, ..head(1, 1) };
    assert_eq!(hear(&mut book, 1, &head_of(ahead), 1), Heard::Old);
    assert_eq!(hear(&mut book, 1, &head_of(ahead - 1), 1), Heard::New(id(1)));
}

#[test]
fn who_is_silent_does_not_answer() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    pull(&mut book, 1, whole(5, 3));
    let late = silent_after(2).as_secs() + 1;
    assert_eq!(known(&book, late - 1, 1).reach, Reach::Reached);
    let silent = known(&book, late, 1);
    assert_eq!(
        (silent.reach, silent.current_at, silent.held),
        (Reach::Unreached, Some(at(1).1), 3)
    );
    let life = Head { issued: WallTime::from_unix_millis(60_000), ..head(1, 5) };
    hear(&mut book, late, &life, 1);
    assert_eq!(known(&book, late, 1).reach, Reach::Reached);
}

#[test]
fn who_wants_few_clusters_knows_all_the_same_how_often_they_tell() {
    let mut book = Book::new(BookLimits { allowed: BTreeSet::from([id(1)]), ..limits() });
    hear(&mut book, 0, &head(1, 1), 1);
    assert_eq!(book.clusters(), 2);
    (2..9).for_each(|seed| drop(hear(&mut book, 0, &head(seed, 1), seed)));
    assert_eq!((book.known(at(0).0).len(), book.clusters()), (1, 2 + limits().clusters));
}

#[test]
fn new_names_do_not_push_out_who_is_kept() {
    let mut book = Book::new(limits());
    for seed in 1..=4 {
        hear(&mut book, 0, &head(seed, 1), seed);
    }
    for _ in 1..=4 {
        pull(&mut book, 0, whole(1, 3));
    }
    assert_eq!(hear(&mut book, 1, &head(5, 1), 5), Heard::Old, "all are in use");
    // One cluster has been silent for a long time.
    let later = CATALOG_KEPT.as_secs() + 1;
    for seed in [1, 3, 4] {
        hear(&mut book, later, &head(seed, 2), seed);
    }
    book.take_changed();
    assert_eq!(hear(&mut book, later, &head(5, 1), 5), Heard::New(id(5)));
    let gone: Vec<_> = book.take_changed().into_iter().filter(|(_, kept)| kept.is_none()).collect();
    assert_eq!(gone, [(id(2), None)], "its entries go as well");
    for seed in 6..100 {
        hear(&mut book, later, &head(seed, 1), seed);
    }
    let known = book.known(at(later).0);
    assert_eq!(known.len(), 4);
    assert_eq!(known.iter().filter(|known| known.held > 0).count(), 3);
}

#[test]
fn clusters_that_took_all_places_and_are_not_used_keep_nobody_out_for_long() {
    let mut book = Book::new(BookLimits { clusters: 8, ..limits() });
    for seed in 1..=8 {
        hear(&mut book, seed.into(), &head(seed, 1), seed);
        pull(&mut book, seed.into(), whole(1, 3));
    }
    book.used(at(9).1, id(1));
    let later = CATALOG_RESIDENCY_MIN.as_secs() + 9;
    assert_eq!(hear(&mut book, later - 8, &head(9, 1), 9), Heard::Old, "they have their time");
    assert_eq!(hear(&mut book, later, &head(9, 1), 9), Heard::New(id(9)));
    let known = |book: &Book, seed| {
        book.known(at(later).0).into_iter().any(|known| known.cluster == id(seed))
    };
    assert!(known(&book, 7) && !known(&book, 8), "the last one that had its time");
    // An established cluster stays, even if it is unused.
    let month = 4 * CATALOG_TRIAL.as_secs();
    for seed in [1, 2, 3, 4, 5, 6, 7, 9] {
        hear(&mut book, month, &said(seed, month, 3), seed);
    }
    pull(&mut book, month, whole(1, 3));
    assert_eq!(hear(&mut book, month, &said(10, month, 3), 10), Heard::Old);
}

#[test]
fn own_blocked_and_unlisted_clusters_are_none_of_its_business() {
    let none = |limits: BookLimits| {
        let mut book = Book::new(limits);
        hear(&mut book, 0, &head(1, 1), 1) == Heard::Old
    };
    assert!(!none(limits()));
    // The own cluster's head is forwarded but not stored.
    let mut book = Book::new(BookLimits { own: id(1), ..limits() });
    assert_eq!(hear(&mut book, 0, &head(1, 1), 1), Heard::New(id(1)));
    assert_eq!(hear(&mut book, 0, &head(1, 1), 1), Heard::Old);
    assert!(book.known(at(0).0).is_empty() && book.next_pull(at(0).0).is_none());
    assert!(none(BookLimits { blocked: BTreeSet::from([id(1)]), ..limits() }));
    assert!(!none(BookLimits { allowed: BTreeSet::from([id(1)]), ..limits() }));
}

#[test]
fn what_is_not_kept_is_passed_on_once() {
    let mut book = Book::new(BookLimits { allowed: BTreeSet::from([id(2)]), ..limits() });
    assert_eq!(hear(&mut book, 0, &head(1, 5), 1), Heard::New(id(1)));
    for sequence in [5, 4] {
        assert_eq!(hear(&mut book, 60, &head(1, sequence), 1), Heard::Old, "{sequence}");
    }
    assert_eq!(hear(&mut book, 60, &head(1, 6), 1), Heard::New(id(1)));
    assert!(book.known(at(60).0).is_empty() && book.next_pull(at(60).0).is_none());
    assert!(book.take_changed().is_empty(), "nothing is written of it");
    // An expired cluster is no longer counted.
    assert_eq!(book.clusters(), 2);
    book.expire(at(CATALOG_EXPIRY.as_secs() + 60).1);
    assert_eq!(book.clusters(), 1);
}

#[test]
fn new_clusters_have_others_pass_on_no_more_than_some_and_do_not_silence_each_other() {
    let mut book = Book::new(BookLimits { clusters: 100, ..limits() });
    (0..=51).for_each(|seed| drop(hear(&mut book, 0, &head(seed, 1), seed)));
    book.used(at(0).1, id(1));
    // All but the last change once a second, until the burst allowance is used up.
    let (seconds, last) = (40, 10);
    let mut told = [0; 51];
    for second in 1..=seconds {
        for seed in 1..=50 {
            let heard = hear(&mut book, second, &head(seed, 1 + second), seed);
            assert_ne!(heard, Heard::Old, "it is taken all the same");
            let is_told = second > seconds - last && heard == Heard::New(id(seed));
            told[usize::from(seed)] += u128::from(is_told);
        }
    }
    let allowed = u128::from(last) * 1_000 / CATALOG_NEW_FORWARD_INTERVAL.as_millis();
    let of_new: u128 = told[2..].iter().sum();
    assert!((allowed..=2 * allowed).contains(&of_new), "{of_new}");
    assert_eq!(told[1], last.into(), "one that people here use is no newcomer");
    assert_eq!(hear(&mut book, seconds, &head(51, 2), 51), Heard::New(id(51)));
}

#[test]
fn a_book_is_the_same_after_a_start() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &head(1, 5), 1);
    pull(&mut book, 1, whole(5, 3));
    let kept: Vec<_> = book.take_changed().into_iter().filter_map(|(_, kept)| kept).collect();
    let mut again = Book::new(limits());
    for one in kept {
        assert!(again.take_in(at(0).0, one, true));
    }
    let now = known(&again, 0, 1);
    assert_eq!((now.held, now.current_at), (3, Some(at(1).1)));
    assert_eq!(hear(&mut again, 1, &head(1, 4), 1), Heard::Old, "no roll back across a start");
    assert_eq!(again.next_pull(Instant::ZERO.after(Duration::from_secs(9))), None);
    assert_eq!(again.heads(9), [head(1, 5).sign(&key(1)).unwrap()]);
    assert_eq!(again.heads(0), Vec::<Bytes>::new());
}

#[test]
fn a_cluster_that_is_silent_for_long_is_forgotten_and_old_words_do_not_bring_it_back() {
    let mut book = Book::new(limits());
    hear(&mut book, 0, &said(1, 0, 3), 1);
    pull(&mut book, 1, whole(1, 3));
    hear(&mut book, 0, &said(2, 9, 3), 2);
    let late = CATALOG_EXPIRY.as_secs();
    book.take_changed();
    book.expire(at(late).1);
    assert_eq!(book.take_changed(), []);
    book.expire(at(late + 1).1);
    assert_eq!(book.take_changed(), [(id(1), None)], "its entries go as well");
    assert_eq!(hear(&mut book, late + 1, &said(1, 0, 3), 1), Heard::Old);
    assert_eq!(hear(&mut book, late + 1, &said(1, late, 3), 1), Heard::New(id(1)));
    assert_eq!(book.known(at(late).0).len(), 2);
}
