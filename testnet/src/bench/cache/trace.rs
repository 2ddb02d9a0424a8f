//! Generates seeded traces of a million requests for 10,000 objects, with 80% going to 20% of the
//! objects.
//!
//! An object's rank determines its popularity, under one of two distributions:
//!
//! - **Two classes.** 80% of requests go uniformly to the first 2,000 ranks, and the rest uniformly
//!   to the other 8,000.
//! - **Nested.** The same split repeats within the popular class. The first 2,000, 400, 80 and 16
//!   ranks each get 80% of the enclosing class's requests, which approximates measured popularity
//!   curves.
//!
//! The assignment of objects to ranks is one of:
//!
//! - **Steady.** Ranks are fixed and requests are independent. Real traces are never like this, and
//!   counting is the best possible policy for it.
//! - **Changing.** Every 500 requests, a random popular rank swaps objects with a random rank, so
//!   each popular object is replaced once on average. Every 50,000 requests, a scan reads 1,000
//!   consecutive objects from a random start, as a backup would. Scans make up 2% of all requests.
//!
//! The parameters were chosen before any policy was measured.

use protocol_base::Prng;

pub(super) const OBJECTS: usize = 10_000;

/// Includes the requests of scans.
pub(super) const REQUESTS: usize = 1_000_000;

/// One in this many objects is popular.
const POPULAR_PART: usize = 5;

/// Size of the innermost class of the nested distribution.
const CORE: usize = 16;

/// Requests between rank swaps.
const CHANGE_EVERY: usize = 500;

/// Requests between the starts of two scans.
const SCAN_EVERY: usize = 50_000;

/// Objects per scan.
const SCAN: usize = 1_000;

/// The distribution of requests over ranks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::bench) enum Popularity {
    TwoClasses,
    Nested,
}

/// Whether objects change rank over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Drift {
    Steady,
    Changing,
}

/// Every kind of trace, with its label.
pub(super) const KINDS: [(&str, Popularity, Drift); 4] = [
    ("two classes, steady", Popularity::TwoClasses, Drift::Steady),
    ("two classes, changing", Popularity::TwoClasses, Drift::Changing),
    ("nested, steady", Popularity::Nested, Drift::Steady),
    ("nested, changing", Popularity::Nested, Drift::Changing),
];

/// Generates a trace as a sequence of object numbers.
pub(super) fn draw(popularity: Popularity, drift: Drift, mut prng: Prng) -> Vec<usize> {
    let mut by_rank: Vec<usize> = (0..OBJECTS).collect();
    prng.shuffle(&mut by_rank);
    let mut requests = Vec::with_capacity(REQUESTS);
    let mut scan = 0..0;
    for number in 0..REQUESTS {
        if drift == Drift::Changing && number % SCAN_EVERY == 0 {
            let first = below(OBJECTS, &mut prng);
            scan = first..first + SCAN;
        }
        if drift == Drift::Changing && number % CHANGE_EVERY == 0 {
            let popular = below(OBJECTS / POPULAR_PART, &mut prng);
            by_rank.swap(popular, below(OBJECTS, &mut prng));
        }
        requests.push(match scan.next() {
            Some(scanned) => scanned % OBJECTS,
            None => by_rank[rank(popularity, OBJECTS, &mut prng)],
        });
    }
    requests
}

/// Draws a rank below `objects`.
pub(in crate::bench) fn rank(popularity: Popularity, objects: usize, prng: &mut Prng) -> usize {
    let last_class = match popularity {
        Popularity::TwoClasses => objects / POPULAR_PART,
        Popularity::Nested => CORE,
    };
    let mut class = objects;
    while class > last_class {
        let popular = class / POPULAR_PART;
        if !prng.chance(4, 5) {
            return popular + below(class - popular, prng);
        }
        class = popular;
    }
    below(class, prng)
}

fn below(bound: usize, prng: &mut Prng) -> usize {
    prng.index(bound).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::{Drift, KINDS, OBJECTS, Popularity, REQUESTS, draw};
    use protocol_base::Prng;

    #[test]
    fn a_fifth_of_the_objects_gets_four_fifths_of_the_requests() {
        for (popularity, core) in [(Popularity::TwoClasses, 0.0064), (Popularity::Nested, 0.4096)] {
            let requests = draw(popularity, Drift::Steady, Prng::new(3));
            let mut counts = vec![0_u32; OBJECTS];
            requests.iter().for_each(|object| counts[*object] += 1);
            counts.sort_unstable_by(|one, other| other.cmp(one));
            let share =
                |first: usize| f64::from(counts[..first].iter().sum::<u32>()) / REQUESTS as f64;
            assert!((0.795..0.81).contains(&share(OBJECTS / 5)), "{popularity:?}");
            // With two classes, the top 16 objects lead only by chance.
            assert!((share(16) - core).abs() < 0.003, "{popularity:?}: {}", share(16));
        }
    }

    #[test]
    fn a_seed_decides_a_trace_and_all_have_the_same_length() {
        for (name, popularity, drift) in KINDS {
            let trace = draw(popularity, drift, Prng::new(5));
            assert_eq!(trace.len(), REQUESTS, "{name}");
            assert!(trace.iter().all(|object| *object < OBJECTS), "{name}");
            assert_eq!(trace, draw(popularity, drift, Prng::new(5)), "{name}");
        }
    }
}
