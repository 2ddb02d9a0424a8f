//! Incrementally maintained digests of a peer's inventory, one per partition.
//!
//! The digest of a set of rows is the sum, modulo 2^128, of their truncated SHA-256 hashes. It is
//! independent of order, each update is one addition, and partition digests add up to group
//! digests. Two different sets collide by accident with probability 2^-128.
//!
//! Digests do not protect against malicious members, which could search for colliding owners or
//! claim rows that they lack. Delivered blocks are still verified against their CIDs. The caller
//! must report each change to the store exactly once.

use std::collections::BTreeMap;

use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::placement::Partition;

use super::row::Row;

/// The row count and digest of one or more partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bucket {
    pub rows: u64,
    /// The wrapping sum of the row digests.
    pub sum: u128,
}

impl Bucket {
    /// Combines the buckets of two disjoint sets of rows.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self { rows: self.rows.saturating_add(other.rows), sum: self.sum.wrapping_add(other.sum) }
    }
}

/// A local version of one partition. Equal stamps mean that it has not changed. Stamps are never
/// sent to other peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp(u64);

/// The digests of a peer's inventory, by partition.
///
/// Memory: about 60 bytes per non-empty partition, at most 8 MiB.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    buckets: BTreeMap<Partition, (Bucket, Stamp)>,
    /// The number of changes so far, which is also the latest stamp.
    changes: u64,
    pub(super) bugs: Bugs,
}

impl Summary {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns an empty summary that inherits the injected bugs of its owner.
    #[must_use]
    pub fn with_bugs(bugs: Bugs) -> Self {
        Self { bugs, ..Self::default() }
    }

    /// Adds a new row. Adding one twice corrupts the digest until the summary is rebuilt.
    pub fn insert(&mut self, row: &Row) {
        let digest = row.digest();
        self.change(row, |bucket| Bucket {
            rows: bucket.rows.saturating_add(1),
            sum: bucket.sum.wrapping_add(digest),
        });
    }

    /// Removes a row that was present.
    pub fn remove(&mut self, row: &Row) {
        let digest = row.digest();
        self.change(row, |bucket| Bucket {
            rows: bucket.rows.saturating_sub(1),
            sum: bucket.sum.wrapping_sub(digest),
        });
    }

    /// Replaces the buckets of `partitions` with those in `fresh`. Unchanged ones keep their stamps.
    pub fn replace(&mut self, partitions: &[Partition], fresh: &Self) {
        for &partition in partitions {
            let bucket = fresh.bucket(partition);
            if bucket == Bucket::default() {
                self.buckets.remove(&partition);
            } else if bucket != self.bucket(partition) {
                self.changes += 1;
                self.buckets.insert(partition, (bucket, Stamp(self.changes)));
            }
        }
    }

    fn change(&mut self, row: &Row, changed: impl Fn(Bucket) -> Bucket) {
        let partition = row.partition();
        if self.bugs.has(Bug::SkipPartitions) && partition.index().is_multiple_of(8) {
            return;
        }
        self.changes += 1;
        let (bucket, stamp) = self.buckets.entry(partition).or_default();
        (*bucket, *stamp) = (changed(*bucket), Stamp(self.changes));
        if *bucket == Bucket::default() {
            self.buckets.remove(&partition);
        }
    }

    /// Returns a partition's row count and digest.
    #[must_use]
    pub fn bucket(&self, partition: Partition) -> Bucket {
        self.buckets.get(&partition).map_or_else(Bucket::default, |(bucket, _)| *bucket)
    }

    /// Returns a partition's stamp. An empty partition always has the default stamp.
    #[must_use]
    pub fn stamp(&self, partition: Partition) -> Stamp {
        self.buckets.get(&partition).map_or_else(Stamp::default, |(_, stamp)| *stamp)
    }

    /// Returns the non-empty partitions, in order.
    pub fn partitions(&self) -> impl Iterator<Item = (Partition, Bucket)> + '_ {
        self.buckets.iter().map(|(partition, (bucket, _))| (*partition, *bucket))
    }

    /// Returns the non-empty partitions in an inclusive range, in order.
    pub(super) fn between(
        &self,
        first: Partition,
        last: Partition,
    ) -> impl Iterator<Item = (Partition, Bucket)> + '_ {
        self.buckets.range(first..=last).map(|(partition, (bucket, _))| (*partition, *bucket))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use protocol_base::Prng;

    use super::{Bucket, Summary};
    use crate::repair::testing::row;

    proptest! {
        #[test]
        fn summary_is_independent_of_update_order(seed: u64, count in 1..60u64) {
            let mut prng = Prng::new(seed);
            let mut rows: Vec<_> = (0..count).map(|n| row(&mut prng, n % 7)).collect();
            let summary = |rows: &[_]| {
                let mut summary = Summary::new();
                rows.iter().for_each(|row| summary.insert(row));
                summary
            };
            let direct = summary(&rows);
            // Insert the rows in another order, with extra rows that are then removed.
            let temporary: Vec<_> = (0..count).map(|n| row(&mut prng, n)).collect();
            prng.shuffle(&mut rows);
            let mut reordered = summary(&temporary);
            rows.iter().for_each(|row| reordered.insert(row));
            temporary.iter().for_each(|row| reordered.remove(row));
            prop_assert!(direct.partitions().eq(reordered.partitions()));
            // Removing a row changes the digest.
            let before = reordered.bucket(rows[0].partition());
            reordered.remove(&rows[0]);
            prop_assert_ne!(before, reordered.bucket(rows[0].partition()));
            rows[1..].iter().for_each(|row| reordered.remove(row));
            prop_assert_eq!(reordered.partitions().map(|(_, bucket)| bucket).fold(Bucket::default(), Bucket::and), Bucket::default());
            prop_assert_eq!(reordered.partitions().count(), 0);
        }

        #[test]
        fn digest_covers_the_root_flag_but_not_the_size(seed: u64) {
            let mut row = row(&mut Prng::new(seed), 1);
            let before = row.digest();
            row.bytes += 1;
            prop_assert_eq!(row.digest(), before);
            row.root = !row.root;
            prop_assert_ne!(row.digest(), before);
        }
    }
}
