//! Streams a range of a remote cluster's public content from several of its peers.
//!
//! Clusters that list the content are tried first, and other providers only if they fail (see
//! [`super::sources`]). Every block is verified before delivery, and a peer that sends a corrupt
//! block is not used again for this content. Memory is bounded by the read-ahead window.

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use protocol_base::dag::pb::Node;
use protocol_base::dag::{BlockPaths, ByteRange, Reader};
use protocol_base::limits::{CHUNK_BYTES, READ_LINKS_MAX, UNREAD_MAX};
use protocol_base::{Cid, Codec, Fault, Kind};
use protocol_blocks::transfer::fault_of;
use tokio::sync::{mpsc, oneshot};
use tracing::{Instrument, debug};

use super::block_client::RemoteDag;
use super::sources::{entries_of, sources};
use super::{Catalogs, FederationContext};
use crate::objects::Download;

/// Blocks that one download wants at once. The scheduler decides how many are being transferred.
pub(super) const IN_FLIGHT_MAX: usize = 16;

/// Bytes buffered for the consumer or in flight.
const WINDOW_BYTES: u64 = 16 << 20;

/// When a client reads a directory, entries up to this size are fetched before it asks for them.
const SMALL_ENTRY_BYTES: u64 = 128 << 10;
/// The bytes that are fetched ahead per directory node, and the entries that are wanted at once.
const PREFETCH_BYTES: usize = 4 << 20;
const PREFETCH_ENTRIES: usize = 256;

/// Opens a range of remote content and returns once its size is known.
///
/// # Errors
/// [`Kind::NotFound`] if no known cluster publishes it, [`Kind::Invalid`] if it is not a file or
/// the range starts past its end, and [`Kind::Unavailable`] if no source responds.
pub(crate) async fn fetch<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    range: ByteRange,
) -> Result<Download, Fault> {
    let listed = entries_of(context, catalogs, root).await?;
    let sources = sources(context, catalogs, root, &listed, None).await?;
    let dag = RemoteDag { context: context.clone(), catalogs: catalogs.clone(), sources, root };
    let permit = context.objects.admit()?;
    context.metrics.fetches.inc();
    let (opened, is_open) = oneshot::channel();
    let (out, pieces) = mpsc::channel(1);
    let (failed, end) = oneshot::channel();
    let flow = FetchTask {
        dag,
        reader: Reader::new(root, range),
        paths: BlockPaths::new(root),
        in_flight: FuturesUnordered::new(),
        ready: None,
    };
    let task = async move {
        flow.run(opened, out, failed).await;
        drop(permit);
    };
    context.env.spawn("fetch", task.in_current_span());
    let stopping = |_| Fault::new(Kind::Unavailable, "this peer is shutting down");
    let size = is_open.await.map_err(stopping)??;
    Ok(Download::of(size, pieces, end))
}

/// Fetches and verifies one remote block. `chain` is the chain of links from the root to that block,
/// inclusive.
pub(crate) async fn fetch_block<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    chain: &[Cid],
) -> Result<Bytes, Fault> {
    let Some((root, path)) = chain.split_first() else {
        return Err(Fault::new(
            Kind::Invalid,
            "the block path is empty; it must start with the root CID",
        ));
    };
    let sources = match catalogs.caches.sources(root) {
        Some(sources) => sources,
        None => {
            let listed = entries_of(context, catalogs, *root).await?;
            sources(context, catalogs, *root, &listed, None).await?
        }
    };
    let permit = context.objects.admit()?;
    let dag =
        RemoteDag { context: context.clone(), catalogs: catalogs.clone(), sources, root: *root };
    let bytes = dag.get(path.to_vec()).await;
    // After a failure, forget the sources so that the next request looks them up again.
    catalogs.caches.set_sources(*root, bytes.is_ok().then(|| dag.sources.clone()));
    let bytes = bytes?;
    context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
    if path.last().unwrap_or(root).codec() == Codec::DagPb {
        let entries = prefetch(dag, path.to_vec(), bytes.clone());
        context.env.spawn("fetch.entries", async move {
            entries.await;
            drop(permit);
        });
    }
    Ok(bytes)
}

/// Caches the small entries of the directory `node`. A client asks for only a few per round trip.
async fn prefetch<E: Env>(dag: RemoteDag<E>, path: Vec<Cid>, node: Bytes) {
    let mut links = Node::decode(&node, READ_LINKS_MAX).unwrap_or_default().links;
    links.retain(|link| !link.name.is_empty() && link.dag_bytes <= SMALL_ENTRY_BYTES);
    // The CLI starts with the last entry.
    let entries: Vec<_> =
        links.iter().rev().map(|link| (link.cid, u32::try_from(link.dag_bytes).ok())).collect();
    let requests = stream::iter(entries)
        .map(|(cid, length)| dag.get_sized([path.as_slice(), &[cid]].concat(), length));
    let mut blocks = requests.buffer_unordered(PREFETCH_ENTRIES);
    let mut bytes = 0;
    while bytes < PREFETCH_BYTES
        && let Some(Ok(block)) = blocks.next().await
    {
        bytes += block.len();
    }
}

type FetchedBlock = (Cid, Result<Bytes, Fault>);

struct FetchTask<E: Env> {
    dag: RemoteDag<E>,
    reader: Reader,
    paths: BlockPaths,
    in_flight: FuturesUnordered<BoxFuture<'static, FetchedBlock>>,
    /// The next piece to deliver.
    ready: Option<Bytes>,
}

impl<E: Env> FetchTask<E> {
    async fn run(
        mut self,
        opened: oneshot::Sender<Result<u64, Fault>>,
        out: mpsc::Sender<Bytes>,
        failed: oneshot::Sender<Fault>,
    ) {
        let mut opened = Some(opened);
        let end = self.stream(&mut opened, &out).await;
        let Err(fault) = end else { return };
        self.dag.context.metrics.fetches_failed.inc();
        debug!(root = %self.dag.root, err = %fault, "fetch failed");
        // The consumer may have disconnected.
        match opened.take() {
            Some(opened) => drop(opened.send(Err(fault))),
            None => drop(failed.send(fault)),
        }
    }

    async fn stream(
        &mut self,
        opened: &mut Option<oneshot::Sender<Result<u64, Fault>>>,
        out: &mpsc::Sender<Bytes>,
    ) -> Result<(), Fault> {
        let mut unread_since = self.dag.context.env.now();
        loop {
            if let (Some(size), Some(_)) = (self.reader.size(), opened.as_ref())
                && let Some(opened) = opened.take()
            {
                drop(opened.send(Ok(size)));
            }
            if self.ready.is_none() {
                self.ready = self.reader.next_bytes();
                unread_since = self.dag.context.env.now();
            }
            if self.ready.is_none() && self.reader.is_finished() {
                return Ok(());
            }
            self.read_ahead()?;
            let idle_deadline = unread_since.after(UNREAD_MAX);
            tokio::select! {
                biased; // stop if the consumer left; deliver to free memory; then receive
                () = out.closed(), if opened.is_none() => return Ok(()),
                slot = out.reserve(), if self.ready.is_some() => {
                    let Ok(slot) = slot else { return Ok(()) };
                    if let Some(bytes) = self.ready.take() {
                        self.dag.context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
                        slot.send(bytes);
                    }
                }
                Some((cid, bytes)) = self.in_flight.next(), if !self.in_flight.is_empty() => {
                    self.supply(cid, bytes?)?;
                }
                () = self.dag.context.env.sleep_until(idle_deadline), if self.ready.is_some() => {
                    let detail = format!("download timed out: the client read nothing for {} s", UNREAD_MAX.as_secs());
                    return Err(Fault::new(Kind::Unavailable, detail));
                }
                else => return Err(Fault::new(Kind::Corrupt, "the content's DAG is incomplete")),
            }
        }
    }

    /// Requests blocks until the read-ahead window is full.
    fn read_ahead(&mut self) -> Result<(), Fault> {
        while self.in_flight.len() < IN_FLIGHT_MAX {
            let ahead =
                self.reader.bytes_ready() + self.in_flight.len() as u64 * u64::from(CHUNK_BYTES);
            if ahead >= WINDOW_BYTES && (self.ready.is_some() || !self.in_flight.is_empty()) {
                break;
            }
            let Some(wanted) = self.reader.next_wanted() else { break };
            let path =
                self.paths.to(wanted.cid).map_err(|error| fault_of(self.dag.root, &error))?;
            let dag = self.dag.clone();
            self.in_flight.push(Box::pin(async move { (wanted.cid, dag.get(path).await) }));
        }
        Ok(())
    }

    fn supply(&mut self, cid: Cid, bytes: Bytes) -> Result<(), Fault> {
        self.paths.learn(cid, &bytes).map_err(|error| fault_of(self.dag.root, &error))?;
        self.reader.supply(cid, bytes).map_err(|error| fault_of(self.dag.root, &error))
    }
}
