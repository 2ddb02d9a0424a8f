//! [`ContentIndex`], the handle that opens and updates the content index.
//!
//! One task writes, and searches read the last commit. Calls block on disk I/O.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::{panic, thread};

use node_runtime::env::{Env, MemoryBudget};
use protocol_base::sealing::Cipher;
use protocol_base::{Fault, Kind};
use tantivy::index::SegmentComponent;
use tantivy::schema::{Field, Schema};
use tantivy::{HasLen, IndexWriter, Searcher, SegmentReader, Term};
use tracing::debug;

use super::listing::SegmentCounts;
use super::schema::{ContentDocument, ContentFields};
use crate::index::document::{Fields, Id};
use crate::index::handle::{Index, failed};
use crate::index::removal::Removal;
use crate::index::storage::IndexKind;

/// The estimated size of a queued document without its body.
const NAME_FIELDS_BYTES: usize = 1_024;

/// Added to the nice value of indexing and merge threads. They yield to requests but still progress.
const NICE_INCREMENT: i32 = 10;

/// An update to the content index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContentChange {
    /// Adds or replaces a document.
    Put(Box<ContentDocument>),
    Remove(Id),
    /// Removes all documents of a bucket.
    RemoveBucket(String),
}

/// The index of the text inside documents. Clones share it.
#[derive(Clone, Debug)]
pub struct ContentIndex {
    pub(in crate::index) index: Index,
    pub(super) fields: ContentFields,
    pub(super) queue_bytes_max: usize,
    /// The term dictionaries that may stay in memory between searches.
    pub(super) dictionary_bytes_max: usize,
    pub(super) segment_counts: Arc<SegmentCounts>,
    writes: Arc<WriteState>,
}

#[derive(Debug, Default)]
struct WriteState {
    /// The size of the documents that were added since the writer's queue was last drained.
    queued_bytes: AtomicUsize,
    /// Whether a public body was added since the last commit.
    has_published: AtomicBool,
    published_generation: AtomicU64,
}

impl ContentIndex {
    /// Opens or creates the index in a folder and verifies it. An index that is outdated, corrupt
    /// or not encrypted with `cipher` is emptied.
    ///
    /// # Errors
    /// [`Kind::Internal`] when the folder cannot be written.
    pub fn open(
        folder: &Path,
        memory: &MemoryBudget,
        cipher: Option<Cipher>,
    ) -> Result<Self, Fault> {
        Self::new(Some(folder), memory, cipher)
    }

    /// Returns an empty index in memory.
    ///
    /// # Errors
    /// [`Kind::Internal`] if it cannot be created.
    pub fn in_memory() -> Result<Self, Fault> {
        Self::new(None, &MemoryBudget::default(), None)
    }

    fn new(
        folder: Option<&Path>,
        memory: &MemoryBudget,
        cipher: Option<Cipher>,
    ) -> Result<Self, Fault> {
        let mut schema = Schema::builder();
        let fields = ContentFields::added_to(&mut schema);
        let kind = IndexKind::Contents(cipher);
        Ok(Self {
            index: Index::new(folder, Fields::added_to(schema), kind, memory)?,
            fields,
            queue_bytes_max: memory.search_writer_bytes / 4,
            dictionary_bytes_max: usize::try_from(memory.total_bytes / 16).unwrap_or(usize::MAX),
            segment_counts: Arc::default(),
            writes: Arc::default(),
        })
    }

    pub(super) fn names(&self) -> &Fields {
        &self.index.0.fields
    }

    /// Returns the fields that hold public bodies, or all bodies.
    pub(in crate::index) fn bodies(&self, only_public: bool) -> Vec<Field> {
        let private = (!only_public).then_some(self.fields.private_body);
        private.into_iter().chain([self.fields.published_body]).collect()
    }

    /// Applies changes, which become searchable at the next commit. Waits for the writer whenever
    /// its queue is full.
    pub fn change(&self, changes: Vec<ContentChange>) -> Result<(), Fault> {
        if changes.is_empty() {
            return Ok(());
        }
        self.at_low_priority(|| {
            self.index.write(|writer| {
                changes.into_iter().try_for_each(|change| self.apply(writer, change))
            })
        })
    }

    fn apply(&self, writer: &mut IndexWriter, change: ContentChange) -> Result<(), Fault> {
        let names = self.names();
        let term = match &change {
            ContentChange::Put(content) => {
                Term::from_field_text(names.id, content.document.id().as_str())
            }
            ContentChange::Remove(id) => Term::from_field_text(names.id, id.as_str()),
            ContentChange::RemoveBucket(bucket) => Term::from_field_text(names.all.bucket, bucket),
        };
        writer.delete_query(Box::new(Removal(term))).map_err(|error| failed(&error))?;
        let ContentChange::Put(content) = change else { return Ok(()) };
        let bytes = NAME_FIELDS_BYTES + content.body.as_ref().map_or(0, String::len);
        if self.writes.queued_bytes.fetch_add(bytes, SeqCst) + bytes > self.queue_bytes_max {
            // tantivy limits its queue by count only. Preparing a commit drains the queue into a
            // segment, which stays invisible until the real commit.
            writer.prepare_commit().map_err(|error| failed(&error))?;
            self.writes.queued_bytes.store(bytes, SeqCst);
        }
        self.writes.has_published.fetch_or(content.has_published_body(), SeqCst);
        let document = self.fields.document(names, &content)?;
        writer.add_document(document).map(drop).map_err(|error| failed(&error))
    }

    /// See [`Index::commit`].
    pub fn commit(&self, position: u64) -> Result<(), Fault> {
        self.commit_with(|| self.index.commit(position))
    }

    /// Like [`Self::commit`], and records that the index holds exactly the objects of `state`.
    pub fn seal(&self, position: u64, state: &str) -> Result<(), Fault> {
        self.commit_with(|| self.index.seal(position, state))
    }

    fn commit_with(&self, commit: impl FnOnce() -> Result<(), Fault> + Send) -> Result<(), Fault> {
        let before = self.published_documents().ok();
        self.at_low_priority(commit)?;
        self.writes.queued_bytes.store(0, SeqCst);
        // If no public body was added, then removing one changes the count. A count that cannot be
        // read is treated as changed.
        let has_same_count = before.is_some() && before == self.published_documents().ok();
        if self.writes.has_published.swap(false, SeqCst) || !has_same_count {
            self.writes.published_generation.fetch_add(1, SeqCst);
        }
        Ok(())
    }

    /// Runs a write on a temporary thread, whose priority tantivy's threads inherit. The calling
    /// thread would not be allowed to raise its own priority again.
    fn at_low_priority(
        &self,
        write: impl FnOnce() -> Result<(), Fault> + Send,
    ) -> Result<(), Fault> {
        if self.index.0.folder.is_none() {
            return write();
        }
        let run = move || {
            if let Err(err) = rustix::process::nice(NICE_INCREMENT) {
                debug!(%err, "cannot lower the priority of content indexing");
            }
            write()
        };
        thread::scope(|scope| match thread::Builder::new().spawn_scoped(scope, run) {
            Ok(running) => running.join().unwrap_or_else(|cause| panic::resume_unwind(cause)),
            Err(error) => {
                Err(Fault::new(Kind::Internal, format!("cannot start an indexing thread: {error}")))
            }
        })
    }

    /// Returns a number that changes when [`Self::published_terms`] may have. Changes to private
    /// objects do not affect it. It restarts with the process, and reading it does not block.
    #[must_use]
    pub fn published_generation(&self) -> u64 {
        self.writes.published_generation.load(SeqCst)
    }

    /// Returns the state given to [`Self::seal`], unless there has been a commit since.
    pub fn sealed_state(&self) -> Result<Option<String>, Fault> {
        self.index.sealed_state()
    }

    /// See [`Index::position`].
    pub fn position(&self) -> Result<u64, Fault> {
        self.index.position()
    }

    /// Returns the number of documents, with or without a body.
    #[must_use]
    pub fn documents(&self) -> u64 {
        self.index.documents()
    }

    /// Waits for merges and frees the writer until the next change. Uncommitted changes are lost.
    pub fn close(&self) {
        self.index.close();
    }

    /// Starts the task that verifies an on-disk index.
    pub fn monitor<E: Env>(&self, env: &E) {
        self.index.monitor(env);
    }

    #[must_use]
    pub fn is_corrupt(&self) -> bool {
        self.index.is_corrupt()
    }

    /// Waits until the index is found to be corrupt.
    pub async fn corrupted(&self) {
        self.index.corrupted().await;
    }

    /// Empties a corrupt index, retrying until that succeeds. The caller must then refill it.
    pub async fn repair<E: Env>(&self, env: &E) {
        self.index.repair(env).await;
        self.writes.published_generation.fetch_add(1, SeqCst);
    }

    /// Reads the last commit. A failure triggers a verification.
    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&Searcher) -> tantivy::Result<T>,
    ) -> Result<T, Fault> {
        self.index.checked(|| read(&self.index.searcher()).map_err(|error| failed(&error)))
    }

    /// Visits each segment with its ordinal. A reader keeps every term dictionary that it has used,
    /// so the segments that exceed the budget for dictionaries get a temporary reader.
    pub(in crate::index) fn for_each_segment(
        &self,
        searcher: &Searcher,
        mut visit: impl FnMut(u32, &SegmentReader) -> tantivy::Result<()>,
    ) -> tantivy::Result<()> {
        let index = searcher.index();
        let mut bytes_left = self.dictionary_bytes_max;
        for (ordinal, reader) in (0..).zip(searcher.segment_readers()) {
            let meta = index.new_segment_meta(reader.segment_id(), reader.max_doc());
            let segment = index.segment(meta);
            let bytes = match self.index.0.folder {
                Some(_) => segment.open_read(SegmentComponent::Terms)?.len(),
                None => 0,
            };
            if bytes <= bytes_left {
                bytes_left -= bytes;
                visit(ordinal, reader)?;
            } else {
                let alive = reader.alive_bitset().cloned();
                visit(ordinal, &SegmentReader::open_with_custom_alive_set(&segment, alive)?)?;
            }
        }
        Ok(())
    }
}
