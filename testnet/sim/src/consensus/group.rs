//! A simulated Raft group: its machines, and how peers start, found the cluster and join it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env as _, Membership, Net as _, NetEvent};
use node_runtime::rpc::{Handler, Rpc, RpcMetrics, dispatch};
use node_services::meta::{Freshness, Meta, MetaSettings, Observer};
use parking_lot::Mutex;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::wire::{Class, Reply, Request};
use protocol_base::{ClusterId, Fault, Kind, PeerId, WallTime};
use protocol_metadata::metadata::{
    Actor, Command, DisplayName, Label, Member, MemberState, Op, Outcome, RequestId, Source, query,
};
use tokio::sync::{mpsc, oneshot};

use super::history::{History, INITIAL};
use super::plan::Plan;
use crate::properties::Property;
use crate::{CrashKind, Machine, SimEnv, World};

/// Capacity of the notice channel, which this scenario does not use.
const NOTICES_MAX: usize = 1;
/// Interval between a peer's incarnation markers. It is short, so that faults coincide with them.
const MARKER_INTERVAL: Duration = Duration::from_secs(2);
/// Interval at which each peer is given the membership and dials the others.
const DIAL_INTERVAL: Duration = Duration::from_secs(1);
const CLUSTER: ClusterId = ClusterId::from_bytes([7; 16]);
/// Time allowed for the voter set to become complete before faults start.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout of a command that the scenario itself proposes.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A machine and the peer on it.
#[derive(Debug)]
pub struct Host {
    pub number: usize,
    pub machine: Machine,
    meta: Mutex<Option<Meta<SimEnv>>>,
    /// Whether the peer has left permanently.
    retired: Mutex<bool>,
}

/// The machines of a simulated Raft group. Clones share them.
#[derive(Clone, Debug)]
pub struct Group {
    pub world: World,
    pub history: History,
    pub plan: Plan,
    hosts: Arc<Mutex<Vec<Arc<Host>>>>,
    /// Whether faults are being injected.
    pub is_fault_phase: Arc<Mutex<bool>>,
}

impl Host {
    pub fn meta(&self) -> Option<Meta<SimEnv>> {
        self.meta.lock().clone()
    }

    pub fn is_retired(&self) -> bool {
        *self.retired.lock()
    }

    /// Returns whether the peer is stopped and can be restarted.
    pub fn is_down(&self) -> bool {
        !self.machine.is_running() && !self.is_retired()
    }

    /// Crashes the process, if it is running.
    pub fn crash(&self, loss: CrashKind) {
        *self.meta.lock() = None;
        if loss == CrashKind::Disk {
            *self.retired.lock() = true;
        }
        self.machine.crash(loss);
    }
}

/// An RPC handler that serves only metadata requests.
#[derive(Clone)]
struct MetaHandler {
    meta: Meta<SimEnv>,
}

impl Handler for MetaHandler {
    fn work(&self, _: PeerId, _: Bytes) {}

    async fn handle(&self, from: PeerId, request: Request) -> Result<Reply, Fault> {
        let Request::Meta { body } = request else {
            return Err(Fault::new(Kind::Internal, "unexpected request type"));
        };
        Ok(Reply::Meta { body: self.meta.serve(from, body).await? })
    }
}

impl Group {
    /// Creates the plan's machines without starting them.
    pub fn new(world: &World, history: &History, plan: Plan) -> Self {
        let group = Self {
            world: world.clone(),
            history: history.clone(),
            plan,
            hosts: Arc::default(),
            is_fault_phase: Arc::default(),
        };
        for _ in 0..group.plan.peers {
            group.add();
        }
        group
    }

    pub fn add(&self) -> Arc<Host> {
        let mut hosts = self.hosts.lock();
        let number = hosts.len();
        let machine = Machine::new(&self.world, u32::try_from(number).unwrap_or(u32::MAX));
        let host =
            Arc::new(Host { number, machine, meta: Mutex::default(), retired: Mutex::default() });
        hosts.push(Arc::clone(&host));
        host
    }

    pub fn hosts(&self) -> Vec<Arc<Host>> {
        self.hosts.lock().clone()
    }

    /// Returns the hosts that have not left permanently.
    pub fn active_hosts(&self) -> Vec<Arc<Host>> {
        self.hosts().into_iter().filter(|host| !host.is_retired()).collect()
    }

    /// Returns the peer that claims leadership in the highest term.
    pub fn leader(&self) -> Option<Arc<Host>> {
        let leading = self.active_hosts().into_iter().filter_map(|host| {
            let status = host.meta()?.status();
            status.is_leader.then_some((status.term, host))
        });
        leading.max_by_key(|(term, host)| (*term, host.number)).map(|(_, host)| host)
    }

    /// Starts a peer, unless it is running or has left.
    pub fn boot(&self, host: &Arc<Host>) {
        if !host.is_down() {
            return;
        }
        let env = host.machine.boot();
        let (group, host) = (self.clone(), Arc::clone(host));
        env.clone().spawn("peer", async move {
            Box::pin(group.clone().run_peer(env, Arc::clone(&host))).await;
            // After a failed sync, the page cache holds data that will never reach the disk. Cut
            // the power so that the next process cannot read it.
            host.crash(CrashKind::Power);
        });
    }

    /// Runs a peer until its metadata service fails.
    async fn run_peer(self, env: SimEnv, host: Arc<Host>) {
        let rpc = Rpc::new(env.clone(), RpcMetrics::default());
        let (Some(inbox), Some(events)) =
            (env.net().take_inbox(Class::Control), env.net().take_events())
        else {
            return;
        };
        let start = Meta::start(env.clone(), self.settings(host.number), rpc.clone());
        let meta = match Box::pin(start).await {
            Ok(meta) => meta,
            Err(fault) => {
                let number = host.number;
                self.world.record(format_args!("start of {number} failed: {fault}"), &[]);
                if fault.kind != Kind::Unavailable && !fault.detail.contains("closed") {
                    let detail = format!("n{number} cannot start: {fault}");
                    self.history.record_violation(Property::Heals, detail);
                }
                return;
            }
        };
        let (notices, _receiver) = mpsc::channel(NOTICES_MAX);
        let handler = MetaHandler { meta: meta.clone() };
        let task = dispatch(env.clone(), Class::Control, inbox, rpc.clone(), handler, notices);
        env.spawn("rpc.dispatch", task);
        env.spawn("net.events", watch_events(rpc, events));
        env.spawn("dial", self.clone().dial(env.clone(), host.machine.peer()));
        env.spawn("isolate", self.clone().isolate_new_leaders(meta.clone(), Arc::clone(&host)));
        *host.meta.lock() = Some(meta.clone());
        let reason = meta.failed().await;
        self.history
            .record_violation(Property::Heals, format!("n{} stopped: {reason}", host.number));
    }

    /// If the plan enables `isolates_new_leaders`, isolates some newly elected leaders and cuts the
    /// power of all other peers. Those lose any vote that they had not synced, and may elect a
    /// second leader while the first still considers itself the leader.
    async fn isolate_new_leaders(self, meta: Meta<SimEnv>, host: Arc<Host>) {
        let mut watch = meta.watch_status();
        let mut last_led_term = 0;
        let mut prng = self.world.prng();
        while watch.changed().await {
            let status = meta.status();
            if !status.is_leader || status.term == last_led_term {
                continue;
            }
            last_led_term = status.term;
            let is_fault_phase = *self.is_fault_phase.lock();
            if !self.plan.isolates_new_leaders || !is_fault_phase || !prng.chance(1, 2) {
                continue;
            }
            self.world.record(format_args!("ambush of {}", host.number), &[]);
            for other in self.active_hosts() {
                if other.number == host.number {
                    continue;
                }
                let (a, b) = (host.machine.peer(), other.machine.peer());
                self.world.network().cut(&self.world, a, b);
                self.world.network().cut(&self.world, b, a);
                other.crash(self.effective_crash_kind(CrashKind::Power));
                let (downtime, partition_ms) = (5 + prng.below(60), 3_000 + prng.below(3_000));
                let group = self.clone();
                self.world.spawn(async move {
                    group.world.clock().sleep(Duration::from_millis(downtime)).await;
                    group.boot(&other);
                    group.world.clock().sleep(Duration::from_millis(partition_ms)).await;
                    group.world.network().restore(&group.world, a, b);
                    group.world.network().restore(&group.world, b, a);
                });
            }
        }
    }

    /// Returns the loss to apply. With the `reused-id` bug, a power cut also erases the Raft state.
    pub fn effective_crash_kind(&self, loss: CrashKind) -> CrashKind {
        let reuses_id = loss == CrashKind::Power && Bugs::injected().has(Bug::RollbackUndetected);
        if reuses_id { CrashKind::Agreement } else { loss }
    }

    fn settings(&self, number: usize) -> MetaSettings {
        let history = self.history.clone();
        MetaSettings {
            snapshot_entries: self.plan.snapshot_entries,
            log_entries_kept: self.plan.log_entries_kept,
            sync_before_return: self.plan.sync_before_return,
            mark_pause: MARKER_INTERVAL,
            observer: Observer::new(move |observed| history.observe(number, observed)),
            ..MetaSettings::new(CLUSTER)
        }
    }

    /// Periodically gives a peer the membership and the addresses of the others. Removed peers stay
    /// admitted, so that the test shows how Raft handles their messages.
    async fn dial(self, env: SimEnv, own: PeerId) {
        loop {
            let members = self.hosts().iter().map(|host| host.machine.peer()).collect();
            env.net().set_membership(Some(Membership { cluster: CLUSTER, members }));
            for host in self.active_hosts() {
                if host.machine.peer() != own {
                    let address = host.machine.address().to_owned();
                    env.net().dial(host.machine.peer(), vec![address]);
                }
            }
            env.sleep_until(env.now().after(DIAL_INTERVAL)).await;
        }
    }

    /// Starts all peers, founds the cluster on the first and has the others join.
    pub async fn form(&self) {
        let hosts = self.hosts();
        hosts.iter().for_each(|host| self.boot(host));
        let Some(first) = self.wait_started(&hosts[0]).await else { return };
        let command = Command {
            request: RequestId([9; 16]),
            at: first.env().wall(),
            actor: Actor::System,
            op: Op::Found {
                cluster: first.cluster(),
                name: DisplayName::new("simulated").expect("the name is valid"),
                first: member(&hosts[0], first.raft_id().0),
                admin_token_hash: [0xAD; 32],
                replicas: ReplicaCount::new(1).expect("1 is a valid replica count"),
                grace_ms: INITIAL,
            },
        };
        let result = {
            let first = first.clone();
            run_on(&hosts[0], async move { first.found(command).await }).await
        };
        if let Err(fault) = result {
            let detail = format!("cannot create the cluster: {fault}");
            self.history.record_violation(Property::Heals, detail);
        }
        for host in &hosts[1..] {
            self.join(host).await;
        }
        // Wait for the voter set to reach its target size.
        let end = self.world.clock().nanos() + super::nanos(FORMATION_TIMEOUT);
        let wanted = protocol_metadata::metadata::voters::voter_count(hosts.len());
        while first.status().voters().len() != wanted {
            if self.world.clock().nanos() >= end {
                let detail = "the voter set was never complete".to_owned();
                self.history.record_violation(Property::Heals, detail);
                return;
            }
            self.world.clock().sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits for a peer to start. Returns `None` after 20 seconds.
    pub async fn wait_started(&self, host: &Arc<Host>) -> Option<Meta<SimEnv>> {
        for _ in 0..1_000 {
            if let Some(meta) = host.meta() {
                return Some(meta);
            }
            self.world.clock().sleep(Duration::from_millis(20)).await;
        }
        None
    }

    /// Adds a host to the cluster by proposing a ticket and a join through the leader.
    pub async fn join(&self, host: &Arc<Host>) {
        let Some(meta) = self.wait_started(host).await else { return };
        let mut secret_hash = [0; 32];
        secret_hash[0] = u8::try_from(host.number).unwrap_or(u8::MAX);
        let expires = WallTime::from_unix_millis(u64::MAX / 2);
        let label = Label::default();
        let invite = Op::Invite { secret_hash, expires, label };
        let raft_id = meta.raft_id().0;
        let join = Op::Join { secret_hash, member: member(host, raft_id) };
        drop(meta);
        // Requests and responses can be lost, so retry. A duplicate ticket or member is rejected
        // harmlessly.
        loop {
            for op in [&invite, &join] {
                self.command(op.clone()).await;
            }
            if !self.is_non_member(raft_id).await {
                return;
            }
        }
    }

    /// Returns whether `raft_id` is not a member. Retries until a leader responds.
    pub async fn is_non_member(&self, raft_id: u64) -> bool {
        loop {
            if let Some(host) = self.leader()
                && let Some(meta) = host.meta()
            {
                let found = run_on(&host, async move {
                    let lookup = move |source: &dyn Source| query::member(source, raft_id);
                    meta.read(Freshness::Latest, lookup).await
                });
                if let Ok(found) = found.await {
                    return found.is_none();
                }
            }
            self.world.clock().sleep(Duration::from_millis(500)).await;
        }
    }

    /// Proposes a command through the leader. Returns `None` if it is rejected or the retries run
    /// out.
    pub async fn command(&self, op: Op) -> Option<Outcome> {
        for _ in 0..20 {
            if let Some(host) = self.leader()
                && let Some(meta) = host.meta()
            {
                let op = op.clone();
                let outcome =
                    run_on(&host, async move { meta.propose(op, Actor::System, TIMEOUT).await });
                match outcome.await {
                    Ok(outcome) => return Some(outcome),
                    Err(fault) if fault.kind == Kind::Unavailable => {}
                    // Already applied or rejected. The scenario treats both alike.
                    Err(_) => return None,
                }
            }
            self.world.clock().sleep(Duration::from_millis(500)).await;
        }
        None
    }
}

/// Runs a request inside the process of a host.
pub async fn run_on<T: Send + 'static>(
    host: &Host,
    request: impl Future<Output = Result<T, Fault>> + Send + 'static,
) -> Result<T, Fault> {
    let exited = || Fault::new(Kind::Unavailable, "the process exited");
    let Some(meta) = host.meta() else { return Err(exited()) };
    let (done, outcome) = oneshot::channel();
    meta.env().spawn("client", async move {
        // The caller may have stopped waiting.
        drop(done.send(request.await));
    });
    drop(meta);
    outcome.await.unwrap_or_else(|_| Err(exited()))
}

async fn watch_events(rpc: Rpc<SimEnv>, mut events: mpsc::Receiver<NetEvent>) {
    while let Some(event) = events.recv().await {
        if let NetEvent::Disconnected(peer) = event {
            rpc.disconnected(peer);
        }
    }
}

fn member(host: &Host, raft_id: u64) -> Member {
    Member {
        raft_id,
        peer: host.machine.peer(),
        name: DisplayName::new(&format!("n{}", host.number)).expect("the name is valid"),
        zone: Zone::new(&format!("z{}", host.number % 3)).unwrap_or_default(),
        capacity_bytes: 1 << 30,
        addresses: Vec::new(),
        state: MemberState::Active,
        joined: WallTime::default(),
    }
}
