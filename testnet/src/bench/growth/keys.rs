//! Chooses the objects that the growth benchmark writes, reads and lists.

use std::ops::Range;

use protocol_base::Prng;

use crate::bench::cache::{Popularity, rank};
use crate::bench::s3::Object;

pub(super) const OBJECT_BYTES: usize = 1 << 10;

/// A prime above any object count, so multiplying by it permutes the numbers below a count, or below 2^32.
const SCATTER: usize = 2_654_435_761;

/// Returns the object that is written at this position. Keys arrive in no order, as hashed names do.
pub(super) const fn object(number: usize) -> Object {
    Object { size: OBJECT_BYTES, id: number * SCATTER % (1 << 32) }
}

/// Returns which of the first `uploads` is the source of the copy that is made at this position.
/// Consecutive copies share a source, which is then cached.
pub(super) const fn copy_source(number: usize, uploads: usize) -> Object {
    object(number / 64 % uploads)
}

/// Returns the keys of these objects in ascending order, in which a peer adds them with the fewest
/// cache misses. They are still spread among all other keys.
pub(super) fn sorted(numbers: Range<usize>) -> Vec<String> {
    let mut keys: Vec<String> = numbers.map(|number| object(number).key()).collect();
    keys.sort_unstable();
    keys
}

/// Draws one of the first `objects`. A fifth of them, of all ages, get four fifths of the draws.
pub(super) fn skewed(objects: usize, seed: u64) -> Object {
    object(rank(Popularity::TwoClasses, objects, &mut Prng::new(seed)) * SCATTER % objects)
}

/// Draws a key that most stored keys follow. It need not exist.
pub(super) fn list_start(seed: u64) -> Object {
    let offset = Prng::new(seed).index(1_000_000_000).unwrap_or(0);
    Object { size: OBJECT_BYTES, id: 1_000_000_000 + offset }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::{list_start, object, skewed};
    use crate::bench::s3::PAGE_KEYS;

    /// The smallest size that the benchmark accepts.
    const OBJECTS: usize = 2_000;

    #[test]
    fn keys_are_distinct_and_a_full_page_follows_every_start() {
        let keys: BTreeSet<String> = (0..OBJECTS).map(|number| object(number).key()).collect();
        assert_eq!(keys.len(), OBJECTS);
        for seed in 0..100 {
            assert!(keys.range(list_start(seed).key()..).count() > PAGE_KEYS);
        }
    }

    #[test]
    fn reads_are_skewed_and_hit_only_stored_objects() {
        let mut counts: BTreeMap<usize, u32> =
            (0..OBJECTS).map(|number| (object(number).id, 0)).collect();
        for seed in 0..100_000 {
            *counts.get_mut(&skewed(OBJECTS, seed).id).unwrap() += 1;
        }
        let mut counts: Vec<u32> = counts.into_values().collect();
        counts.sort_unstable();
        let popular: u32 = counts.iter().rev().take(OBJECTS / 5).sum();
        assert!((79_000..81_000).contains(&popular), "{popular}");
    }
}
