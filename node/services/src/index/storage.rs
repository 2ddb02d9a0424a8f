//! Opens, verifies and rebuilds the tantivy index behind an [`Index`](super::Index).
//!
//! An index stores every document next to its terms. An outdated or corrupt index is rebuilt from
//! those documents, which preserves the catalogs of clusters that are offline. A rebuild keeps all
//! documents or none: the catalog registry would take a partial catalog for a complete one.
//! The content index does not store its texts, so it is emptied instead.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use node_runtime::env::MemoryBudget;
use protocol_base::sealing::Cipher;
use tantivy::directory::error::OpenReadError;
use tantivy::directory::{Directory, META_LOCK};
use tantivy::fastfield::AliveBitSet;
use tantivy::index::SegmentComponent;
use tantivy::indexer::IndexWriterOptions;
use tantivy::store::{Compressor, StoreReader, ZstdCompressor};
use tantivy::{
    IndexReader, IndexSettings, IndexWriter, ReloadPolicy, TantivyDocument, TantivyError,
};
use tracing::{info, warn};

use super::dates::MediaDate;
use super::directory::{self, CheckedDirectory, META_FILE};
use super::document::{Fields, LAYOUT, PREVIOUS_LAYOUT, UNDATED_LAYOUT};
use super::{contents, paths, words};

/// A larger index of local objects is not copied, because that would delay startup. It is refilled
/// from the metadata in the background.
const LOCAL_COPY_DOCUMENTS_MAX: u64 = 100_000;

/// Holds a new index until it is complete.
const STAGING_DIR: &str = "staging";
/// Holds an old index while it is deleted, so that a crash never leaves half of one in place.
const TRASH_DIR: &str = "trash";

/// What an index holds, which decides how it is stored.
pub(super) enum IndexKind {
    Names,
    Contents(Option<Cipher>),
}

impl IndexKind {
    pub(super) fn is_contents(&self) -> bool {
        matches!(self, Self::Contents(_))
    }

    fn settings(&self) -> IndexSettings {
        // Stored documents are the largest part of a name index. They are mostly CIDs and numbers in
        // text form, which LZ4 cannot shorten because it has no entropy coding.
        let docstore_compression = match self {
            Self::Names => Compressor::Zstd(ZstdCompressor { compression_level: Some(1) }),
            Self::Contents(_) => Compressor::Lz4,
        };
        IndexSettings { docstore_compression, ..IndexSettings::default() }
    }
}

pub(super) struct Storage {
    pub(super) index: tantivy::Index,
    pub(super) reader: IndexReader,
    /// `None` for an index in memory.
    pub(super) directory: Option<CheckedDirectory>,
}

impl Storage {
    pub(super) fn in_memory(fields: &Fields, kind: &IndexKind) -> tantivy::Result<Self> {
        Self::new(tantivy::Index::create_in_ram(fields.schema.clone()), None, kind)
    }

    /// Opens the index under `folder`, creating, upgrading or rebuilding it as needed.
    pub(super) fn open(folder: &Path, fields: &Fields, kind: &IndexKind) -> tantivy::Result<Self> {
        remove_if_present(&folder.join(STAGING_DIR))?;
        remove_if_present(&folder.join(TRASH_DIR))?;
        let current = folder.join(LAYOUT.to_string());
        // If several exist, the oldest build ran last or its upgrade was interrupted.
        for layout in [UNDATED_LAYOUT, PREVIOUS_LAYOUT] {
            let previous = folder.join(layout.to_string());
            if previous.is_dir() {
                info!(path = %folder.display(), "upgrading the search index");
                let source = match layout {
                    PREVIOUS_LAYOUT => CheckedDirectory::open_previous(&previous)?,
                    _ => CheckedDirectory::open(&previous)?,
                };
                rebuild(&source, &current, fields, kind)?;
                discard(&previous)?;
            }
        }
        match Self::open_verified(&current, fields, kind) {
            Ok(storage)
                if !kind.is_contents()
                    && paths::lacks_paths(&storage.reader.searcher(), fields)? =>
            {
                info!(path = %folder.display(), "upgrading the search index");
            }
            Err(err) if is_corruption(&err) => {
                warn!(path = %folder.display(), %err, "search index is corrupt; rebuilding it");
            }
            opened => return opened,
        }
        rebuild(&CheckedDirectory::open(&current)?, &current, fields, kind)?;
        Self::open_verified(&current, fields, kind)
    }

    fn open_verified(path: &Path, fields: &Fields, kind: &IndexKind) -> tantivy::Result<Self> {
        if !path.join(META_FILE).try_exists()? {
            remove_if_present(path)?;
            fs::create_dir_all(path)?;
        }
        let directory = match kind {
            IndexKind::Names => CheckedDirectory::open(path)?,
            IndexKind::Contents(cipher) => CheckedDirectory::open_paged(path, cipher.clone())?,
        };
        // The previous process may have renamed its last commit into place without syncing that.
        directory.sync_directory()?;
        let builder = tantivy::Index::builder().schema(fields.schema.clone());
        let index = builder.settings(kind.settings()).open_or_create(directory.clone())?;
        verify(&index, &directory)?;
        Self::new(index, Some(directory), kind)
    }

    fn new(
        index: tantivy::Index,
        directory: Option<CheckedDirectory>,
        kind: &IndexKind,
    ) -> tantivy::Result<Self> {
        words::register(index.tokenizers());
        if kind.is_contents() {
            contents::register_tokenizer(index.tokenizers());
        }
        // Each segment has its own cache, and the number of segments grows with the index.
        let cached_blocks = if kind.is_contents() { 1 } else { 4 };
        let builder = index.reader_builder().reload_policy(ReloadPolicy::Manual);
        let reader = builder.doc_store_cache_num_blocks(cached_blocks).try_into()?;
        Ok(Self { index, reader, directory })
    }

    pub(super) fn writer(
        &self,
        memory_bytes: usize,
        kind: &IndexKind,
    ) -> tantivy::Result<IndexWriter> {
        // Running one merge at a time bounds their memory.
        let options = IndexWriterOptions::builder()
            .memory_budget_per_thread(memory_bytes)
            .num_merge_threads(1)
            .build();
        let writer: IndexWriter = self.index.writer_with_options(options)?;
        if !kind.is_contents() {
            return Ok(writer);
        }
        // A writer that failed on a full disk has left partial files, which would keep it full.
        writer.garbage_collect_files().wait()?;
        // A new writer's first operation has the number of the last commit, so a merge would apply
        // it as if it were committed. An empty batch uses that number up.
        writer.run(Vec::new())?;
        Ok(writer)
    }

    /// Verifies every file of the last commit. Writes may continue meanwhile.
    pub(super) fn verify(&self) -> tantivy::Result<()> {
        self.directory.as_ref().map_or(Ok(()), |directory| verify(&self.index, directory))
    }
}

fn verify(index: &tantivy::Index, directory: &CheckedDirectory) -> tantivy::Result<()> {
    // Garbage collection spares the files of loaded segments. The lock covers the loading.
    let lock = directory.acquire_lock(&META_LOCK);
    let segments = index.searchable_segment_metas()?;
    drop(lock?);
    Ok(segments.iter().try_for_each(|segment| directory.verify_segment(segment))?)
}

/// Whether an error means that the index is damaged, as opposed to temporarily unreadable.
#[expect(clippy::wildcard_enum_match_arm, reason = "every other error is about file contents")]
pub(super) fn is_corruption(error: &TantivyError) -> bool {
    match error {
        TantivyError::IoError(io_error)
        | TantivyError::OpenReadError(OpenReadError::IoError { io_error, .. }) => {
            directory::is_corruption(io_error)
        }
        TantivyError::LockFailure(..)
        | TantivyError::OpenDirectoryError(_)
        | TantivyError::OpenWriteError(_)
        | TantivyError::SystemError(_) => false,
        _ => true,
    }
}

/// Replaces `target` with a new index of the documents in `source`. If they cannot be copied,
/// only removes `target`.
fn rebuild(
    source: &CheckedDirectory,
    target: &Path,
    fields: &Fields,
    kind: &IndexKind,
) -> io::Result<()> {
    if kind.is_contents() {
        return discard(target);
    }
    let staging = target.with_file_name(STAGING_DIR);
    let copied = copy_documents(source, &staging, fields);
    discard(target)?;
    match copied {
        Ok(()) => rename_durably(&staging, target),
        Err(err) => {
            warn!(
                path = %target.display(), %err,
                "cannot reuse the stored documents; the search index will be refilled in the background"
            );
            remove_if_present(&staging)
        }
    }
}

fn copy_documents(source: &CheckedDirectory, target: &Path, fields: &Fields) -> anyhow::Result<()> {
    let old = tantivy::Index::open(source.clone())?;
    let metas = old.load_metas()?;
    let total: u64 = metas.segments.iter().map(|segment| u64::from(segment.max_doc())).sum();
    let memory_bytes = MemoryBudget::default().search_writer_bytes;
    let kind = IndexKind::Names;
    let mut writer = Storage::open_verified(target, fields, &kind)?.writer(memory_bytes, &kind)?;
    for meta in metas.segments {
        source.verify_documents(&meta)?;
        let open = |component| old.directory().open_read(&meta.relative_path(component));
        let alive = match meta.has_deletes() {
            true => Some(AliveBitSet::open(open(SegmentComponent::Delete)?.read_bytes()?)),
            false => None,
        };
        let store = StoreReader::open(open(SegmentComponent::Store)?, 1)?;
        for stored in store.iter::<TantivyDocument>(alive.as_ref()) {
            let document = Fields::stored_document(&stored?)?;
            if document.listed.is_none() && total > LOCAL_COPY_DOCUMENTS_MAX {
                return Ok(());
            }
            let mut doc = fields.document(&document)?;
            if let Some(date) = MediaDate::pending(&document) {
                fields.dates.add(&mut doc, &document, date);
            }
            writer.add_document(doc)?;
        }
    }
    let mut commit = writer.prepare_commit()?;
    commit.set_payload(&metas.payload.unwrap_or_default());
    commit.commit()?;
    Ok(writer.wait_merging_threads()?)
}

fn discard(path: &Path) -> io::Result<()> {
    let trash = path.with_file_name(TRASH_DIR);
    if path.try_exists()? {
        rename_durably(path, &trash)?;
    }
    remove_if_present(&trash)
}

fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    File::open(to.join(".."))?.sync_all()
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}
