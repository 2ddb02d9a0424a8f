//! The task that reads the files of a plan and sends the archive, at the pace of its client.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use node_peer::objects::{Download, Root};
use node_runtime::env::Env as _;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::dag::ByteRange;
use protocol_base::limits::UNREAD_MAX;
use protocol_base::{Fault, Kind};
use rawzip::{DataDescriptorOutput, ZipArchiveWriter};
use tokio::sync::{mpsc, oneshot};
use tracing::{Instrument as _, debug};

use super::format::{self, ArchiveEntry};
use super::plan::Plan;
use crate::common::Api;

/// Output is collected until it has this many bytes, so that small files share a write.
const PIECE_BYTES_MIN: usize = 64 << 10;

/// The largest piece. Only the central directory is longer.
const PIECE_BYTES_MAX: usize = 2 << 20;

/// Files of up to this size have one block, and are fetched several at a time to hide its latency.
const SMALL_FILE_BYTES: u64 = 256 << 10;
const SMALL_FILES_AT_ONCE: usize = 4;

/// How often a file is tried while the peer has no free transfer slot, and the pause between tries.
const OPEN_ATTEMPTS: u32 = 20;
const OPEN_PAUSE: Duration = Duration::from_secs(1);

/// Starts sending an archive of `length` bytes.
pub(super) fn start(api: &Arc<Api>, plan: Plan, length: u64) -> Download {
    let (pieces, receiver) = mpsc::channel(1);
    let (failed, end) = oneshot::channel();
    let sender = ArchiveSender { api: Arc::clone(api), buffer: Buffer::default(), pieces };
    let task = async move {
        if let Err(fault) = sender.send_archive(&plan.entries).await {
            debug!(err = %fault, "the archive ended early");
            // The client may have disconnected.
            drop(failed.send(fault));
        }
        // The error must arrive before the channel closes, and the plan holds the memory budget.
        drop((sender, plan));
    };
    api.node.env().spawn("http.zip", task.in_current_span());
    Download::of(length, receiver, end)
}

/// What the archive writer has produced and the task has not yet sent.
#[derive(Clone, Default)]
struct Buffer(Arc<Mutex<Vec<u8>>>);

impl Buffer {
    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock()
    }

    /// Takes the content if it has at least `bytes_min` bytes.
    fn take(&self, bytes_min: usize) -> Bytes {
        let mut bytes = self.lock();
        if bytes.len() < bytes_min { Bytes::new() } else { std::mem::take(&mut *bytes).into() }
    }
}

impl Write for Buffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct ArchiveSender {
    api: Arc<Api>,
    buffer: Buffer,
    pieces: mpsc::Sender<Bytes>,
}

impl ArchiveSender {
    async fn send_archive(&self, mut rest: &[ArchiveEntry]) -> Result<(), Fault> {
        let mut archive = ZipArchiveWriter::new(self.buffer.clone());
        while !rest.is_empty() {
            let next = rest.iter().take(SMALL_FILES_AT_ONCE);
            let small = next.take_while(|entry| entry.size <= SMALL_FILE_BYTES).count();
            let (batch, later) = rest.split_at(small.max(1));
            let opening: Vec<_> = batch.iter().map(|entry| self.open(entry)).collect();
            let downloads = try_join_all(opening).await?;
            for (entry, download) in batch.iter().zip(downloads) {
                if entry.is_folder() {
                    format::add_folder(&mut archive, entry).map_err(unwritable)?;
                } else {
                    self.send_file(&mut archive, entry, download).await?;
                }
                self.flush(PIECE_BYTES_MIN).await?;
            }
            rest = later;
        }
        archive.finish().map_err(unwritable)?;
        self.flush(0).await
    }

    /// Returns `None` if the entry has no content.
    async fn open(&self, entry: &ArchiveEntry) -> Result<Option<Download>, Fault> {
        if entry.size == 0 {
            return Ok(None);
        }
        let node = &self.api.node;
        let mut attempts = 1;
        loop {
            match node.download(Root::Named(entry.root), ByteRange { start: 0, end: None }).await {
                Err(fault) if fault.kind == Kind::Busy && attempts < OPEN_ATTEMPTS => attempts += 1,
                opened => return opened.map(Some),
            }
            node.env().sleep_until(node.env().now().after(OPEN_PAUSE)).await;
        }
    }

    async fn send_file(
        &self,
        archive: &mut ZipArchiveWriter<Buffer>,
        entry: &ArchiveEntry,
        download: Option<Download>,
    ) -> Result<(), Fault> {
        let mut file = format::start_file(archive, entry).map_err(unwritable)?;
        let mut checksum = crc32fast::Hasher::new();
        if let Some(mut download) = download {
            while let Some(piece) = download.next().await {
                let piece = piece?;
                checksum.update(&piece);
                file.append(&piece).map_err(unwritable)?;
                self.flush(PIECE_BYTES_MIN).await?;
            }
        }
        let file = file.finish().map_err(unwritable)?;
        let descriptor = DataDescriptorOutput::new(checksum.finalize(), entry.size);
        file.finish(descriptor).map(drop).map_err(unwritable)
    }

    /// Sends the buffer if it has at least `bytes_min` bytes.
    async fn flush(&self, bytes_min: usize) -> Result<(), Fault> {
        let mut bytes = self.buffer.take(bytes_min);
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(PIECE_BYTES_MAX));
            let sent = self.api.node.env().within(UNREAD_MAX, self.pieces.send(piece)).await;
            if !matches!(sent, Some(Ok(()))) {
                return Err(Fault::new(Kind::Unavailable, "the client stopped reading"));
            }
        }
        Ok(())
    }
}

fn unwritable(cause: impl Display) -> Fault {
    Fault::new(Kind::Internal, format!("cannot write the archive: {cause}"))
}
