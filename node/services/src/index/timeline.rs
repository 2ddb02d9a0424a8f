//! Lists and counts photos and videos by their date taken.
//!
//! Copies of a file are one item, and so are the two files of a Live Photo. Each query decides this
//! among the files that it may see, so a hidden file never hides another.
//!
//! Cost: sorting 56 bytes for each of those files, of any month. Only the documents of a page are loaded.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::str::FromStr;

use protocol_base::{Fault, Kind};
use protocol_federation::media::{Month, Taken, TakenRange};
use tantivy::query::{BooleanQuery, EnableScoring, Query, RangeQuery};
use tantivy::{DocAddress, Searcher, Term};

use super::dates::{HASHES, IS_PENDING, TAKEN};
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
    /// The minutes by which the viewer's clock is ahead of UTC.
    pub utc_offset: i16,
}

impl TimelineFilter {
    fn query(&self, fields: &Fields) -> BooleanQuery {
        let mut required = vec![taken_within(fields.dates.taken, TakenRange::ALL)];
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
    content_hash: u64,
    live_photo_key: u64,
    is_pending: bool,
}

impl Index {
    /// Counts the files of each month.
    pub fn timeline_counts(&self, filter: &TimelineFilter) -> Result<TimelineCounts, Fault> {
        self.checked(|| {
            let mut counts = TimelineCounts::default();
            for found in self.timeline_items(&self.searcher(), filter)? {
                *counts.months.entry(found.position.taken.month()).or_default() += 1;
                counts.pending += u64::from(found.is_pending);
            }
            Ok(counts)
        })
    }

    /// Returns the newest `limit` files that are older than `after`.
    pub fn timeline_page(
        &self,
        filter: &TimelineFilter,
        after: Option<TimelinePosition>,
        limit: usize,
    ) -> Result<TimelinePage, Fault> {
        self.checked(|| {
            let searcher = self.searcher();
            let mut items = self.timeline_items(&searcher, filter)?;
            items.retain(|item| after.is_none_or(|after| item.position < after));
            items.sort_unstable_by_key(|item| Reverse(item.position));
            let has_more = items.len() > limit;
            let mut page = TimelinePage::default();
            for TimelineMatch { position, address, .. } in items.into_iter().take(limit) {
                let stored = searcher.doc(address).map_err(|error| failed(&error))?;
                let document = Fields::stored_document(&stored)?;
                page.entries.push(TimelineEntry { document, taken: position.taken });
                page.next = has_more.then_some(position);
            }
            Ok(page)
        })
    }

    /// Returns one file for each item, in no particular order.
    fn timeline_items(
        &self,
        searcher: &Searcher,
        filter: &TimelineFilter,
    ) -> Result<Vec<TimelineMatch>, Fault> {
        let mut files = Vec::new();
        for_each_match(searcher, &filter.query(&self.0.fields), filter.utc_offset, |file| {
            files.push(file)
        })
        .map_err(|error| failed(&error))?;
        // This puts each clip directly after the still of the same name.
        files.sort_unstable_by_key(|file| (file.live_photo_key, file.position));
        files.dedup_by(|clip, still| {
            clip.live_photo_key % 2 == 1
                && still.live_photo_key == clip.live_photo_key - 1
                && still.position.taken.is_near(clip.position.taken)
        });
        // The oldest copy stands for all. Copies can differ in date, so the month is selected last.
        files.sort_unstable_by_key(|file| (file.content_hash, file.position));
        files.dedup_by_key(|file| file.content_hash);
        files.retain(|file| filter.month.is_none_or(|month| file.position.taken.month() == month));
        Ok(files)
    }
}

fn for_each_match(
    searcher: &Searcher,
    query: &dyn Query,
    utc_offset: i16,
    mut visit: impl FnMut(TimelineMatch),
) -> tantivy::Result<()> {
    let weight = query.weight(EnableScoring::disabled_from_searcher(searcher))?;
    for (ordinal, segment) in (0..).zip(searcher.segment_readers()) {
        let columns = segment.fast_fields();
        let dates = columns.column_opt::<u64>(TAKEN)?;
        let Some(dates) = dates.filter(|dates| dates.values.num_vals() > 0) else { continue };
        let versions = columns.u64(VERSION)?;
        let hashes = columns.u64(HASHES)?;
        let pending = columns.u64(IS_PENDING)?;
        weight.for_each_no_score(segment, &mut |docs| {
            for doc in docs.iter().copied().filter(|doc| !segment.is_deleted(*doc)) {
                let Some(taken) = dates.first(doc).map(Taken) else { continue };
                let version = versions.first(doc).unwrap_or(0);
                let mut hashes = hashes.values_for_doc(doc);
                let id_hash = hashes.next().unwrap_or(0);
                let content_hash = hashes.next().unwrap_or(id_hash);
                let live_photo_key = hashes.next().unwrap_or(0);
                let is_shifted = utc_offset != 0 && hashes.next() == Some(1);
                let taken = if is_shifted { taken.in_zone(utc_offset) } else { taken };
                visit(TimelineMatch {
                    position: TimelinePosition { taken, version, id_hash },
                    address: DocAddress::new(ordinal, doc),
                    content_hash,
                    live_photo_key,
                    is_pending: pending.first(doc) == Some(1),
                });
            }
        })?;
    }
    Ok(())
}
