//! [`Index`], the handle that opens and updates a search index.
//!
//! The indexing task is the only writer. Searches run concurrently against the last commit. Calls
//! block on disk I/O, so do not make them on an async thread.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use node_runtime::env::{MemoryBudget, Opaque};
use parking_lot::RwLock;
use protocol_base::{ClusterId, Fault, Kind};
use tantivy::schema::{Field, IndexRecordOption};
use tantivy::{
    DocId, DocSet, IndexWriter, Searcher, SegmentReader, TERMINATED, TantivyError, Term,
};
use tracing::warn;

use super::best::Vocabularies;
use super::document::{Document, Fields, Id, VERSION};
use super::integrity::Health;
use super::removal::Removal;
use super::storage::{IndexKind, Storage};

/// An update to the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexChange {
    /// Adds or replaces a document.
    Put(Box<Document>),
    /// Removes a document.
    Remove(Id),
    /// Removes all entries of a cluster.
    RemoveCluster(ClusterId),
}

/// A search index. Clones share it.
#[derive(Clone)]
pub struct Index(pub(super) Opaque<Arc<Inner>>);

pub(super) struct Inner {
    /// `None` for an index in memory.
    pub(super) folder: Option<PathBuf>,
    /// Replaced when the index is rebuilt.
    pub(super) storage: RwLock<Arc<Storage>>,
    pub(super) health: Arc<Health>,
    pub(super) fields: Fields,
    pub(super) kind: IndexKind,
    pub(super) vocabularies: Vocabularies,
    /// `None` before the first change and after a failed one.
    writer: Mutex<Option<IndexWriter>>,
    /// The writer's memory budget between commits.
    writer_bytes: usize,
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Index").finish_non_exhaustive()
    }
}

impl Index {
    /// Opens or creates the index in a folder and verifies its checksums. An outdated or corrupt
    /// index is rebuilt from its stored documents, or emptied if that is not possible.
    ///
    /// # Errors
    /// [`Kind::Internal`] when the folder cannot be written.
    pub fn open(folder: &Path, memory: &MemoryBudget) -> Result<Self, Fault> {
        Self::new(Some(folder), Fields::new(), IndexKind::Names, memory)
    }

    /// Returns an empty index in memory.
    ///
    /// # Errors
    /// [`Kind::Internal`] if it cannot be created.
    pub fn in_memory() -> Result<Self, Fault> {
        Self::new(None, Fields::new(), IndexKind::Names, &MemoryBudget::default())
    }

    /// Opens the index in `folder`, or creates one in memory.
    pub(super) fn new(
        folder: Option<&Path>,
        fields: Fields,
        kind: IndexKind,
        memory: &MemoryBudget,
    ) -> Result<Self, Fault> {
        let storage = match folder {
            Some(folder) => Storage::open(folder, &fields, &kind).map_err(|error| {
                let detail =
                    format!("cannot open the search index in {}: {error}", folder.display());
                Fault::new(Kind::Internal, detail)
            })?,
            None => Storage::in_memory(&fields, &kind).map_err(|error| failed(&error))?,
        };
        let folder = folder.map(Path::to_owned);
        let storage = RwLock::new(Arc::new(storage));
        let writer = Mutex::new(None);
        let health = Arc::default();
        let writer_bytes = memory.search_writer_bytes;
        let share = if kind.is_contents() { 16 } else { 64 };
        let vocabularies = Vocabularies::new(memory.total_bytes / share);
        let inner =
            Inner { folder, storage, health, fields, kind, vocabularies, writer, writer_bytes };
        Ok(Self(Opaque::new(Arc::new(inner))))
    }

    pub(super) fn storage(&self) -> Arc<Storage> {
        Arc::clone(&self.0.storage.read())
    }

    pub(super) fn searcher(&self) -> Searcher {
        self.storage().reader.searcher()
    }

    /// Returns the Raft log position of the last commit: the index reflects every change before it.
    /// An empty index returns 0.
    ///
    /// # Errors
    /// [`Kind::Internal`] when it cannot be read.
    pub fn position(&self) -> Result<u64, Fault> {
        Ok(self.payload()?.split(' ').next().and_then(|text| text.parse().ok()).unwrap_or(0))
    }

    /// Returns the state given to [`Self::seal`], unless there has been a commit since.
    pub fn sealed_state(&self) -> Result<Option<String>, Fault> {
        Ok(self.payload()?.split_once(' ').map(|(_, state)| state.to_owned()))
    }

    /// Returns the text stored with the last commit: `POSITION`, or `POSITION STATE` if sealed.
    fn payload(&self) -> Result<String, Fault> {
        let metas =
            self.checked(|| self.storage().index.load_metas().map_err(|error| failed(&error)))?;
        Ok(metas.payload.unwrap_or_default())
    }

    /// Returns the number of documents.
    #[must_use]
    pub fn documents(&self) -> u64 {
        self.searcher().num_docs()
    }

    /// Applies changes, which become searchable at the next commit.
    ///
    /// # Errors
    /// [`Kind::Internal`] if they cannot be written. All changes since the last commit are then
    /// lost.
    pub fn change(&self, changes: Vec<IndexChange>) -> Result<(), Fault> {
        self.apply(changes, true)
    }

    /// Like [`Self::change`], for a caller that knows that no added document is in the index. This
    /// saves a lookup of each in every segment.
    pub fn change_without_replacing(&self, changes: Vec<IndexChange>) -> Result<(), Fault> {
        self.apply(changes, false)
    }

    fn apply(&self, changes: Vec<IndexChange>, may_replace: bool) -> Result<(), Fault> {
        let fields = &self.0.fields;
        self.write(|writer| {
            for change in changes {
                let term = match &change {
                    IndexChange::Put(document) => may_replace
                        .then(|| Term::from_field_text(fields.id, document.id().as_str())),
                    IndexChange::Remove(id) => Some(Term::from_field_text(fields.id, id.as_str())),
                    IndexChange::RemoveCluster(cluster) => {
                        Some(Term::from_field_text(fields.cluster, &cluster.to_string()))
                    }
                };
                if let Some(term) = term {
                    writer.delete_query(Box::new(Removal(term))).map_err(|error| failed(&error))?;
                }
                if let IndexChange::Put(document) = change {
                    let document = fields.document(&document)?;
                    writer.add_document(document).map_err(|error| failed(&error))?;
                }
            }
            Ok(())
        })
    }

    /// Makes the pending changes durable and searchable, and records the log position that they
    /// cover.
    pub fn commit(&self, position: u64) -> Result<(), Fault> {
        self.commit_with(&position.to_string())
    }

    /// Like [`Self::commit`], and records that the index holds exactly the objects of `state`.
    pub fn seal(&self, position: u64, state: &str) -> Result<(), Fault> {
        self.commit_with(&format!("{position} {state}"))
    }

    fn commit_with(&self, payload: &str) -> Result<(), Fault> {
        self.write(|writer| {
            let mut commit = writer.prepare_commit().map_err(|error| failed(&error))?;
            commit.set_payload(payload);
            commit.commit().map(drop).map_err(|error| failed(&error))
        })?;
        self.checked(|| self.storage().reader.reload().map_err(|error| failed(&error)))
    }

    /// Runs `what` on the writer, and discards the writer on failure because its state is then
    /// unknown.
    pub(super) fn write<T>(
        &self,
        what: impl FnOnce(&mut IndexWriter) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut writer = self.lock();
        let outcome = self.checked(|| match writer.as_mut() {
            Some(open) => what(open),
            None => {
                let opened = self
                    .storage()
                    .writer(self.0.writer_bytes, &self.0.kind)
                    .map_err(|error| failed(&error))?;
                opened.set_merge_policy(self.merge_policy());
                what(writer.insert(opened))
            }
        });
        if outcome.is_err() {
            *writer = None;
        }
        outcome
    }

    fn lock(&self) -> MutexGuard<'_, Option<IndexWriter>> {
        // After a panic the writer's state is unknown, so discard it.
        self.0.writer.lock().unwrap_or_else(|poisoned: PoisonError<_>| {
            let mut writer = poisoned.into_inner();
            *writer = None;
            writer
        })
    }

    /// Drops the writer and waits for its merges. Nothing more is written until the next change.
    pub fn close(&self) {
        if let Some(writer) = self.lock().take()
            && let Err(error) = writer.wait_merging_threads()
        {
            warn!(err = %error, "cannot finish merging search index segments");
        }
    }

    /// Returns up to `limit` committed ids with their versions, in order, where `after < id <=
    /// last`.
    ///
    /// # Errors
    /// [`Kind::Internal`] when it cannot be read.
    pub fn ids(
        &self,
        after: Option<&Id>,
        last: Option<&Id>,
        limit: usize,
    ) -> Result<Vec<(Id, u64)>, Fault> {
        let found = self.ids_with_visibility(after, last, limit)?;
        Ok(found.into_iter().map(|(id, version, _)| (id, version)).collect())
    }

    /// Like [`Self::ids`], and also returns whether each document is indexed as public.
    pub fn ids_with_visibility(
        &self,
        after: Option<&Id>,
        last: Option<&Id>,
        limit: usize,
    ) -> Result<Vec<(Id, u64, bool)>, Fault> {
        let mut found = BTreeSet::new();
        for segment in self.searcher().segment_readers() {
            let read = || self.ids_of(segment, after, last, limit).map_err(|error| failed(&error));
            found.extend(self.checked(read)?);
        }
        Ok(found.into_iter().take(limit).collect())
    }

    fn ids_of(
        &self,
        segment: &SegmentReader,
        after: Option<&Id>,
        last: Option<&Id>,
        limit: usize,
    ) -> Result<Vec<(Id, u64, bool)>, TantivyError> {
        let is_outdated = super::dates::outdated_in(segment)?;
        let versions = segment.fast_fields().u64(VERSION)?;
        let mut found = live_ids(segment, self.0.fields.id, after, last, limit)?;
        // Postings can only be read forwards.
        found.sort_unstable();
        let term = Term::from_field_bool(self.0.fields.public, true);
        let index = segment.inverted_index(self.0.fields.public)?;
        let mut public = index.read_postings(&term, IndexRecordOption::Basic)?;
        let described = found.into_iter().map(|(doc, id)| {
            let is_public = public.as_mut().is_some_and(|public| {
                public.doc() == doc || (public.doc() < doc && public.seek(doc) == doc)
            });
            // No object has version 0, so a comparison writes an outdated document again.
            let version = versions.first(doc).filter(|_| !is_outdated(doc)).unwrap_or(0);
            (id, version, is_public)
        });
        Ok(described.collect())
    }
}

/// Returns a segment's first `limit` live documents whose `field` holds an id with `after < id <=
/// last`.
pub(super) fn live_ids(
    segment: &SegmentReader,
    field: Field,
    after: Option<&Id>,
    last: Option<&Id>,
    limit: usize,
) -> Result<Vec<(DocId, Id)>, TantivyError> {
    let index = segment.inverted_index(field)?;
    let mut range = index.terms().range();
    if let Some(after) = after {
        range = range.gt(after.as_str());
    }
    if let Some(last) = last {
        range = range.le(last.as_str());
    }
    let mut terms = range.into_stream()?;
    let mut found = Vec::new();
    while found.len() < limit
        && let Some((term, info)) = terms.next()
    {
        let mut docs = index.read_postings_from_terminfo(info, IndexRecordOption::Basic)?;
        let is_alive = |doc| segment.alive_bitset().is_none_or(|alive| alive.is_alive(doc));
        while docs.doc() != TERMINATED && !is_alive(docs.doc()) {
            docs.advance();
        }
        if docs.doc() != TERMINATED
            && let Some(id) = Id::from_term(term)
        {
            found.push((docs.doc(), id));
        }
    }
    Ok(found)
}

pub(super) fn failed(error: &TantivyError) -> Fault {
    Fault::new(Kind::Internal, format!("search index error: {error}"))
}
