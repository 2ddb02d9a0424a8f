//! Streams a consistent copy of the local metadata in the backup format.

use std::fmt;

use bytes::Bytes;
use node_runtime::env::{Database, Disk, DiskError, DiskSnapshot, Env, Map};
use protocol_base::format::FormatError;
use protocol_base::{Fault, Kind};
use protocol_metadata::backup::{BackupEncoder, BackupHeader};
use protocol_metadata::metadata::{Refusal, Source, query};
use protocol_metadata::raft::{Progress, decode};

use super::handle::Meta;
use super::log::PROGRESS;
use super::read::Freshness;
use super::snapshot::Pages;

/// A backup in progress. It holds one of the disk's few snapshots until it is dropped.
pub struct Backup<E: Env> {
    meta: Meta<E>,
    pages: Pages<<E::Disk as Disk>::View>,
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
    /// # Errors
    /// [`Kind::Unavailable`] while the peer is joining, or a disk error.
    pub async fn backup(&self) -> Result<Backup<E>, Fault> {
        let view = self.env().disk().freeze(Database::Metadata).await;
        let view = view.map_err(|error| self.read_failed(&error))?;
        let progress = progress_of(&view).await.map_err(|error| self.read_failed(&error))?;
        // Read after taking the snapshot, so that the level is at least that of the rows.
        let read = |state: &dyn Source| Ok((query::settings(state)?, query::level(state)?));
        let (settings, level) = self.read(Freshness::Local, read).await?;
        let (settings, applied) = settings.zip(progress.applied).ok_or(Refusal::NotFounded)?;
        let header = BackupHeader {
            level,
            cluster: settings.cluster,
            name: settings.name,
            index: applied.index,
            created: self.env().wall(),
            grace_ms: settings.grace_ms,
        };
        let (encoder, start) = BackupEncoder::start(header).map_err(|error| unencodable(&error))?;
        let pages = Pages::new(&view, progress.generation);
        Ok(Backup { meta: self.clone(), pages, start: Some(start), encoder: Some(encoder) })
    }
}

impl<E: Env> Backup<E> {
    /// Returns the next bytes of the file, or `None` at its end.
    ///
    /// # Errors
    /// Fails if the metadata cannot be read.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Fault> {
        if let Some(start) = self.start.take() {
            return Ok(Some(start));
        }
        let page = self.pages.next().await.map_err(|error| self.meta.read_failed(&error))?;
        let bytes = if page.is_empty() {
            self.encoder.take().map(BackupEncoder::finish)
        } else {
            self.encoder.as_mut().map(|encoder| encoder.rows(page))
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
