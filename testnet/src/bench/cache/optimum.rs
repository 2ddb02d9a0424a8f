//! Belady's optimal cache policy, which uses knowledge of future requests to give an upper bound.
//!
//! It evicts, or declines to admit, the object whose next use is furthest away. See Belady, "A
//! study of replacement algorithms for a virtual-storage computer", 1966.

use std::collections::BTreeSet;

/// Returns the most hits possible with `capacity` entries. Object numbers must be below `objects`.
///
/// Runs in O(requests · log capacity).
pub(super) fn hits(requests: &[usize], objects: usize, capacity: usize) -> u64 {
    let next = next_uses(requests, objects);
    // The cached objects ordered by next use, and the next use of each cached object.
    let mut kept: BTreeSet<(usize, usize)> = BTreeSet::new();
    let mut wanted_at = vec![None; objects];
    let mut hits = 0;
    for (object, next) in requests.iter().copied().zip(next) {
        if let Some(now) = wanted_at[object].take() {
            hits += 1;
            kept.remove(&(now, object));
        }
        kept.insert((next, object));
        wanted_at[object] = Some(next);
        if kept.len() > capacity
            && let Some((_, last)) = kept.pop_last()
        {
            wanted_at[last] = None;
        }
    }
    hits
}

/// Returns, for each request, the index of the next request for the same object, or the length if
/// none.
fn next_uses(requests: &[usize], objects: usize) -> Vec<usize> {
    let mut seen = vec![requests.len(); objects];
    let mut next: Vec<usize> = requests
        .iter()
        .enumerate()
        .rev()
        .map(|(number, object)| std::mem::replace(&mut seen[*object], number))
        .collect();
    next.reverse();
    next
}

#[cfg(test)]
mod tests {
    use super::hits;
    use protocol_base::Prng;

    /// Finds the most hits by exhaustive search.
    fn tried(requests: &[usize], kept: &[usize], capacity: usize) -> u64 {
        let Some((object, rest)) = requests.split_first() else { return 0 };
        if kept.contains(object) {
            return 1 + tried(rest, kept, capacity);
        }
        let mut best = tried(rest, kept, capacity);
        let mut with = kept.to_vec();
        with.push(*object);
        if with.len() <= capacity {
            return best.max(tried(rest, &with, capacity));
        }
        for out in 0..kept.len() {
            let mut without = with.clone();
            without.swap_remove(out);
            best = best.max(tried(rest, &without, capacity));
        }
        best
    }

    #[test]
    fn matches_exhaustive_search() {
        let mut prng = Prng::new(1);
        for _ in 0..50 {
            let requests: Vec<usize> = (0..10).filter_map(|_| prng.index(5)).collect();
            assert_eq!(hits(&requests, 5, 2), tried(&requests, &[], 2), "{requests:?}");
        }
    }
}
