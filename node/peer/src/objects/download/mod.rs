//! Streams a range of an object from the replicas of its blocks.
//!
//! [`protocol_blocks::transfer::Download`] selects replicas, hedges and orders the output. Every block is
//! verified before the state machine sees it, either on receipt or when it entered the cache.
//! Corrupt replicas found on the way are rewritten from a good one. A leaf that an assigned peer
//! lacks may be coded, and `fragments` then looks for it.

mod fragments;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{AbortHandle, Abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use node_runtime::env::{Env, Net};
use node_services::calls::PutBlock;
use node_services::meta::Freshness;
use protocol_base::dag::ByteRange;
use protocol_base::erasure::Coding;
use protocol_base::limits::{BLOCK_REQUEST_TIMEOUT, UNREAD_MAX};
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, Fault, Instant, Kind, OwnerId, PeerId};
use protocol_blocks::transfer::{
    Download as Machine, DownloadConfig, DownloadInput, DownloadOutput,
};
use tokio::sync::{mpsc, oneshot};
use tracing::{Instrument, debug};

use self::fragments::CodedReads;
use super::{ObjectContext, Root, coded, loss, replica};

/// Pieces buffered in addition to the one being consumed.
const PIECES_MAX: usize = 1;

/// Concurrent read repairs per download.
const REPAIRS_MAX: usize = 8;

/// How often a download that waits for replicas checks whether they are still online.
const LIVENESS_INTERVAL: Duration = Duration::from_millis(250);

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// An open download: the object's size, and its bytes in order.
#[derive(Debug)]
pub struct Download {
    size: u64,
    pieces: mpsc::Receiver<Bytes>,
    /// The error, if the stream ended early.
    end: oneshot::Receiver<Fault>,
}

impl Download {
    /// Wraps a stream produced by another task.
    pub fn of(size: u64, pieces: mpsc::Receiver<Bytes>, end: oneshot::Receiver<Fault>) -> Self {
        Self { size, pieces, end }
    }

    /// Returns the size of the whole object in bytes, regardless of the requested range.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the next bytes, or `None` at the end of the range or after an error. Dropping the
    /// download cancels its requests. Cancel-safe.
    pub async fn next(&mut self) -> Option<Result<Bytes, Fault>> {
        match self.pieces.recv().await {
            Some(bytes) => Some(Ok(bytes)),
            None => self.end.try_recv().ok().map(Err),
        }
    }
}

/// Opens a range of an object and returns once its first bytes are available.
///
/// # Errors
/// [`Kind::NotFound`] if no peer has a bare root, [`Kind::Invalid`] if it is not a file or the
/// range starts past its end, or the error from reading the first block.
pub async fn download<E: Env>(
    context: &ObjectContext<E>,
    root: Root,
    range: ByteRange,
) -> Result<Download, Fault> {
    context.metrics.downloads.inc();
    open(context, DownloadTarget { root: root.cid(), stored: root, dag: root.cid() }, range).await
}

/// Reads and verifies one block from a local or remote replica.
///
/// # Errors
/// [`Kind::NotFound`] if no peer has a bare CID, or the error from reading it.
pub async fn block<E: Env>(context: &ObjectContext<E>, block: Root) -> Result<Bytes, Fault> {
    read_block(context, block, block.cid()).await
}

/// Reads and verifies a block below a root that committed metadata references.
///
/// # Errors
/// No peer supplies an intact copy of the block.
pub async fn block_of<E: Env>(
    context: &ObjectContext<E>,
    root: Cid,
    block: Cid,
) -> Result<Bytes, Fault> {
    read_block(context, Root::Named(block), root).await
}

async fn read_block<E: Env>(
    context: &ObjectContext<E>,
    stored: Root,
    dag: Cid,
) -> Result<Bytes, Fault> {
    // Present the block to the state machine as a single-chunk file with the same digest.
    let root = Cid::from_digest(Codec::Raw, *stored.cid().digest());
    let mut download =
        open(context, DownloadTarget { root, stored, dag }, ByteRange { start: 0, end: None })
            .await?;
    download.next().await.unwrap_or_else(|| Ok(Bytes::new()))
}

/// What a download reads.
#[derive(Clone, Copy)]
struct DownloadTarget {
    /// The first block, as the state machine knows it.
    root: Cid,
    /// The same block, as the replicas know it.
    stored: Root,
    /// The root of the object or pin that the block belongs to.
    dag: Cid,
}

/// Opens a download.
///
/// A lagging peer looks for blocks at their old locations, so it refreshes the topology and retries
/// before reporting a failure.
async fn open<E: Env>(
    context: &ObjectContext<E>,
    target: DownloadTarget,
    range: ByteRange,
) -> Result<Download, Fault> {
    match start(context, target, range).await {
        Err(fault) if matches!(fault.kind, Kind::NotFound | Kind::Unavailable) => {
            match context.follow_topology(Freshness::Latest).await {
                Ok(true) => start(context, target, range).await,
                Ok(false) if may_be_converted(context, target.stored.cid()).await => {
                    start(context, target, range).await
                }
                Ok(false) => Err(fault),
                // Without the current topology, "not found" could be wrong.
                Err(behind) if fault.kind == Kind::NotFound => Err(behind),
                Err(_) => Err(fault),
            }
        }
        opened => opened,
    }
}

/// Returns whether a conversion may have changed a root's form during a read. Unlike other blocks,
/// a root gets only one pass if no peer has it.
async fn may_be_converted<E: Env>(context: &ObjectContext<E>, root: Cid) -> bool {
    root.codec() == Codec::Raw && coded::codings(context).await.is_ok_and(|all| !all.is_empty())
}

/// Starts the download task and returns once the first bytes are available. Until then, a front end
/// can still respond with an error.
async fn start<E: Env>(
    context: &ObjectContext<E>,
    DownloadTarget { root, stored, dag }: DownloadTarget,
    range: ByteRange,
) -> Result<Download, Fault> {
    let permit = context.admit()?;
    let mut config = DownloadConfig::new(Some(context.peers.view().own()));
    config.request_timeout = context.rpc.timeouts().block_timeout();
    let machine = Machine::new(config, root, range, context.env.prng());
    let (opened, is_open) = oneshot::channel();
    let (out, pieces) = mpsc::channel(PIECES_MAX);
    let (failed, end) = oneshot::channel();
    let flow = DownloadTask {
        context: context.clone(),
        machine,
        stored: (root, stored.cid()),
        dag,
        is_named: matches!(stored, Root::Named(_)),
        is_root_known: stored.is_known(context).await,
        gets: FuturesUnordered::new(),
        repairs: FuturesUnordered::new(),
        aborts: BTreeMap::new(),
        online_sources: BTreeSet::new(),
        liveness_at: context.env.now().after(LIVENESS_INTERVAL),
        coded: CodedReads::default(),
        ready: VecDeque::new(),
        opened: Some(opened),
        size: 0,
        end: None,
        taken: 0,
        unread_since: context.env.now(),
    };
    let task = async move {
        flow.run(out, failed).await;
        drop(permit);
    };
    // One block that is in memory needs no task. Anything that waits gets one, so that it does not
    // hold request credits while the caller is not polling.
    let mut task = Box::pin(task);
    if task.as_mut().now_or_never().is_none() {
        context.env.spawn("download", task.in_current_span());
    }
    let stopping = |_| Fault::new(Kind::Unavailable, "this peer is shutting down");
    let size = is_open.await.map_err(stopping)??;
    Ok(Download { size, pieces, end })
}

/// The end of a request.
enum DownloadEvent {
    Input(DownloadInput),
    /// An assigned peer lacks the block, which may be in one of these codings.
    MaybeCoded {
        cid: Cid,
        peer: PeerId,
        codings: Vec<Coding>,
    },
    /// The block and its coding, unless it could not be decoded.
    Decoded {
        cid: Cid,
        found: Option<(Coding, Bytes)>,
    },
    Cancelled,
}

struct DownloadTask<E: Env> {
    context: ObjectContext<E>,
    machine: Machine,
    // The root's CID in the state machine and on the replicas.
    stored: (Cid, Cid),
    /// See [`DownloadTarget::dag`].
    dag: Cid,
    /// Whether committed metadata references the root.
    is_named: bool,
    /// Whether the root may be served from the cache. Other blocks always may, since the root
    /// proves that they exist.
    is_root_known: bool,
    gets: FuturesUnordered<BoxFuture<DownloadEvent>>,
    repairs: FuturesUnordered<BoxFuture<()>>,
    aborts: BTreeMap<(Cid, PeerId), AbortHandle>,
    /// The peers that were online when this download last asked them, and when to check that again.
    online_sources: BTreeSet<PeerId>,
    liveness_at: Instant,
    coded: CodedReads,
    ready: VecDeque<Bytes>,
    opened: Option<oneshot::Sender<Result<u64, Fault>>>,
    size: u64,
    end: Option<Result<(), Fault>>,
    /// Bytes delivered.
    taken: u64,
    /// Since when data has been waiting for the consumer.
    unread_since: Instant,
}

impl<E: Env> Drop for DownloadTask<E> {
    fn drop(&mut self) {
        // Outstanding requests count in the latency estimates until they are abandoned.
        let now = self.context.env.now();
        let mut ignored = Vec::new();
        self.machine.handle(now, DownloadInput::Abandon, &mut self.context.pace(), &mut ignored);
    }
}

impl<E: Env> DownloadTask<E> {
    async fn run(mut self, out: mpsc::Sender<Bytes>, failed: oneshot::Sender<Fault>) {
        self.step(DownloadInput::Start);
        loop {
            if (!self.ready.is_empty() || matches!(self.end, Some(Ok(()))))
                && let Some(opened) = self.opened.take()
            {
                // If the caller is gone, `out` is closed too and the loop ends.
                drop(opened.send(Ok(self.size)));
            }
            if self.ready.is_empty()
                && let Some(end) = self.end.take()
            {
                if let Err(fault) = end {
                    let fault = match self.needed_block() {
                        Some((root, block)) => {
                            Box::pin(loss::explain(&self.context, root, block, fault)).await
                        }
                        None => fault,
                    };
                    self.context.metrics.downloads_failed.inc();
                    debug!(err = %fault, "download failed");
                    // The consumer may have disconnected.
                    match self.opened.take() {
                        Some(opened) => drop(opened.send(Err(fault))),
                        None => drop(failed.send(fault)),
                    }
                }
                break;
            }
            let deadline = self.machine.next_deadline(&self.context.pace());
            let deadline = deadline.map(|at| at.min(self.liveness_at));
            let idle_deadline = self.unread_since.after(UNREAD_MAX);
            tokio::select! {
                biased; // stop if the consumer left; deliver to free memory; then receive
                () = out.closed(), if self.opened.is_none() => return,
                slot = out.reserve(), if !self.ready.is_empty() => {
                    let Ok(slot) = slot else { return };
                    if let Some(bytes) = self.ready.pop_front() {
                        let taken = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
                        self.context.metrics.download_bytes.inc_by(taken.into());
                        self.taken += u64::from(taken);
                        self.unread_since = self.context.env.now();
                        slot.send(bytes);
                        self.step(DownloadInput::Taken { bytes: taken });
                    }
                }
                Some(event) = self.gets.next(), if !self.gets.is_empty() => match event {
                    DownloadEvent::Input(input) => self.step(input),
                    DownloadEvent::MaybeCoded { cid, peer, codings } => self.on_maybe_coded(cid, peer, codings),
                    DownloadEvent::Decoded { cid, found } => self.on_decoded(cid, found),
                    DownloadEvent::Cancelled => {}
                },
                Some(()) = self.repairs.next(), if !self.repairs.is_empty() => {}
                () = self.context.env.sleep_until(idle_deadline), if !self.ready.is_empty() => {
                    self.context.metrics.downloads_failed.inc();
                    debug!("download cancelled: the client stopped reading");
                    let detail = format!("download timed out: the client read nothing for {} s", UNREAD_MAX.as_secs());
                    drop(failed.send(Fault::new(Kind::Unavailable, detail)));
                    return;
                }
                () = self.context.env.sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                    self.leave_offline_sources();
                    self.step(DownloadInput::Tick);
                }
            }
        }
        drop(out);
        // Finish read repairs even after the consumer is done.
        while self.repairs.next().await.is_some() {}
    }

    fn step(&mut self, input: DownloadInput) {
        self.machine.set_window(self.context.download_window(self.taken));
        let env = &self.context.env;
        let (congestion, idle) =
            (self.context.rpc.inbound_congestion(), env.net().block_receive_idle());
        self.context.pace().set_link(env.now(), congestion, idle);
        let mut inputs = VecDeque::from([input]);
        while let Some(input) = inputs.pop_front() {
            if let DownloadInput::Got { cid, .. } = &input {
                self.coded.forget(cid);
            }
            let mut outputs = Vec::new();
            let now = self.context.env.now();
            self.machine.set_request_timeout(self.context.rpc.block_timeout());
            self.machine.handle(now, input, &mut self.context.pace(), &mut outputs);
            for output in outputs {
                match output {
                    DownloadOutput::Locate { cid } => inputs.extend(self.locate(cid)),
                    DownloadOutput::LocateStray { cid, asked } => self.locate_stray(cid, &asked),
                    DownloadOutput::Get { cid, peer, is_hedge } => {
                        self.context.metrics.hedges.inc_by(is_hedge.into());
                        self.get(cid, peer);
                    }
                    DownloadOutput::Cancel { cid, peer } => self.cancel(cid, peer),
                    DownloadOutput::Opened { size } => self.size = size,
                    DownloadOutput::Deliver { bytes } => {
                        if self.ready.is_empty() {
                            self.unread_since = self.context.env.now();
                        }
                        self.ready.push_back(bytes);
                    }
                    DownloadOutput::Repair { cid, peer, bytes } => self.repair(cid, peer, bytes),
                    DownloadOutput::Done => self.end = Some(Ok(())),
                    DownloadOutput::FailedDownload { mut fault } => {
                        let (root, stored) = self.stored;
                        // Report the CID that the caller requested.
                        fault.detail = fault.detail.replace(&root.to_string(), &stored.to_string());
                        if self.is_named && fault.kind == Kind::NotFound {
                            // The object exists. A client that sees "not found" might delete its
                            // own copy.
                            fault.kind = Kind::Unavailable;
                        }
                        self.end = Some(Err(fault));
                    }
                }
            }
        }
    }

    /// Turns to other replicas once the failure detector suspects a source. The connection to a
    /// suspended machine stays open, so its requests would otherwise wait for their timeout.
    fn leave_offline_sources(&mut self) {
        self.liveness_at = self.context.env.now().after(LIVENESS_INTERVAL);
        let view = self.context.peers.view();
        for peer in Vec::from_iter(self.online_sources.extract_if(.., |it| !view.is_online(*it))) {
            self.aborts.extract_if(.., |(_, of), _| *of == peer).for_each(|(_, it)| it.abort());
            self.step(DownloadInput::PeerLost(peer));
        }
    }

    /// Returns the root and the block that could not be read. A bare root is excluded, because it
    /// may not exist at all or belong to another cluster.
    fn needed_block(&self) -> Option<(Root, Cid)> {
        let root = self.dag;
        let block = self.stored_as(self.machine.failed_block()?);
        if self.is_named {
            return Some((Root::Named(root), block));
        }
        (block != root).then_some((Root::Bare(root), block))
    }

    /// Returns the block if it is cached, and otherwise its candidate replicas. Returns `None` if it
    /// looks for fragments first.
    fn locate(&mut self, cid: Cid) -> Option<DownloadInput> {
        let view = self.context.peers.view();
        let may_be_cached = self.is_root_known || cid != self.stored.0;
        let cached = || self.context.cache.get(&self.stored_as(cid));
        match may_be_cached.then(cached).flatten() {
            Some(bytes) => Some(DownloadInput::Got { cid, peer: view.own(), bytes }),
            None if self.decode_like_last(cid) => None,
            None => Some(DownloadInput::Holders { cid, candidates: view.holders(&cid) }),
        }
    }

    fn cancel(&mut self, cid: Cid, peer: PeerId) {
        if let Some(abort) = self.aborts.remove(&(cid, peer)) {
            abort.abort();
        }
    }

    /// Queries the remaining peers. A block that has not moved since before the oldest retained
    /// topology could be anywhere.
    fn locate_stray(&mut self, cid: Cid, asked: &[PeerId]) {
        let context = self.context.clone();
        let stored = self.stored_as(cid);
        let others = context.peers.view().remaining_peers(asked);
        self.gets.push(Box::pin(async move {
            let found = replica::find(&context, stored, others, BLOCK_REQUEST_TIMEOUT).await;
            DownloadEvent::Input(DownloadInput::Holders {
                cid,
                candidates: found.into_iter().collect(),
            })
        }));
    }

    fn get(&mut self, cid: Cid, peer: PeerId) {
        let (abort, registration) = AbortHandle::new_pair();
        self.aborts.insert((cid, peer), abort);
        self.online_sources.extend(self.context.peers.view().is_online(peer).then_some(peer));
        self.context.metrics.block_requests.inc();
        let context = self.context.clone();
        let stored = self.stored_as(cid);
        let is_urgent = self.is_urgent(cid);
        let may_be_coded = self.may_be_coded(cid);
        let work = async move {
            let input = replica::read_verified(&context, cid, stored, peer, is_urgent).await;
            if may_be_coded
                && matches!(input, DownloadInput::Missing { .. })
                && let Some(codings) = Box::pin(fragments::likely(&context, cid, peer)).await
            {
                return DownloadEvent::MaybeCoded { cid, peer, codings };
            }
            DownloadEvent::Input(input)
        };
        let work = Abortable::new(work, registration);
        self.gets.push(Box::pin(work.map(|event| event.unwrap_or(DownloadEvent::Cancelled))));
    }

    /// The root is all of a small object, which must not wait for large downloads.
    fn is_urgent(&self, cid: Cid) -> bool {
        self.is_named && self.stored_as(cid) == self.dag
    }

    fn stored_as(&self, cid: Cid) -> Cid {
        if cid == self.stored.0 { self.stored.1 } else { cid }
    }

    fn repair(&mut self, cid: Cid, peer: PeerId, bytes: Bytes) {
        let cid = self.stored_as(cid);
        if self.repairs.len() >= REPAIRS_MAX {
            // Scrub will find the skipped replicas.
            return;
        }
        let context = self.context.clone();
        self.repairs.push(Box::pin(async move {
            let outcome = if peer == context.peers.view().own() {
                context
                    .store
                    .put_verified(cid, bytes, OwnerId::REPAIR, false)
                    .await
                    .map_err(Fault::from)
            } else {
                let put = PutBlock { cid, owner: OwnerId::REPAIR, bytes };
                context.rpc.call(peer, Class::Background, put, BLOCK_REQUEST_TIMEOUT).await
            };
            match outcome {
                Ok(_) => {
                    context.metrics.repaired_blocks.inc();
                }
                Err(fault) => debug!(%peer, %cid, err = %fault, "read repair failed"),
            }
        }));
    }
}
