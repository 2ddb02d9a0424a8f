//! Streams a range of a remote cluster's public content from several of its peers.
//!
//! Clusters that list the content are tried first, and other providers only if they fail (see
//! [`super::sources`]). Every block is verified before delivery, and a peer that sends a corrupt
//! block is not used again for this content. Memory is bounded by the read-ahead window.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use protocol_base::dag::{BlockPaths, ByteRange, Reader};
use protocol_base::limits::{CHUNK_BYTES, UNREAD_MAX};
use protocol_base::{Cid, Fault, Kind};
use protocol_blocks::transfer::fault_of;
use protocol_federation::catalog::{OverlayRequest, OverlayResponse, SourceOutcome};
use tokio::sync::{mpsc, oneshot};
use tracing::{Instrument, debug};

use super::client::send_request;
use super::import::ImportTarget;
use super::sources::{SharedSources, entries_of, sources};
use super::{Catalogs, FederationContext};
use crate::objects::Download;

/// Concurrent block requests.
pub(super) const IN_FLIGHT_MAX: usize = 4;

/// Bytes buffered for the consumer or in flight.
const WINDOW_BYTES: u64 = 16 << 20;

/// Attempts per block, across all sources.
const ATTEMPTS_MAX: u32 = 16;

/// Failed attempts on the listing clusters before other providers are looked up.
const ATTEMPTS_BEFORE_LOOKUP: u32 = 3;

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
    let sources = sources(context, catalogs, root, &listed).await?;
    open((context, catalogs), root, range, sources, None).await
}

/// Starts a download of a file. With a `target`, each block is also stored there.
pub(super) async fn open<E: Env>(
    (context, catalogs): (&FederationContext<E>, &Catalogs),
    root: Cid,
    range: ByteRange,
    sources: SharedSources,
    target: Option<ImportTarget>,
) -> Result<Download, Fault> {
    let permit = context.objects.admit()?;
    context.metrics.fetches.inc();
    let (opened, is_open) = oneshot::channel();
    let (out, pieces) = mpsc::channel(1);
    let (failed, end) = oneshot::channel();
    let flow = FetchTask {
        context: context.clone(),
        catalogs: catalogs.clone(),
        root,
        sources,
        reader: Reader::new(root, range),
        paths: BlockPaths::new(root),
        in_flight: FuturesUnordered::new(),
        target,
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
    let sources = match catalogs.cached_sources(root) {
        Some(sources) => sources,
        None => {
            let listed = entries_of(context, catalogs, *root).await?;
            sources(context, catalogs, *root, &listed).await?
        }
    };
    let _permit = context.objects.admit()?;
    let handles = (context.clone(), catalogs.clone());
    let bytes = get(handles, sources.clone(), *root, path.to_vec()).await;
    // After a failure, forget the sources so that the next request looks them up again.
    catalogs.cache_sources(*root, bytes.is_ok().then_some(sources));
    let bytes = bytes?;
    context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
    Ok(bytes)
}

type FetchedBlock = (Cid, Result<Bytes, Fault>);

struct FetchTask<E: Env> {
    context: FederationContext<E>,
    catalogs: Catalogs,
    root: Cid,
    sources: SharedSources,
    reader: Reader,
    paths: BlockPaths,
    in_flight: FuturesUnordered<BoxFuture<'static, FetchedBlock>>,
    target: Option<ImportTarget>,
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
        self.context.metrics.fetches_failed.inc();
        debug!(root = %self.root, err = %fault, "fetch failed");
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
        let mut unread_since = self.context.env.now();
        loop {
            if let (Some(size), Some(_)) = (self.reader.size(), opened.as_ref())
                && let Some(opened) = opened.take()
            {
                drop(opened.send(Ok(size)));
            }
            if self.ready.is_none() {
                self.ready = self.reader.next_bytes();
                unread_since = self.context.env.now();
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
                        self.context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
                        slot.send(bytes);
                    }
                }
                Some((cid, bytes)) = self.in_flight.next(), if !self.in_flight.is_empty() => {
                    self.supply(cid, bytes?)?;
                }
                () = self.context.env.sleep_until(idle_deadline), if self.ready.is_some() => {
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
            if ahead >= WINDOW_BYTES && !self.in_flight.is_empty() {
                break;
            }
            let Some(wanted) = self.reader.next_wanted() else { break };
            let path = self.paths.to(wanted.cid).map_err(|error| fault_of(self.root, &error))?;
            let handles = (self.context.clone(), self.catalogs.clone());
            let get = get(handles, self.sources.clone(), self.root, path);
            let context = self.context.clone();
            let target = self.target.clone();
            self.in_flight.push(Box::pin(async move {
                let fetched = get.await;
                let (Ok(bytes), Some(target)) = (&fetched, target) else {
                    return (wanted.cid, fetched);
                };
                let stored = target.store(&context, wanted.cid, bytes.clone()).await;
                (wanted.cid, stored.and(fetched))
            }));
        }
        Ok(())
    }

    fn supply(&mut self, cid: Cid, bytes: Bytes) -> Result<(), Fault> {
        self.paths.learn(cid, &bytes).map_err(|error| fault_of(self.root, &error))?;
        self.reader.supply(cid, bytes).map_err(|error| fault_of(self.root, &error))
    }
}

/// Fetches and verifies one block.
pub(super) async fn get<E: Env>(
    (context, catalogs): (FederationContext<E>, Catalogs),
    sources: SharedSources,
    root: Cid,
    path: Vec<Cid>,
) -> Result<Bytes, Fault> {
    let cid = path.last().copied().unwrap_or(root);
    let request = OverlayRequest::Block { root, path };
    let mut is_missing = false;
    let mut tried = BTreeSet::new();
    let mut looked_up = false;
    for attempt in 1..=ATTEMPTS_MAX {
        let next = sources.lock().next_contact();
        let is_first = next.as_ref().is_some_and(|contact| !tried.contains(contact));
        // Look for other providers only after all or many listed sources have failed. A timeout may
        // be transient, and every extra provider learns which CID is wanted.
        let exhausted =
            !is_first && (is_missing || next.is_none() || attempt > ATTEMPTS_BEFORE_LOOKUP);
        if !looked_up && (exhausted || attempt > ATTEMPTS_MAX / 2) {
            looked_up = true;
            if let Err(err) = sources.find_more_providers(&context, &catalogs, root).await {
                debug!(%root, %err, "no other provider found");
            }
            continue;
        }
        let Some(contact) = next else { break };
        // One source lacks the block and no other delivered it. Treat it as withdrawn instead of
        // waiting for offline sources again.
        if !is_first && is_missing {
            break;
        }
        tried.insert(contact.clone());
        let sent_at = context.env.now();
        let outcome = match send_request(&context.env, vec![contact.clone()], &request).await {
            Some((peer, OverlayResponse::Block(bytes))) => {
                let checked = bytes.clone();
                if context.env.compute(move || cid.matches(&checked)).await {
                    let took = context.env.now().since(sent_at);
                    sources.lock().note(&contact, SourceOutcome::Right(took), attempt);
                    return Ok(bytes);
                }
                context.objects.metrics.corrupt_blocks.inc();
                debug!(%peer, %cid, "remote peer sent a block that does not match its CID");
                SourceOutcome::Wrong
            }
            Some((_, OverlayResponse::NotFound)) => {
                is_missing = true;
                SourceOutcome::Missing
            }
            Some((_, OverlayResponse::Busy { retry_after_ms })) => {
                // A busy peer may still have the block.
                tried.remove(&contact);
                SourceOutcome::Busy(Duration::from_millis(retry_after_ms.into()))
            }
            Some((
                _,
                OverlayResponse::Heads(_)
                | OverlayResponse::Compared(_)
                | OverlayResponse::Changes { .. }
                | OverlayResponse::Reconcile { .. }
                | OverlayResponse::Entries(_)
                | OverlayResponse::Summary { .. }
                | OverlayResponse::Found(_),
            )) => SourceOutcome::Wrong,
            None => SourceOutcome::Not,
        };
        let pause = sources.lock().note(&contact, outcome, attempt);
        context.env.sleep_until(context.env.now().after(pause)).await;
    }
    let (kind, why) = if is_missing {
        (Kind::NotFound, "it was withdrawn or was never public")
    } else {
        (Kind::Unavailable, "no peer of the publishing cluster responded; retry later")
    };
    Err(Fault::new(kind, format!("cannot fetch block {cid} of {root}: {why}")))
}
