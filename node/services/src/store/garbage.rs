//! Orders the segments that have garbage, so that the writer finds the next one to compact without visiting the others.

use std::collections::BTreeSet;

use protocol_base::index::Segment;

/// Even a full store compacts a segment only if at least one byte in this many is garbage. Copying
/// more than fifteen bytes to gain one would wear out the disk.
const GARBAGE_DIVISOR: u64 = 16;

/// Like [`GARBAGE_DIVISOR`] for an idle store, which copies at most seven bytes per byte reclaimed.
const IDLE_GARBAGE_DIVISOR: u64 = 8;

/// How urgently space is needed, which sets the garbage threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    /// The store is serving commands.
    Low,
    /// The store is idle.
    Idle,
    /// A put is waiting for space.
    Urgent,
}

impl Urgency {
    const ALL: [Self; 3] = [Self::Low, Self::Idle, Self::Urgent];

    const fn is_worth_compacting(self, segment: Segment) -> bool {
        let garbage = segment.indexed.saturating_sub(segment.live);
        match self {
            Self::Low => garbage > segment.indexed / 2,
            Self::Idle => garbage >= segment.indexed / IDLE_GARBAGE_DIVISOR,
            Self::Urgent => garbage >= segment.indexed / GARBAGE_DIVISOR,
        }
    }
}

/// The segments of one volume that have garbage. Each operation costs O(log segments).
#[derive(Clone, Debug, Default)]
pub(super) struct GarbageIndex {
    /// For each urgency, the live bytes and the number of each segment above its threshold.
    sparse: [BTreeSet<(u64, u32)>; Urgency::ALL.len()],
    /// The live share and the number of each segment.
    by_live_share: BTreeSet<(u128, u32)>,
}

impl GarbageIndex {
    pub(super) fn insert(&mut self, number: u32, segment: Segment) {
        let Some(share) = live_share(segment) else { return };
        self.by_live_share.insert((share, number));
        for urgency in Urgency::ALL.into_iter().filter(|it| it.is_worth_compacting(segment)) {
            self.sparse[urgency as usize].insert((segment.live, number));
        }
    }

    /// `segment` must be the row that was inserted.
    pub(super) fn remove(&mut self, number: u32, segment: Segment) {
        let Some(share) = live_share(segment) else { return };
        self.by_live_share.remove(&(share, number));
        for sparse in &mut self.sparse {
            sparse.remove(&(segment.live, number));
        }
    }

    /// Returns the live bytes and the number of the emptiest segment above the threshold, other than `spared`.
    pub(super) fn sparsest(&self, urgency: Urgency, spared: Option<u32>) -> Option<(u64, u32)> {
        self.sparse[urgency as usize].iter().copied().find(|(_, number)| Some(*number) != spared)
    }

    /// Returns the live share and the number of the segment with the largest share of garbage.
    pub(super) fn dirtiest(&self) -> Option<(u128, u32)> {
        self.by_live_share.first().copied()
    }
}

/// Returns the live fraction of a segment in units of 2^-32, or `None` if it has no garbage.
fn live_share(segment: Segment) -> Option<u128> {
    (segment.indexed > segment.live)
        .then(|| (u128::from(segment.live) << 32) / u128::from(segment.indexed))
}

#[cfg(test)]
mod tests {
    use protocol_base::Prng;
    use protocol_base::index::Segment;

    use super::{GarbageIndex, Urgency, live_share};

    #[test]
    fn the_index_agrees_with_a_walk_over_all_segments() {
        let mut prng = Prng::new(1);
        let mut index = GarbageIndex::default();
        let mut rows = [Segment::default(); 6];
        for _ in 0..5_000 {
            let changed = u32::try_from(prng.below(6)).unwrap();
            let indexed = prng.below(64);
            let live = indexed.saturating_sub(prng.below(64) >> prng.below(6));
            let row = Segment { indexed, live, doomed: false };
            index.remove(changed, std::mem::replace(&mut rows[changed as usize], row));
            index.insert(changed, row);

            let dirty = || (0..).zip(rows).filter(|(_, row)| row.indexed > row.live);
            let shares = dirty().map(|(number, row)| (live_share(row).unwrap(), number));
            assert_eq!(index.dirtiest(), shares.min());
            for urgency in Urgency::ALL {
                let sparse = dirty()
                    .filter(|(number, row)| *number != 0 && urgency.is_worth_compacting(*row));
                let emptiest = sparse.map(|(number, row)| (row.live, number)).min();
                assert_eq!(index.sparsest(urgency, Some(0)), emptiest);
            }
        }
    }
}
