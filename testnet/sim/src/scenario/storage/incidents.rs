//! Rare events that affect whole machines or the whole cluster while clients keep working.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use protocol_base::{Prng, WallTime};

use super::client::pick_weighted;
use super::ledger::Ledger;
use crate::CrashKind;
use crate::scenario::cluster::{Cluster, Host};

const HOUR: Duration = Duration::from_secs(3_600);

/// How often stopped peers are restarted outside a fault phase.
const RESTART_INTERVAL: Duration = Duration::from_millis(500);

/// Time for the leader to evaluate its deadlines and lifecycle rules.
const REACTION_TIME: Duration = Duration::from_secs(6);

/// The cluster, with the backups and recovery state that its operator holds.
pub(super) struct Site {
    pub(super) cluster: Arc<Cluster>,
    pub(super) ledger: Arc<Ledger>,
    pub(super) prng: Prng,
    /// The metadata backups since the last recovery, oldest first.
    pub(super) backups: Vec<Vec<Bytes>>,
    /// Peers that a recovery locked out and that have not rejoined.
    pub(super) locked_out: Vec<Arc<Host>>,
    /// A peer whose drain has started, until it is removed.
    pub(super) draining: Option<Arc<Host>>,
    /// Whether all acknowledged data must survive the loss of one disk.
    pub(super) tolerates_loss: bool,
}

/// One kind of incident.
pub(super) struct Incident {
    pub(super) name: &'static str,
    weight: u64,
    run: for<'a> fn(&'a mut Site) -> LocalBoxFuture<'a, ()>,
}

macro_rules! incidents {
    ($table:ident: $($weight:literal $method:ident,)*) => {
        pub(super) const $table: &[Incident] = &[$(Incident {
            name: stringify!($method),
            weight: $weight,
            run: |site| Box::pin(site.$method()),
        }),*];
    };
}

incidents! {
    INCIDENTS:
    3 jump_clocks,
    1 boot_in_1970,
    1 power_off_for_days,
    3 skip_time,
    3 rebuild_indexes,
    2 recover_from_backup,
    1 recover_from_survivor,
}

incidents! {
    ERASURE_INCIDENTS:
    3 join_peer,
    4 drain_peer,
    4 lose_disk,
    1 skip_time,
    3 rebuild_indexes,
    3 recover_from_backup,
    1 recover_from_survivor,
}

/// Runs one random incident.
pub(super) async fn run_random(site: &mut Site) {
    let incident =
        pick_weighted(&mut site.prng, site.ledger.workload.incidents(), |incident| incident.weight);
    site.cluster.world.record(format_args!("incident {}", incident.name), &[]);
    site.ledger.count(incident.name);
    (incident.run)(site).await;
}

impl Site {
    pub(super) const fn new(cluster: Arc<Cluster>, ledger: Arc<Ledger>, prng: Prng) -> Self {
        Self {
            cluster,
            ledger,
            prng,
            backups: Vec::new(),
            locked_out: Vec::new(),
            draining: None,
            tolerates_loss: true,
        }
    }

    /// Repairs the network and the disks.
    pub(super) fn end_faults(&self) {
        self.cluster.world.network().clear_faults(&self.cluster.world);
        self.cluster.hosts().iter().for_each(|host| host.reset_disk());
    }

    /// Keeps all members running for a while.
    pub(super) async fn run_for(&self, duration: Duration) {
        for _ in 0..duration.as_millis().div_ceil(RESTART_INTERVAL.as_millis()) {
            self.cluster.hosts().iter().for_each(Host::boot);
            self.cluster.world.clock().sleep(RESTART_INTERVAL).await;
        }
    }

    pub(super) fn correct_clocks(&self) {
        let date = self.cluster.world.date();
        self.cluster.hosts().iter().for_each(|host| host.machine.set_clock(date));
    }

    /// Returns the hosts that have not been shut down for good.
    pub(super) fn machines(&self) -> Vec<Arc<Host>> {
        self.cluster.hosts().into_iter().filter(|host| !host.is_retired()).collect()
    }

    pub(super) fn members(&self) -> Vec<Arc<Host>> {
        let mut members = self.machines();
        members.retain(|host| self.locked_out.iter().all(|other| other.number != host.number));
        members
    }

    pub(super) fn any_member(&mut self) -> Arc<Host> {
        let mut members = self.members();
        members.swap_remove(self.prng.index(members.len()).unwrap_or(0))
    }

    fn one_or_all(&mut self) -> Vec<Arc<Host>> {
        if self.prng.chance(1, 2) { vec![self.any_member()] } else { self.machines() }
    }

    /// Sets clocks hours or decades ahead or behind.
    async fn jump_clocks(&mut self) {
        let hours = [3, 3, 60, 30 * 8_766][self.prng.index(4).unwrap_or(0)];
        let (date, offset) = (self.cluster.world.date().as_unix_millis(), hours * 3_600_000);
        let wrong = if self.prng.chance(1, 2) { date + offset } else { date - offset };
        for host in self.one_or_all() {
            host.machine.set_clock(WallTime::from_unix_millis(wrong));
        }
        self.run_with_wrong_clocks().await;
    }

    /// Restarts machines that have no clock battery.
    async fn boot_in_1970(&mut self) {
        for host in self.one_or_all() {
            host.crash(CrashKind::Power);
            host.machine.set_clock(WallTime::default());
        }
        self.run_with_wrong_clocks().await;
    }

    /// Clients work under the wrong time. Then a time server usually corrects it.
    async fn run_with_wrong_clocks(&mut self) {
        self.run_for(REACTION_TIME).await;
        if self.prng.chance(2, 3) {
            self.correct_clocks();
        }
    }

    async fn power_off_for_days(&mut self) {
        self.cluster.blackout();
        self.cluster.skip(HOUR * 72).await;
    }

    /// Lets hours or days pass on all clocks.
    async fn skip_time(&mut self) {
        let hours = [2, 15, 60, 60, 200][self.prng.index(5).unwrap_or(0)];
        // Lifecycle ages count from an hourly checkpoint, which the first step lets the leader write.
        self.cluster.skip(HOUR).await;
        self.cluster.skip(HOUR * hours).await;
        self.run_for(REACTION_TIME).await;
    }

    async fn rebuild_indexes(&mut self) {
        for host in self.one_or_all() {
            host.crash(CrashKind::Process);
            host.machine.device().rebuild_index();
            self.ledger.index_rebuilt(&host);
        }
        self.run_for(RESTART_INTERVAL).await;
    }
}
