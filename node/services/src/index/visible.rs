//! Limits a search to the local objects that one user may find.

use std::io;
use std::iter::repeat;
use std::ops::Bound;
use std::sync::Arc;

use protocol_metadata::metadata::policy::Rights;
use protocol_metadata::metadata::{BucketName, Principal, Source, SourceError};
use tantivy::postings::TermInfo;
use tantivy::query::{
    BooleanQuery, ConstScorer, EnableScoring, Explanation, Query, RangeQuery, Scorer, TermSetQuery,
    Weight,
};
use tantivy::schema::{Field, IndexRecordOption};
use tantivy::{DocId, DocSet, InvertedIndexReader, Score, SegmentReader, TERMINATED, Term};

use super::document::{Fields, Id};

/// The objects that a user may find.
#[derive(Clone, Debug, Default)]
pub struct Visible {
    whole: Vec<BucketName>,
    /// The buckets in which a policy or a share decides about each key.
    by_key: Vec<Rights>,
    /// The only folder that is searched, as its bucket and its path without the final slash.
    folder: Option<(BucketName, String)>,
}

impl Visible {
    /// Returns `None` if the user may find every object.
    pub fn to(state: &dyn Source, user: &Principal) -> Result<Option<Self>, SourceError> {
        if user.may_find_all(state)? {
            return Ok(None);
        }
        Ok(Some(Self::of(user.searchable_buckets(state)?)))
    }

    /// Returns the objects that these rights let their user find.
    #[must_use]
    pub fn of(buckets: Vec<Rights>) -> Self {
        let (whole, by_key): (Vec<_>, _) = buckets.into_iter().partition(Rights::may_find_all);
        Self {
            whole: whole.iter().map(|it| it.bucket().name.clone()).collect(),
            by_key,
            folder: None,
        }
    }

    /// Keeps only the objects in one folder. An empty `folder` stands for the whole bucket.
    #[must_use]
    pub fn within(mut self, bucket: &BucketName, folder: &str) -> Self {
        self.whole.retain(|name| name == bucket);
        self.by_key.retain(|rights| rights.bucket().name == *bucket);
        let path = folder.strip_suffix('/').unwrap_or(folder);
        Self { folder: (!folder.is_empty()).then(|| (bucket.clone(), path.to_owned())), ..self }
    }

    #[cfg(test)]
    pub(super) fn of_buckets(whole: Vec<BucketName>) -> Self {
        Self { whole, ..Self::default() }
    }

    /// Returns whether the user may list an object and read its current version, whatever its tags.
    #[must_use]
    pub fn allows(&self, bucket: &str, key: &str) -> bool {
        let is_inside = |path: &str| key.strip_prefix(path).is_some_and(|it| it.starts_with('/'));
        self.folder.as_ref().is_none_or(|(_, path)| is_inside(path))
            && (self.has_whole(bucket) || self.rights(bucket).is_some_and(|it| is_found(it, key)))
    }

    /// Returns whether a bucket is in the user's list of buckets, or holds a share of theirs.
    #[must_use]
    pub fn has_bucket(&self, bucket: &str) -> bool {
        self.has_whole(bucket) || self.rights(bucket).is_some()
    }

    /// Returns the number of buckets for which [`Self::has_bucket`] holds.
    #[must_use]
    pub fn bucket_count(&self) -> usize {
        self.whole.len() + self.by_key.len()
    }

    fn has_whole(&self, bucket: &str) -> bool {
        self.whole.iter().any(|name| name.as_str() == bucket)
    }

    fn rights(&self, bucket: &str) -> Option<&Rights> {
        self.by_key.iter().find(|rights| rights.bucket().name.as_str() == bucket)
    }

    /// Returns a query that matches the objects that the user may find. Filtering inside the query keeps all other
    /// objects out of totals and pages.
    pub(super) fn query(&self, fields: &Fields) -> Box<dyn Query> {
        let permitted = self.permitted(fields);
        let Some((bucket, path)) = &self.folder else { return permitted };
        // `0` is the character after the slash.
        let [first, end] = ['/', '0'].map(|last| {
            let id = Id::of(bucket.as_str(), &format!("{path}{last}"));
            Term::from_field_text(fields.id, id.as_str())
        });
        let inside = RangeQuery::new(Bound::Included(first), Bound::Excluded(end));
        Box::new(BooleanQuery::intersection(vec![permitted, Box::new(inside)]))
    }

    fn permitted(&self, fields: &Fields) -> Box<dyn Query> {
        let term = |name: &BucketName| Term::from_field_text(fields.all.bucket, name.as_str());
        let whole = Box::new(TermSetQuery::new(self.whole.iter().map(term)));
        if self.by_key.is_empty() {
            return whole;
        }
        let keys = AllowedKeys { id: fields.id, buckets: self.by_key.as_slice().into() };
        Box::new(BooleanQuery::union(vec![whole, Box::new(keys)]))
    }
}

/// A share does not bring the rest of a public bucket into the recipient's searches.
fn is_found(rights: &Rights, key: &str) -> bool {
    rights.may_find(key, None) && (rights.shared_access(key).is_some() || rights.is_listed())
}

/// Returns prefixes that cover every key which the user may find. None starts with another.
fn ranges(rights: &Rights) -> Vec<&str> {
    if rights.is_listed() {
        return vec![""];
    }
    let mut prefixes = rights.shared_paths();
    prefixes.dedup_by(|prefix, kept| prefix.starts_with(*kept));
    prefixes
}

/// Matches the keys that policies and shares allow. Cost: one check for each object in [`ranges`].
#[derive(Clone, Debug)]
struct AllowedKeys {
    id: Field,
    buckets: Arc<[Rights]>,
}

impl Query for AllowedKeys {
    fn weight(&self, _: EnableScoring<'_>) -> tantivy::Result<Box<dyn Weight>> {
        Ok(Box::new(self.clone()))
    }
}

impl Weight for AllowedKeys {
    fn scorer(&self, segment: &SegmentReader, boost: Score) -> tantivy::Result<Box<dyn Scorer>> {
        let index = segment.inverted_index(self.id)?;
        let mut found = SortedDocuments::default();
        let scans = self.buckets.iter().flat_map(|rights| repeat(rights).zip(ranges(rights)));
        for (rights, prefix) in scans {
            let first = Id::of(rights.bucket().name.as_str(), prefix);
            let key_offset = first.as_str().len() - prefix.len();
            let mut ids = index.terms().range().ge(first.as_str()).into_stream()?;
            while let Some((id, info)) = ids.next()
                && id.starts_with(first.as_str().as_bytes())
            {
                if str::from_utf8(&id[key_offset..]).is_ok_and(|key| is_found(rights, key)) {
                    found.add(&index, info)?;
                }
            }
        }
        Ok(Box::new(ConstScorer::new(found.sorted(), boost)))
    }

    fn explain(&self, _: &SegmentReader, _: DocId) -> tantivy::Result<Explanation> {
        Ok(Explanation::new("allowed by a policy or a share", 0.0))
    }
}

/// The documents of the terms that a scan has accepted.
#[derive(Default)]
pub(super) struct SortedDocuments {
    documents: Vec<DocId>,
    at: usize,
}

impl SortedDocuments {
    pub(super) fn add(&mut self, index: &InvertedIndexReader, term: &TermInfo) -> io::Result<()> {
        let mut found = index.read_postings_from_terminfo(term, IndexRecordOption::Basic)?;
        while found.doc() != TERMINATED {
            self.documents.push(found.doc());
            found.advance();
        }
        Ok(())
    }

    pub(super) fn sorted(mut self) -> Self {
        self.documents.sort_unstable();
        self
    }
}

impl DocSet for SortedDocuments {
    fn advance(&mut self) -> DocId {
        self.at += 1;
        self.doc()
    }

    fn doc(&self) -> DocId {
        self.documents.get(self.at).copied().unwrap_or(TERMINATED)
    }

    fn size_hint(&self) -> u32 {
        u32::try_from(self.documents.len()).unwrap_or(u32::MAX)
    }
}
