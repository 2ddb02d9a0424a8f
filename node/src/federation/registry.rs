//! The task that owns the book of clusters: it hears of heads, pulls what is new, and keeps what must outlive a start.
//!
//! Heads come by gossip, and whoever is met is asked for those it knows, since gossip may be lost and is not repeated.
//! Never: waits for another cluster; pulls are tasks of their own, a few at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use protocol::catalog::{Book, BookLimits, CatalogError, Heard, Kept};
use protocol::format::{Blob, FORMAT_VERSION, FormatError};
use protocol::limits::{CATALOG_ASK_PAUSE, CATALOG_CLUSTERS_TOLD_MAX, LIST_ROWS_MAX};
use protocol::{ClusterId, Fault, Instant, Kind, PeerId};
use tokio::sync::{Mutex, mpsc, oneshot};
use tracing::{debug, info, warn};

use super::client::first_there;
use super::head_sync::greet;
use super::pull::{End, Followed, clusters_of, pull, write};
use super::remote_summary::sum;
use super::{Catalogs, FederationContext};
use crate::env::{Batch, Disk, DiskError, Durability, Env, Gossip, Map, Net, Verdict};
use crate::index::{Index, IndexChange};

/// Catalogs that are pulled at a time.
const PULLS_MAX: usize = 8;

/// How often what changed is kept, and shown to others.
const SETTLE: Duration = Duration::from_millis(500);

/// Heads that one peer passes on in a second: more are not looked at.
const HEADS_OF_ONE: u32 = 100;

/// Peers of which that is counted.
const SENDERS_MAX: NonZeroUsize = NonZeroUsize::new(1_024).expect("1,024 is not zero");

/// How often somebody is asked for heads while none are known.
const GREET_FIRST: Duration = Duration::from_secs(1);

/// Peers that are asked at a time.
const GREETINGS_MAX: usize = 5;

/// What a task of the keeper's brought.
pub(super) enum Brought {
    Pulled(End),
    /// A member told of this standing of its catalog, which is to outlive a power cut before anything of it is taken in.
    Met {
        head: Bytes,
        /// Told when that is so; dropped when it cannot be.
        kept: oneshot::Sender<()>,
    },
    /// Entries of clusters that were forgotten are gone.
    Forgot,
    /// What somebody who was asked knows.
    Heads(Vec<Blob>),
}

/// Keeps the book for as long as the peer runs.
pub(crate) async fn run_registry<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    limits: BookLimits,
    gossip: mpsc::Receiver<Gossip>,
) {
    let Some(index) = catalogs.index().cloned() else { return };
    let now = context.env.now();
    index.monitor(&context.env);
    // Each task sends once, and those that pull wait for an answer before.
    let (bring, mut brought) = mpsc::channel(PULLS_MAX + GREETINGS_MAX + 1);
    let mut keeper = Keeper {
        book: Book::new(limits.clone()),
        limits,
        writing: Arc::new(Mutex::new(())),
        bring,
        pulls: 0,
        followed: BTreeMap::new(),
        is_forgetting: false,
        to_forget: Vec::new(),
        greetings: 0,
        greet_at: now.after(GREET_FIRST),
        settle_at: None,
        to_be_kept: Vec::new(),
        senders: LruCache::new(SENDERS_MAX),
        context,
        catalogs,
        index,
    };
    if let Err(err) = keeper.open().await {
        warn!(%err, "what was known of other clusters cannot be read: it is learned anew");
    }
    keeper.run(gossip, &mut brought).await;
}

struct Keeper<E: Env> {
    context: FederationContext<E>,
    catalogs: Catalogs,
    index: Index,
    book: Book,
    limits: BookLimits,
    writing: Arc<Mutex<()>>,
    /// Where tasks say what they brought.
    bring: mpsc::Sender<Brought>,
    pulls: usize,
    /// What the index has of clusters that were pulled since the start: no more than the book knows.
    followed: BTreeMap<ClusterId, Followed>,
    is_forgetting: bool,
    to_forget: Vec<ClusterId>,
    greetings: usize,
    greet_at: Instant,
    /// When what changed is kept; `None`: nothing did.
    settle_at: Option<Instant>,
    /// Who waits until what changed outlives a power cut.
    to_be_kept: Vec<oneshot::Sender<()>>,
    /// Who passed on how many heads, in the second that began then.
    senders: LruCache<PeerId, (Instant, u32)>,
}

impl<E: Env> Keeper<E> {
    /// Takes in what was known before the start, and removes entries of clusters that are not known any more.
    async fn open(&mut self) -> Result<(), Fault> {
        let now = self.context.env.now();
        let there = clusters_of(&self.context, &self.index).await?;
        let mut unwanted = Batch::default();
        let mut known = BTreeSet::new();
        let mut from = Bytes::new();
        loop {
            let disk = self.context.env.disk();
            let page = disk.scan(Map::Catalogs, from, None, LIST_ROWS_MAX).await.map_err(failed)?;
            let Some((last, _)) = page.last() else { break };
            from = [&last[..], &[0]].concat().into();
            for (key, row) in page {
                let cluster = key[..].try_into().ok().map(ClusterId::from_bytes);
                let kept = Kept::decode(&row).ok();
                // It gave way to another, and the peer ended before its entries were gone.
                let has_given_way = kept.as_ref().is_some_and(|kept| kept.held == 0);
                let is_there = cluster.is_some_and(|cluster| there.contains(&cluster));
                if let Some((cluster, kept)) = cluster.zip(kept)
                    && self.book.take_in(now, kept, is_there)
                {
                    known.extend(Some(cluster).filter(|_| !has_given_way));
                } else {
                    unwanted.delete(Map::Catalogs, key);
                }
            }
        }
        self.context.env.disk().write(unwanted, Durability::Buffered).await.map_err(failed)?;
        self.to_forget = there.difference(&known).copied().collect();
        // What is pulled anew must not be taken for what was there, should the power fail before all of it came.
        let changed = self.book.take_changed();
        self.write_kept(changed, Durability::Synced).await?;
        self.publish();
        Ok(())
    }

    /// Rebuilds a corrupt index, then reloads the registry so that lost catalogs are pulled again.
    async fn repair_index(&mut self) {
        self.index.repair(&self.context.env).await;
        self.followed.clear();
        self.book = Book::new(self.limits.clone());
        if let Err(err) = self.open().await {
            warn!(%err, "cannot reload the catalog registry; clusters will be rediscovered");
        }
    }

    async fn run(
        &mut self,
        mut gossip: mpsc::Receiver<Gossip>,
        brought: &mut mpsc::Receiver<Brought>,
    ) {
        loop {
            self.start_pulls();
            let can_pull =
                self.pulls < PULLS_MAX && !self.is_forgetting && !self.index.is_corrupt();
            let is_idle = self.pulls == 0 && !self.is_forgetting;
            let pull_at = self.book.next_deadline().filter(|_| can_pull);
            let settle_at = self.settle_at;
            let deadlines = [Some(self.greet_at), pull_at, settle_at].into_iter().flatten();
            let deadline = deadlines.min().unwrap_or(self.greet_at);
            tokio::select! {
                biased; // what ends makes room; then the clock, which a flood must not starve; then what others say
                Some(brought) = brought.recv() => self.on_brought(brought),
                () = self.context.env.sleep_until(deadline) => {
                    self.greet();
                    if self.settle_at.is_some_and(|at| at <= self.context.env.now()) {
                        self.settle_at = None;
                        if let Err(err) = self.settle().await {
                            warn!(%err, "what is known of other clusters was not written");
                        }
                    }
                }
                () = self.index.corrupted(), if is_idle => self.repair_index().await,
                heard = gossip.recv() => {
                    let Some(gossip) = heard else { return };
                    self.on_gossip(gossip);
                }
            }
        }
    }

    /// Starts the pulls that are due, and has removed what is not to be kept any more.
    fn start_pulls(&mut self) {
        let now = self.context.env.now();
        loop {
            self.start_forgetting();
            // An entry that comes must not go with those that are forgotten.
            if self.pulls >= PULLS_MAX || self.is_forgetting || self.index.is_corrupt() {
                return;
            }
            let gone = self.book.give_way(now, self.context.env.wall());
            if !gone.is_empty() {
                info!(clusters = gone.len(), "catalogs that have no room any more are let go of");
                self.to_forget.extend(gone);
                self.settle_soon();
                continue;
            }
            let Some(mut next) = self.book.next_pull(now) else { return };
            self.pulls += 1;
            let (context, index) = (self.context.clone(), self.index.clone());
            let followed = self.followed.remove(&next.cluster);
            let (writing, keeper) = (Arc::clone(&self.writing), self.bring.clone());
            let catalogs = self.catalogs.clone();
            self.spawn("catalog.pull", async move {
                context.env.prng().shuffle(&mut next.contacts);
                // Others wait for the place that a silent cluster would have.
                if next.is_unproven {
                    let there = first_there(&context.env, next.contacts.clone()).await;
                    let Some(there) = there else {
                        return Brought::Pulled(End::silent(next.cluster));
                    };
                    next.contacts.retain(|contact| *contact != there);
                    next.contacts.insert(0, there);
                }
                Brought::Pulled(if next.is_too_large {
                    sum(context, catalogs, next).await
                } else {
                    pull(context, index, writing, keeper, (next, followed)).await
                })
            });
        }
    }

    fn spawn(&self, name: &'static str, task: impl Future<Output = Brought> + Send + 'static) {
        let bring = self.bring.clone();
        self.context.env.spawn(name, async move {
            // The keeper may have ended.
            let _has_gone = bring.send(task.await).await.is_err();
        });
    }

    fn on_brought(&mut self, brought: Brought) {
        match brought {
            Brought::Pulled(end) => {
                self.pulls = self.pulls.saturating_sub(1);
                self.ended(end);
            }
            Brought::Met { head, kept } => {
                self.learn(&head);
                self.to_be_kept.push(kept);
                self.settle_at = Some(self.context.env.now());
            }
            Brought::Forgot => self.is_forgetting = false,
            Brought::Heads(heads) => {
                self.greetings = self.greetings.saturating_sub(1);
                heads.iter().for_each(|head| self.learn(&head.0));
            }
        }
    }

    fn on_gossip(&mut self, Gossip { from, bytes, verdict }: Gossip) {
        let judged = if self.is_too_often(from) {
            // Many heads may come to be passed on, but nobody passes on so many of a later version.
            if bytes.first() == Some(&FORMAT_VERSION) { Verdict::Keep } else { Verdict::Blame }
        } else {
            match self.hear(&bytes) {
                Heard::New(_) => Verdict::Pass,
                // Only a later build is not to blame for what cannot be read.
                Heard::Soon
                | Heard::Old
                | Heard::Refused(CatalogError::Format(FormatError::Version { .. })) => {
                    Verdict::Keep
                }
                Heard::Refused(err) => {
                    debug!(peer = %from, %err, "gossip that is no head");
                    self.context.metrics.heads_refused.inc();
                    Verdict::Blame
                }
            }
        };
        // The mesh may have forgotten it.
        let _has_gone = verdict.send(judged).is_err();
    }

    /// Counts what a peer passes on, and says whether it is more than is looked at.
    fn is_too_often(&mut self, from: PeerId) -> bool {
        let now = self.context.env.now();
        let (since, count) = self.senders.get_or_insert_mut(from, || (now, 0));
        if now.since(*since) >= Duration::from_secs(1) {
            (*since, *count) = (now, 0);
        }
        *count += 1;
        *count > HEADS_OF_ONE
    }

    /// Has entries of clusters that were forgotten removed, beside everything else. None of these is being pulled: the book lets go of
    /// no such cluster.
    fn start_forgetting(&mut self) {
        if self.is_forgetting || self.to_forget.is_empty() {
            return;
        }
        self.is_forgetting = true;
        let gone = std::mem::take(&mut self.to_forget);
        // Also of those that gave way, which the book knows still.
        self.followed.retain(|cluster, _| !gone.contains(cluster));
        let (context, index) = (self.context.clone(), self.index.clone());
        let writing = Arc::clone(&self.writing);
        self.spawn("catalog.forget", async move {
            let changes = gone.into_iter().map(IndexChange::RemoveCluster).collect();
            if let Err(err) = write(&context, &index, &writing, changes).await {
                warn!(%err, "entries of forgotten clusters stay until the next start");
            }
            Brought::Forgot
        });
    }

    fn hear(&mut self, head: &Bytes) -> Heard {
        let heard = self.book.hear(self.context.env.now(), self.context.env.wall(), head);
        if let Heard::New(cluster) = &heard {
            debug!(%cluster, "a cluster was heard of");
        }
        self.took_head();
        heard
    }

    /// Takes a head that this peer asked for.
    fn learn(&mut self, head: &Bytes) {
        self.book.learn(self.context.env.now(), self.context.env.wall(), head);
        self.took_head();
    }

    fn took_head(&mut self) {
        self.book.own_issued().into_iter().for_each(|at| self.catalogs.own().note_issued(at));
        self.settle_soon();
    }

    fn settle_soon(&mut self) {
        self.settle_at = self.settle_at.or_else(|| Some(self.context.env.now().after(SETTLE)));
    }

    fn ended(&mut self, End { cluster, pulled, followed, held, taken, head }: End) {
        self.followed.extend(followed.map(|followed| (cluster, followed)));
        if let Some(head) = head {
            self.learn(&head);
        }
        debug!(%cluster, ?pulled, "a catalog was pulled");
        let now = (self.context.env.now(), self.context.env.wall());
        self.book.pulled(now, cluster, pulled, (held, taken));
        // At once: what the index has is of this standing now.
        self.settle_at = Some(self.context.env.now());
    }

    /// Asks somebody for the heads it knows, when it is time.
    fn greet(&mut self) {
        let now = self.context.env.now();
        if now < self.greet_at {
            return;
        }
        let known = self.book.known(now);
        let pause = if known.is_empty() { GREET_FIRST } else { CATALOG_ASK_PAUSE };
        let heads = (!known.is_empty()).then(|| self.book.all_heads());
        self.greet_at = now.after(pause);
        let wall = self.context.env.wall();
        self.catalogs.take_used().into_iter().for_each(|cluster| self.book.used(wall, cluster));
        self.book.expire(wall);
        self.settle_soon();
        // Whoever fell silent says nothing that would show it.
        self.publish();
        let mut whom = self.context.env.net().strangers();
        whom.extend(known.into_iter().flat_map(|known| known.contacts));
        let mut prng = self.context.env.prng();
        let Some(one) = prng.index(whom.len()).and_then(|at| whom.into_iter().nth(at)) else {
            return;
        };
        // Whoever is gone keeps others from being asked for no longer than there are others.
        if self.greetings >= GREETINGS_MAX {
            return;
        }
        self.greetings += 1;
        let env = self.context.env.clone();
        self.spawn("catalog.greet", async move { Brought::Heads(greet(&env, one, heads).await) });
    }

    /// Keeps what changed, and lets others see it.
    async fn settle(&mut self) -> Result<(), Fault> {
        let waiting = std::mem::take(&mut self.to_be_kept);
        let changed = self.book.take_changed();
        if !changed.is_empty() {
            self.publish();
        }
        // What a power cut loses is heard again; but for what somebody waits for. A sync covers what was written before.
        let durability = if waiting.is_empty() { Durability::Buffered } else { Durability::Synced };
        if !changed.is_empty() || durability == Durability::Synced {
            self.write_kept(changed, durability).await?;
        }
        // Whoever pulls may have run out of time.
        for kept in waiting {
            let _has_gone = kept.send(()).is_err();
        }
        Ok(())
    }

    /// Writes what is to be kept of clusters, and forgets the others.
    async fn write_kept(
        &mut self,
        changed: Vec<(ClusterId, Option<Kept>)>,
        durability: Durability,
    ) -> Result<(), Fault> {
        let mut batch = Batch::default();
        for (cluster, kept) in changed {
            let key = Bytes::copy_from_slice(cluster.as_bytes());
            match kept {
                Some(kept) => {
                    let row =
                        kept.encode().map_err(|err| Fault::new(Kind::Internal, err.to_string()))?;
                    batch.put(Map::Catalogs, key, row);
                }
                None => {
                    batch.delete(Map::Catalogs, key);
                    info!(%cluster, "a cluster is forgotten for others");
                    self.to_forget.push(cluster);
                }
            }
        }
        self.context.env.disk().write(batch, durability).await.map_err(failed)
    }

    fn publish(&mut self) {
        let mut summaries = self.catalogs.summaries();
        summaries.retain(|cluster| self.book.is_too_large(cluster));
        self.book.summaries_kept(self.context.env.now(), |cluster| summaries.has(cluster));
        drop(summaries);
        let known = self.book.known(self.context.env.now());
        let latest = self.book.heads(CATALOG_CLUSTERS_TOLD_MAX - 1);
        self.catalogs.publish(known, self.book.clusters(), latest, self.book.all_heads());
    }
}

fn failed(error: DiskError) -> Fault {
    Fault::new(Kind::Internal, error.to_string())
}
