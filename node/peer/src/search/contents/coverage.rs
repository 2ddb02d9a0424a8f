//! Reports how much of what a caller may read is in the content index.

use node_runtime::env::Env;
use node_services::index::{ContentCounts, ContentIndex, Visible};
use node_services::meta::Freshness;
use protocol_base::Fault;
use protocol_federation::search::{Backlog, Condition, Query};
use protocol_metadata::metadata::{BucketName, ObjectName, Source, SourceError, query};

use super::state::{ContentStatus, IndexedBuckets, indexed_buckets};
use crate::search::{Search, SearchContext, admit, no_index};

/// The progress of content indexing on one peer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IndexingStatus {
    /// Until its change is committed, an object counts both as pending and in its earlier state.
    pub counts: ContentCounts,
    /// Whether objects may be missing from the counts.
    pub building: bool,
}

/// The buckets that a caller asks about and may read.
pub(in crate::search) struct BucketSelection {
    visible: Option<Visible>,
    required: Vec<String>,
    excluded: Vec<String>,
}

/// The selected buckets in the current metadata.
#[derive(Clone, Default)]
pub(in crate::search) struct CoveredBuckets {
    pub(super) indexed: IndexedBuckets,
    pub(super) total: u64,
}

impl BucketSelection {
    pub(in crate::search) fn of_query(visible: Option<Visible>, query: &Query) -> Self {
        let mut selection = Self { visible, required: Vec::new(), excluded: Vec::new() };
        for clause in &query.clauses {
            let Condition::Bucket(name) = &clause.wanted else { continue };
            let names =
                if clause.excludes { &mut selection.excluded } else { &mut selection.required };
            if !names.contains(name) {
                names.push(name.clone());
            }
        }
        selection
    }

    /// Selects one bucket, or all of them.
    pub(super) fn of_bucket(visible: Option<Visible>, bucket: Option<&BucketName>) -> Self {
        let required = bucket.into_iter().map(BucketName::to_string).collect();
        Self { visible, required, excluded: Vec::new() }
    }

    fn is_visible(&self, bucket: &str) -> bool {
        self.visible.as_ref().is_none_or(|visible| visible.has_bucket(bucket))
    }

    fn matches(&self, bucket: &str) -> bool {
        self.required.iter().all(|name| name == bucket)
            && self.excluded.iter().all(|name| name != bucket)
    }

    /// Cost: one scan of the indexed buckets' names, and one read for each that is selected.
    pub(in crate::search) fn read(
        &self,
        state: &dyn Source,
    ) -> Result<CoveredBuckets, SourceError> {
        let count = |name: &str| -> Result<u64, SourceError> {
            let Ok(bucket) = BucketName::new(name) else { return Ok(0) };
            Ok(u64::from(self.is_visible(name) && query::bucket(state, &bucket)?.is_some()))
        };
        let total = match self.required.first() {
            Some(name) if self.matches(name) => count(name)?,
            Some(_) => 0,
            None => {
                let mut total = match &self.visible {
                    Some(visible) => visible.bucket_count() as u64,
                    None => query::totals(state)?.buckets,
                };
                for name in &self.excluded {
                    total = total.saturating_sub(count(name)?);
                }
                total
            }
        };
        let is_selected =
            |name: &BucketName| self.matches(name.as_str()) && self.is_visible(name.as_str());
        Ok(CoveredBuckets { indexed: indexed_buckets(state, is_selected)?, total })
    }
}

/// The content index as one caller may see it. Take the view before reading the index, so that a
/// commit in between cannot hide a pending object or expose a removed bucket.
pub(super) struct IndexView {
    visible: Option<Visible>,
    selected: IndexedBuckets,
    status: ContentStatus,
    backlog: Backlog,
}

impl IndexView {
    pub(super) fn new<E: Env>(
        search: &Search,
        context: &SearchContext<E>,
        visible: Option<Visible>,
        selected: IndexedBuckets,
    ) -> Self {
        let status = search.content_state.status();
        let backlog = context.meta.changed_contents().objects.peek();
        Self { visible, selected, status: status.clone(), backlog }
    }

    /// Returns whether the documents under this name belong to a selected bucket, and not to an
    /// earlier bucket of that name.
    fn is_searchable(&self, bucket: &BucketName) -> bool {
        self.selected
            .get(bucket)
            .is_some_and(|created| self.status.buckets.get(bucket) == Some(created))
    }

    pub(super) fn searchable_buckets(&self) -> impl Iterator<Item = &BucketName> {
        self.selected.keys().filter(|bucket| self.is_searchable(bucket))
    }

    pub(super) fn has_searchable_bucket(&self) -> bool {
        self.selected.keys().any(|bucket| self.is_searchable(bucket))
    }

    /// Returns the buckets that must be left out although the caller's rights cover their names.
    pub(super) fn excluded_buckets(&self) -> Vec<&BucketName> {
        let is_visible =
            |bucket: &str| self.visible.as_ref().is_none_or(|it| it.has_bucket(bucket));
        let held = self.status.buckets.keys();
        held.filter(|bucket| !self.is_searchable(bucket) && is_visible(bucket.as_str())).collect()
    }

    /// Returns whether every document that the caller's rights cover may be counted.
    fn covers_index(&self) -> bool {
        self.has_searchable_bucket() && self.excluded_buckets().is_empty()
    }

    /// Blocks while it reads the index.
    pub(super) fn progress(&self, index: &ContentIndex) -> Result<IndexingStatus, Fault> {
        let visible = self.visible.as_ref();
        let mut counts = ContentCounts::default();
        if self.covers_index() {
            counts = index.counts(visible, None)?;
        } else {
            for bucket in self.searchable_buckets() {
                counts += index.counts(visible, Some(bucket.as_str()))?;
            }
        }
        Ok(self.with_changes(counts))
    }

    /// Like [`Self::progress`], but only the pending count is valid. It is cheap without a backlog.
    pub(super) fn pending(&self, index: &ContentIndex) -> Result<IndexingStatus, Fault> {
        let pending = index.pending_count(self.visible.as_ref())?;
        if pending > 0 && !self.covers_index() {
            return self.progress(index);
        }
        Ok(self.with_changes(ContentCounts { pending, ..ContentCounts::default() }))
    }

    /// Adds what has happened since the last commit.
    fn with_changes(&self, mut counts: ContentCounts) -> IndexingStatus {
        let visible = self.visible.as_ref();
        let Backlog::Some(changed) = &self.backlog else {
            return IndexingStatus { counts, building: true };
        };
        let is_counted = |name: &&ObjectName| {
            self.is_searchable(&name.bucket)
                && visible.is_none_or(|it| it.allows(name.bucket.as_str(), name.key.as_str()))
        };
        counts.pending += changed.union(&self.status.uncommitted).filter(is_counted).count() as u64;
        let is_building = |bucket: &BucketName| {
            !self.is_searchable(bucket) || self.status.building.contains(bucket)
        };
        IndexingStatus { counts, building: self.selected.keys().any(is_building) }
    }
}

impl Search {
    /// Returns whether the content index has been compared with the metadata since it was opened.
    pub(in crate::search) fn is_content_built(&self) -> bool {
        self.content_state.status().is_built
    }

    pub(crate) async fn indexing_status<E: Env>(
        &self,
        context: &SearchContext<E>,
        visible: Option<Visible>,
        bucket: Option<BucketName>,
    ) -> Result<IndexingStatus, Fault> {
        let selection = BucketSelection::of_bucket(visible.clone(), bucket.as_ref());
        let buckets =
            context.meta.read(Freshness::Local, move |state| selection.read(state)).await?;
        if buckets.indexed.is_empty() {
            return Ok(IndexingStatus::default());
        }
        let index = self.contents.clone().ok_or_else(no_index)?;
        if index.is_corrupt() {
            return Ok(IndexingStatus { building: true, ..IndexingStatus::default() });
        }
        let _open = admit(&self.content_state.open)?;
        let view = IndexView::new(self, context, visible, buckets.indexed);
        self.content_state.compute(&context.env, move || view.progress(&index)).await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use node_services::index::{ContentChange, ContentDocument, ContentIndex, Document, Progress};
    use protocol_base::WallTime;
    use protocol_federation::search::Backlog;
    use protocol_federation::text::Tools;
    use protocol_metadata::metadata::{BucketName, ObjectKey, ObjectName};

    use super::{ContentStatus, IndexView, IndexedBuckets, IndexingStatus};

    #[test]
    fn a_bucket_that_reuses_a_name_shows_nothing_of_the_removed_one() {
        let index = ContentIndex::in_memory().unwrap();
        let document = ContentDocument {
            document: Document { bucket: "docs".into(), key: "a".into(), ..Document::default() },
            progress: Progress::Pending,
            lacked: Tools::NONE,
            is_truncated: false,
            body: None,
        };
        index.change(vec![ContentChange::Put(Box::new(document))]).unwrap();
        index.seal(0, "[]").unwrap();
        let bucket = BucketName::new("docs").unwrap();
        let created = |at| IndexedBuckets::from([(bucket.clone(), WallTime::from_unix_millis(at))]);
        let changed = ObjectName { bucket: bucket.clone(), key: ObjectKey::new("b").unwrap() };
        let mut view = IndexView {
            visible: None,
            selected: created(1),
            status: ContentStatus { buckets: Arc::new(created(1)), ..ContentStatus::default() },
            backlog: Backlog::Some([changed].into()),
        };
        assert_eq!(view.progress(&index).unwrap().counts.pending, 2);
        assert!(view.excluded_buckets().is_empty());

        view.selected = created(2);
        let building = IndexingStatus { building: true, ..IndexingStatus::default() };
        assert_eq!(view.progress(&index).unwrap(), building);
        assert_eq!(view.excluded_buckets(), [&bucket]);
    }
}
