//! Segment file names, and the writer's in-memory table of segments.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol_base::index::{Segment, Totals};

use super::garbage::GarbageIndex;
use super::volumes::{AbsentSegments, Volumes};

pub(super) fn name_of(number: u32) -> String {
    format!("{number:010}.segment")
}

/// Parses a segment file name. Returns `None` for any other file.
pub(super) fn number_of(name: &str) -> Option<u32> {
    let number = name.strip_suffix(".segment")?.parse().ok()?;
    // Accept only the canonical spelling, so that two files cannot have the same number.
    (name_of(number) == name).then_some(number)
}

/// An in-memory copy of the segment rows and totals in `Map::Segments`, without segments being
/// deleted.
#[derive(Debug)]
pub(super) struct SegmentTable {
    volumes: Arc<Volumes>,
    header_bytes: u64,
    segments: BTreeMap<u32, Segment>,
    pub(super) totals: Totals,
    /// Bytes that compression saves.
    pub(super) saved_bytes: u64,
    /// The segments on draining volumes.
    pub(super) draining: BTreeSet<u32>,
    /// The absent segments that the sums account for. It can lag behind [`Volumes::absent`].
    absent: AbsentSegments,
    pub(super) absent_blocks: u64,
    /// The bytes that holes have freed in each segment since the store started.
    holes: BTreeMap<u32, u64>,
    /// The sum of `holes`, without the absent segments.
    hole_bytes: u64,
    /// The segments from which compaction can gain nothing more for as long as they have this row.
    exhausted: BTreeMap<u32, Segment>,
    /// One sum per volume, followed by one for the segments that are on no working volume.
    sums: Vec<SegmentSum>,
    /// The segments with garbage that are neither absent nor exhausted, divided like `sums`.
    garbage: Vec<GarbageIndex>,
}

/// Totals over some segments.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SegmentSum {
    /// The segments that are not exhausted. A drain ends when its volume has none.
    pub(super) unexhausted: u64,
    pub(super) indexed: u64,
    pub(super) live: u64,
}

/// The usage figures that the writer publishes from its segment table.
#[derive(Clone, Debug, Default)]
pub(super) struct Figures {
    pub(super) volumes: Vec<SegmentSum>,
    pub(super) absent_segments: usize,
    pub(super) missing_bytes: u64,
    pub(super) small_bytes: u64,
    /// The total length of all blocks after compression, without record headers.
    pub(super) stored_bytes: u64,
    pub(super) saved_bytes: u64,
}

impl SegmentTable {
    pub(super) fn new(volumes: Arc<Volumes>, header_bytes: usize) -> Self {
        Self {
            sums: vec![SegmentSum::default(); volumes.list.len() + 1],
            garbage: vec![GarbageIndex::default(); volumes.list.len() + 1],
            volumes,
            header_bytes: header_bytes as u64,
            segments: BTreeMap::new(),
            totals: Totals::default(),
            saved_bytes: 0,
            draining: BTreeSet::new(),
            absent: AbsentSegments::default(),
            absent_blocks: 0,
            holes: BTreeMap::new(),
            hole_bytes: 0,
            exhausted: BTreeMap::new(),
        }
    }

    /// Returns the disk space charged for a block with a payload of this length.
    pub(super) const fn footprint(&self, payload_bytes: u64) -> u64 {
        self.header_bytes + payload_bytes
    }

    pub(super) const fn segments(&self) -> &BTreeMap<u32, Segment> {
        &self.segments
    }

    /// Returns a segment's row, or an empty one if it is unknown.
    pub(super) fn segment(&self, number: u32) -> Segment {
        self.segments.get(&number).copied().unwrap_or_default()
    }

    /// Adds or replaces a row. The segment's volume must not change while it has one.
    pub(super) fn set(&mut self, number: u32, segment: Segment) {
        self.remove_row(number);
        self.segments.insert(number, segment);
        let slot = self.slot(number);
        if !self.absent.contains(number) && !self.is_exhausted(number) {
            self.garbage[slot].insert(number, segment);
        }
        if self.volumes.list.get(slot).is_some_and(|volume| volume.is_draining) {
            self.draining.insert(number);
        }
        let is_unexhausted = !self.is_exhausted(number);
        let sum = &mut self.sums[slot];
        sum.unexhausted += u64::from(is_unexhausted);
        sum.indexed += segment.indexed;
        sum.live += segment.live;
    }

    /// Forgets a segment, and returns the bytes that holes had freed in it.
    pub(super) fn remove(&mut self, number: u32) -> u64 {
        self.remove_row(number);
        self.exhausted.remove(&number);
        let hole_bytes = self.set_holes(number, 0);
        self.holes.remove(&number);
        hole_bytes
    }

    fn remove_row(&mut self, number: u32) {
        let is_unexhausted = !self.is_exhausted(number);
        let Some(segment) = self.segments.remove(&number) else { return };
        self.garbage.iter_mut().for_each(|index| index.remove(number, segment));
        self.draining.remove(&number);
        let slot = self.slot(number);
        let sum = &mut self.sums[slot];
        sum.unexhausted -= u64::from(is_unexhausted);
        sum.indexed -= segment.indexed;
        sum.live -= segment.live;
    }

    /// Records the bytes that holes have freed in a segment, and returns the previous figure.
    pub(super) fn set_holes(&mut self, number: u32, bytes: u64) -> u64 {
        let earlier = self.holes.insert(number, bytes).unwrap_or(0);
        if !self.absent.contains(number) {
            self.hole_bytes = self.hole_bytes - earlier + bytes;
        }
        earlier
    }

    /// Sets whether compaction passes over a segment until its row changes.
    pub(super) fn set_exhausted(&mut self, number: u32, is_exhausted: bool) {
        let row = self.segments.get(&number).copied();
        self.remove_row(number);
        self.exhausted.remove(&number);
        if let Some(segment) = row {
            self.exhausted.extend(is_exhausted.then_some((number, segment)));
            self.set(number, segment);
        }
    }

    pub(super) fn is_exhausted(&self, number: u32) -> bool {
        self.exhausted.get(&number).is_some_and(|row| *row == self.segment(number))
    }

    /// Returns the garbage of each volume that is not read-only.
    pub(super) fn reclaimable(&self) -> impl Iterator<Item = &GarbageIndex> {
        let slots = self.garbage.iter().enumerate();
        slots.filter_map(|(slot, index)| {
            let is_volume = slot < self.volumes.list.len();
            (!is_volume || self.volumes.read_only(slot).is_none()).then_some(index)
        })
    }

    fn slot(&self, number: u32) -> usize {
        let home = self.volumes.home(number).filter(|_| !self.absent.contains(number));
        home.unwrap_or(self.volumes.list.len())
    }

    pub(super) const fn absent(&self) -> &AbsentSegments {
        &self.absent
    }

    /// Replaces the absent segments, which hold `blocks` blocks.
    pub(super) fn set_absent(&mut self, absent: AbsentSegments, blocks: u64) {
        self.absent = absent;
        self.absent_blocks = blocks;
        self.sums.fill(SegmentSum::default());
        self.garbage.fill(GarbageIndex::default());
        self.draining.clear();
        let present = self.holes.iter().filter(|(number, _)| !self.absent.contains(**number));
        self.hole_bytes = present.map(|(_, bytes)| bytes).sum();
        for (number, segment) in std::mem::take(&mut self.segments) {
            self.set(number, segment);
        }
    }

    fn present(&self) -> &[SegmentSum] {
        &self.sums[..self.volumes.list.len()]
    }

    /// Returns the store's disk usage in bytes.
    pub(super) fn used_bytes(&self) -> u64 {
        let indexed: u64 = self.present().iter().map(|sum| sum.indexed).sum();
        indexed.saturating_sub(self.hole_bytes) + self.totals.small_bytes
    }

    /// Returns the size of the segments on one volume.
    pub(super) fn volume_bytes(&self, volume: usize) -> u64 {
        self.sums[volume].indexed
    }

    /// Returns the bytes of live records and of garbage on the volumes that can free space.
    pub(super) fn live_and_garbage(&self) -> (u64, u64) {
        let healthy = (0..self.volumes.list.len()).filter(|it| self.volumes.is_healthy(*it));
        let sums = healthy.map(|volume| self.sums[volume]);
        let live: u64 = sums.clone().map(|sum| sum.live).sum();
        (live, sums.map(|sum| sum.indexed).sum::<u64>().saturating_sub(live + self.hole_bytes))
    }

    pub(super) fn figures(&self) -> Figures {
        let live = self.sums.iter().map(|sum| sum.live).sum::<u64>() + self.totals.small_bytes;
        Figures {
            volumes: self.present().to_vec(),
            absent_segments: self.absent.0.len(),
            missing_bytes: self.sums[self.volumes.list.len()].live,
            small_bytes: self.totals.small_bytes,
            stored_bytes: live.saturating_sub(self.header_bytes * self.totals.blocks),
            saved_bytes: self.saved_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{name_of, number_of};

    #[test]
    fn file_names_round_trip() {
        assert_eq!(name_of(12), "0000000012.segment");
        assert_eq!(number_of(&name_of(u32::MAX)), Some(u32::MAX));
        for name in ["", "12.segment", "0000000012", "+000000012.segment", "9999999999.segment"] {
            assert_eq!(number_of(name), None, "{name}");
        }
    }
}
