//! How a peer comes up: its services, started in order and wired to each other.
//!
//! The only place that knows every service. Never: answers anybody.

use std::collections::BTreeSet;
use std::time::Duration;

use protocol::catalog::BookLimits;
use protocol::limits::INBOX_FRAMES_MAX;
use protocol::repair::ScrubSettings;
use protocol::topology::ReplicaCount;
use protocol::wire::Class;
use protocol::{Fault, Kind, PeerId};
use tokio::sync::mpsc;

use super::{Federation, Node, NodeSettings};
use crate::cache::BlockCache;
use crate::entry::{self, Newcomer};
use crate::env::{Env, GuestProtocol, Membership, Net};
use crate::flows::{self, Catalogs, Context, Heal, Scrub, ScrubInbox, Search, WorkSettings};
use crate::meta::{Meta, MetaSettings};
use crate::peers::{Peers, PeersSettings};
use crate::rpc::{Rpc, RpcMetrics, dispatch};
use crate::serve::PeerHandler;
use crate::sessions::Sessions;
use crate::store::{self, Store};
use crate::work::{self, Work};

/// How often a peer tells how much it holds. Others use it for display only.
const USAGE_INTERVAL: Duration = Duration::from_secs(2);

impl<E: Env> Node<E> {
    /// Starts a peer and returns when its store has recovered, it is a member of its cluster, and it answers
    /// others.
    ///
    /// # Errors
    /// Why the store cannot be opened, or the cluster's refusal to let it in.
    pub async fn start(env: E, settings: NodeSettings) -> Result<Self, Fault> {
        let mut store_settings = settings.store.clone();
        store_settings.planted.ack_before_sync = settings.planted.ack_before_sync;
        let home = entry::home(&env, &settings.entry).await?;
        let cluster = home.cluster;
        let store = store::start(env.clone(), store_settings).await?;
        let rpc = Rpc::new(env.clone(), RpcMetrics::default());
        let mut meta_settings = MetaSettings::new(cluster);
        meta_settings.planted = settings.meta.planted;
        meta_settings.observer = settings.meta.observer.clone();
        let meta = Meta::start(env.clone(), meta_settings, rpc.clone()).await?;
        let (heal, heal_inbox) = Heal::new();
        let (work, work_inbox, tasks) = Work::new();
        let (scrub, scrub_inbox) = Scrub::new();
        let asked = (heal.clone(), scrub.clone());
        let handler =
            PeerHandler::new(env.clone(), store.clone(), meta.clone(), asked, work.clone());
        let (notices, gossip) = mpsc::channel(INBOX_FRAMES_MAX);
        for class in Class::ALL {
            let inbox = env.net().take_inbox(class).ok_or_else(taken)?;
            let task =
                dispatch(env.clone(), class, inbox, rpc.clone(), handler.clone(), notices.clone());
            env.spawn("rpc.dispatch", task);
        }
        let newcomer = Newcomer {
            peer: env.net().local_peer(),
            name: settings.name.clone(),
            zone: settings.zone.clone(),
            capacity_bytes: settings.store.capacity_bytes,
        };
        let home = entry::enter(&env, &meta, home, &settings.entry, newcomer).await?;
        let first = home.first_peers();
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
        let peers = Peers::start(env.clone(), own, rpc.clone(), events, gossip).await?;
        env.spawn("node.usage", tell_usage(env.clone(), store.clone(), peers.clone()));
        let sessions = Sessions::start(env.clone(), meta.clone());
        let context = Context::new(env, store, peers, rpc, meta, sessions, work);
        let context = context.with_cache(BlockCache::new(settings.cache_bytes));
        let context = context.with_spread(settings.spread).with_planted(settings.planted);
        let search = Search::over(settings.index);
        let catalogs = Catalogs::over(settings.federation.as_ref().map(|own| own.index.clone()));
        let node = Self { cluster, context, heal, scrub, search, catalogs };
        node.start_flows(members)?;
        node.start_federation(settings.federation)?;
        let healing = flows::heal(node.context.clone(), settings.heal, heal_inbox);
        node.context.env.spawn("heal", healing);
        node.start_scrub(settings.scrub, scrub_inbox)?;
        node.start_work(settings.work, work_inbox, tasks);
        Ok(node)
    }

    /// Starts what goes on for as long as the peer runs.
    fn start_flows(&self, first: BTreeSet<PeerId>) -> Result<(), Fault> {
        let context = &self.context;
        let (env, meta) = (&context.env, &context.meta);
        let guests = env.net().take_guests(GuestProtocol::Join).ok_or_else(taken)?;
        env.spawn("members", flows::follow_members(context.clone(), self.cluster, first));
        env.spawn("guests", flows::answer_guests(env.clone(), meta.clone(), self.cluster, guests));
        env.spawn("locks", context.locks.clone().follow(meta.clone()));
        env.spawn("collect", flows::collect(context.clone()));
        env.spawn("drain", flows::drain(context.clone()));
        env.spawn("watchdog", flows::watchdog(context.clone()));
        env.spawn("search", flows::follow_objects(context.clone(), self.search.clone()));
        Ok(())
    }

    /// Starts what tells other clusters of this one, and knows of them.
    fn start_federation(&self, federation: Option<Federation>) -> Result<(), Fault> {
        let context = &self.context;
        let (env, net) = (&context.env, context.env.net());
        let strangers = net.take_guests(GuestProtocol::Overlay).ok_or_else(taken)?;
        let gossip = net.take_gossip().ok_or_else(taken)?;
        // What nobody takes is refused.
        let Some(Federation { quota, .. }) = federation else { return Ok(()) };
        let limits = BookLimits {
            own: self.cluster,
            clusters: quota.clusters,
            entries_of_one: quota.entries_of_one,
            entries: quota.entries,
            allowed: quota.allowed,
            blocked: quota.blocked,
        };
        let catalogs = &self.catalogs;
        env.spawn("catalog.provide", flows::provide_roots(context.clone()));
        env.spawn("catalog.tell", flows::tell_catalog(context.clone(), catalogs.clone()));
        let keeping = flows::keep_catalogs(context.clone(), catalogs.clone(), limits, gossip);
        env.spawn("catalog.keep", keeping);
        let answering = flows::answer_strangers(
            context.clone(),
            catalogs.clone(),
            self.search.clone(),
            strangers,
        );
        env.spawn("catalog.answer", answering);
        Ok(())
    }

    /// Starts what looks for rot, and what writes corrupt copies anew.
    fn start_scrub(&self, settings: ScrubSettings, inbox: ScrubInbox) -> Result<(), Fault> {
        let context = &self.context;
        let corrupt = context.store.take_corrupt().ok_or_else(taken)?;
        let metrics = self.scrub.metrics().clone();
        let rewriting = flows::rewrite(context.clone(), self.heal.clone(), metrics, corrupt);
        context.env.spawn("scrub.rewrite", rewriting);
        context.env.spawn("scrub", flows::scrub(context.clone(), settings, inbox));
        Ok(())
    }

    /// Starts the queue of work, and what works it off.
    fn start_work(
        &self,
        settings: WorkSettings,
        inbox: work::Inbox,
        tasks: mpsc::Receiver<work::Task>,
    ) {
        let (context, copied) = (&self.context, self.heal.metrics().clone());
        context.env.spawn("work", flows::queue(context.clone(), inbox, settings.steals));
        context.env.spawn("work.peers", flows::follow_peers(context.clone()));
        let carrying = flows::carry_out(context.clone(), settings.budget, copied, tasks);
        context.env.spawn("work.jobs", carrying);
    }
}

fn taken() -> Fault {
    Fault::new(Kind::Internal, "another peer runs over this network already")
}

async fn tell_usage<E: Env>(env: E, store: Store<E>, peers: Peers) {
    loop {
        peers.set_used_bytes(store.usage().used_bytes);
        env.sleep_until(env.now().after(USAGE_INTERVAL)).await;
    }
}
