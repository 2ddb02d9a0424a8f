//! [`Peers`], the handle for reading and updating the peer table.

use std::collections::BTreeSet;
use std::sync::Arc;

use node_runtime::env::{Env, NetEvent};
use node_runtime::rpc::Rpc;
use parking_lot::RwLock;
use protocol_base::membership::Counters;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::wire::Notice;
use protocol_base::{ClusterId, Fault, PeerId};
use tokio::sync::{mpsc, oneshot};

use super::StatsSource;
use super::placements::Placements;
use super::roster::Roster;
use super::task::{self, Command};
use super::view::View;

/// Capacity of the command queue. Commands are rare.
const COMMANDS_MAX: usize = 16;

/// Gossiped counters that may wait. More are dropped, because gossip is periodic.
const COUNTERS_MAX: usize = 64;

/// This peer's description, and the settings of its peer table.
#[derive(Clone, Debug)]
pub struct PeersSettings {
    pub cluster: ClusterId,
    /// A human-readable name.
    pub name: String,
    /// This peer's failure domain.
    pub zone: Zone,
    /// The storage that this peer offers.
    pub capacity_bytes: u64,
    /// The cluster's replication factor.
    pub replicas: ReplicaCount,
    /// The placement cache.
    pub placements: Placements,
}

/// A handle to the peer table. Clones share it.
#[derive(Clone, Debug)]
pub struct Peers {
    view: Arc<RwLock<Arc<View>>>,
    commands: mpsc::Sender<Command>,
    counters: mpsc::Sender<(PeerId, Counters)>,
    placements: Placements,
    stats: StatsSource,
}

impl Peers {
    /// Loads the peers saved by earlier runs and starts the task that owns the table.
    ///
    /// Network input reaches the task only through `events` and `notices`. It runs until the peer
    /// stops.
    ///
    /// # Errors
    /// [`protocol_base::Kind::Invalid`] if other peers would reject these settings.
    pub async fn start<E: Env>(
        env: E,
        settings: PeersSettings,
        rpc: Rpc<E>,
        events: mpsc::Receiver<NetEvent>,
        notices: mpsc::Receiver<(PeerId, Notice)>,
    ) -> Result<Self, Fault> {
        let (commands, inbox) = mpsc::channel(COMMANDS_MAX);
        let membership = task::restored(&env, &settings).await?;
        let first = task::view(&env, &membership, &settings, BTreeSet::new(), None).await;
        let view = Arc::new(RwLock::new(Arc::new(first)));
        let placements = settings.placements.clone();
        let task = task::Task::new(env.clone(), settings, membership, rpc, Arc::clone(&view));
        let (counters, received) = mpsc::channel(COUNTERS_MAX);
        env.spawn("peers", task.run(inbox, events, notices, received));
        Ok(Self { view, commands, counters, placements, stats: StatsSource::default() })
    }

    /// Attaches the source from which the RPC handler serves this peer's statistics.
    pub fn with_stats(self, stats: StatsSource) -> Self {
        Self { stats, ..self }
    }

    pub fn stats(&self) -> &StatsSource {
        &self.stats
    }

    /// Returns the current view. Cost: one `Arc` clone.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.view.read())
    }

    /// Applies the committed members and topologies, and waits until [`Self::view`] reflects them.
    ///
    /// Until the first call, every peer that gossips counts as a member. A placement is computed
    /// for each topology that is not cached. Cancel-safe: the roster is applied entirely or not at
    /// all. Returns at once if the peer has stopped.
    pub async fn set_members(&self, roster: Roster) {
        let (done, is_done) = oneshot::channel();
        if self.commands.send(Command::Members(roster, done)).await.is_ok() {
            let _has_ended = is_done.await.is_err();
        }
    }

    /// Sets the part-time members that may be off now.
    pub async fn set_excused(&self, excused: BTreeSet<PeerId>) {
        drop(self.commands.send(Command::Excused(excused)).await);
    }

    /// Passes on the counters that a member has gossiped.
    pub fn deliver_counters(&self, from: PeerId, bytes: &[u8]) {
        match Counters::decode(bytes) {
            Ok(counters) => drop(self.counters.try_send((from, counters))),
            Err(err) => tracing::debug!(peer = %from, %err, "invalid gossip"),
        }
    }

    /// Returns this service's placement cache.
    #[must_use]
    pub fn placements(&self) -> Placements {
        self.placements.clone()
    }

    /// Sets the disk usage that this peer gossips. The update is dropped if the task is busy,
    /// because the next one supersedes it.
    pub fn set_used_bytes(&self, used_bytes: u64) {
        drop(self.commands.try_send(Command::Used(used_bytes)));
    }

    /// Makes all members discard what they know about this peer's blocks, as they do after its restart.
    pub async fn renew_incarnation(&self) {
        drop(self.commands.send(Command::Renew).await);
    }
}
