//! Segment file names, and the writer's in-memory table of segments.

use std::collections::BTreeMap;

use protocol::index::{Segment, Totals};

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
#[derive(Clone, Debug, Default)]
pub(super) struct SegmentTable {
    pub(super) segments: BTreeMap<u32, Segment>,
    pub(super) totals: Totals,
}

impl SegmentTable {
    /// Returns the store's disk usage in bytes.
    pub(super) fn used_bytes(&self) -> u64 {
        let files: u64 = self.segments.values().map(|segment| segment.indexed).sum();
        files + self.totals.small_bytes
    }

    /// Returns a segment's row, or an empty one if it is unknown.
    pub(super) fn segment(&self, number: u32) -> Segment {
        self.segments.get(&number).copied().unwrap_or_default()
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
