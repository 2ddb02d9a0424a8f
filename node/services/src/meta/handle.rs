//! [`Meta`], the handle that starts, inspects and stops this peer's Raft node.
//!
//! Every call into openraft goes through [`Meta::on_host`], so that its clock, RNG and tasks come
//! from the `Env`. No openraft type appears in the public interface.

use std::fmt;
use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_runtime::env::{Env, Net, Opaque};
use node_runtime::rpc::Rpc;
use openraft::async_runtime::watch::WatchReceiver;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::limits::META_PROPOSALS_MAX;
use protocol_base::{ClusterId, Fault, Instant, Kind, PeerId};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::{Command, Effect, FeatureLevel, Outcome};
use protocol_metadata::raft::Identity;
use tokio::sync::{Mutex, Semaphore};
use tracing::{info, warn};

use super::commit_notice::CommitNotices;
use super::controller;
use super::effects::Effects;
use super::flusher::{Failure, Flusher};
use super::identity::{identify, unreadable};
use super::log::Log;
use super::machine::{Machine, MachineView};
use super::metrics::MetaMetrics;
use super::network::{MemberClients, RaftTransport};
use super::pause::ReplicationPause;
use super::quorum_probe::QuorumProbe;
use super::read::ReadIndexes;
use super::retention::LogRetention;
use super::role::{Role, RoleWatch};
use super::rollback::RollbackCheck;
use super::runtime::MetaHost;
use super::serve::failed;
use super::settings::MetaSettings;
use super::snapshot::Receiver;
use super::status::{MetaStatus, RaftId, StatusWatch};
use super::types::{Raft, RaftNode};
use super::walk_pacer::{RestQueue, WalkPacer};
use super::watch::{FairSender, channel};

/// How long a stopping leader waits for its successor to take over.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout of the founder's first command, which needs only a local sync.
const FOUND_TIMEOUT: Duration = Duration::from_secs(30);

/// A handle to this peer's Raft node and its copy of the metadata. Clones share it.
pub struct Meta<E: Env> {
    inner: Opaque<Inner<E>>,
    /// The request on whose behalf this handle proposes commands.
    client: Option<Arc<RequestContext>>,
}

struct Inner<E: Env> {
    env: E,
    host: MetaHost,
    identity: Identity,
    settings: MetaSettings,
    bugs: Bugs,
    raft: Raft<E>,
    role: RoleWatch,
    commit_notices: CommitNotices,
    log: Log<E>,
    machine: MachineView,
    receiver: Receiver<E>,
    transport: RaftTransport<E>,
    rollback_check: RollbackCheck<E>,
    failure: Failure,
    metrics: MetaMetrics,
    proposals: Semaphore,
    read_indexes: ReadIndexes,
    /// Serialises this peer's membership changes.
    changing: Mutex<()>,
    /// When an append or heartbeat from a leader was last accepted, in nanoseconds of this peer's
    /// clock.
    contact_nanos: AtomicU64,
    /// Whether a leader has contacted this peer since startup. Until then, `contact_nanos` is the start time.
    has_contact: AtomicBool,
    quorum_probe: QuorumProbe,
    replication_pause: ReplicationPause,
    corruption: OnceLock<String>,
    /// The highest feature level that the local state was seen to have.
    highest_level_seen: AtomicU32,
    /// What last kept this peer from reaching the floor.
    floor_obstacle: parking_lot::Mutex<Option<String>>,
    /// Held while founding, which raises the level itself.
    founding: Mutex<()>,
    /// Identifies this process's monotonic clock. The Raft id and term cannot: a proposal that is
    /// stamped just after a restart can still have the previous process's term.
    clock_id: u64,
    walk_rests: RestQueue,
}

impl<E: Env> Clone for Meta<E> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone(), client: self.client.clone() }
    }
}

impl<E: Env> fmt::Debug for Meta<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Meta").field("identity", &self.inner.identity).finish_non_exhaustive()
    }
}

impl<E: Env> Meta<E> {
    /// Returns a handle whose commands carry a client's request, for the conditions of bucket
    /// policies. Without one, a command counts as insecure and from an unknown address.
    #[must_use]
    pub fn for_client(&self, client: &Arc<RequestContext>) -> Self {
        Self { inner: self.inner.clone(), client: Some(Arc::clone(client)) }
    }

    pub const fn client(&self) -> Option<&Arc<RequestContext>> {
        self.client.as_ref()
    }

    /// Returns the pacer for a walk that begins now. All walks of this peer share their time.
    pub fn walk_pacer(&self) -> WalkPacer<E> {
        WalkPacer::new(self.env().clone(), self.inner.walk_rests.clone())
    }

    /// Opens the Raft state on disk, initialising a new disk if necessary, and starts the node.
    ///
    /// A new node has no members until [`Meta::found`] is called or a leader contacts it.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if the disk belongs to another cluster, [`Kind::Corrupt`] or
    /// [`Kind::Internal`] if it cannot be read, or [`Kind::Invalid`] if the settings are
    /// inconsistent.
    pub async fn start(env: E, settings: MetaSettings, rpc: Rpc<E>) -> Result<Self, Fault> {
        let config = settings.config()?;
        let identity = identify(&env, settings.cluster).await?;
        let failure = Failure::default();
        let metrics = MetaMetrics::default();
        let flusher = Flusher::start(&env, failure.clone());
        let pace = flusher.pace().clone();
        let bugs = Bugs::injected();
        let log = Log::open(&env, flusher, settings.sync_before_return, bugs);
        let log = log.await.map_err(unreadable)?;
        if bugs.has(Bug::LeaderRestoreOn) {
            log.forget_last_term_as_leader(identity.raft_id);
        }
        let observer = settings.observer.clone();
        let retention = LogRetention::new(settings.snapshot_entries, settings.log_entries_kept);
        let machine =
            Machine::open(&env, failure.clone(), metrics.clone(), observer, retention.clone());
        let machine = machine.await.map_err(unreadable)?;
        let view = machine.view();
        let transport = RaftTransport::new(env.clone(), rpc, identity, pace.clone());
        let is_off = bugs.has(Bug::RollbackUndetected);
        let rollback_check =
            RollbackCheck::start(env.clone(), transport.clone(), failure.clone(), is_off);
        let rollback_check = rollback_check.await.map_err(unreadable)?;
        let replication_pause = ReplicationPause::default();
        let commit_notices = CommitNotices::default();
        let clients = MemberClients::new(
            transport.clone(),
            rollback_check.clone(),
            replication_pause.clone(),
            commit_notices.clone(),
            settings.election.0,
            retention,
            log.clone(),
        );
        let host = MetaHost::new(env.clone(), pace);
        let shared_metrics = Arc::clone(&clients.metrics);
        let raft = Raft::new(identity.raft_id, config, clients, log.clone(), machine);
        let raft = host.scope(raft).await.map_err(unreadable)?;
        shared_metrics.get_or_init(|| raft.metrics());
        let (role_sender, role) = channel(Role::of(&raft.metrics().borrow_watched()));
        let inner = Inner {
            receiver: Receiver::new(env.clone(), view.clone()),
            host,
            identity,
            settings,
            bugs,
            raft,
            role: RoleWatch(role),
            commit_notices,
            log,
            machine: view,
            transport,
            rollback_check,
            failure,
            metrics,
            proposals: Semaphore::new(META_PROPOSALS_MAX),
            read_indexes: ReadIndexes::default(),
            changing: Mutex::new(()),
            contact_nanos: AtomicU64::new(env.now().as_nanos()),
            has_contact: AtomicBool::new(false),
            quorum_probe: QuorumProbe::default(),
            replication_pause,
            corruption: OnceLock::new(),
            highest_level_seen: AtomicU32::new(0),
            floor_obstacle: Default::default(),
            founding: Mutex::new(()),
            clock_id: env.prng().next_u64(),
            walk_rests: RestQueue::default(),
            env,
        };
        let meta = Self { inner: Opaque::new(inner), client: None };
        meta.env().spawn("meta.watch", meta.clone().watch(role_sender));
        meta.follow_timeouts().await;
        meta.start_raising().await;
        // A founder has no other voters to wait for.
        meta.participate_if_confirmed();
        meta.env().spawn("meta.check_in", meta.clone().run_rollback_check());
        if meta.settings().controller {
            controller::start(&meta);
        }
        info!(raft_id = %meta.raft_id(), "Raft started");
        Ok(meta)
    }

    /// Returns the Raft id of this peer's data directory.
    #[must_use]
    pub fn raft_id(&self) -> RaftId {
        RaftId(self.inner.identity.raft_id)
    }

    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.inner.settings.cluster
    }

    /// Returns whether this peer has ever voted or stored a log entry.
    #[must_use]
    pub fn is_initialised(&self) -> bool {
        !self.inner.log.is_pristine()
    }

    /// Founds a Raft group with this peer as its only voter, commits the first command and raises the
    /// level to the floor. It also completes an interrupted earlier attempt.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if this peer is already in a group with other peers, or the command is
    /// rejected.
    pub async fn found(&self, first: Command) -> Result<Outcome, Fault> {
        let _founding = self.founding().lock().await;
        if self.is_initialised() {
            // openraft reports no voters until it has read its log.
            let mut changes = self.watch_status();
            while !self.inner.log.is_empty()
                && self.status().voters().is_empty()
                && changes.changed().await
            {}
            let voters = self.status().voters();
            if voters.len() != 1 || !voters.contains(&self.raft_id()) {
                let detail = "this data directory already belongs to a cluster";
                return Err(Fault::new(Kind::Conflict, detail));
            }
        } else {
            let node = RaftNode { peer: self.env().net().local_peer() };
            let members = std::collections::BTreeMap::from([(self.raft_id().0, node)]);
            self.on_host(self.raft().initialize(members)).await.map_err(failed)?;
        }
        let outcome = self.commit(first, FOUND_TIMEOUT).await??;
        self.raise_to_floor().await?;
        Ok(outcome)
    }

    /// Returns this peer's view of the Raft group.
    #[must_use]
    pub fn status(&self) -> MetaStatus {
        let metrics = self.raft().metrics().borrow_watched().clone();
        MetaStatus::of(&metrics, self.inner.host.now(), self.timeouts())
    }

    /// Returns the time since a leader last contacted this peer, or zero on the leader. The leader
    /// in [`Meta::status`] is no substitute, because it may have been deposed long ago.
    #[must_use]
    pub fn silent_for(&self) -> Duration {
        if self.status().is_leader {
            return Duration::ZERO;
        }
        self.since_contact()
    }

    fn since_contact(&self) -> Duration {
        let last_contact = Instant::from_nanos(self.inner.contact_nanos.load(Ordering::Relaxed));
        self.env().now().since(last_contact)
    }

    /// Returns the time since a leader last contacted this peer, or `None` if none has since
    /// startup.
    pub(super) fn leader_silence(&self) -> Option<Duration> {
        self.inner.has_contact.load(Ordering::Relaxed).then(|| self.since_contact())
    }

    /// Returns whether this peer leads or has been contacted by a leader since startup.
    #[must_use]
    pub fn has_leader_contact(&self) -> bool {
        self.status().is_leader || self.leader_silence().is_some()
    }

    /// Records contact from a leader.
    pub(super) fn note_contact(&self) {
        self.inner.contact_nanos.store(self.env().now().as_nanos(), Ordering::Relaxed);
        self.inner.has_contact.store(true, Ordering::Relaxed);
    }

    /// Returns a watcher for changes of [`Meta::status`].
    #[must_use]
    pub fn watch_status(&self) -> StatusWatch {
        StatusWatch::new(self.raft().metrics())
    }

    /// Subscribes to the effects of commands that this peer applies from now on, filtered by
    /// `wants`.
    #[must_use]
    pub fn effects(&self, wants: fn(&Effect) -> bool) -> Effects {
        self.inner.machine.publisher().subscribe(wants)
    }

    /// Returns the number of applied log entries. Their effects have already been published.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.inner.machine.applied()
    }

    /// Returns a log position from which the applied entries have only renewed leases and recorded the time.
    #[must_use]
    pub fn idle_from(&self) -> u64 {
        self.inner.machine.idle_from()
    }

    #[must_use]
    pub fn metrics(&self) -> &MetaMetrics {
        &self.inner.metrics
    }

    /// Waits for a fatal Raft error, after which the peer must stop. It is a [`Kind::Conflict`] if
    /// the data directory is an older copy. Cancel-safe.
    pub async fn failed(&self) -> Fault {
        self.inner.failure.wait().await
    }

    /// Transfers leadership if this peer has it, then stops. Acknowledged writes are durable either
    /// way.
    pub async fn stop(&self) {
        let status = self.status();
        if status.is_leader {
            self.hand_over(&status).await;
        }
        if let Err(error) = self.on_host(self.raft().shutdown()).await {
            warn!(err = %error, "Raft did not shut down cleanly");
        }
    }

    /// Transfers leadership to the most up-to-date other voter, if there is one.
    async fn hand_over(&self, status: &MetaStatus) {
        let others = status
            .members
            .iter()
            .filter(|node| node.is_voter && node.raft_id != status.raft_id && node.lag.is_some());
        let Some(successor) = others.min_by_key(|node| (node.lag, node.raft_id)) else { return };
        self.hand_over_to(successor.raft_id).await;
    }

    /// Lengthens this peer's Raft timeouts while its timers run this late.
    pub fn record_timer_lag(&self, lag: Duration) {
        self.log().pace().record_lag(lag);
    }

    /// Transfers leadership to another voter, and waits briefly for that to take effect.
    pub async fn hand_over_to(&self, successor: RaftId) {
        if self.on_host(self.raft().trigger().transfer_leader(successor.0)).await.is_err() {
            return;
        }
        let timeout = self.timeouts().scale(TRANSFER_TIMEOUT);
        self.env().within(timeout, self.role().until(|role| !role.is_leader)).await;
    }

    /// Updates the role and the metrics, and records a failure if openraft stops with an error.
    async fn watch(self, role: FairSender<Role>) {
        let mut watch = self.raft().metrics();
        let mut leader = None;
        loop {
            let current = {
                let metrics = watch.value();
                let counts = self.metrics();
                counts.term.set(metrics.current_term);
                counts.applied.set(metrics.last_applied.map_or(0, |at| at.index + 1));
                counts.is_leader.set(u64::from(metrics.state.is_leader()));
                if metrics.current_leader.is_some() && metrics.current_leader != leader {
                    leader = metrics.current_leader;
                    counts.leader_changes.inc();
                }
                if let Err(fatal) = &metrics.running_state
                    && !matches!(fatal, openraft::errors::Fatal::Stopped)
                {
                    self.inner.failure.set(format!("Raft has stopped: {fatal}"));
                }
                Role::of(&metrics)
            };
            role.modify(|role| std::mem::replace(role, current) != current);
            if watch.next().await.is_err() {
                return;
            }
        }
    }

    /// Returns the environment.
    #[must_use]
    pub fn env(&self) -> &E {
        &self.inner.env
    }

    pub(super) fn raft(&self) -> &Raft<E> {
        &self.inner.raft
    }

    pub(super) fn role(&self) -> &RoleWatch {
        &self.inner.role
    }

    pub(super) fn commit_notices(&self) -> &CommitNotices {
        &self.inner.commit_notices
    }

    pub(super) fn host(&self) -> &MetaHost {
        &self.inner.host
    }

    pub(super) fn identity(&self) -> Identity {
        self.inner.identity
    }

    pub(super) fn settings(&self) -> &MetaSettings {
        &self.inner.settings
    }

    pub(super) fn bugs(&self) -> Bugs {
        self.inner.bugs
    }

    pub(super) fn machine(&self) -> &MachineView {
        &self.inner.machine
    }

    pub(super) fn receiver(&self) -> &Receiver<E> {
        &self.inner.receiver
    }

    pub(super) fn transport(&self) -> &RaftTransport<E> {
        &self.inner.transport
    }

    pub(super) fn log(&self) -> &Log<E> {
        &self.inner.log
    }

    pub(super) fn rollback_check(&self) -> &RollbackCheck<E> {
        &self.inner.rollback_check
    }

    pub(super) fn failure(&self) -> &Failure {
        &self.inner.failure
    }

    pub(super) fn proposals(&self) -> &Semaphore {
        &self.inner.proposals
    }

    pub(super) fn read_indexes(&self) -> &ReadIndexes {
        &self.inner.read_indexes
    }

    pub(super) fn corruption_slot(&self) -> &OnceLock<String> {
        &self.inner.corruption
    }

    pub fn supported_level(&self) -> FeatureLevel {
        self.inner.settings.level
    }

    pub(super) fn highest_level_seen(&self) -> &AtomicU32 {
        &self.inner.highest_level_seen
    }

    pub(super) fn floor_obstacle(&self) -> &parking_lot::Mutex<Option<String>> {
        &self.inner.floor_obstacle
    }

    pub(super) fn founding(&self) -> &Mutex<()> {
        &self.inner.founding
    }

    pub(super) fn clock_id(&self) -> u64 {
        self.inner.clock_id
    }

    pub(super) fn replication_pause(&self) -> &ReplicationPause {
        &self.inner.replication_pause
    }

    pub(super) fn quorum_probe(&self) -> &QuorumProbe {
        &self.inner.quorum_probe
    }

    pub(super) fn changing(&self) -> &Mutex<()> {
        &self.inner.changing
    }

    /// Returns the peer that has a Raft id, according to this peer's membership.
    pub(super) fn peer_of(&self, raft_id: u64) -> Option<PeerId> {
        let metrics = self.raft().metrics();
        let membership = Arc::clone(&metrics.borrow_watched().membership_config);
        membership.membership().get_node(&raft_id).map(|node| node.peer)
    }

    /// Runs a call into openraft with this peer's `Env` as its runtime. Cancel-safe if `call` is.
    pub(super) async fn on_host<T>(&self, call: impl Future<Output = T>) -> T {
        self.inner.host.scope(call).await
    }
}
