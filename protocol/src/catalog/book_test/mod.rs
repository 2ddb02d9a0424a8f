//! Tests of the registry with honest and hostile clusters, and their shared fixtures.

use std::collections::BTreeSet;

use super::catalog_test::{head, key};
use super::{Book, BookLimits, Head, Heard, Known, Pulled, Standing};
use crate::{ClusterId, Instant, WallTime};

mod heard;
mod room;
mod turns;

fn limits() -> BookLimits {
    BookLimits {
        own: id(0),
        clusters: 4,
        entries_of_one: 100,
        entries: 250,
        allowed: BTreeSet::new(),
        blocked: BTreeSet::new(),
    }
}

fn id(seed: u8) -> ClusterId {
    key(seed).public().cluster()
}

fn at(seconds: u64) -> (Instant, WallTime) {
    (Instant::from_millis(seconds * 1_000), WallTime::from_unix_millis(seconds * 1_000))
}

fn hear(book: &mut Book, seconds: u64, head: &Head, seed: u8) -> Heard {
    let (now, wall) = at(seconds);
    book.hear(now, wall, &head.sign(&key(seed)).unwrap())
}

fn known(book: &Book, seconds: u64, seed: u8) -> Known {
    book.known(at(seconds).0).into_iter().find(|known| known.cluster == id(seed)).unwrap()
}

/// Runs the due pull with the result `end`.
fn pull(book: &mut Book, seconds: u64, end: Pulled) -> Option<ClusterId> {
    pull_many(book, seconds, end, 0)
}

/// Like [`pull`], with `taken` entries received.
fn pull_many(book: &mut Book, seconds: u64, end: Pulled, taken: u64) -> Option<ClusterId> {
    let (now, wall) = at(seconds);
    while !book.give_way(now, wall).is_empty() {}
    let pull = book.next_pull(now)?;
    let held = match end {
        Pulled::Whole { entries, .. } => Some(entries),
        Pulled::Unreached | Pulled::Lied | Pulled::Crowded | Pulled::Summed { .. } => None,
    };
    book.pulled((now, wall), pull.cluster, end, (held, taken));
    Some(pull.cluster)
}

fn whole(sequence: u64, entries: u64) -> Pulled {
    Pulled::Whole { standing: Standing { epoch: 1, sequence }, entries }
}

/// Returns a head issued at `seconds`.
fn said(seed: u8, seconds: u64, entries: u64) -> Head {
    Head { issued: at(seconds).1, entries, ..head(seed, 1) }
}
