//! Downloads one file. Blocks are fetched in parallel within a bounded window and written in order.
//!
//! `protocol_base::dag::Reader` chooses the blocks, and requests rotate over the endpoints. Every byte
//! is verified before it is written. The output of an interrupted download is reused up to the
//! first leaf that does not match its CID.
#![expect(
    clippy::disallowed_methods,
    reason = "the client is not simulated: it writes on a blocking thread"
)]

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use bytes::Bytes;
use cli_base::failure::io_fault;
use cli_base::output::Progress;
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use cli_client::origin::Origin;
use futures::stream::{FuturesUnordered, StreamExt};
use protocol_base::dag::{BlockPaths, BlockRequest, ByteRange, DagError, Reader};
use protocol_base::limits::{BLOCK_BYTES_MAX, CHUNK_BYTES};
use protocol_base::{Cid, Codec, Fault, Kind};
use tokio::sync::mpsc;

use super::partial::PartialFile;
use super::seed::{Seed, leaf_at};
use crate::dag::dag_fault;
use crate::preserve::Restoration;
use crate::{blocking, is_transient};

/// The most pieces that can be queued for the writer thread. The queue absorbs brief disk stalls
/// and holds at most 4 MiB.
const PIECES_TO_WRITE: usize = 4;

/// Why a download failed.
#[derive(Debug)]
pub enum FetchError {
    /// A block could not be fetched.
    Fetch(Fault),
    /// The output could not be written.
    Write(io::Error),
}

/// The parameters of one file's download.
#[derive(Clone, Debug)]
pub struct Fetch<'a> {
    pub endpoints: &'a Endpoints,
    pub origin: Origin<'a>,
    pub cid: Cid,
    /// The verified root block.
    pub root: Bytes,
    /// The CIDs on the path from the downloaded directory's root to this file's parent. Empty for a
    /// single file.
    pub ancestors: &'a [Cid],
    pub range: ByteRange,
    pub progress: &'a Progress,
}

/// The byte counts of a finished download.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DownloadSize {
    /// The size of the output.
    pub bytes: u64,
    /// The number of output bytes that were reused from an interrupted download.
    pub bytes_resumed: u64,
}

impl Fetch<'_> {
    /// Downloads to a partial file, resuming an earlier one, and renames it to `target`.
    pub async fn save(
        self,
        target: &Path,
        replace: bool,
        attributes: Restoration,
    ) -> Result<DownloadSize, Fault> {
        let (part, written) = self.stage(target, attributes, None).await?;
        blocking(move || part.commit(replace)).await.map(|()| written)
    }

    /// Downloads to the partial file of `target`, and leaves the commit to the caller.
    pub async fn stage(
        self,
        target: &Path,
        attributes: Restoration,
        seed: Option<&Path>,
    ) -> Result<(PartialFile, DownloadSize), Fault> {
        let is_whole = self.range == ByteRange::default();
        let prefix = if is_whole { "" } else { "range." };
        let part = PartialFile::open(target, &format!("{prefix}{}", self.cid), attributes)?;
        if !is_whole {
            // Part of a leaf cannot be verified later, so a range does not resume.
            part.clear()?;
        }
        match self.run_reusing(part.handle()?, part.bytes()?, seed).await {
            Ok(written) => Ok((part, written)),
            Err(FetchError::Write(error)) => {
                part.discard();
                Err(io_fault("cannot write", target, &error))
            }
            Err(FetchError::Fetch(mut fault)) => {
                if is_transient(&fault) && is_whole && part.bytes()? > 0 {
                    fault.detail.push_str("; run the same command to resume");
                } else {
                    part.discard();
                }
                Err(fault)
            }
        }
    }

    /// Writes the file to `output`.
    ///
    /// `leftover` is the number of unverified bytes already in `output`, or 0 if `output` is not
    /// readable. The output is truncated at the first leaf that does not match its CID.
    pub async fn run(self, output: File, leftover: u64) -> Result<DownloadSize, FetchError> {
        self.run_reusing(output, leftover, None).await
    }

    /// Like [`Self::run`], but takes a leaf from the file `seed` if the bytes at the leaf's offset
    /// match its CID. A missing or changing seed only causes more requests.
    pub async fn run_reusing(
        self,
        output: File,
        leftover: u64,
        seed: Option<&Path>,
    ) -> Result<DownloadSize, FetchError> {
        let mut reader = Reader::new(self.cid, self.range);
        reader.next_wanted().expect("a reader wants its root");
        reader.supply(self.cid, self.root.clone()).map_err(|error| self.malformed(&error))?;
        let mut paths = BlockPaths::new(self.cid);
        paths.learn(self.cid, &self.root).map_err(|error| self.malformed(&error))?;
        let mut written = DownloadSize::default();
        let mut first = None;
        if leftover > 0 {
            (written.bytes_resumed, first) =
                self.resume(&mut reader, &mut paths, &output, leftover).await?;
            truncate_and_seek(&output, written.bytes_resumed).map_err(FetchError::Write)?;
            self.progress.add(written.bytes_resumed);
        }
        let (pieces, to_write) = mpsc::channel(PIECES_TO_WRITE);
        let writer = tokio::task::spawn_blocking(move || write_all(output, to_write));
        let seed = seed.and_then(|path| Seed::open(path, written.bytes_resumed));
        let fetched = self.fetch(&mut reader, &mut paths, first, seed, pieces).await;
        let write_result = writer.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        // Report a write error first, because it also ends the fetch early.
        let bytes_new = write_result.map_err(FetchError::Write)?;
        fetched?;
        written.bytes = written.bytes_resumed + bytes_new;
        Ok(written)
    }

    /// Feeds the leaves already in `output` to the reader, up to the first missing or corrupt one.
    ///
    /// Returns their total size and the first block that must be fetched.
    async fn resume(
        &self,
        reader: &mut Reader,
        paths: &mut BlockPaths,
        output: &File,
        leftover: u64,
    ) -> Result<(u64, Option<BlockRequest>), FetchError> {
        let mut resumed = 0;
        while reader.bytes_ready() == 0 {
            let Some(needed) = reader.next_wanted() else { break };
            if needed.bytes_hint == 0 {
                // An interior node, which the output does not contain.
                let ancestors = self.ancestors(paths, needed.cid)?;
                let block =
                    self.endpoints.block_with_ancestors(self.origin, &ancestors, needed.cid).await;
                let block = block.map_err(FetchError::Fetch)?;
                paths.learn(needed.cid, &block).map_err(|error| self.malformed(&error))?;
                reader.supply(needed.cid, block).map_err(|error| self.malformed(&error))?;
                continue;
            }
            let is_present = needed.cid.codec() == Codec::Raw
                && needed.bytes_hint <= u64::from(BLOCK_BYTES_MAX)
                && resumed + needed.bytes_hint <= leftover;
            let Some(bytes) = is_present.then(|| leaf_at(output, resumed, needed)).flatten() else {
                return Ok((resumed, Some(needed)));
            };
            // The leaf came from the local file and needs no request, so discard its DAG path.
            paths.to(needed.cid).map_err(|error| self.malformed(&error))?;
            reader.supply(needed.cid, bytes).map_err(|error| self.malformed(&error))?;
            while let Some(bytes) = reader.next_bytes() {
                resumed += bytes.len() as u64;
            }
        }
        Ok((resumed, None))
    }

    /// Sends the range's bytes to `pieces` in order. Returns early without an error if the receiver
    /// closes.
    async fn fetch(
        &self,
        reader: &mut Reader,
        paths: &mut BlockPaths,
        first: Option<BlockRequest>,
        mut seed: Option<Seed>,
        pieces: mpsc::Sender<Bytes>,
    ) -> Result<(), FetchError> {
        let mut first = first;
        let mut requests = FuturesUnordered::new();
        let mut requested = BTreeSet::new();
        let mut bytes_in_flight = 0;
        let window = self.endpoints.download_window.share();
        loop {
            while let Some(bytes) = reader.next_bytes() {
                self.progress.add(bytes.len() as u64);
                if pieces.send(bytes).await.is_err() {
                    return Ok(());
                }
            }
            if reader.is_finished() {
                return Ok(());
            }
            while requests.len() < BLOCK_REQUESTS_MAX
                && (requests.is_empty() || bytes_in_flight + reader.bytes_ready() < window.bytes())
            {
                let Some(needed) = first.take().or_else(|| reader.next_wanted()) else { break };
                let local = seed.as_mut().and_then(|seed| seed.advance(needed));
                // A block that occurs at several offsets in the file is fetched only once.
                if !requested.insert(needed.cid) {
                    continue;
                }
                let cost =
                    if needed.bytes_hint == 0 { CHUNK_BYTES.into() } else { needed.bytes_hint };
                bytes_in_flight += cost;
                let ancestors = self.ancestors(paths, needed.cid)?;
                requests.push(async move {
                    if let Some(local) = local
                        && let Some(leaf) = local.read(needed).await
                    {
                        return (needed.cid, cost, Ok(leaf));
                    }
                    let block =
                        self.endpoints.block_with_ancestors(self.origin, &ancestors, needed.cid);
                    (needed.cid, cost, block.await)
                });
            }
            let Some((cid, cost, block)) = requests.next().await else {
                let detail = format!("cannot read {}: its block sizes are inconsistent", self.cid);
                return Err(FetchError::Fetch(Fault::new(Kind::Invalid, detail)));
            };
            bytes_in_flight -= cost;
            requested.remove(&cid);
            let block = block.map_err(FetchError::Fetch)?;
            paths.learn(cid, &block).map_err(|error| self.malformed(&error))?;
            reader.supply(cid, block).map_err(|error| self.malformed(&error))?;
        }
    }

    /// Returns the path from the root to the parent of `cid`.
    fn ancestors(&self, paths: &mut BlockPaths, cid: Cid) -> Result<Vec<Cid>, FetchError> {
        let mut block_path = paths.to(cid).map_err(|error| self.malformed(&error))?;
        block_path.pop();
        Ok(self.ancestors.iter().copied().chain([self.cid]).chain(block_path).collect())
    }

    fn malformed(&self, error: &DagError) -> FetchError {
        FetchError::Fetch(dag_fault(self.cid, error))
    }
}

/// Truncates `output` to `bytes` and seeks to its end.
fn truncate_and_seek(mut output: &File, bytes: u64) -> io::Result<()> {
    output.set_len(bytes)?;
    io::Seek::seek(&mut output, io::SeekFrom::Start(bytes)).map(drop)
}

fn write_all(mut output: File, mut pieces: mpsc::Receiver<Bytes>) -> io::Result<u64> {
    let mut bytes = 0;
    while let Some(piece) = pieces.blocking_recv() {
        output.write_all(&piece)?;
        bytes += piece.len() as u64;
    }
    Ok(bytes)
}
