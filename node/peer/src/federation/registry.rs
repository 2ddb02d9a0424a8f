//! The registry of remote clusters: how their catalogs reach this peer.
//!
//! A *catalog* lists a cluster's public objects as signed entries. Its *head* is a small signed
//! record of the catalog's version and size, and of some of the cluster's addresses. The cluster that
//! publishes a catalog is its *origin*. Heads spread from peer to peer, and so do the entries of a
//! catalog that is for everyone. Each peer runs its own registry and keeps its own index.
//!
//! 1. One peer of the origin gossips the head shortly after a change, and repeats it unless it
//!    knows only friends ([`announce`](super::announce)). A cluster that publishes only
//!    to friends sends its head in greetings instead ([`friends`](super::friends)).
//! 2. `on_gossip` validates each head and gives gossipsub a verdict. It *accepts* new heads, and
//!    gossipsub forwards those. The heads of each remote cluster are accepted at a limited rate,
//!    and those of this peer's own cluster at any rate. It *rejects* a head that is malformed or
//!    badly signed, which penalises the peer that forwarded it. It *ignores* all others, such as
//!    heads that are stale, blocked, too frequent or in an unknown format version, without a
//!    penalty. An ignored head is not forwarded, but a newer one may still be recorded. A sender
//!    over its own rate limit has its heads ignored unread, or rejected if their format version is
//!    unknown.
//! 3. Gossip is lossy, so the registry also compares heads with a random known peer at intervals,
//!    and with a few peers as soon as they connect. It requests the newer ones ([`head_sync`](super::head_sync)).
//! 4. A head that is newer than the stored catalog makes a [`pull`](mod@super::pull) due. The pull gets
//!    the origin's signed *digest* of that version, and then the ranges of entries that differ from it.
//!    One member fetches them from the origin or from another cluster's copy, and the other members
//!    from that member. The pull writes the entries to the index, so a search of that catalog is a
//!    local query. Without a digest, each member asks the origin for the changes.
//! 5. The peer keeps the signed entries, and [serves them](super::copy_server) in turn. Other clusters
//!    get only a catalog that is for everyone, and only while the peer's own audience is everyone.
//! 6. The index has quotas. Before a pull, less useful catalogs may be evicted to make room. For a
//!    catalog that does not fit, the peer keeps at most a [summary](super::remote_summary), which
//!    tells a search whether to query the origin.
//!
//! [`CatalogRegistry`] is the pure state machine that decides what to forward, pull and evict. This
//! task feeds it events, persists its records and publishes a snapshot for readers. The task never
//! waits on the network: pulls and head syncs run as separate tasks, a few at a time.

mod storage;

use std::collections::BTreeMap;
use std::future::Future;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lru::LruCache;
use node_runtime::env::{Env, Gossip, GossipVerdict, Net};
use node_services::index::{Index, IndexChange};
use protocol_base::format::{Blob, FORMAT_VERSION, FormatError};
use protocol_base::limits::{CATALOG_ASK_PAUSE, CATALOG_PULLS_MAX};

use protocol_base::{ClusterId, Instant, PeerId, TokenBucket};
use protocol_federation::catalog::{
    CatalogError, CatalogRegistry, Head, HeadOutcome, RegistryLimits,
};
use tokio::sync::{Mutex, mpsc, oneshot};
use tracing::{debug, info, warn};

use super::friends::peer_of;
use super::head_sync::{FriendSyncs, sync_heads};
use super::pull::{IndexState, PullPlan, PullResult, pull, write};
use super::remote_summary::fetch_summary;
use super::{Catalogs, FederationContext};

/// Delay before changes are persisted and published to readers.
const FLUSH_DELAY: Duration = Duration::from_millis(500);

/// Heads accepted per second from one peer. Further ones are dropped unverified.
const HEADS_PER_SENDER_MAX: u32 = 100;

/// Peers tracked by the gossip rate limit.
const SENDERS_MAX: NonZeroUsize = NonZeroUsize::new(1_024).expect("1,024 is not zero");

/// Head sync interval while no cluster is known.
const INITIAL_SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// A connection that is younger than this starts a head sync.
const NEW_CONNECTION_AGE: Duration = Duration::from_secs(10);

/// After a pause, this many new connections start a head sync. Then one per [`CATALOG_ASK_PAUSE`] does.
const NEW_CONNECTION_SYNCS: u32 = 3;

/// Peers contacted concurrently.
const HEAD_SYNCS_MAX: usize = 5;

/// Peers that are remembered as likely holders, because they passed on a head lately.
const NEIGHBOURS_MAX: NonZeroUsize = NonZeroUsize::new(4).expect("4 is not zero");

/// A message from one of the registry's subtasks.
pub(super) enum RegistryEvent {
    Pulled(PullResult),
    /// A pull or a member saw this head. It must be durable before any entry of that version is indexed.
    HeadSeen {
        head: Bytes,
        /// Signalled once the head is durable, or dropped on failure.
        synced: oneshot::Sender<()>,
    },
    /// The entries of evicted clusters have been removed.
    Evicted,
    /// The result of a head sync with a peer.
    Heads(Option<PeerId>, Vec<Blob>),
}

/// Gives the registry a head, and returns whether it is now durable and visible to readers.
pub(super) async fn record_head(catalogs: &Catalogs, head: Bytes) -> bool {
    let Some(registry) = catalogs.registry.get() else { return false };
    let (synced, is_synced) = oneshot::channel();
    registry.send(RegistryEvent::HeadSeen { head, synced }).await.is_ok() && is_synced.await.is_ok()
}

/// Runs the registry until the peer stops.
pub(crate) async fn run_registry<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    limits: RegistryLimits,
    gossip: mpsc::Receiver<Gossip>,
) {
    let Some(index) = catalogs.index().cloned() else { return };
    let now = context.env.now();
    index.monitor(&context.env);
    // Each subtask has at most one message outstanding: a pull waits for the reply to its head.
    let (events, mut inbox) = mpsc::channel(2 * CATALOG_PULLS_MAX + HEAD_SYNCS_MAX + 1);
    catalogs.registry.get_or_init(|| events.clone());
    let mut registry = RegistryTask {
        catalog_registry: CatalogRegistry::new(limits.clone()),
        limits,
        write_lock: Arc::new(Mutex::new(())),
        events,
        pulls: 0,
        index_states: BTreeMap::new(),
        neighbours: LruCache::new(NEIGHBOURS_MAX),
        is_evicting: false,
        to_evict: Vec::new(),
        head_syncs: 0,
        friend_syncs: FriendSyncs::new(),
        connection_syncs: TokenBucket::new(CATALOG_ASK_PAUSE * (NEW_CONNECTION_SYNCS - 1)),
        sync_at: now.after(INITIAL_SYNC_INTERVAL),
        flush_at: None,
        flush_waiters: Vec::new(),
        senders: LruCache::new(SENDERS_MAX),
        context,
        catalogs,
        index,
    };
    if let Err(err) = registry.open().await {
        warn!(%err, "cannot load the catalog registry; remote clusters will be rediscovered");
    }
    registry.run(gossip, &mut inbox).await;
}

struct RegistryTask<E: Env> {
    context: FederationContext<E>,
    catalogs: Catalogs,
    index: Index,
    catalog_registry: CatalogRegistry,
    limits: RegistryLimits,
    write_lock: Arc<Mutex<()>>,
    events: mpsc::Sender<RegistryEvent>,
    pulls: usize,
    /// Index state of each cluster pulled since startup. Bounded by the size of the registry.
    index_states: BTreeMap<ClusterId, IndexState>,
    neighbours: LruCache<PeerId, ()>,
    is_evicting: bool,
    to_evict: Vec<ClusterId>,
    head_syncs: usize,
    friend_syncs: FriendSyncs,
    connection_syncs: TokenBucket,
    sync_at: Instant,
    /// When to persist pending changes, if there are any.
    flush_at: Option<Instant>,
    /// Pulls waiting for pending changes to become durable.
    flush_waiters: Vec<oneshot::Sender<()>>,
    /// Per sender: the start of its one-second window and the heads received in it.
    senders: LruCache<PeerId, (Instant, u32)>,
}

impl<E: Env> RegistryTask<E> {
    async fn run(
        &mut self,
        mut gossip: mpsc::Receiver<Gossip>,
        inbox: &mut mpsc::Receiver<RegistryEvent>,
    ) {
        let mut seen = self.context.env.net().take_seen_strangers();
        loop {
            self.start_pulls();
            let can_pull = !self.is_evicting && !self.index.is_corrupt();
            let is_idle = self.pulls == 0 && !self.is_evicting;
            let pull_at = self.catalog_registry.next_deadline().filter(|_| can_pull);
            let flush_at = self.flush_at;
            let deadlines = [Some(self.sync_at), pull_at, flush_at].into_iter().flatten();
            let deadline = deadlines.min().unwrap_or(self.sync_at);
            tokio::select! {
                biased; // completions free slots; then timers, which a gossip flood must not starve
                Some(event) = inbox.recv() => self.on_event(event),
                () = self.context.env.sleep_until(deadline) => {
                    self.sync_heads();
                    if self.flush_at.is_some_and(|at| at <= self.context.env.now()) {
                        self.flush_at = None;
                        if let Err(err) = self.flush().await {
                            warn!(%err, "cannot save the catalog registry");
                        }
                    }
                }
                () = self.index.corrupted(), if is_idle => self.repair_index().await,
                () = self.catalogs.links.changed() => self.on_links_changed(),
                Some(contact) = async { seen.as_mut()?.recv().await } => self.on_seen(contact),
                gossiped = gossip.recv() => {
                    let Some(gossip) = gossiped else { return };
                    let is_open = self.context.is_open().await;
                    self.on_gossip(gossip, is_open);
                }
            }
        }
    }

    /// Starts due pulls and pending evictions.
    fn start_pulls(&mut self) {
        let now = self.context.env.now();
        loop {
            self.start_eviction();
            // Do not pull during an eviction, which could remove the new entries.
            if self.is_evicting || self.index.is_corrupt() {
                return;
            }
            let gone = self.catalog_registry.evict_for_next_pull(now, self.context.env.wall());
            if !gone.is_empty() {
                info!(clusters = gone.len(), "evicting catalogs to stay within the quota");
                self.to_evict.extend(gone);
                self.schedule_flush();
                continue;
            }
            let Some(mut next) = self.catalog_registry.next_pull(now) else { return };
            let Some(holding) = self.catalog_registry.holding(next.cluster) else { return };
            self.pulls += 1;
            // A friend's first contact is the one that responded last.
            if !self.catalogs.links.is_friend(next.cluster) {
                self.context.env.prng().shuffle(&mut next.contacts);
            }
            let state = self.index_states.remove(&next.cluster);
            let neighbours = self.neighbours.iter().map(|(peer, ())| *peer).collect();
            let (context, catalogs) = (self.context.clone(), self.catalogs.clone());
            let (index, write_lock) = (self.index.clone(), Arc::clone(&self.write_lock));
            self.spawn("catalog.pull", async move {
                RegistryEvent::Pulled(if next.is_too_large {
                    fetch_summary(context, catalogs, next).await
                } else {
                    let plan = PullPlan { pull: next, holding, neighbours, state };
                    pull(context, catalogs, index, write_lock, plan).await
                })
            });
        }
    }

    fn spawn(
        &self,
        name: &'static str,
        task: impl Future<Output = RegistryEvent> + Send + 'static,
    ) {
        let events = self.events.clone();
        self.context.env.spawn(name, async move {
            // The registry may have stopped.
            let _closed = events.send(task.await).await.is_err();
        });
    }

    fn on_event(&mut self, event: RegistryEvent) {
        match event {
            RegistryEvent::Pulled(end) => {
                self.pulls = self.pulls.saturating_sub(1);
                self.on_pull_finished(end);
            }
            RegistryEvent::HeadSeen { head, synced } => {
                self.on_fetched_head(&head);
                self.flush_waiters.push(synced);
                self.flush_at = Some(self.context.env.now());
            }
            RegistryEvent::Evicted => self.is_evicting = false,
            RegistryEvent::Heads(from, heads) => {
                if let Some(from) = from.filter(|_| !heads.is_empty()) {
                    self.neighbours.put(from, ());
                }
                self.head_syncs = self.head_syncs.saturating_sub(1);
                heads.iter().for_each(|head| self.on_fetched_head(&head.0));
            }
        }
    }

    fn on_links_changed(&mut self) {
        // Take the heads first, so that the audience of each is known when it is recorded.
        let heads = self.catalogs.links.take_heads();
        self.catalog_registry.prefer(self.context.env.now(), self.catalogs.links.preferred());
        self.catalog_registry.expire(self.context.env.wall());
        heads.iter().for_each(|head| self.on_fetched_head(head));
        for head in self.catalogs.links.take_confirmed_heads() {
            self.catalog_registry.confirm(self.context.env.now(), self.context.env.wall(), &head);
        }
        self.schedule_flush();
    }

    /// Records a head and judges it. Unless this cluster `is_open`, it forwards only closing heads.
    fn on_gossip(&mut self, Gossip { from, bytes, verdict }: Gossip, is_open: bool) {
        let decision = if self.is_rate_limited(from) {
            // An honest peer may forward a burst of heads, but not a burst in an unknown format
            // version.
            if bytes.first() == Some(&FORMAT_VERSION) {
                GossipVerdict::Ignore
            } else {
                GossipVerdict::Reject
            }
        } else {
            match self.on_gossiped_head(&bytes) {
                HeadOutcome::New(_) => {
                    self.neighbours.put(from, ());
                    if is_open || Head::checked(&bytes).is_ok_and(|head| head.is_closing()) {
                        GossipVerdict::Accept
                    } else {
                        GossipVerdict::Ignore
                    }
                }
                // Undecodable data is misbehaviour, unless it uses a newer format version.
                HeadOutcome::Soon
                | HeadOutcome::Old
                | HeadOutcome::Refused(CatalogError::Format(FormatError::Version { .. })) => {
                    GossipVerdict::Ignore
                }
                HeadOutcome::Refused(err) => {
                    debug!(peer = %from, %err, "invalid catalog head in gossip");
                    self.context.metrics.heads_refused.inc();
                    GossipVerdict::Reject
                }
            }
        };
        // The gossip mesh may no longer be waiting for the verdict.
        let _closed = verdict.send(decision).is_err();
    }

    /// Counts a message from `from` and returns whether it exceeds the rate limit.
    fn is_rate_limited(&mut self, from: PeerId) -> bool {
        let now = self.context.env.now();
        let (since, count) = self.senders.get_or_insert_mut(from, || (now, 0));
        if now.since(*since) >= Duration::from_secs(1) {
            (*since, *count) = (now, 0);
        }
        *count += 1;
        *count > HEADS_PER_SENDER_MAX
    }

    /// Removes the entries of evicted clusters in the background. The registry never evicts a
    /// cluster that is being pulled.
    fn start_eviction(&mut self) {
        if self.is_evicting || self.to_evict.is_empty() {
            return;
        }
        self.is_evicting = true;
        self.publish();
        let gone = std::mem::take(&mut self.to_evict);
        // This includes clusters that lost their entries but remain registered.
        self.index_states.retain(|cluster, _| !gone.contains(cluster));
        let context = self.context.clone();
        let index = self.index.clone();
        let write_lock = Arc::clone(&self.write_lock);
        let copies = self.catalogs.copies.clone();
        self.spawn("catalog.forget", async move {
            let mut removed = Ok(());
            for cluster in &gone {
                removed = removed.and(copies.remove(&context.env, *cluster).await);
            }
            let changes = gone.into_iter().map(IndexChange::RemoveCluster).collect();
            if let Err(err) = removed.and(write(&context, &index, &write_lock, changes).await) {
                warn!(%err, "cannot remove entries of evicted clusters; will retry at the next startup");
            }
            RegistryEvent::Evicted
        });
    }

    /// Records a head that arrived by gossip. The outcome decides whether it is forwarded.
    fn on_gossiped_head(&mut self, head: &Bytes) -> HeadOutcome {
        let (now, wall) = (self.context.env.now(), self.context.env.wall());
        let gossiped = self.catalog_registry.on_gossiped_head(now, wall, head);
        if let HeadOutcome::New(cluster) = &gossiped {
            debug!(%cluster, "new catalog head received");
        }
        self.on_head();
        gossiped
    }

    /// Records a head from a head sync, a pull or a friend's greeting. It is not forwarded.
    fn on_fetched_head(&mut self, head: &Bytes) {
        let (now, wall) = (self.context.env.now(), self.context.env.wall());
        self.catalog_registry.on_fetched_head(now, wall, head);
        self.on_head();
    }

    fn on_head(&mut self) {
        self.catalog_registry
            .own_issued()
            .into_iter()
            .for_each(|at| self.catalogs.own().note_issued(at));
        self.schedule_flush();
    }

    fn schedule_flush(&mut self) {
        self.flush_at = self.flush_at.or_else(|| Some(self.context.env.now().after(FLUSH_DELAY)));
    }

    fn on_pull_finished(
        &mut self,
        PullResult { cluster, pulled, relayed, state, held, taken, bytes, head }: PullResult,
    ) {
        self.index_states.extend(state.map(|state| (cluster, state)));
        if let Some(head) = head {
            self.on_fetched_head(&head);
        }
        debug!(%cluster, ?pulled, "catalog pull finished");
        let now = (self.context.env.now(), self.context.env.wall());
        self.catalog_registry.charge(now.0, cluster, bytes);
        match pulled {
            Some(pulled) => self.catalog_registry.pulled(now, cluster, pulled, (held, taken)),
            None => self.catalog_registry.defer(now.0, cluster, held),
        }
        if let Some(issued) = relayed {
            self.catalog_registry.note_relayed(now.1, cluster, issued);
        }
        // Persist now, because the index already holds this version.
        self.flush_at = Some(self.context.env.now());
    }

    /// Starts a head sync with a random peer if one is due.
    fn sync_heads(&mut self) {
        let now = self.context.env.now();
        if now < self.sync_at {
            return;
        }
        let known = self.catalog_registry.known(now);
        let pause = if known.is_empty() { INITIAL_SYNC_INTERVAL } else { CATALOG_ASK_PAUSE };
        self.sync_at = now.after(pause);
        let wall = self.context.env.wall();
        self.catalogs
            .take_used()
            .into_iter()
            .for_each(|cluster| self.catalog_registry.used(wall, cluster));
        self.catalog_registry.expire(wall);
        self.schedule_flush();
        // Republish periodically, because no event signals that a cluster has gone silent.
        self.publish();
        let mut contacts = self.context.env.net().strangers();
        contacts.extend(known.into_iter().flat_map(|known| known.contacts));
        let mut prng = self.context.env.prng();
        let Some(one) = prng.index(contacts.len()).and_then(|at| contacts.into_iter().nth(at))
        else {
            return;
        };
        self.start_head_sync(one);
    }

    /// Asks a peer that has just connected for the heads that this one missed while it was away.
    fn on_seen(&mut self, contact: String) {
        let age = peer_of(&contact).and_then(|peer| self.context.env.net().connection_age(peer));
        if age.is_some_and(|age| age < NEW_CONNECTION_AGE)
            && self.connection_syncs.take(self.context.env.now(), CATALOG_ASK_PAUSE)
        {
            self.start_head_sync(contact);
        }
    }

    fn start_head_sync(&mut self, one: String) {
        let now = self.context.env.now();
        // Several syncs may overlap, so that an offline peer does not block the next one.
        if self.head_syncs >= HEAD_SYNCS_MAX {
            return;
        }
        if let Some(peer) = peer_of(&one).filter(|it| self.catalogs.links.is_friend_peer(*it))
            && let Some(age) = self.context.env.net().connection_age(peer)
            && !self.friend_syncs.take_turn(peer, age, now)
        {
            return;
        }
        self.head_syncs += 1;
        let knows_any = !self.catalog_registry.known(now).is_empty();
        let heads = knows_any.then(|| self.catalog_registry.all_heads());
        let env = self.context.env.clone();
        self.spawn("catalog.greet", async move {
            RegistryEvent::Heads(peer_of(&one), sync_heads(&env, one, heads).await)
        });
    }
}
