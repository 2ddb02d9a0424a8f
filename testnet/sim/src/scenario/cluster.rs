//! A simulated cluster: creates its machines, and applies power cuts, disk losses and corruption on
//! request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use node_peer::{CatalogQuota, Federation, Node, NodeSettings, StartMode};
use node_services::index::Index;
use node_services::meta::{Freshness, Observed, Observer};
use node_services::peers::Placements;
use parking_lot::Mutex;
use protocol_base::limits::LATE_REPLICA_WAIT_MIN;
use protocol_base::topology::Zone;
use protocol_metadata::metadata::{Actor, DisplayName, Op};

pub use super::host::Host;
use super::operator;
use super::plan::Plan;
use crate::oracle::Oracle;
use crate::{CrashKind, Machine, SimEnv, World};

const TICK_TIMEOUT: Duration = Duration::from_secs(2);

/// The capacity of a healthy device.
pub const DEVICE_BYTES: u64 = 1 << 30;

/// Returns the federation settings of a peer. Its in-memory catalog index survives crashes, like a
/// synced disk.
fn federation() -> Federation {
    let (clusters, entries_of_one, entries) = (100, 1_000, 10_000);
    let (allowed, blocked) = (BTreeSet::new(), BTreeSet::new());
    Federation {
        index: Index::in_memory().expect("an in-memory index opens"),
        quota: CatalogQuota { clusters, entries_of_one, entries, allowed, blocked },
    }
}

/// All machines of a cluster.
#[derive(Debug)]
pub struct Cluster {
    pub world: World,
    pub oracle: Oracle,
    pub plan: Plan,
    hosts: Mutex<Vec<Arc<Host>>>,
    /// Disk losses and corruptions so far.
    pub losses: AtomicU64,
    placements: Placements,
    gateway_disk_lost: AtomicBool,
    /// Set when the fault phase ends. Later acknowledgements trigger no faults.
    pub faults_stopped: AtomicBool,
}

impl Cluster {
    /// Creates the plan's machines without starting them.
    pub fn new(world: &World, oracle: &Oracle, plan: Plan, placements: Placements) -> Arc<Self> {
        let cluster = Self {
            world: world.clone(),
            oracle: oracle.clone(),
            hosts: Mutex::default(),
            losses: AtomicU64::new(0),
            placements,
            gateway_disk_lost: AtomicBool::new(false),
            faults_stopped: AtomicBool::new(false),
            plan,
        };
        for zone in cluster.plan.zones.clone() {
            cluster.add(zone);
        }
        Arc::new(cluster)
    }

    /// Adds a machine in a zone. The first one founds the cluster, others wait to be invited.
    pub fn add(&self, zone: Zone) -> Arc<Host> {
        let mut hosts = self.hosts.lock();
        let number = hosts.len();
        let machine_number = self.plan.first_machine + u32::try_from(number).unwrap_or(0);
        let machine = Machine::new(&self.world, machine_number);
        if self.plan.encrypts {
            machine.device().encrypt(!u64::from(machine_number));
        }
        let name = DisplayName::new(&format!("n{number}")).expect("the name is valid");
        let settings = NodeSettings {
            zone,
            cache_bytes: self.plan.cache_bytes,
            heal: self.plan.heal,
            scrub: self.plan.scrub,
            federation: self.plan.federates.then(federation),
            spread: self.plan.spread,
            placements: self.placements.clone(),
            observer: self.observer(),
            ..NodeSettings::new(StartMode::Stay, name, self.plan.store.clone())
        };
        let host = Arc::new(Host::new(number, machine, settings, self.oracle.clone()));
        if number == 0 {
            host.invite(operator::founding_entry(&self.plan));
        }
        (1..self.plan.disks).for_each(|_| host.machine.device().add_volume());
        if number % 2 == 1 {
            host.machine.device().use_blocks_disk();
        }
        host.set_compressing(self.plan.compresses && number != 1);
        host.reset_disk();
        hosts.push(Arc::clone(&host));
        host
    }

    /// Returns the observer of applied log entries. By default it reports them to the oracle.
    fn observer(&self) -> Observer {
        let oracle = self.oracle.clone();
        let default = Observer::new(move |observed| match observed {
            Observed::Applied { index, bytes, .. } => oracle.applied(index, bytes),
            Observed::Installed { .. } => {}
        });
        self.plan.observer.clone().unwrap_or(default)
    }

    /// Returns all hosts, including retired ones.
    pub fn hosts(&self) -> Vec<Arc<Host>> {
        self.hosts.lock().clone()
    }

    /// Lets time pass without simulating it. The leader commits an entry at once, which records the
    /// time and reaches the followers before they notice a silence.
    pub async fn skip(&self, duration: Duration) {
        self.world.skip(duration);
        let leads = |host: &Arc<Host>| host.node().is_some_and(|it| it.meta().status().is_leader);
        let Some(leader) = self.hosts().into_iter().find(leads) else { return };
        let tick = async |node: Node<SimEnv>| {
            // Its lease has expired, so it rejects writes until a read makes it send heartbeats.
            node.meta().read(Freshness::Latest, |_| Ok(())).await?;
            let op = Op::Purge { entries: Vec::new() };
            node.meta().propose(op, Actor::System, TICK_TIMEOUT).await
        };
        leader.call(TICK_TIMEOUT, tick).await;
    }

    /// Cuts the power of every machine at once.
    pub fn blackout(&self) {
        self.oracle.fault("blackout");
        for host in self.hosts() {
            if !host.is_retired() {
                host.crash(CrashKind::Power);
            }
        }
    }

    /// Destroys the disk of the first machine in `Plan::damageable` that still has one, and adds a
    /// replacement machine.
    pub fn lose_disk(&self) {
        let hosts = self.hosts();
        let damageable = self.plan.damageable.iter().filter_map(|number| hosts.get(*number));
        if let Some(host) = damageable.into_iter().find(|host| !host.is_retired()) {
            self.replace_host(host);
        }
    }

    fn replace_host(&self, host: &Host) {
        self.oracle.fault("disk lost");
        self.losses.fetch_add(1, Ordering::Relaxed);
        host.crash(CrashKind::Disk);
        let zone = self.plan.zones.get(host.number).cloned().unwrap_or_default();
        self.add(zone);
    }

    /// Permanently shuts down a machine that has finished draining.
    pub fn retire(&self, host: &Host) {
        self.oracle.fault("drained peer shut down");
        host.crash(CrashKind::Disk);
    }

    /// Injects the faults that the plan ties to acknowledgement number `count`. `gateway` sent it
    /// after an upload that took `elapsed`.
    pub fn inject_after_ack(&self, gateway: &Host, count: u64, elapsed: Duration) {
        if self.faults_stopped.load(Ordering::Relaxed) {
            return;
        }
        if self.plan.blackouts.contains(&count) {
            self.blackout();
        }
        let due = self.plan.disk_loss_from.is_some_and(|from| count >= from);
        // An upload that stopped waiting for a slow replica is under-replicated.
        let is_under_replicated = elapsed >= LATE_REPLICA_WAIT_MIN
            && gateway.node().is_some_and(|node| node.objects().has_slow_replica());
        if due && is_under_replicated && !self.gateway_disk_lost.swap(true, Ordering::Relaxed) {
            self.replace_host(gateway);
        }
    }

    /// Corrupts files and small blocks on machine `number`, in `flips` rounds.
    pub fn corrupt(&self, number: usize, flips: u64) {
        let Some(host) = self.hosts().get(number).cloned() else { return };
        for _ in 0..flips {
            if let Some(location) = host.machine.device().corrupt_file() {
                self.world.record(format_args!("rot {number} {location}"), &[]);
                self.oracle.fault("bit flipped");
                self.losses.fetch_add(1, Ordering::Relaxed);
            }
            if host.machine.device().corrupt_small_block() {
                self.oracle.fault("small block corrupted");
                self.losses.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}
