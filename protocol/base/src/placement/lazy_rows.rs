//! A table with a row for every partition, in which each row is computed on first use.
//!
//! A peer in a large cluster stores few of the partitions, so it never needs most rows.

use std::iter::Map;
use std::slice::Iter;
use std::sync::Arc;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;

use super::partition::Partition;
use crate::limits::PARTITIONS;

/// A slot that has not been used yet. No topology has that many peers.
const NOT_COMPUTED: u16 = u16::MAX - 1;

type Row<'a> = Map<Iter<'a, AtomicU16>, fn(&AtomicU16) -> u16>;

/// Rows of peer indexes. Clones share them.
#[derive(Clone, Debug)]
pub struct LazyRows {
    width: usize,
    /// A slot only changes from [`NOT_COMPUTED`] to its one value, so threads need no ordering.
    slots: Arc<[AtomicU16]>,
}

impl LazyRows {
    /// Allocates 256 KiB for each unit of `width`.
    #[must_use]
    pub fn new(width: usize) -> Self {
        let slots = (0..width * PARTITIONS as usize).map(|_| AtomicU16::new(NOT_COMPUTED));
        Self { width, slots: slots.collect() }
    }

    /// Returns a partition's row. `compute` must give the same values on every call, and at least
    /// as many as the row is wide.
    pub fn row<I: IntoIterator<Item = u16>>(
        &self,
        partition: Partition,
        compute: impl FnOnce() -> I,
    ) -> Row<'_> {
        let row = &self.slots[partition.index() * self.width..][..self.width];
        if row.iter().any(|slot| slot.load(Relaxed) == NOT_COMPUTED) {
            row.iter().zip(compute()).for_each(|(slot, value)| slot.store(value, Relaxed));
        }
        row.iter().map(|slot| slot.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::{LazyRows, Partition};

    #[test]
    fn each_row_is_computed_once_and_only_when_it_is_used() {
        let rows = LazyRows::new(2);
        let mut computed = Vec::new();
        for number in [7, 8, 7] {
            let row = rows.row(Partition::new(number.into()).unwrap(), || {
                computed.push(number);
                number..
            });
            assert_eq!(Vec::from_iter(row), [number, number + 1]);
        }
        assert_eq!(computed, [7, 8]);
    }
}
