//! Uploads a large file block by block, so that a later run can skip what was acknowledged.

use std::cell::Cell;
use std::collections::BTreeSet;

use cli_base::target::Name;
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use cli_client::request::ApiRequest;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::Cluster;
use protocol_base::dag::Root;
use protocol_base::{Cid, Codec, Fault, Kind};
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;

use super::journal::{Journal, RESUME_WINDOW};
use super::lease::Lease;
use super::source::{Source, SourceReader};
use super::store::Uploader;
use crate::{is_transient, thread_fault};

/// Smaller files are sent in one request, which takes fewer metadata commits.
pub const RESUMABLE_BYTES_MIN: u64 = 32 << 20;

/// Blocks in flight at first; each acknowledgement allows one more. Requests that start together
/// share the link and end together, and until then the peer has nothing to replicate.
const INITIAL_BLOCKS_IN_FLIGHT: usize = 4;

/// Returns how many blocks of a file may be in flight without an acknowledgement. Each block takes
/// several round trips between peers, so a larger window makes better use of a high-latency link. A
/// resumed upload must send the unacknowledged blocks again, so only large files get the maximum.
fn blocks_in_flight(file_bytes: u64) -> usize {
    usize::try_from(file_bytes / (16 << 20)).unwrap_or(usize::MAX).clamp(8, BLOCK_REQUESTS_MAX)
}

/// A file whose blocks are stored but not committed.
#[derive(Debug)]
pub(crate) struct StagedFile {
    pub(crate) root: Root,
    pub(crate) lease: Lease,
    /// Whether this run resumed an interrupted upload. If so, the lease may also hold blocks from
    /// an earlier version of the file.
    pub(crate) is_resumed: bool,
    journal: Journal,
}

/// Whether `source` is uploaded block by block. Committing a staged upload brings every block to
/// the cluster's replica count, so an upload that sets its own replica count is streamed instead.
pub(crate) fn applies(uploader: Uploader<'_>, source: &Source) -> bool {
    uploader.storage.replicas.is_none() && source.bytes() >= Some(RESUMABLE_BYTES_MIN)
}

/// Whether a commit may have failed because the cluster lost a block that the client did not send.
pub fn is_missing_block(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Conflict | Kind::Corrupt)
}

/// Stores the blocks of `source`, skipping those that an interrupted run has already stored.
pub(crate) async fn stage(
    uploader: Uploader<'_>,
    source: &Source,
    name: Option<&Name>,
    operation: &str,
) -> Result<StagedFile, Fault> {
    stage_except(uploader, source, name, &BTreeSet::new(), operation).await
}

/// Like [`stage`], but leaves out the `reused` blocks, which the commit takes from another object.
pub(super) async fn stage_except(
    uploader: Uploader<'_>,
    source: &Source,
    name: Option<&Name>,
    reused: &BTreeSet<Cid>,
    operation: &str,
) -> Result<StagedFile, Fault> {
    let endpoints = uploader.endpoints;
    let is_large = applies(uploader, source);
    let journal = if is_large {
        // Upload IDs are unique only within a cluster.
        let cluster: Cluster = ApiRequest::get("cluster", operation).send(endpoints).await?;
        Journal::open(&cluster.id, source.path())
    } else {
        Journal::default()
    };
    let mut interrupted = journal.load();
    loop {
        let is_resumed = interrupted.is_some();
        let (lease, stored) = match interrupted.take() {
            Some((id, stored)) => (Lease::with_id(id), stored),
            None => {
                let lease =
                    Lease::begin(endpoints, operation, is_large.then_some(RESUME_WINDOW)).await?;
                journal.reset(&lease.id);
                (lease, BTreeSet::new())
            }
        };
        let lease = lease.for_object(name);
        let sent = send(uploader, source, &lease, &stored, reused, &journal, operation).await;
        let mut fault = match sent {
            Ok(root) => return Ok(StagedFile { root, lease, is_resumed, journal }),
            Err(fault) => fault,
        };
        if is_transient(&fault) && journal.is_persistent() {
            fault.detail.push_str("; run the same command to resume");
            return Err(fault);
        }
        // The recorded lease has expired, belongs to another user, or is garbled.
        let is_stale = matches!(fault.kind, Kind::Conflict | Kind::Denied | Kind::Invalid);
        if !is_resumed || !is_stale || source.has_changed() {
            journal.remove();
            lease.end(endpoints).await;
            return Err(fault);
        }
    }
}

async fn send(
    uploader: Uploader<'_>,
    source: &Source,
    lease: &Lease,
    stored: &BTreeSet<Cid>,
    reused: &BTreeSet<Cid>,
    journal: &Journal,
    operation: &str,
) -> Result<Root, Fault> {
    let SourceReader { mut blocks, root, .. } = source.read(uploader.storage.chunker);
    let counted = &Cell::new(0);
    let window = &Semaphore::new(INITIAL_BLOCKS_IN_FLIGHT);
    let mut previous = None;
    let puts = stream::poll_fn(|context| blocks.poll_recv(context)).map_ok(|block| {
        // The first new block is always sent: that renews the lease, or shows that it has expired.
        let is_stored = reused.contains(&block.cid)
            || previous
                .replace(block.cid)
                .is_some_and(|cid| cid == block.cid || stored.contains(&block.cid));
        async move {
            if !is_stored {
                let _slot = window.acquire().await.expect("the semaphore is never closed");
                lease.put(uploader, &block, operation).await?;
                window.add_permits(1);
                journal.append(&block.cid.to_string());
            }
            if block.cid.codec() == Codec::Raw {
                counted.update(|bytes| bytes + block.bytes.len() as u64);
                uploader.progress.add(block.bytes.len() as u64);
            }
            Ok(())
        }
    });
    let in_flight = blocks_in_flight(source.bytes().unwrap_or(0));
    let sent = puts.try_buffer_unordered(in_flight).boxed_local().try_collect::<()>().await;
    sent.inspect_err(|_| uploader.progress.subtract(counted.get()))?;
    Ok(root.await.map_err(thread_fault)?.expect("every block was received"))
}

impl StagedFile {
    /// Sends the commit that `request` builds for a lease.
    pub(super) async fn commit<T: DeserializeOwned>(
        &self,
        endpoints: &Endpoints,
        operation: &str,
        request: impl Fn(&Lease, Root) -> Result<ApiRequest, Fault>,
    ) -> Result<T, Fault> {
        if !self.is_resumed {
            return request(&self.lease, self.root)?.send(endpoints).await;
        }
        // A new lease references only the blocks in use, so that the others are freed.
        let lease = Lease::begin(endpoints, operation, None).await?;
        let committed = async { request(&lease, self.root)?.send::<T>(endpoints).await }.await;
        lease.end(endpoints).await;
        committed
    }

    /// Releases the lease and the journal, unless the commit failed and a later run may succeed.
    pub(crate) async fn finish(self, uploader: Uploader<'_>, failure: Option<&Fault>) {
        if !failure.is_some_and(is_transient) {
            self.journal.remove();
            self.lease.end(uploader.endpoints).await;
        }
    }

    /// Closes the journal file but leaves it on disk, so that a tree upload does not hold an open
    /// file descriptor for every staged file.
    pub(crate) fn close_journal(&mut self) {
        self.journal.close();
    }
}
