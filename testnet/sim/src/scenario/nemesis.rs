//! Injects random network, disk and process faults into a cluster.
//!
//! Temporary faults are undone on a schedule or when the fault phase ends. Only the peers in
//! `Plan::damageable` suffer lasting disk damage.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol_base::Prng;

use super::cluster::{Cluster, Host};
use super::plan::{random_link_profile, slow_disk};
use crate::disk::outage::Outage;
use crate::{CrashKind, DiskProfile};

/// The largest wall clock jump, which models a wrong time zone.
const CLOCK_JUMP_MILLIS_MAX: u64 = 12 * 3_600_000;

/// A scheduled action that undoes a fault.
#[derive(Clone, Debug)]
enum Undo {
    Boot(usize),
    RestoreLink(usize, usize),
    ResetDisk(usize),
}

struct Nemesis {
    cluster: Arc<Cluster>,
    prng: Prng,
    scheduled: BTreeMap<(u64, u64), Undo>,
    sequence: u64,
}

/// Injects faults until `until`, in virtual nanoseconds. All machines must be running at the start.
pub(super) async fn run(cluster: Arc<Cluster>, prng: Prng, until: u64) {
    let clock = cluster.world.clock();
    let mut nemesis = Nemesis { cluster, prng, scheduled: BTreeMap::new(), sequence: 0 };
    nemesis.randomize_links();
    let mut next_fault = clock.nanos() + nemesis.draw_interval();
    while clock.nanos() < until {
        let due = nemesis.scheduled.first_key_value().map_or(u64::MAX, |((at, _), _)| *at);
        // Wake at least every half second, to restart daemons that exited by themselves.
        let wake = due.min(next_fault).min(until).min(clock.nanos() + 500_000_000);
        clock.sleep_until_nanos(wake).await;
        let now = clock.nanos();
        nemesis.undo_due(now);
        if now >= next_fault {
            nemesis.inject_fault();
            next_fault = now + nemesis.draw_interval();
        }
        nemesis.schedule_restarts();
    }
}

impl Nemesis {
    fn draw_interval(&mut self) -> u64 {
        let mean = u64::try_from(self.cluster.plan.fault_interval.as_nanos()).unwrap_or(u64::MAX);
        self.prng.below(2 * mean)
    }

    fn schedule(&mut self, within: Duration, undo: Undo) {
        let now = self.cluster.world.clock().nanos();
        let at = now + self.prng.below(u64::try_from(within.as_nanos()).unwrap_or(u64::MAX));
        self.sequence += 1;
        self.scheduled.insert((at, self.sequence), undo);
    }

    /// Runs the scheduled actions that are due.
    fn undo_due(&mut self, now: u64) {
        while let Some(entry) = self.scheduled.first_entry()
            && entry.key().0 <= now
        {
            let hosts = self.cluster.hosts();
            match entry.remove() {
                Undo::Boot(number) => hosts[number].boot(),
                Undo::ResetDisk(number) => hosts[number].reset_disk(),
                Undo::RestoreLink(a, b) => {
                    let (a, b) = (hosts[a].machine.peer(), hosts[b].machine.peer());
                    self.cluster.world.network().restore(&self.cluster.world, a, b);
                }
            }
        }
    }

    /// Schedules a restart for each stopped host that has none pending.
    fn schedule_restarts(&mut self) {
        for host in self.cluster.hosts() {
            let is_restart = |undo: &Undo| matches!(undo, Undo::Boot(n) if *n == host.number);
            if host.is_down() && !self.scheduled.values().any(is_restart) {
                self.schedule(Duration::from_secs(4), Undo::Boot(host.number));
            }
        }
    }

    fn pick_host(&mut self) -> Option<Arc<Host>> {
        let hosts = self.cluster.hosts();
        let index = self.prng.index(hosts.len())?;
        hosts.get(index).filter(|host| !host.is_retired()).cloned()
    }

    fn inject_fault(&mut self) {
        let Some(host) = self.pick_host() else { return };
        if self.cluster.plan.disks > 1 && self.prng.chance(1, 4) {
            return self.change_volume(&host);
        }
        let oracle = self.cluster.oracle.clone();
        let secs = Duration::from_secs;
        match self.prng.below(18) {
            0..=2 => {
                oracle.fault("power cut");
                host.crash(CrashKind::Power);
            }
            3 | 4 => {
                oracle.fault("process killed");
                host.crash(CrashKind::Process);
            }
            5 | 6 => {
                oracle.fault("link cut");
                if let Some(other) = self.pick_host() {
                    self.cut(host.number, other.number, secs(12));
                }
            }
            7 => {
                oracle.fault("peer isolated");
                for other in 0..self.cluster.hosts().len() {
                    self.cut(host.number, other, secs(8));
                    self.cut(other, host.number, secs(8));
                }
            }
            8 | 9 => {
                oracle.fault("link faults changed");
                self.randomize_links();
            }
            10 => {
                oracle.fault("disk slow");
                host.machine.device().set_profile(slow_disk(&mut self.prng));
                self.schedule(secs(6), Undo::ResetDisk(host.number));
            }
            11 => {
                oracle.fault("disk full");
                let space = host.machine.device().space();
                let used = space.total_bytes - space.free_bytes;
                host.machine.device().set_capacity(used + self.prng.below(400 << 10));
                self.schedule(secs(6), Undo::ResetDisk(host.number));
            }
            12 if self.prng.chance(1, 2) => {
                oracle.fault("segment sync fails");
                host.machine.device().fail_next_file_sync();
                self.schedule(secs(6), Undo::ResetDisk(host.number));
            }
            12 => {
                oracle.fault("sync fails");
                let failing = DiskProfile { sync_failures: 300_000, ..DiskProfile::default() };
                host.machine.device().set_profile(failing);
                self.schedule(secs(1), Undo::ResetDisk(host.number));
            }
            13 => {
                oracle.fault("clock jumped");
                let millis = self.prng.below(CLOCK_JUMP_MILLIS_MAX).cast_signed();
                let is_backwards = self.prng.chance(1, 2);
                host.machine.jump_clock(if is_backwards { -millis } else { millis });
            }
            14 | 15 => self.interrupt_all_disks(),
            _ => self.damage_disk(),
        }
    }

    /// Makes the disks of all peers fail or misread at once. No stored byte changes, so nothing may be lost.
    fn interrupt_all_disks(&mut self) {
        let (name, outage) = match self.prng.below(4) {
            0 => ("all reads fail", Some(Outage::Errors)),
            1 => ("all reads return zeros", Some(Outage::Zeros)),
            2 => ("all reads flip bits", Some(Outage::Flips)),
            _ => ("all volumes unplugged", None),
        };
        self.cluster.oracle.fault(name);
        for host in self.cluster.hosts() {
            let device = host.machine.device();
            device.set_outage(outage);
            if outage.is_none() {
                device.regular_volumes().into_iter().for_each(|it| device.unplug_volume(it));
            }
            self.schedule(Duration::from_secs(12), Undo::ResetDisk(host.number));
        }
    }

    /// Fails, fills, adds, drains or removes one of a peer's disks.
    fn change_volume(&mut self, host: &Host) {
        let (oracle, device) = (self.cluster.oracle.clone(), host.machine.device());
        let volumes = device.regular_volumes();
        let Some(volume) = self.prng.index(volumes.len()).map(|at| volumes[at]) else { return };
        let is_damageable = self.cluster.plan.damageable.contains(&host.number);
        match self.prng.below(8) {
            0..4 if is_damageable && volumes.len() > 1 && host.node().is_some() => {
                oracle.fault("volume lost");
                self.cluster.losses.fetch_add(1, Ordering::Relaxed);
                device.lose_volume(volume);
            }
            0..3 => {
                oracle.fault("volume unplugged");
                device.unplug_volume(volume);
                self.schedule(Duration::from_secs(15), Undo::ResetDisk(host.number));
            }
            3 => {
                oracle.fault("volume read-only");
                host.crash(CrashKind::Power);
                device.make_volume_read_only(volume);
                self.schedule(Duration::from_secs(15), Undo::ResetDisk(host.number));
            }
            4 => {
                oracle.fault("volume full");
                device.fill_volume(volume, self.prng.below(400 << 10));
                self.schedule(Duration::from_secs(10), Undo::ResetDisk(host.number));
            }
            _ => {
                // Each of these changes needs a restart.
                host.crash(CrashKind::Power);
                if device.remove_spent_volumes() > 0 {
                    oracle.fault("volume removed");
                } else if volumes.len() > 1 && self.prng.chance(2, 3) {
                    oracle.fault("volume drained");
                    device.drain_volume(volume);
                } else {
                    oracle.fault("volume added");
                    device.add_volume();
                }
            }
        }
    }

    /// Corrupts or destroys the disk of a machine in `Plan::damageable`.
    fn damage_disk(&mut self) {
        let damageable = self.cluster.plan.damageable.clone();
        if let Some(number) = self.prng.index(damageable.len()).and_then(|i| damageable.get(i)) {
            if self.prng.chance(1, 6) {
                self.cluster.lose_disk();
            } else {
                let flips = 1 + self.prng.below(20);
                self.cluster.corrupt(*number, flips);
            }
        }
    }

    fn cut(&mut self, from: usize, to: usize, within: Duration) {
        let hosts = self.cluster.hosts();
        if from != to {
            let (a, b) = (hosts[from].machine.peer(), hosts[to].machine.peer());
            self.cluster.world.network().cut(&self.cluster.world, a, b);
            self.schedule(within, Undo::RestoreLink(from, to));
        }
    }

    fn randomize_links(&mut self) {
        let hosts = self.cluster.hosts();
        let is_healthy = self.prng.chance(1, 4);
        for a in &hosts {
            for b in &hosts {
                let profile =
                    if is_healthy { <_>::default() } else { random_link_profile(&mut self.prng) };
                self.cluster.world.network().set_profile(
                    a.machine.peer(),
                    b.machine.peer(),
                    profile,
                );
            }
        }
    }
}
