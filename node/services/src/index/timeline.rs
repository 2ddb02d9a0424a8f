//! Lists and counts photos and videos by their date taken.
//!
//! Cost: one pass over the dates of the selected files. Only the documents of a page are loaded.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fmt;
use std::ops::Bound;
use std::str::FromStr;

use protocol_base::{Fault, Kind};
use protocol_federation::media::{Month, Taken, TakenRange};
use tantivy::query::{BooleanQuery, EnableScoring, Query, RangeQuery};
use tantivy::{DocAddress, Searcher, Term};

use super::dates::{ID_HASH, IS_PENDING, TAKEN};
use super::document::{Document, Fields, Id, VERSION};
use super::handle::{Index, failed};
use super::query::{BoxedQuery, exact, taken_within};
use super::visible::Visible;

/// Selects the files of a timeline.
#[derive(Clone, Debug, Default)]
pub struct TimelineFilter {
    /// `None` stands for all objects.
    pub visible: Option<Visible>,
    /// A bucket and a folder in it. The folder is empty or ends with a slash.
    pub folder: Option<Id>,
    pub month: Option<Month>,
}

impl TimelineFilter {
    fn query(&self, fields: &Fields) -> BooleanQuery {
        let range = self.month.map_or(TakenRange::ALL, Month::range);
        let mut required = vec![taken_within(fields.dates.taken, range)];
        required.extend(self.visible.as_ref().map(|visible| visible.query(fields)));
        required.extend(self.folder.as_ref().map(|folder| in_folder(folder, fields)));
        BooleanQuery::intersection(required)
    }
}

fn in_folder(folder: &Id, fields: &Fields) -> BoxedQuery {
    let Some(path) = folder.as_str().strip_suffix('/') else {
        return exact(fields.all.bucket, folder.parts().0);
    };
    let first = Term::from_field_text(fields.id, folder.as_str());
    // The character after the slash is `0`.
    let end = Term::from_field_text(fields.id, &format!("{path}0"));
    Box::new(RangeQuery::new(Bound::Included(first), Bound::Excluded(end)))
}

/// A file's sort key, which is the same on every peer. Its text form is the cursor for paging.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimelinePosition {
    taken: Taken,
    /// Keeps the photos of one second in the order of their upload.
    version: u64,
    id_hash: u64,
}

impl fmt::Display for TimelinePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.taken.0, self.version, self.id_hash)
    }
}

impl FromStr for TimelinePosition {
    type Err = Fault;

    fn from_str(text: &str) -> Result<Self, Fault> {
        let numbers: Vec<Option<u64>> = text.splitn(3, '-').map(|it| it.parse().ok()).collect();
        let [Some(taken), Some(version), Some(id_hash)] = numbers[..] else {
            return Err(Fault::new(Kind::Invalid, "malformed timeline cursor"));
        };
        Ok(Self { taken: Taken(taken), version, id_hash })
    }
}

#[derive(Clone, Debug)]
pub struct TimelineEntry {
    pub document: Document,
    pub taken: Taken,
}

/// One page of a timeline, newest first.
#[derive(Clone, Debug, Default)]
pub struct TimelinePage {
    pub entries: Vec<TimelineEntry>,
    /// The position after which the next page starts, if there is one.
    pub next: Option<TimelinePosition>,
}

#[derive(Clone, Debug, Default)]
pub struct TimelineCounts {
    pub months: BTreeMap<Month, u64>,
    /// How many of the files have not been read yet, and may still move to another month.
    pub pending: u64,
}

struct TimelineMatch {
    position: TimelinePosition,
    address: DocAddress,
    is_pending: bool,
}

impl Index {
    /// Counts the files of each month.
    #[doc(hidden)]
    pub fn timeline_counts(&self, filter: &TimelineFilter) -> Result<TimelineCounts, Fault> {
        self.checked(|| {
            let mut counts = TimelineCounts::default();
            for_each_match(&self.searcher(), &filter.query(&self.0.fields), |found| {
                *counts.months.entry(found.position.taken.month()).or_default() += 1;
                counts.pending += u64::from(found.is_pending);
            })
            .map_err(|error| failed(&error))?;
            Ok(counts)
        })
    }

    /// Returns the newest `limit` files that are older than `after`.
    #[doc(hidden)]
    pub fn timeline_page(
        &self,
        filter: &TimelineFilter,
        after: Option<TimelinePosition>,
        limit: usize,
    ) -> Result<TimelinePage, Fault> {
        self.checked(|| {
            let searcher = self.searcher();
            let mut newest = BinaryHeap::new();
            let mut has_more = false;
            for_each_match(&searcher, &filter.query(&self.0.fields), |found| {
                if after.is_none_or(|after| found.position < after) {
                    newest.push(Reverse((found.position, found.address)));
                }
                if newest.len() > limit {
                    newest.pop();
                    has_more = true;
                }
            })
            .map_err(|error| failed(&error))?;
            let mut page = TimelinePage::default();
            for Reverse((position, address)) in newest.into_sorted_vec() {
                let stored = searcher.doc(address).map_err(|error| failed(&error))?;
                let document = Fields::stored_document(&stored)?;
                page.entries.push(TimelineEntry { document, taken: position.taken });
                page.next = has_more.then_some(position);
            }
            Ok(page)
        })
    }
}

fn for_each_match(
    searcher: &Searcher,
    query: &dyn Query,
    mut visit: impl FnMut(TimelineMatch),
) -> tantivy::Result<()> {
    let weight = query.weight(EnableScoring::disabled_from_searcher(searcher))?;
    for (ordinal, segment) in (0..).zip(searcher.segment_readers()) {
        let columns = segment.fast_fields();
        let dates = columns.column_opt::<u64>(TAKEN)?;
        let Some(dates) = dates.filter(|dates| dates.values.num_vals() > 0) else { continue };
        let versions = columns.u64(VERSION)?;
        let id_hashes = columns.u64(ID_HASH)?;
        let pending = columns.u64(IS_PENDING)?;
        weight.for_each_no_score(segment, &mut |docs| {
            for doc in docs.iter().copied().filter(|doc| !segment.is_deleted(*doc)) {
                let Some(taken) = dates.first(doc).map(Taken) else { continue };
                let version = versions.first(doc).unwrap_or(0);
                let id_hash = id_hashes.first(doc).unwrap_or(0);
                visit(TimelineMatch {
                    position: TimelinePosition { taken, version, id_hash },
                    address: DocAddress::new(ordinal, doc),
                    is_pending: pending.first(doc) == Some(1),
                });
            }
        })?;
    }
    Ok(())
}
