//! Peer startup: starts the services in order, then each subsystem's background tasks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use node_runtime::cache::BlockCache;
use node_runtime::env::{Env, GuestProtocol, Membership, Net, Opaque};
use node_runtime::rpc::{Rpc, RpcMetrics, dispatch};
use node_services::meta::{Meta, MetaSettings, StateId};
use node_services::peers::{Peers, PeersSettings};
use node_services::sessions::Sessions;
use node_services::store::{self, Store};
use node_services::work::{self, Work};
use protocol_base::fault_injection::Bugs;
use protocol_base::limits::INBOX_FRAMES_MAX;
use protocol_base::topology::ReplicaCount;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId};
use protocol_blocks::repair::ScrubSettings;
use protocol_federation::catalog::RegistryLimits;
use tokio::sync::mpsc;

use super::{Federation, Node, NodeSettings, Subsystems};
use crate::cluster::{self, LocalMember};
use crate::federation::{self, Catalogs};
use crate::follow::Follows;
use crate::objects::{LockWaits, ObjectContext, ObjectMetrics, TransferState};
use crate::repair::{self, Heal, Scrub, ScrubInbox, WorkSettings};
use crate::search::{self, PublicIndex, Search};
use crate::serve::{Joined, PeerHandler};

/// How often a peer gossips its disk usage. Other peers only display it.
const USAGE_INTERVAL: Duration = Duration::from_secs(2);

/// Starts a peer and returns once it has recovered its store, joined its cluster and begun
/// serving requests.
///
/// # Errors
/// Fails if the store cannot be opened or the cluster rejects the peer.
pub async fn start<E: Env>(env: E, settings: NodeSettings) -> Result<Node<E>, Fault> {
    let contents = settings.contents.clone().filter(|_| !settings.witness);
    let has_contents = contents.is_some();
    let record = cluster::load_or_create_record(&env, &settings.mode).await?;
    let cluster = record.cluster;
    let store = store::start(env.clone(), settings.store.clone()).await?;
    (0..settings.rescue_copies).for_each(|volume| store.hold_for(volume, true));
    let rpc = Rpc::new(env.clone(), RpcMetrics::default());
    let meta_settings = MetaSettings {
        level: settings.level,
        observer: settings.observer.clone(),
        ..MetaSettings::new(cluster)
    };
    let opened_at = if settings.index.is_some() { StateId::read(&env).await } else { None };
    let meta = Meta::start(env.clone(), meta_settings, rpc.clone()).await?;
    cluster::verify_peer_key(&env, &meta).await?;
    if settings.witness {
        cluster::check_witness(&meta, store.usage().blocks).await?;
    }
    let (heal, heal_inbox) = Heal::new();
    let (work, work_inbox, tasks) = Work::new();
    let (scrub, scrub_inbox) = Scrub::new();
    let handles = (heal.clone(), scrub.clone());
    let handler = PeerHandler::new(env.clone(), store.clone(), meta.clone(), handles, work.clone());
    let stats = handler.stats.clone();
    stats.update_details(|details| details.witness = settings.witness);
    let (notices, gossip) = mpsc::channel(INBOX_FRAMES_MAX);
    for class in Class::ALL {
        let inbox = env.net().take_inbox(class).ok_or_else(taken)?;
        let task =
            dispatch(env.clone(), class, inbox, rpc.clone(), handler.clone(), notices.clone());
        env.spawn("rpc.dispatch", task);
    }
    let local = LocalMember {
        peer: env.net().local_peer(),
        name: settings.name.clone(),
        zone: settings.zone.clone(),
        capacity_bytes: settings.store.capacity_bytes,
        rejoin: settings.rejoin,
        is_part_time: settings.part_time,
        timeouts: settings.timeouts,
    };
    let record = cluster::ensure_member(&env, &meta, record, &settings.mode, local).await?;
    let first = record.first_peers();
    let members: BTreeSet<PeerId> = first.iter().map(|(peer, _)| *peer).collect();
    env.net().set_membership(Some(Membership { cluster, members: members.clone() }));
    for (peer, addresses) in first {
        env.net().dial(peer, addresses);
    }
    let own = PeersSettings {
        cluster,
        name: settings.name.to_string(),
        zone: settings.zone.clone(),
        capacity_bytes: settings.store.capacity_bytes,
        replicas: ReplicaCount::MIN,
        placements: settings.placements.clone(),
    };
    let events = env.net().take_events().ok_or_else(taken)?;
    let peers =
        Peers::start(env.clone(), own, rpc.clone(), events, gossip).await?.with_stats(stats);
    env.spawn("node.usage", report_usage(env.clone(), store.clone(), peers.clone()));
    let sessions = Sessions::start(env.clone(), meta.clone());
    let objects = ObjectContext {
        env,
        store,
        peers,
        rpc,
        cache: BlockCache::new(settings.cache_bytes),
        meta,
        sessions,
        locks: LockWaits::default(),
        work,
        spread: settings.spread,
        metrics: ObjectMetrics::default(),
        bugs: Bugs::injected(),
        state: Opaque::new(TransferState::new(&settings.memory)),
    };
    let mut subsystems = Subsystems::new(objects, &settings);
    let catalog_index = settings.federation.as_ref().map(|own| own.index.clone());
    let catalogs = Catalogs::over(catalog_index, settings.catalog_budget);
    let follows = Follows::new(subsystems.federation.clone(), catalogs.clone(), cluster);
    handler.joined.get_or_init(|| Joined {
        objects: Arc::clone(&subsystems.objects),
        texts: subsystems.search.texts.clone(),
        follows: follows.clone(),
        federation: subsystems.federation.clone(),
        catalogs: catalogs.clone(),
    });
    subsystems.repair.conversion_space = handler.conversion_space.clone();
    let subsystems = Opaque::new(subsystems);
    if !settings.witness {
        let objects = Arc::clone(&subsystems.objects);
        let sweep = crate::objects::sweep_thumbnails(objects, settings.store.clone());
        subsystems.objects.env.spawn("thumbnails.sweep", sweep);
    }
    let search = Search::over(settings.index).with_contents(contents);
    let node = Node {
        cluster,
        subsystems,
        heal: Opaque::new(heal),
        scrub: Opaque::new(scrub),
        search: Opaque::new(search),
        catalogs: Opaque::new(catalogs),
        follows: Opaque::new(follows),
    };
    node.start_background(members, opened_at)?;
    node.start_federation(settings.federation)?;
    let healing =
        repair::run_anti_entropy(node.subsystems.repair.clone(), settings.heal, heal_inbox);
    node.env().spawn("heal", healing);
    node.start_scrub(settings.scrub, scrub_inbox)?;
    node.watch_disks(settings.heal.away);
    node.start_work(settings.work, work_inbox, tasks);
    if node.catalogs.is_on() {
        node.env().spawn("follow", Follows::clone(&node.follows).run(settings.work.steals));
    }
    if has_contents || node.texts().own_tools().is_some() {
        node.env().spawn("texts", node.texts().clone().run(settings.work.steals));
    }
    if has_contents {
        let context = node.subsystems.search.clone();
        let indexer = search::run_content_indexer(context, (*node.search).clone());
        node.env().spawn("search.contents", indexer);
    }
    Ok(node)
}

impl<E: Env> Node<E> {
    /// Starts the membership, lock, garbage collection, drain, conversion and indexing tasks.
    fn start_background(
        &self,
        first: BTreeSet<PeerId>,
        opened_at: Option<StateId>,
    ) -> Result<(), Fault> {
        let Subsystems { objects, repair, cluster, search, .. } = &*self.subsystems;
        let env = self.env();
        let meta = self.meta();
        let guests = env.net().take_guests(GuestProtocol::Join).ok_or_else(taken)?;
        env.spawn("members", cluster::follow_members(cluster.clone(), self.cluster, first));
        env.spawn("guests", cluster::serve_joins(cluster.clone(), self.cluster, guests));
        env.spawn("locks", objects.locks.clone().follow(meta.clone()));
        env.spawn("zones", crate::objects::follow_zone_setting(Arc::clone(objects)));
        env.spawn("collect", repair::run_gc(repair.clone()));
        env.spawn("drain", repair::drain(repair.clone()));
        env.spawn("convert", repair::run_conversions(repair.clone()));
        env.spawn(
            "recovered",
            repair::restore_after_recovery(repair.clone(), (*self.heal).clone()),
        );
        env.spawn("references", repair::restore_references(repair.clone(), (*self.heal).clone()));
        env.spawn("lost.search", repair::search_for_losses(repair.clone()));
        env.spawn("lost", repair::track_lost_content(repair.clone()));
        env.spawn("watchdog", cluster::watchdog(cluster.clone(), objects.store.clone()));
        env.spawn("search", search::run_indexer(search.clone(), (*self.search).clone(), opened_at));
        Ok(())
    }

    /// Starts the tasks that exchange catalogs with remote clusters.
    fn start_federation(&self, federation: Option<Federation>) -> Result<(), Fault> {
        let context = &self.subsystems.federation;
        let env = &context.env;
        let net = context.env.net();
        let requests = net.take_guests(GuestProtocol::Overlay).ok_or_else(taken)?;
        let gossip = net.take_gossip().ok_or_else(taken)?;
        // With federation off, dropping the receivers rejects remote requests.
        let Some(Federation { quota, .. }) = federation else { return Ok(()) };
        let limits = RegistryLimits {
            own: self.cluster,
            clusters: quota.clusters,
            entries_of_one: quota.entries_of_one,
            entries: quota.entries,
            allowed: quota.allowed,
            blocked: quota.blocked,
        };
        let catalogs = self.catalogs();
        env.spawn("friends", federation::run_friends(context.clone(), catalogs.clone()));
        env.spawn("overlay.contacts", federation::keep_contacts(env.clone()));
        env.spawn("catalog.provide", federation::provide(context.clone()));
        env.spawn("catalog.tell", federation::announce_catalog(context.clone(), catalogs.clone()));
        env.spawn("catalog.close", federation::announce_closing(context.clone(), catalogs.clone()));
        env.spawn("catalog.hold", federation::provide_copies(context.clone(), catalogs.clone()));
        let registry = federation::run_registry(context.clone(), catalogs.clone(), limits, gossip);
        env.spawn("catalog.keep", registry);
        let index =
            PublicIndex { context: self.subsystems.search.clone(), search: (*self.search).clone() };
        let follows = (*self.follows).clone();
        let server = federation::serve(context.clone(), catalogs.clone(), index, follows, requests);
        env.spawn("catalog.answer", server);
        Ok(())
    }

    /// Starts the scrub and the task that rewrites corrupt replicas.
    fn start_scrub(&self, settings: ScrubSettings, inbox: ScrubInbox) -> Result<(), Fault> {
        let context = &self.subsystems.repair;
        let corrupt = context.store.take_corrupt().ok_or_else(taken)?;
        let metrics = self.scrub.metrics().clone();
        let rewriting = repair::rewrite(context.clone(), (*self.heal).clone(), metrics, corrupt);
        context.env.spawn("scrub.rewrite", rewriting);
        context.env.spawn("scrub", repair::scrub(context.clone(), settings, inbox));
        Ok(())
    }

    /// Starts the tasks that react to a change of this peer's disks.
    fn watch_disks(&self, offline_timeout: Duration) {
        let Subsystems { repair, cluster, .. } = &*self.subsystems;
        let following =
            cluster::follow_disks(cluster.clone(), repair.store.clone(), offline_timeout);
        repair.env.spawn("disks", following);
        repair.env.spawn("disks.refill", repair::refill(repair.clone()));
    }

    /// Starts the job queue and its executor.
    fn start_work(
        &self,
        settings: WorkSettings,
        inbox: work::Inbox,
        tasks: mpsc::Receiver<Vec<work::Task>>,
    ) {
        let context = &self.subsystems.repair;
        let copied = self.heal.metrics().clone();
        context.env.spawn("work", repair::run_queue(context.clone(), inbox, settings.steals));
        let tracking =
            repair::follow_peers(context.env.clone(), context.peers.clone(), context.work.clone());
        context.env.spawn("work.peers", tracking);
        let executor = repair::run_executor(context.clone(), settings.budget, copied, tasks);
        context.env.spawn("work.jobs", executor);
    }
}

fn taken() -> Fault {
    Fault::new(Kind::Internal, "this network driver is already in use by another peer")
}

async fn report_usage<E: Env>(env: E, store: Store<E>, peers: Peers) {
    loop {
        peers.set_used_bytes(store.usage().used_bytes);
        env.sleep_until(env.now().after(USAGE_INTERVAL)).await;
    }
}
