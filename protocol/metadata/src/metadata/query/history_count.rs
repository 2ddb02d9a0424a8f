//! Adds up the trash and the old versions of every bucket, one page at a time.

use core::cmp::Reverse;

use protocol_base::limits::LIST_ROWS_MAX;

use crate::metadata::name::BucketName;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys, s3, table};

/// The buckets that a count names.
const LARGEST_MAX: usize = 5;

/// Sizes before deduplication, so deleting them can free less.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryBytes {
    /// All versions of the deleted objects.
    pub trash: u64,
    /// The older versions of the objects that exist.
    pub old_versions: u64,
}

impl HistoryBytes {
    #[must_use]
    pub const fn total(self) -> u64 {
        self.trash.saturating_add(self.old_versions)
    }

    const fn add(&mut self, bytes: u64, is_trash: bool) {
        let sum = if is_trash { &mut self.trash } else { &mut self.old_versions };
        *sum = sum.saturating_add(bytes);
    }
}

/// A count in progress. Its pages may see different states, so the result is an estimate.
#[derive(Clone, Debug, Default)]
pub struct HistoryCount {
    pub total: HistoryBytes,
    /// The buckets with the most history so far, largest first.
    pub largest: Vec<(BucketName, HistoryBytes)>,
    /// The bucket that is being counted, or else the last one that was.
    bucket: Option<BucketName>,
    /// `None` between buckets.
    position: Option<Position>,
    is_complete: bool,
}

#[derive(Clone, Debug, Default)]
struct Position {
    held: HistoryBytes,
    /// The key of the last row in the version table.
    last_row: Option<Vec<u8>>,
    /// Whether the object of that row is deleted.
    is_deleted: bool,
}

impl HistoryCount {
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Returns the count after one more page. Cost: about [`LIST_ROWS_MAX`] rows.
    pub fn advance(mut self, source: &dyn Source) -> Result<Self, SourceError> {
        let mut budget = LIST_ROWS_MAX;
        while budget > 0 && !self.is_complete {
            if let Some((bucket, position)) = self.bucket.clone().zip(self.position.take()) {
                budget -= self.count_versions(source, bucket, position, budget)?;
                continue;
            }
            budget -= 1;
            let next = super::buckets(source, self.bucket.as_ref(), 1)?.pop();
            self.is_complete = next.is_none();
            // A bucket with one version for each object has no history.
            self.position = next.iter().any(|it| it.versions > it.objects).then(Position::default);
            self.bucket = next.map(|it| it.name);
        }
        Ok(self)
    }

    /// Counts up to `limit` rows, and returns how many there were.
    fn count_versions(
        &mut self,
        source: &dyn Source,
        bucket: BucketName,
        mut position: Position,
        limit: usize,
    ) -> Result<usize, SourceError> {
        let from = position.last_row.clone().map(keys::next);
        let rows = table::rows(source, &s3::keys::versions_in(&bucket), from.as_deref(), limit)?;
        for (key, row) in &rows {
            let version: ObjectVersion = table::value(key, row)?;
            // An object's newest version is its first row.
            if position.last_row.as_deref().and_then(object_in) == object_in(key) {
                position.held.add(version.size(), position.is_deleted);
                self.total.add(version.size(), position.is_deleted);
            } else {
                position.is_deleted = version.is_delete_marker();
            }
            position.last_row = Some(key.to_vec());
        }
        self.largest.retain(|(name, _)| *name != bucket);
        self.largest.push((bucket, position.held));
        self.largest.sort_by_key(|(_, held)| Reverse(held.total()));
        self.largest.truncate(LARGEST_MAX);
        self.position = (rows.len() == limit).then_some(position);
        Ok(rows.len())
    }
}

/// Returns the key of a version's row without the version number.
fn object_in(row: &[u8]) -> Option<&[u8]> {
    row.split_last_chunk::<8>().map(|(object, _)| object)
}
