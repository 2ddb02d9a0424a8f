//! Splits a byte stream into blocks and stores them as replicas or fragments (`direct`).
//!
//! [`protocol_blocks::transfer::Upload`] chooses the targets and reports the write quorum. Late
//! replicas continue afterwards. A failed upload releases its blocks. Memory is bounded by the
//! upload window.

mod adopt;
mod copy;
mod diagnosis;
mod direct;
mod finish;
mod handoff;
mod in_flight;
mod lag;
mod put;
mod relay;
mod uplink;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::AbortHandle;
use futures::stream::{FuturesOrdered, FuturesUnordered};
use futures::{Stream, StreamExt};
use node_runtime::env::{Env, INLINE_HASH_BYTES_MAX};
use protocol_base::dag::{Block, Chunker, FileBuilder, Root, Splitter};
use protocol_base::fault_injection::Bug;
use protocol_base::limits::LATE_COPY_GRACE;
use protocol_base::topology::ReplicaCount;
use protocol_base::{Cid, Codec, Fault, Instant, Kind, OwnerId, PeerId, sha256};
use protocol_blocks::transfer::{Upload, UploadConfig, UploadInput, UploadOutput};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tracing::{Instrument, debug, info};

use super::ObjectContext;
use super::coded::working_bytes;
pub(super) use adopt::adopt;
pub(crate) use copy::{ClaimOutcome, ReplicaWrite, StoredReplica};
use direct::DirectWrites;
pub(super) use direct::LeafForm;
pub(super) use finish::{Durable, RemainingReplicas};
pub(crate) use handoff::source_in_zone;
pub(super) use in_flight::InFlight;
pub(super) use lag::ReplicaLag;
use relay::RelayPlan;

/// Chunks hashed concurrently per upload, which keeps the cores busy. Vector lanes can take more.
const HASHING_MIN: usize = 4;

/// The pause before a write is repeated to a slow peer that its block needs.
const RESEND_PAUSE: Duration = Duration::from_millis(500);

/// Options for an upload.
#[derive(Clone, Copy, Debug, Default)]
pub struct UploadOptions {
    /// The replication factor, or `None` for the cluster's default.
    pub replicas: Option<ReplicaCount>,
    /// The chunking algorithm.
    pub chunker: Chunker,
}

/// An acknowledged upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Uploaded {
    /// The root of the stored DAG.
    pub root: Root,
    /// Number of distinct blocks.
    pub blocks: u64,
}

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// One element of an upload's input.
#[derive(Clone, Debug)]
pub(super) enum Piece {
    /// Bytes to be chunked.
    Bytes(Bytes),
    /// A leaf that the cluster already stores. Its boundaries are kept.
    Leaf {
        /// The leaf's CID.
        cid: Cid,
        /// Size in bytes.
        bytes_len: u32,
    },
    /// Like [`Piece::Leaf`], for a leaf whose fragments the owner already references.
    Shared { cid: Cid, bytes_len: u32 },
}

/// A hashed leaf. It carries its bytes and their memory permit, unless the cluster already stores
/// it.
struct HashedLeaf {
    cid: Cid,
    bytes_len: u32,
    bytes: Option<(Bytes, OwnedSemaphorePermit)>,
    /// Whether the leaf needs no replicas.
    is_shared: bool,
}

/// A block retained until all its replicas are written.
struct PendingBlock {
    bytes: Option<Bytes>,
    _permit: Option<OwnedSemaphorePermit>,
}

/// The result of a replica write.
struct PutResult {
    input: UploadInput,
    /// The block's size, if reported.
    bytes_len: Option<u32>,
    setback: Option<Setback>,
}

/// A cause of a failed write that need not fail its block.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Setback {
    /// The target is offline, and degraded writes let the block do without it.
    Offline,
    /// The target was busy or timed out, so it may only need more time.
    Slow,
}

/// What happens to the owner's blocks when an upload fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OnFailure {
    /// Release the blocks. The owner has no other content.
    Release,
    /// Keep the blocks, along with earlier parts, until the owner's lease ends.
    Keep,
}

/// Stores `source` for `owner`. Returns once every block is durable on a write quorum. If the call
/// is dropped, the upload continues until its source ends or fails.
///
/// # Errors
/// The source's error, or the reason a block could not be stored. `on_failure` then applies on the
/// reachable peers.
pub(super) async fn upload_pieces<E: Env>(
    context: &ObjectContext<E>,
    owner: OwnerId,
    source: impl Stream<Item = Result<Piece, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
    form: LeafForm,
    on_failure: OnFailure,
) -> Result<Durable<Uploaded>, Fault> {
    let permit = context.admit()?;
    context.catch_up(owner).await?;
    let flow = UploadTask::new(context.clone(), permit, owner, options, form, on_failure);
    let (acknowledge, acknowledged) = oneshot::channel();
    context.env.spawn("upload", flow.run(source, acknowledge).in_current_span());
    acknowledged
        .await
        .unwrap_or_else(|_| Err(Fault::new(Kind::Unavailable, "this peer is shutting down")))
}

/// Stores one client-built block for `owner`.
///
/// # Errors
/// [`Kind::Invalid`] if the bytes do not match `cid`, or the reason the block could not be stored.
pub(super) async fn upload_block<E: Env>(
    context: &ObjectContext<E>,
    cid: Cid,
    bytes: Bytes,
    owner: OwnerId,
    options: UploadOptions,
    form: LeafForm,
) -> Result<(), Fault> {
    let permit = context.admit()?;
    context.catch_up(owner).await?;
    if !context.env.matches(cid, bytes.clone()).await {
        return Err(Fault::new(Kind::Invalid, format!("the bytes do not hash to {cid}")));
    }
    let mut flow = UploadTask::new(context.clone(), permit, owner, options, form, OnFailure::Keep);
    let mut memory = None;
    if let Some(coding) = flow.direct.form.coding() {
        let size = working_bytes(Some(coding), bytes.len());
        memory = Arc::clone(&context.state.memory).acquire_many_owned(size).await.ok();
    }
    let (acknowledge, acknowledged) = oneshot::channel();
    let task = async move {
        let bytes_len = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        flow.store(cid, Some(bytes_len), PendingBlock { bytes: Some(bytes), _permit: memory });
        flow.finish_direct().await;
        let result = Root { cid, size: 0, dag_bytes: 0 };
        flow.run_to_end(result, acknowledge).await;
    };
    context.env.spawn("upload.block", task.in_current_span());
    let stopping = |_| Fault::new(Kind::Unavailable, "this peer is shutting down");
    acknowledged.await.map_err(stopping)??.settled().await;
    Ok(())
}

struct UploadTask<E: Env> {
    context: ObjectContext<E>,
    /// A transfer slot, or a late-replica slot after acknowledgement.
    slot: OwnedSemaphorePermit,
    owner: OwnerId,
    on_failure: OnFailure,
    machine: Upload,
    direct: DirectWrites,
    chunker: Chunker,
    held: BTreeMap<Cid, PendingBlock>,
    puts: FuturesUnordered<BoxFuture<Option<PutResult>>>,
    aborts: BTreeMap<(Cid, PeerId), AbortHandle>,
    touched: BTreeSet<PeerId>,
    /// Peers that refused a block for lack of space.
    full: BTreeSet<PeerId>,
    replicas: ReplicaCount,
    /// False if the client chose the replica count, which degraded writes must not lower.
    has_default_replicas: bool,
    /// Whether a block was allowed to do without an offline peer.
    is_degraded: bool,
    /// The peers with the only copy of a block, until they are marked in the metadata.
    sole_holders: BTreeSet<PeerId>,
    spread: RelayPlan,
    blocks: u64,
    started: Instant,
    /// When every block had its write quorum.
    durable_at: Option<Instant>,
    complete: bool,
    failed: Option<Fault>,
    /// Whether full peers caused `failed`, as opposed to a quota.
    lacks_space: bool,
}

impl<E: Env> UploadTask<E> {
    fn new(
        context: ObjectContext<E>,
        slot: OwnedSemaphorePermit,
        owner: OwnerId,
        options: UploadOptions,
        form: LeafForm,
        on_failure: OnFailure,
    ) -> Self {
        // A client that chooses a replica count gets those replicas.
        let form = if options.replicas.is_some() { LeafForm::Replicas } else { form };
        let replicas = options
            .replicas
            .unwrap_or_else(|| context.peers.view().placement().topology().copies());
        let preset = context.rpc.timeouts();
        let mut config = UploadConfig::new(replicas);
        config.request_timeout = preset.block_timeout();
        let machine = Upload::new(config).with_bugs(context.bugs);
        Self {
            spread: RelayPlan::new(context.spread.scaled(preset)),
            started: context.env.now(),
            context,
            slot,
            owner,
            on_failure,
            machine,
            direct: DirectWrites::new(form),
            chunker: options.chunker,
            held: BTreeMap::new(),
            puts: FuturesUnordered::new(),
            aborts: BTreeMap::new(),
            touched: BTreeSet::new(),
            full: BTreeSet::new(),
            replicas,
            has_default_replicas: options.replicas.is_none(),
            is_degraded: false,
            sole_holders: BTreeSet::new(),
            blocks: 0,
            durable_at: None,
            complete: false,
            failed: None,
            lacks_space: false,
        }
    }

    async fn run(
        mut self,
        mut source: impl Stream<Item = Result<Piece, Fault>> + Send + Unpin,
        acknowledge: oneshot::Sender<Result<Durable<Uploaded>, Fault>>,
    ) {
        let mut splitter = Some(Splitter::new(self.chunker));
        let mut builder = FileBuilder::new();
        let mut hashing: FuturesOrdered<BoxFuture<HashedLeaf>> = FuturesOrdered::new();
        while self.failed.is_none() && (splitter.is_some() || !hashing.is_empty()) {
            let takes = self.machine.wants_more() && self.direct.has_room();
            let deadline = self.deadline();
            tokio::select! {
                biased; // finished writes free memory; then deadlines, hashed chunks and new input
                Some(put) = self.puts.next(), if !self.puts.is_empty() => self.placed(put),
                Some(result) = self.direct.writes.next(), if !self.direct.is_idle() => self.on_direct(result),
                () = self.context.env.sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                    self.step(UploadInput::Tick);
                }
                Some(leaf) = hashing.next(), if takes && !hashing.is_empty() => {
                    self.leaf(leaf, &mut builder);
                }
                piece = source.next(), if splitter.is_some() && takes && self.may_read_ahead(hashing.len()) => {
                    let mut chunks = Vec::new();
                    let mut kept = None;
                    match piece {
                        Some(Ok(Piece::Bytes(bytes))) => {
                            if let Some(splitter) = &mut splitter {
                                self.split(splitter, bytes, &mut chunks);
                            }
                        }
                        Some(Ok(leaf @ (Piece::Leaf { cid, bytes_len } | Piece::Shared { cid, bytes_len }))) => {
                            if let Some(splitter) = &mut splitter {
                                splitter.interrupt(&mut chunks);
                            }
                            let is_shared = matches!(leaf, Piece::Shared { .. });
                            kept = Some(HashedLeaf { cid, bytes_len, bytes: None, is_shared });
                        }
                        Some(Err(fault)) => self.failed = Some(fault),
                        None => {
                            if let Some(splitter) = splitter.take() {
                                splitter.finish(&mut chunks);
                            }
                        }
                    }
                    for chunk in chunks {
                        hashing.push_back(self.hash(chunk));
                    }
                    if let Some(leaf) = kept {
                        hashing.push_back(Box::pin(std::future::ready(leaf)));
                    }
                }
            }
        }
        drop(source);
        if let Some(fault) = self.take_failure().await {
            self.abandon(&fault).await;
            drop(acknowledge.send(Err(fault)));
            return;
        }
        let mut blocks = Vec::new();
        let root = builder.finish(&mut blocks);
        self.interior(blocks);
        self.finish_direct().await;
        self.run_to_end(root, acknowledge).await;
    }

    fn deadline(&self) -> Option<Instant> {
        self.machine.next_deadline()
    }

    /// Whether to read more input while `hashing` chunks are pending. Chunks that wait for memory
    /// are outside the budget, so an upload holds only one while the budget is used up.
    fn may_read_ahead(&self, hashing: usize) -> bool {
        let most = HASHING_MIN.max(sha256::lanes());
        hashing == 0 || (hashing < most && self.context.state.memory.available_permits() > 0)
    }

    /// Splits more input, and announces each chunk as soon as it is known to be large.
    fn split(&self, splitter: &mut Splitter, bytes: Bytes, chunks: &mut Vec<Bytes>) {
        let is_large = |splitter: &Splitter| splitter.buffered_bytes() > INLINE_HASH_BYTES_MAX;
        let announced = usize::from(is_large(splitter));
        splitter.push(bytes, chunks);
        for _ in announced..chunks.len() + usize::from(is_large(splitter)) {
            self.context.env.announce_block(self.owner);
        }
    }

    /// Hashes a chunk once memory is available for it.
    fn hash(&self, bytes: Bytes) -> BoxFuture<HashedLeaf> {
        let (env, owner) = (self.context.env.clone(), self.owner);
        let memory: Arc<Semaphore> = Arc::clone(&self.context.state.memory);
        let reserved = working_bytes(self.direct.form.coding(), bytes.len());
        Box::pin(async move {
            let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            let permit =
                memory.acquire_many_owned(reserved).await.expect("the semaphore is never closed");
            let cid =
                Cid::from_digest(Codec::Raw, env.sha256_of_upload(owner, bytes.clone()).await);
            HashedLeaf { cid, bytes_len: size, bytes: Some((bytes, permit)), is_shared: false }
        })
    }

    fn leaf(&mut self, leaf: HashedLeaf, builder: &mut FileBuilder) {
        let mut blocks = Vec::new();
        builder.leaf(leaf.cid, leaf.bytes_len, &mut blocks);
        // Offer the chunk immediately. Uploads that held one back while waiting for more memory
        // could deadlock each other.
        let (bytes, permit) = leaf.bytes.unzip();
        if !leaf.is_shared {
            self.store(leaf.cid, Some(leaf.bytes_len), PendingBlock { bytes, _permit: permit });
        }
        self.interior(blocks);
    }

    fn interior(&mut self, blocks: Vec<Block>) {
        for block in blocks {
            let bytes_len = u32::try_from(block.bytes.len()).unwrap_or(u32::MAX);
            let held = PendingBlock { bytes: Some(block.bytes), _permit: None };
            self.store(block.cid, Some(bytes_len), held);
        }
    }

    /// Passes a block to the state machine for placement.
    fn offer(&mut self, cid: Cid, bytes_len: u32, held: PendingBlock) {
        let candidates = self.context.peers.view().candidates(&cid);
        if held.bytes.is_some() {
            self.spread.offered(cid, bytes_len);
        }
        self.held.entry(cid).or_insert(held);
        self.step(UploadInput::Block { cid, bytes_len, candidates });
    }

    /// Handles a finished write. `None` means that it was cancelled.
    fn placed(&mut self, put: Option<PutResult>) {
        if let Some(PutResult { input, setback, .. }) = put {
            if let UploadInput::Stored { cid, peer } | UploadInput::Failed { cid, peer, .. } =
                &input
            {
                self.aborts.remove(&(*cid, *peer));
                self.spread.ended(cid, *peer, matches!(&input, UploadInput::Stored { .. }));
            }
            if let UploadInput::Failed { peer, kind: Kind::Full, .. } = &input {
                self.full.insert(*peer);
            }
            if setback == Some(Setback::Slow)
                && let UploadInput::Failed { cid, peer, .. } = input
                && let Some(write) = self.machine.needed_write(self.context.env.now(), &cid, peer)
                && self.context.waits_for(write)
            {
                self.put(cid, peer, Some(RESEND_PAUSE));
                self.dispatch();
                return;
            }
            if setback == Some(Setback::Offline)
                && let UploadInput::Failed { cid, peer, .. } = &input
            {
                self.is_degraded = true;
                let mut outputs = Vec::new();
                self.machine.degrade(self.context.env.now(), *cid, *peer, &mut outputs);
                self.perform(outputs);
            }
            // The injected bug shows only when a response is duplicated.
            if self.context.bugs.has(Bug::CountTwice) && matches!(input, UploadInput::Stored { .. })
            {
                self.step(input.clone());
            }
            self.step(input);
        }
    }

    fn step(&mut self, input: UploadInput) {
        let mut outputs = Vec::new();
        let now = self.context.env.now();
        self.machine.set_request_timeout(self.context.rpc.block_timeout());
        let congestion = self.context.rpc.congestion();
        self.machine
            .set_late_copy_grace(self.context.rpc.timeouts().scale(LATE_COPY_GRACE) + congestion);
        self.context.uplink().set_congestion(congestion);
        if input == UploadInput::Tick {
            self.machine.extend_timeouts(now, |write| self.context.waits_for(write));
        }
        self.machine.handle(now, input, &mut outputs);
        self.perform(outputs);
    }

    fn perform(&mut self, outputs: Vec<UploadOutput>) {
        for output in outputs {
            match output {
                UploadOutput::Put { cid, peer } => self.put(cid, peer, None),
                UploadOutput::CopiesLack { cid, bytes_len, stored } => {
                    if self.is_degraded
                        && let [holder] = stored[..]
                    {
                        self.sole_holders.insert(holder);
                    }
                    self.queue_missing_replicas(cid, bytes_len, stored);
                }
                UploadOutput::BlockDone { cid, copies } => {
                    self.direct.replicated(copies, self.replicas.get());
                    self.spread.done(&cid);
                    self.held.remove(&cid);
                }
                UploadOutput::Cancel { cid, peer } => {
                    if let Some(abort) = self.aborts.remove(&(cid, peer)) {
                        abort.abort();
                    }
                }
                UploadOutput::Durable => self.durable_at = Some(self.context.env.now()),
                // `ReplicaLag` decides, and never waits longer than the state machine would.
                UploadOutput::Acknowledge => {}
                UploadOutput::Complete => self.complete = true,
                UploadOutput::FailedUpload { fault } => {
                    self.lacks_space = fault.kind == Kind::Full;
                    self.failed = Some(self.diagnose(fault));
                }
            }
        }
        self.dispatch();
    }

    /// Fails the upload and applies its [`OnFailure`] policy.
    async fn abandon(self, fault: &Fault) {
        if fault.kind == Kind::Invalid {
            // Bad client input must not flood the log.
            debug!(owner = %self.owner, err = %fault, "upload failed");
        } else {
            info!(owner = %self.owner, err = %fault, "upload failed");
        }
        self.context.metrics.uploads_failed.inc();
        // Wait for writes in flight, or they could add references after the release.
        futures::future::join(self.puts.count(), self.direct.writes.count()).await;
        if self.on_failure == OnFailure::Release {
            super::release::release(&self.context, self.owner, &self.touched).await;
        }
    }
}
