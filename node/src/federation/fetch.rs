//! Fetching another cluster's public content: a range of it, in order, from several of its peers, each block checked.
//!
//! Who lists the content is asked, and only where nobody of them gives all of it whoever else says that he does ([`super::seek`]). A peer that gives
//! wrong bytes is not asked again for it. Owns one fetch. Never: passes on a byte that was not checked; holds more than its window.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use protocol::catalog::{Answer, Answered, Question};
use protocol::dag::{ByteRange, Reader, Ways};
use protocol::limits::{CHUNK_BYTES, UNREAD_MAX};
use protocol::metadata::{Actor, ContentType};
use protocol::transfer::fault_of;
use protocol::{Cid, Fault, Kind, OwnerId};
use tokio::sync::{mpsc, oneshot};
use tracing::debug;

use super::client::ask;
use super::sources::{Shared, entries_of, sources};
use super::{Catalogs, FederationContext};
use crate::env::Env;
use crate::index::Document;
use crate::objects::{Download, UploadOptions, put_block};

/// Blocks that are asked for at a time.
const UNDER_WAY_MAX: usize = 4;

/// Bytes that wait for the consumer or are on their way.
const WINDOW_BYTES: u64 = 16 << 20;

/// How often a block is asked for, of one peer or another.
const TRIES: u32 = 16;

/// How often, where those who list it are silent, before others are looked for.
const SILENT_TRIES: u32 = 3;

/// Opens a range of content of another cluster. Returns when its size is known.
///
/// # Errors
/// [`Kind::NotFound`] when no cluster that is known has made it public; [`Kind::Invalid`] when it is no file or the range begins
/// behind its end; [`Kind::Unavailable`] when its peers do not answer.
pub(crate) async fn fetch<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    range: ByteRange,
) -> Result<Download, Fault> {
    let listed = entries_of(context, catalogs, root).await?;
    open((context, catalogs), root, range, &listed, None).await
}

/// Brings all of another cluster's content into an upload of this one, block by block. Returns its size, and what its cluster says
/// of it where that is known. What was brought is named by whoever began the upload, or freed when that is over.
///
/// # Errors
/// As [`fetch`], and as [`put_block`].
pub(crate) async fn import<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    keep: Keep,
) -> Result<(u64, Option<Document>), Fault> {
    let all = ByteRange { start: 0, end: None };
    let listed = entries_of(context, catalogs, root).await?;
    let mut pieces = open((context, catalogs), root, all, &listed, Some(keep)).await?;
    if !listed.is_empty() && listed.iter().all(|entry| entry.size != pieces.size()) {
        let detail = format!(
            "{root} has {} bytes, and no cluster that lists it says so: whoever wants it all the same downloads it and uploads it here",
            pieces.size()
        );
        return Err(Fault::new(Kind::Invalid, detail));
    }
    while let Some(piece) = pieces.next().await {
        piece?;
    }
    Ok((pieces.size(), agreed(listed)))
}

/// Returns what all say of content who list it: anybody may list anybody's, and say of it what he likes.
fn agreed(listed: Vec<Document>) -> Option<Document> {
    listed.into_iter().reduce(|mut all, other| {
        if all.content_type != other.content_type {
            all.content_type = ContentType::default().into();
        }
        all.tags.retain(|name, value| other.tags.get(name) == Some(value));
        all
    })
}

/// The upload that keeps what is fetched, and whose it is.
#[derive(Clone, Debug)]
pub(crate) struct Keep {
    pub(crate) actor: Actor,
    pub(crate) upload: OwnerId,
    pub(crate) options: UploadOptions,
}

async fn open<E: Env>(
    (context, catalogs): (&FederationContext<E>, &Catalogs),
    root: Cid,
    range: ByteRange,
    listed: &[Document],
    keep: Option<Keep>,
) -> Result<Download, Fault> {
    let sources = sources(context, catalogs, root, listed).await?;
    let permit = context.objects.admit()?;
    context.metrics.fetches.inc();
    let (opened, is_open) = oneshot::channel();
    let (out, pieces) = mpsc::channel(1);
    let (failed, end) = oneshot::channel();
    let flow = Flow {
        context: context.clone(),
        catalogs: catalogs.clone(),
        root,
        sources,
        reader: Reader::new(root, range),
        ways: Ways::new(root),
        under_way: FuturesUnordered::new(),
        keep,
        ready: None,
    };
    context.env.spawn("fetch", async move {
        flow.run(opened, out, failed).await;
        drop(permit);
    });
    let stopping = |_| Fault::new(Kind::Unavailable, "this peer is shutting down");
    let size = is_open.await.map_err(stopping)??;
    Ok(Download::of(size, pieces, end))
}

/// Returns one block of another cluster's public content, checked. `way`: the blocks from the root, which is the first, to the one
/// that is wanted, each linked to by the one before.
///
/// # Errors
/// As [`fetch`].
pub(crate) async fn fetch_block<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    way: &[Cid],
) -> Result<Bytes, Fault> {
    let Some((root, path)) = way.split_first() else {
        return Err(Fault::new(Kind::Invalid, "a way begins with its root"));
    };
    let sources = match catalogs.met(root) {
        Some(sources) => sources,
        None => {
            let listed = entries_of(context, catalogs, *root).await?;
            sources(context, catalogs, *root, &listed).await?
        }
    };
    let _permit = context.objects.admit()?;
    let ends = (context.clone(), catalogs.clone());
    let bytes = get(ends, sources.clone(), *root, path.to_vec()).await;
    // Where it was in vain, whoever lists it now is asked the next time.
    catalogs.meet(*root, bytes.is_ok().then_some(sources));
    let bytes = bytes?;
    context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
    Ok(bytes)
}

type Brought = (Cid, Result<Bytes, Fault>);

struct Flow<E: Env> {
    context: FederationContext<E>,
    catalogs: Catalogs,
    root: Cid,
    sources: Shared,
    reader: Reader,
    ways: Ways,
    under_way: FuturesUnordered<BoxFuture<'static, Brought>>,
    keep: Option<Keep>,
    /// What is next for the consumer.
    ready: Option<Bytes>,
}

impl<E: Env> Flow<E> {
    async fn run(
        mut self,
        opened: oneshot::Sender<Result<u64, Fault>>,
        out: mpsc::Sender<Bytes>,
        failed: oneshot::Sender<Fault>,
    ) {
        let mut opened = Some(opened);
        let end = self.go_on(&mut opened, &out).await;
        let Err(fault) = end else { return };
        self.context.metrics.fetches_failed.inc();
        debug!(root = %self.root, err = %fault, "fetch failed");
        // A consumer that has gone needs no error.
        match opened.take() {
            Some(opened) => drop(opened.send(Err(fault))),
            None => drop(failed.send(fault)),
        }
    }

    async fn go_on(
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
            self.ask_ahead()?;
            let patience = unread_since.after(UNREAD_MAX);
            tokio::select! {
                biased; // a consumer that left ends everything; bytes out free memory; then what came in
                () = out.closed(), if opened.is_none() => return Ok(()),
                slot = out.reserve(), if self.ready.is_some() => {
                    let Ok(slot) = slot else { return Ok(()) };
                    if let Some(bytes) = self.ready.take() {
                        self.context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
                        slot.send(bytes);
                    }
                }
                Some((cid, bytes)) = self.under_way.next(), if !self.under_way.is_empty() => {
                    self.supply(cid, bytes?)?;
                }
                () = self.context.env.sleep_until(patience), if self.ready.is_some() => {
                    let detail = format!("nothing was read for {} s", UNREAD_MAX.as_secs());
                    return Err(Fault::new(Kind::Unavailable, detail));
                }
                else => return Err(Fault::new(Kind::Corrupt, "the content has no end")),
            }
        }
    }

    /// Asks for the blocks that are due next.
    fn ask_ahead(&mut self) -> Result<(), Fault> {
        while self.under_way.len() < UNDER_WAY_MAX {
            let ahead =
                self.reader.bytes_ready() + self.under_way.len() as u64 * u64::from(CHUNK_BYTES);
            if ahead >= WINDOW_BYTES && !self.under_way.is_empty() {
                break;
            }
            let Some(wanted) = self.reader.next_wanted() else { break };
            let path = self.ways.to(wanted.cid).map_err(|error| fault_of(self.root, &error))?;
            let ends = (self.context.clone(), self.catalogs.clone());
            let get = get(ends, self.sources.clone(), self.root, path);
            let (context, keep) = (self.context.clone(), self.keep.clone());
            self.under_way.push(Box::pin(async move {
                let brought = get.await;
                let (Ok(bytes), Some(Keep { actor, upload, options })) = (&brought, keep) else {
                    return (wanted.cid, brought);
                };
                let block = (wanted.cid, bytes.clone());
                let kept = put_block(&context.objects, &actor, upload, block, options).await;
                (wanted.cid, kept.and(brought))
            }));
        }
        Ok(())
    }

    fn supply(&mut self, cid: Cid, bytes: Bytes) -> Result<(), Fault> {
        self.ways.learn(cid, &bytes).map_err(|error| fault_of(self.root, &error))?;
        self.reader.supply(cid, bytes).map_err(|error| fault_of(self.root, &error))
    }
}

/// Brings one block, checked.
async fn get<E: Env>(
    (context, catalogs): (FederationContext<E>, Catalogs),
    sources: Shared,
    root: Cid,
    path: Vec<Cid>,
) -> Result<Bytes, Fault> {
    let cid = path.last().copied().unwrap_or(root);
    let question = Question::Block { root, path };
    let (mut is_missing, mut asked, mut has_sought) = (false, BTreeSet::new(), false);
    for attempt in 1..=TRIES {
        let next = sources.lock().next_contact();
        let is_first = next.as_ref().is_some_and(|contact| !asked.contains(contact));
        // All who list it were asked in vain, or many of them. Who was silent once may answer the next time, and whoever else is asked learns
        // what is looked for.
        let is_in_vain = !is_first && (is_missing || next.is_none() || attempt > SILENT_TRIES);
        if !has_sought && (is_in_vain || attempt > TRIES / 2) {
            has_sought = true;
            if let Err(err) = sources.seek_others(&context, &catalogs, root).await {
                debug!(%root, %err, "nobody else gives it");
            }
            continue;
        }
        let Some(contact) = next else { break };
        // What one has not, and nobody else gave who was asked, was withdrawn: those who are gone are not waited for again.
        if !is_first && is_missing {
            break;
        }
        asked.insert(contact.clone());
        let asked_at = context.env.now();
        let answered = match ask(&context.env, vec![contact.clone()], &question).await {
            Some((peer, Answer::Block(bytes))) => {
                let checked = bytes.clone();
                if context.env.compute(move || cid.matches(&checked)).await {
                    let took = context.env.now().since(asked_at);
                    sources.lock().note(&contact, Answered::Right(took), attempt);
                    return Ok(bytes);
                }
                context.objects.metrics.corrupt_blocks.inc();
                debug!(%peer, %cid, "a peer of another cluster gave other bytes");
                Answered::Wrong
            }
            Some((_, Answer::NotFound)) => {
                is_missing = true;
                Answered::Missing
            }
            Some((_, Answer::Busy { retry_after_ms })) => {
                // That says nothing of what it has.
                asked.remove(&contact);
                Answered::Busy(Duration::from_millis(retry_after_ms.into()))
            }
            Some((
                _,
                Answer::Heads(_)
                | Answer::Compared(_)
                | Answer::Changes { .. }
                | Answer::Reconcile { .. }
                | Answer::Entries(_)
                | Answer::Summary { .. }
                | Answer::Found(_),
            )) => Answered::Wrong,
            None => Answered::Not,
        };
        let pause = sources.lock().note(&contact, answered, attempt);
        context.env.sleep_until(context.env.now().after(pause)).await;
    }
    let (kind, why) = if is_missing {
        (Kind::NotFound, "it was withdrawn, or never public")
    } else {
        (Kind::Unavailable, "none of its cluster's peers answers")
    };
    Err(Fault::new(kind, format!("block {cid} of {root}: {why}")))
}
