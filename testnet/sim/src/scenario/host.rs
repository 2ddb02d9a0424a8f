//! A simulated machine and its daemon: starts and crashes the daemon, and runs client requests
//! inside it.
//!
//! A daemon that exits after a disk failure is marked as down, so that the scenario restarts it as
//! a service manager would.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use node_peer::{Node, NodeSettings, StartMode};
use node_runtime::env::Env as _;
use node_services::index::{ContentIndex, Id, Index};
use parking_lot::Mutex;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::topology::Zone;
use protocol_base::{ClusterId, Fault};
use tokio::sync::oneshot;

use super::cluster::DEVICE_BYTES;
use crate::oracle::Oracle;
use crate::properties::Property;
use crate::{CrashKind, DiskProfile, Machine, SimEnv};

/// A machine and the node on it.
#[derive(Debug)]
pub struct Host {
    pub number: usize,
    pub machine: Machine,
    /// The settings of the next start. Indexes survive crashes, like a synced disk.
    settings: Mutex<NodeSettings>,
    oracle: Oracle,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// How the node founds or joins the cluster. `None` until it is invited.
    mode: Option<StartMode>,
    node: Option<Node<SimEnv>>,
    compresses: bool,
    is_member: bool,
    /// Whether its disk was lost. A retired machine never restarts.
    is_retired: bool,
    /// Whether it has been removed from the membership.
    is_removed: bool,
}

impl Host {
    /// Creates a host that is stopped and has no invitation.
    pub fn new(number: usize, machine: Machine, settings: NodeSettings, oracle: Oracle) -> Self {
        Self { number, machine, settings: Mutex::new(settings), oracle, state: Mutex::default() }
    }

    /// Returns the node if it is running, has joined the cluster and has finished recovery.
    pub fn node(&self) -> Option<Node<SimEnv>> {
        self.state.lock().node.clone()
    }

    /// Returns the sequence numbers of the entries in its copy of another cluster's catalog.
    pub fn entries_of(&self, cluster: ClusterId) -> Result<BTreeSet<u64>, Fault> {
        let Some(federation) = self.settings.lock().federation.clone() else {
            return Ok(BTreeSet::new());
        };
        let (after, last) = Id::range_of(cluster);
        let found = federation.index.ids(Some(&after), Some(&last), LIST_ROWS_MAX)?;
        Ok(found.into_iter().map(|(_, sequence)| sequence).collect())
    }

    pub(super) fn zone(&self) -> Zone {
        self.settings.lock().zone.clone()
    }

    /// Returns whether the machine's disk was lost.
    pub fn is_retired(&self) -> bool {
        self.state.lock().is_retired
    }

    /// Returns whether it still needs an invitation.
    pub fn needs_invitation(&self) -> bool {
        let state = self.state.lock();
        state.mode.is_none() && !state.is_retired
    }

    /// Returns whether it is retired but not yet removed from the membership.
    pub fn needs_removal(&self) -> bool {
        let state = self.state.lock();
        state.is_retired && !state.is_removed
    }

    /// Records its removal from the membership.
    pub fn mark_removed(&self) {
        self.state.lock().is_removed = true;
    }

    /// Sets how the node founds or joins the cluster.
    pub fn invite(&self, mode: StartMode) {
        self.state.lock().mode = Some(mode);
    }

    /// Keeps the peer from starting until it is invited again.
    pub fn revoke_invitation(&self) {
        self.state.lock().mode = None;
    }

    /// Sets the feature level that its build supports from the next start on.
    pub fn set_level(&self, level: protocol_metadata::metadata::FeatureLevel) {
        self.settings.lock().level = level;
    }

    /// Sets whether the peer compresses blocks from the next start on.
    pub fn set_compressing(&self, compresses: bool) {
        self.state.lock().compresses = compresses;
    }

    /// Gives the peer search indexes from the next start on.
    pub fn set_indexes(&self, names: Index, contents: ContentIndex) {
        let mut settings = self.settings.lock();
        (settings.index, settings.contents) = (Some(names), Some(contents));
    }

    /// Makes the peer a witness from the next start on.
    pub fn set_witness(&self) {
        self.settings.lock().witness = true;
    }

    /// Makes the peer join as a part-time member.
    pub fn set_part_time(&self) {
        self.settings.lock().part_time = true;
    }

    pub(super) fn is_witness(&self) -> bool {
        self.settings.lock().witness
    }

    /// Makes the next join replace this peer's earlier membership.
    pub fn set_rejoining(&self) {
        self.settings.lock().rejoin = true;
    }

    /// Returns whether the node is stopped and can be started.
    pub fn is_down(&self) -> bool {
        let state = self.state.lock();
        !self.machine.is_running() && !state.is_retired && state.mode.is_some()
    }

    /// Starts the node, unless it is already running, has not been invited or has lost its disk.
    pub fn boot(self: &Arc<Self>) {
        if !self.is_down() {
            return;
        }
        let Some(mode) = self.state.lock().mode.clone() else { return };
        let mut settings = NodeSettings { mode, ..self.settings.lock().clone() };
        if settings.witness {
            settings.store.capacity_bytes = 0;
        }
        let env = self.machine.boot();
        let host = Arc::clone(self);
        env.clone().spawn("node", async move {
            match Box::pin(node_peer::start(env.clone(), settings)).await {
                Ok(node) => {
                    host.on_started(node.clone());
                    let reason = node.failed().await;
                    let number = host.number;
                    env.world().record(format_args!("node {number} failed: {reason}"), &[]);
                }
                Err(fault) => {
                    let number = host.number;
                    env.world().record(format_args!("start of {number} failed: {fault}"), &[]);
                }
            }
            // A service manager restarts only the process, which keeps the page cache.
            let reboots = env.prng().chance(1, 4);
            host.crash(if reboots { CrashKind::Power } else { CrashKind::Process });
        });
    }

    fn on_started(&self, node: Node<SimEnv>) {
        if let Some(cid) = self.machine.device().unwritten_block() {
            let detail = format!("node {} indexed {cid} from the page cache", self.number);
            self.oracle.record_violation(Property::Synced, detail);
        }
        let mut state = self.state.lock();
        if state.compresses {
            node.objects().store.enable_compression();
        }
        state.node = Some(node);
        state.is_member = true;
    }

    /// Crashes the node, if it is running.
    pub fn crash(&self, loss: CrashKind) {
        {
            let mut state = self.state.lock();
            state.node = None;
            state.is_retired |= loss == CrashKind::Disk;
        }
        if loss == CrashKind::Power {
            self.oracle.power_failed();
        }
        self.machine.crash(loss);
    }

    /// Restores the disk's default latency, failure rate and capacity, and plugs its volumes back in.
    pub fn reset_disk(&self) {
        self.machine.device().set_profile(DiskProfile::default());
        self.machine.device().set_capacity(DEVICE_BYTES);
        self.machine.device().set_outage(None);
        self.machine.device().repair_volumes();
    }

    /// Runs a request inside the daemon's process, like an API handler.
    ///
    /// Returns `None` if the process is down or crashes, or after `timeout`. A request
    /// that times out keeps running.
    pub async fn call<T, F>(
        &self,
        timeout: Duration,
        request: impl FnOnce(Node<SimEnv>) -> F,
    ) -> Option<Result<T, Fault>>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fault>> + Send + 'static,
    {
        let node = self.node()?;
        let env = node.env().clone();
        let clock = env.world().clock();
        let (done, outcome) = oneshot::channel();
        let request = request(node);
        env.spawn("client.request", async move {
            // The client may have timed out.
            drop(done.send(request.await));
        });
        tokio::select! {
            biased; // an outcome wins over a simultaneous timeout
            outcome = outcome => outcome.ok(),
            () = clock.sleep(timeout) => None,
        }
    }
}
