//! Caches the comparison of each range of a folder. The next comparison reads only the *gaps*:
//! the ranges that have changed since, or that still needed work.

use protocol_base::{Cid, WallTime};
use protocol_metadata::metadata::follows::{Folder, query};
use protocol_metadata::metadata::{ObjectName, Source, SourceError};

use super::plan::Counts;
use super::ranges::{Ranges, Span};

/// Files or versions in one range. A change costs about one range of each.
pub const RANGE_ROWS: usize = 100;

/// The result of comparing one range of paths.
#[derive(Debug, Default)]
pub(super) struct RangeComparison {
    pub(super) counts: Counts,
    /// Whether the origin lists anything in the range.
    pub(super) is_listed: bool,
    /// Whether a copy is newer than the catalog, which may catch up without changing its entry.
    pub(super) is_ahead: bool,
    /// Whether an exact follow has yet to delete a copy.
    pub(super) has_unlisted: bool,
    /// Number of copies whose path the origin lists.
    pub(super) listed_copies: u64,
    /// When each current copy was rewritten without consent.
    pub(super) rewritten: Vec<WallTime>,
    /// The content of each copy, and whether the copy awaits approval.
    pub(super) roots: Vec<(Cid, bool)>,
}

impl RangeComparison {
    /// Returns whether the result holds until a file in the range changes.
    pub(super) const fn is_settled(&self) -> bool {
        let Counts { pending, awaiting_consent, over_limit, .. } = self.counts;
        pending + awaiting_consent + over_limit == 0 && !self.is_ahead && !self.has_unlisted
    }
}

/// Valid while the follow's settings and the catalog's epoch stay the same, and the catalog does not
/// go back. The default is empty, and so leads to a full comparison.
#[derive(Debug, Default)]
pub struct ComparisonCache {
    /// By path within the folder.
    pub(super) files: Ranges<String, RangeComparison>,
    /// The size and number of the local versions, by row key.
    versions: Ranges<Vec<u8>, (u64, u64)>,
}

/// Reads the row keys and sizes of the first versions of a gap, and perhaps of some beyond it.
pub fn local_versions(
    state: &dyn Source,
    folder: &Folder,
    gap: &Span<Vec<u8>>,
) -> Result<Vec<(Vec<u8>, u64)>, SourceError> {
    query::version_sizes(state, folder, gap.after.as_deref(), RANGE_ROWS)
}

impl ComparisonCache {
    /// Records that the origin's entry for a path has changed.
    pub fn forget_path(&mut self, path: &str) {
        self.files.forget(&path.to_owned(), path.to_owned());
    }

    /// Records that an object below `destination` has changed.
    pub fn forget_object(&mut self, destination: &Folder, name: &ObjectName) {
        let key = name.key.as_str();
        self.forget_path(key.strip_prefix(&destination.prefix).unwrap_or(key));
        let (first, last) = query::version_bounds(name);
        self.versions.forget(&first, last);
    }

    /// Returns the paths that [`super::Planner::merge`] must cover.
    #[must_use]
    pub fn file_gaps(&self) -> Vec<Span<String>> {
        self.files.gaps()
    }

    /// Returns the rows that [`Self::add_versions`] must cover before a plan begins.
    #[must_use]
    pub fn version_gaps(&self) -> Vec<Span<Vec<u8>>> {
        self.versions.gaps()
    }

    /// Adds a page of [`local_versions`], and returns the rest of the gap.
    pub fn add_versions(
        &mut self,
        gap: Span<Vec<u8>>,
        page: &[(Vec<u8>, u64)],
    ) -> Option<Span<Vec<u8>>> {
        let (span, rest) = gap.split(page.get(RANGE_ROWS - 1).map(|(key, _)| key.clone()));
        let sizes = page.iter().filter(|(key, _)| span.reaches(key)).map(|(_, size)| (*size, 1));
        let usage = total(sizes);
        self.versions.insert(span, usage);
        rest
    }

    /// Returns the total size and the number of the versions in the destination.
    #[must_use]
    pub fn usage(&self) -> (u64, u64) {
        total(self.versions.values().copied())
    }
}

fn total(parts: impl Iterator<Item = (u64, u64)>) -> (u64, u64) {
    parts.fold((0, 0), |sum, (bytes, versions)| (sum.0.saturating_add(bytes), sum.1 + versions))
}
