//! The task that drives the membership state machine, publishes views and saves peer addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, Durability, Env, Map, Net, NetEvent};
use node_runtime::rpc::Rpc;
use parking_lot::RwLock;
use protocol_base::membership::{Config, Counters, Input, Liveness, Membership, Output};
use protocol_base::topology::Topology;
use protocol_base::wire::{Class, Frame, GossipEntry, GossipState, Message, Notice};
use protocol_base::{Fault, Kind, PeerId};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tracing::{debug, info, warn};

use super::handle::PeersSettings;
use super::placements::EARLIER_MAX;
use super::roster::Roster;
use super::view::View;

/// Gossip sends in flight. More are dropped: the network is then stalled, and gossip is periodic.
const SENDS_MAX: usize = 64;

/// Peer table updates queued for the disk. More are dropped, because the disk is then stalled.
const SAVES_MAX: usize = 1_024;

/// A command from a `Peers` handle.
#[derive(Debug)]
pub(super) enum Command {
    /// Sets this peer's disk usage, in bytes.
    Used(u64),
    /// Starts a new incarnation.
    Renew,
    /// Sets the part-time members that may be off now.
    Excused(BTreeSet<PeerId>),
    /// Applies a roster, and replies when the view reflects it.
    Members(Roster, oneshot::Sender<()>),
}

/// Owns the peer table.
pub(super) struct Task<E: Env> {
    env: E,
    settings: PeersSettings,
    membership: Membership,
    rpc: Rpc<E>,
    view: Arc<RwLock<Arc<View>>>,
    sends: Arc<Semaphore>,
    saves: mpsc::Sender<Batch>,
    used_bytes: u64,
    addresses: Vec<String>,
    disconnected: BTreeSet<PeerId>,
    excused: Arc<BTreeSet<PeerId>>,
    /// The current and earlier topologies, once a roster has arrived.
    topologies: Option<(Topology, Vec<Topology>)>,
}

impl<E: Env> Task<E> {
    pub(super) fn new(
        env: E,
        settings: PeersSettings,
        membership: Membership,
        rpc: Rpc<E>,
        view: Arc<RwLock<Arc<View>>>,
    ) -> Self {
        let sends = Arc::new(Semaphore::new(SENDS_MAX));
        let (saves, batches) = mpsc::channel(SAVES_MAX);
        env.spawn("peers.save", save(env.clone(), batches));
        Self {
            env,
            settings,
            membership,
            rpc,
            view,
            sends,
            saves,
            used_bytes: 0,
            addresses: Vec::new(),
            disconnected: BTreeSet::new(),
            excused: Arc::default(),
            topologies: None,
        }
    }

    pub(super) async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command>,
        mut events: mpsc::Receiver<NetEvent>,
        mut notices: mpsc::Receiver<(PeerId, Notice)>,
        mut counters: mpsc::Receiver<(PeerId, Counters)>,
    ) {
        self.step(Input::Tick).await;
        loop {
            let deadline = self.membership.next_deadline();
            tokio::select! {
                biased; // commands, then the timer so that gossip cannot starve it, then the network
                command = commands.recv() => match command {
                    Some(Command::Used(used_bytes)) => {
                        self.used_bytes = used_bytes;
                        self.own_changed().await;
                    }
                    Some(Command::Renew) => {
                        self.membership.renew_incarnation();
                        self.refresh();
                    }
                    Some(Command::Excused(excused)) => {
                        self.excused = Arc::new(excused);
                        self.refresh();
                    }
                    Some(Command::Members(roster, done)) => {
                        self.set_members(roster).await;
                        let _has_gone = done.send(()).is_err();
                    }
                    None => return,
                },
                () = self.env.sleep_until(deadline) => {
                    self.membership.set_config(Config::for_preset(self.rpc.timeouts()));
                    self.step(Input::Tick).await;
                    // Changes in peers' disk usage produce no event, so republish on every tick.
                    self.refresh();
                }
                event = events.recv() => match event {
                    Some(event) => self.event(event).await,
                    None => return,
                },
                notice = notices.recv() => match notice {
                    Some((from, Notice::Gossip { entries, answer })) => {
                        self.step(Input::Gossip { from, entries, answer }).await;
                    }
                    None => return,
                },
                Some((from, counters)) = counters.recv() => {
                    let mut outputs = Vec::new();
                    self.membership.on_counters(self.env.now(), from, &counters, &mut outputs);
                    self.perform(outputs).await;
                }
            }
        }
    }

    async fn event(&mut self, event: NetEvent) {
        match event {
            NetEvent::Connected(peer) => {
                if self.disconnected.remove(&peer) {
                    self.refresh();
                }
                self.step(Input::Contact { peer }).await;
            }
            NetEvent::Disconnected(peer) => {
                self.rpc.disconnected(peer);
                if self.membership.get(peer).is_some() {
                    self.disconnected.insert(peer);
                    self.refresh();
                }
                self.step(Input::Disconnected { peer }).await;
            }
            NetEvent::Interrupted { peer, class } => self.rpc.interrupted(peer, class),
            NetEvent::Unreachable(peer) => self.step(Input::Unreachable { peer }).await,
            NetEvent::Discovered { peer, addresses } => self.env.net().dial(peer, addresses),
            NetEvent::Listening(addresses) => {
                self.addresses = addresses;
                self.own_changed().await;
            }
        }
    }

    async fn set_members(&mut self, roster: Roster) {
        let Roster { members, topology, mut earlier } = roster;
        earlier.truncate(EARLIER_MAX);
        self.topologies = Some((topology, earlier));
        let before: BTreeSet<PeerId> = self.membership.peers().map(|info| info.id).collect();
        self.step(Input::Members { members }).await;
        self.disconnected.retain(|peer| self.membership.get(*peer).is_some());
        self.delete_removed(before);
        self.update_placement().await;
    }

    /// Recomputes the placements and publishes a new view.
    async fn update_placement(&mut self) {
        let view = view(
            &self.env,
            &self.membership,
            &self.settings,
            self.disconnected.clone(),
            self.topologies.clone(),
        )
        .await;
        let before = Arc::clone(&self.view.read());
        if before.placement().topology() != view.placement().topology() {
            info!(
                epoch = view.placement().topology().epoch().0,
                peers = view.placement().topology().peers().len(),
                "topology changed"
            );
        }
        self.publish(view);
    }

    async fn own_changed(&mut self) {
        let input = Input::Own {
            capacity_bytes: self.settings.capacity_bytes,
            used_bytes: self.used_bytes,
            addresses: self.addresses.clone(),
        };
        self.step(input).await;
    }

    /// Feeds an input to the state machine and performs its outputs.
    async fn step(&mut self, input: Input) {
        let mut outputs = Vec::new();
        self.membership.handle(self.env.now(), input, &mut outputs);
        self.perform(outputs).await;
    }

    async fn perform(&mut self, outputs: Vec<Output>) {
        for (to, counters) in self.membership.take_counters() {
            match counters.encode() {
                Ok(body) => self.send(to, &Message::Work { body }),
                Err(err) => warn!(peer = %to, %err, "cannot encode a gossip message"),
            }
        }
        let mut changed = Vec::new();
        let mut topology_changed = false;
        for output in outputs {
            match output {
                Output::Send { to, notice } => self.send(to, &Message::Notice(notice)),
                Output::Changed { peer } => changed.push(peer),
                Output::Dial { peer, addresses } => self.env.net().dial(peer, addresses),
                Output::TopologyChanged => topology_changed = true,
            }
        }
        if topology_changed {
            self.update_placement().await;
        } else if !changed.is_empty() {
            self.refresh();
        }
        if !changed.is_empty() {
            self.save_peers(&changed);
        }
    }

    /// Publishes the current table with the existing placements.
    fn refresh(&self) {
        let before = Arc::clone(&self.view.read());
        self.publish(before.with_peers(&self.membership, self.disconnected.clone()));
    }

    fn publish(&self, view: View) {
        let view = Arc::new(view.with_excused(Arc::clone(&self.excused)));
        let before = {
            let mut slot = self.view.write();
            std::mem::replace(&mut *slot, Arc::clone(&view))
        };
        for (peer, info) in view.peers() {
            let was = before.peers().get(peer).map(|info| info.liveness);
            if was == Some(info.liveness) {
                continue;
            }
            let state = match info.liveness {
                Liveness::Alive => "alive",
                Liveness::Suspect => "suspect",
                Liveness::Dead => "dead",
                Liveness::Left => "removed",
            };
            if was.is_some() && info.liveness == Liveness::Dead && !view.is_excused(*peer) {
                warn!(%peer, name = %info.name, %state, "peer is offline");
            } else {
                info!(%peer, name = %info.name, %state, "peer state changed");
            }
        }
    }

    fn send(&self, to: PeerId, message: &Message) {
        let Ok(frame) = message.encode() else {
            warn!(peer = %to, "cannot encode a gossip message");
            return;
        };
        let Ok(permit) = Arc::clone(&self.sends).try_acquire_owned() else { return };
        let env = self.env.clone();
        self.env.spawn("peers.send", async move {
            if let Err(error) = env.net().send(to, Class::Control, frame).await {
                debug!(peer = %to, err = %error, "gossip not sent");
            }
            drop(permit);
        });
    }

    /// Saves these peers, so that a restart finds them without a bootstrap peer.
    fn save_peers(&self, changed: &[PeerId]) {
        let own = self.env.net().local_peer();
        let mut batch = Batch::default();
        for info in changed
            .iter()
            .filter(|peer| **peer != own)
            .filter_map(|peer| self.membership.get(*peer))
        {
            let key = key(info.id);
            if info.liveness == Liveness::Left {
                batch.delete(Map::Peers, key);
            } else if let Some(value) = encode_entry(info.to_entry()) {
                batch.put(Map::Peers, key, value);
            }
        }
        self.write(batch);
    }

    /// Deletes the saved entries of peers in `before` that are no longer in the table.
    fn delete_removed(&self, before: BTreeSet<PeerId>) {
        let mut batch = Batch::default();
        for peer in before.into_iter().filter(|peer| self.membership.get(*peer).is_none()) {
            batch.delete(Map::Peers, key(peer));
        }
        self.write(batch);
    }

    fn write(&self, batch: Batch) {
        if !batch.changes.is_empty() && self.saves.try_send(batch).is_err() {
            warn!("cannot save peer addresses: the disk is too slow");
        }
    }
}

/// Writes peer table updates in order. It is a separate task, so that a full or stalled disk cannot
/// stop gossip.
async fn save<E: Env>(env: E, mut batches: mpsc::Receiver<Batch>) {
    while let Some(batch) = batches.recv().await {
        // No sync is needed, because gossip restores entries lost in a crash.
        if let Err(error) = env.disk().write(batch, Durability::Buffered).await {
            warn!(err = %error, "cannot save peer addresses");
        }
    }
}

fn key(peer: PeerId) -> Bytes {
    Bytes::copy_from_slice(peer.public_key())
}

fn encode_entry(entry: GossipEntry) -> Option<Bytes> {
    let message = Message::Notice(Notice::Gossip { entries: vec![entry], answer: false });
    message.encode().ok().map(|frame| frame.head)
}

fn decode_entry(value: Bytes) -> Option<GossipEntry> {
    match Message::decode(&Frame { head: value, body: Bytes::new() }) {
        Ok(Message::Notice(Notice::Gossip { mut entries, .. })) => entries.pop(),
        Ok(Message::Request { .. } | Message::Reply { .. } | Message::Work { .. }) | Err(_) => None,
    }
}

/// Returns a state machine that knows only this peer.
fn membership<E: Env>(env: &E, settings: &PeersSettings) -> Result<Membership, Fault> {
    let own = GossipEntry {
        peer: env.net().local_peer(),
        incarnation: env.wall().as_unix_millis(),
        heartbeat: 0,
        state: GossipState::Alive,
        name: settings.name.clone(),
        zone: settings.zone.clone(),
        capacity_bytes: settings.capacity_bytes,
        used_bytes: 0,
        addresses: Vec::new(),
    };
    Membership::new(own, Config::default(), env.prng(), env.now()).map_err(|error| {
        Fault::new(Kind::Invalid, format!("this peer cannot join a cluster: {error}"))
    })
}

/// Returns a state machine loaded with the saved peers.
pub(super) async fn restored<E: Env>(
    env: &E,
    settings: &PeersSettings,
) -> Result<Membership, Fault> {
    let mut machine = membership(env, settings)?;
    let limit = protocol_base::limits::CLUSTER_PEERS_MAX;
    match env.disk().scan(Map::Peers, Bytes::new(), None, limit).await {
        Ok(known) => {
            for entry in known.into_iter().filter_map(|(_, value)| decode_entry(value)) {
                machine.remember(env.now(), entry);
            }
        }
        // Peers are found again through the bootstrap addresses, or when they dial this one.
        Err(error) => warn!(err = %error, "cannot load saved peer addresses"),
    }
    Ok(machine)
}

/// Builds a view from the table and the committed topologies, current and earlier. Without those,
/// it derives a topology from the table. Each uncached placement costs about 30 ms for twenty
/// peers.
pub(super) async fn view<E: Env>(
    env: &E,
    membership: &Membership,
    settings: &PeersSettings,
    disconnected: BTreeSet<PeerId>,
    topologies: Option<(Topology, Vec<Topology>)>,
) -> View {
    let (topology, earlier) =
        topologies.unwrap_or_else(|| (membership.topology(settings.replicas), Vec::new()));
    let placements = settings.placements.clone();
    let placed = env.compute(move || {
        let earlier = earlier.iter().map(|topology| placements.of(topology)).collect();
        (placements.of(&topology), earlier)
    });
    let (placement, earlier) = placed.await;
    let peers = membership.peers().map(|info| (info.id, info.clone())).collect();
    View::new(env.net().local_peer(), placement, earlier, peers, disconnected)
}

impl View {
    /// Returns a view with the current table and the same placements.
    fn with_peers(&self, membership: &Membership, disconnected: BTreeSet<PeerId>) -> Self {
        let peers: BTreeMap<_, _> =
            membership.peers().map(|info| (info.id, info.clone())).collect();
        let (placement, earlier) = self.placements();
        Self::new(self.own(), placement, earlier, peers, disconnected)
    }
}
