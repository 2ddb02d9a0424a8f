//! Streams a consistent copy of the local metadata in the backup format.

use std::fmt;

use bytes::Bytes;
use node_runtime::env::{Database, Disk, DiskError, DiskSnapshot, Env, Map};
use protocol_base::format::FormatError;
use protocol_base::limits::META_PAGE_BYTES;
use protocol_base::{Fault, Kind};
use protocol_metadata::backup::{BackupEncoder, BackupHeader, OBJECT_TABLES, Rows, take_aligned};
use protocol_metadata::metadata::{FeatureLevel, Refusal, Source, query, rescue};
use protocol_metadata::raft::{Progress, decode};

use super::handle::Meta;
use super::log::PROGRESS;
use super::read::Freshness;
use super::snapshot::Pages;
use super::source::key_in;

/// Bytes read from one object table at a time, and the size at which a page is complete.
const TABLE_BYTES: usize = META_PAGE_BYTES / 2;

/// Reads every row of a generation once.
struct BackupPages<V> {
    /// Key ranges that are read one after another.
    ranges: Vec<Pages<V>>,
    /// Tables that are then read side by side, so that the rows of an object share a page.
    tables: Vec<Pages<V>>,
    /// The rows of each of `tables` that have been read but not returned.
    buffers: Vec<Rows>,
}

impl<V: DiskSnapshot> BackupPages<V> {
    fn new(view: &V, generation: u32) -> Self {
        let mut rest = Pages::new(view, generation);
        let mut ranges = Vec::new();
        let mut tables = Vec::new();
        for table in OBJECT_TABLES {
            ranges.push(rest.split_to(key_in(generation, &[table])));
            tables.push(rest.split_to(key_in(generation, &[table + 1])));
        }
        ranges.push(rest);
        Self { ranges, tables, buffers: vec![Rows::new(); OBJECT_TABLES.len()] }
    }

    /// Returns the next page, which is empty at the end.
    async fn next(&mut self) -> Result<Rows, DiskError> {
        let mut page = Rows::new();
        while bytes_of(&page) < TABLE_BYTES {
            let rows = self.read().await?;
            if rows.is_empty() {
                break;
            }
            page.extend(rows);
        }
        Ok(page)
    }

    async fn read(&mut self) -> Result<Rows, DiskError> {
        for range in &mut self.ranges {
            let rows = range.next().await?;
            if !rows.is_empty() {
                return Ok(rows);
            }
        }
        for (table, buffer) in self.tables.iter_mut().zip(&mut self.buffers) {
            if bytes_of(buffer) < TABLE_BYTES / 2 {
                buffer.extend(table.next_within(TABLE_BYTES).await?);
            }
        }
        Ok(take_aligned(&mut self.buffers))
    }
}

fn bytes_of(rows: &Rows) -> usize {
    rows.iter().map(|(key, value)| key.len() + value.len()).sum()
}

/// A backup in progress. It holds one of the disk's few snapshots until it is dropped.
pub struct Backup<E: Env> {
    meta: Meta<E>,
    index: u64,
    pages: BackupPages<<E::Disk as Disk>::View>,
    has_secrets: bool,
    start: Option<Bytes>,
    encoder: Option<BackupEncoder>,
}

impl<E: Env> fmt::Debug for Backup<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backup").finish_non_exhaustive()
    }
}

impl<E: Env> Meta<E> {
    /// Starts a backup of everything that this peer has applied. Writes continue meanwhile.
    ///
    /// A client refuses a header above its level, although it never interprets the rows. The header
    /// therefore states at most `client`, and at least the floor, whose encoding the pages have. A
    /// restore checks the level that the rows record.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] while the peer is joining, or a disk error.
    pub async fn backup(&self, client: FeatureLevel) -> Result<Backup<E>, Fault> {
        let view = self.env().disk().freeze(Database::Metadata).await;
        let view = view.map_err(|error| self.read_failed(&error))?;
        let progress = progress_of(&view).await.map_err(|error| self.read_failed(&error))?;
        let index = progress.applied.ok_or(Refusal::NotFounded)?.index;
        let header = self.backup_header(index).await?;
        let level = header.level.min(client).max(FeatureLevel::FLOOR);
        let header = BackupHeader { level, ..header };
        let (encoder, start) = BackupEncoder::start(header).map_err(|error| unencodable(&error))?;
        let pages = BackupPages::new(&view, progress.generation);
        Ok(Backup {
            meta: self.clone(),
            index,
            pages,
            has_secrets: true,
            start: Some(start),
            encoder: Some(encoder),
        })
    }

    /// Call this after fixing the rows, so that the level is at least theirs.
    pub(super) async fn backup_header(&self, index: u64) -> Result<BackupHeader, Fault> {
        let read = |state: &dyn Source| Ok((query::settings(state)?, query::level(state)?));
        let (settings, level) = self.read(Freshness::Local, read).await?;
        let settings = settings.ok_or(Refusal::NotFounded)?;
        Ok(BackupHeader {
            level,
            cluster: settings.cluster,
            name: settings.name,
            index,
            created: self.env().wall(),
            grace_ms: settings.grace_ms,
        })
    }
}

impl<E: Env> Backup<E> {
    /// Returns the last log entry that the rows reflect.
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// Leaves the secrets out of the rows that have not been returned yet.
    pub const fn omit_secrets(&mut self) {
        self.has_secrets = false;
    }

    /// Returns the next bytes of the file, or `None` at its end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Fault> {
        if let Some(start) = self.start.take() {
            return Ok(Some(start));
        }
        let page = self.pages.next().await.map_err(|error| self.meta.read_failed(&error))?;
        let has_ended = page.is_empty();
        let page = if self.has_secrets { Ok(page) } else { rescue::omit_secrets(page) };
        let page = page.map_err(|error| Fault::new(Kind::Corrupt, error.to_string()))?;
        let bytes = if has_ended {
            self.encoder.take().map(BackupEncoder::finish)
        } else if let Some(mut encoder) = self.encoder.take() {
            let compress = move || (encoder.compressed_rows(page), encoder);
            let (bytes, encoder) = self.meta.env().compute(compress).await;
            self.encoder = Some(encoder);
            Some(bytes)
        } else {
            None
        };
        bytes.transpose().map_err(|error| unencodable(&error))
    }
}

async fn progress_of(view: &impl DiskSnapshot) -> Result<Progress, DiskError> {
    let rows = view.scan(Map::RaftState, Bytes::from_static(PROGRESS), None, 1, usize::MAX).await?;
    let Some((_, bytes)) = rows.first().filter(|(key, _)| key == PROGRESS) else {
        return Ok(Progress::default());
    };
    decode("progress", bytes).map_err(|error| DiskError::Corrupt { detail: error.to_string() })
}

fn unencodable(error: &FormatError) -> Fault {
    Fault::new(Kind::Internal, format!("cannot encode the backup: {error}"))
}
