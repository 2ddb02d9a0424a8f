//! Injects faults into a Raft group: crashes, partitions, lossy links, slow or full disks, clock
//! jumps and membership changes.
//!
//! At most one disk is lost, so a quorum always survives.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use protocol_base::Prng;
use protocol_metadata::metadata::Op;

use super::group::{Group, Host};
use crate::{CrashKind, DiskProfile, LinkProfile};

/// The largest clock jump.
const CLOCK_JUMP_MILLIS_MAX: u64 = 600_000;

/// How long a disk stays full: long enough for a leader to notice and be replaced.
const FULL_DISK_TIME: Duration = Duration::from_secs(8);

/// The most membership changes in one run.
const CHURN_MAX: u64 = 4;

/// A scheduled action that undoes a fault.
#[derive(Clone, Copy, Debug)]
enum Undo {
    Boot(usize),
    RestoreLink(usize, usize),
    ResetDisk(usize),
}

struct Nemesis {
    group: Group,
    prng: Prng,
    /// Whether disks fill up instead of slowing down.
    fills_disks: bool,
    scheduled: BTreeMap<(u64, u64), Undo>,
    sequence: u64,
    membership_changes: u64,
    faults: u64,
    lost_disks: u64,
}

/// Injects faults until `until`, in virtual nanoseconds. Returns their number.
pub(super) async fn run(group: Group, prng: Prng, until: u64, fills_disks: bool) -> u64 {
    let mut nemesis = Nemesis {
        group,
        prng,
        fills_disks,
        scheduled: BTreeMap::new(),
        sequence: 0,
        membership_changes: 0,
        faults: 0,
        lost_disks: 0,
    };
    loop {
        let mean = super::nanos(nemesis.group.plan.fault_interval);
        let next = nemesis.now() + nemesis.prng.below(2 * mean);
        nemesis.advance_to(next.min(until)).await;
        if next >= until {
            return nemesis.faults;
        }
        nemesis.inject_fault();
    }
}

impl Nemesis {
    fn now(&self) -> u64 {
        self.group.world.clock().nanos()
    }

    /// Sleeps until `end`, running scheduled actions as they become due.
    async fn advance_to(&mut self, end: u64) {
        while let Some((&(at, number), &undo)) = self.scheduled.iter().next() {
            if at > end {
                break;
            }
            self.scheduled.remove(&(at, number));
            self.group.world.clock().sleep_until_nanos(at).await;
            let hosts = self.group.hosts();
            match undo {
                Undo::Boot(number) => self.group.boot(&hosts[number]),
                Undo::ResetDisk(number) => {
                    hosts[number].machine.device().set_profile(DiskProfile::default());
                }
                Undo::RestoreLink(a, b) => {
                    let world = &self.group.world;
                    let (a, b) = (hosts[a].machine.peer(), hosts[b].machine.peer());
                    world.network().restore(world, a, b);
                }
            }
        }
        self.group.world.clock().sleep_until_nanos(end).await;
    }

    fn schedule(&mut self, within: Duration, undo: Undo) {
        self.sequence += 1;
        let at = self.now() + self.prng.below(super::nanos(within));
        self.scheduled.insert((at, self.sequence), undo);
    }

    /// Picks a machine, favouring the leader because its faults matter most.
    fn pick_host(&mut self) -> Option<Arc<Host>> {
        if self.prng.chance(1, 2)
            && let Some(leader) = self.group.leader()
        {
            return Some(leader);
        }
        let hosts = self.group.active_hosts();
        self.prng.index(hosts.len()).and_then(|index| hosts.get(index)).cloned()
    }

    fn crash(&mut self, host: &Host, loss: CrashKind) {
        host.crash(self.group.effective_crash_kind(loss));
        let down = Duration::from_millis(5 + self.group.plan.down_millis);
        self.schedule(down, Undo::Boot(host.number));
    }

    fn inject_fault(&mut self) {
        let Some(host) = self.pick_host() else { return };
        self.faults += 1;
        let secs = Duration::from_secs;
        match self.prng.below(15) {
            0..=3 => self.crash(&host, CrashKind::Power),
            4 => self.crash(&host, CrashKind::Process),
            5 => {
                // Crash every machine, so that only synced data survives anywhere.
                for host in self.group.active_hosts() {
                    self.crash(&host, CrashKind::Power);
                }
            }
            6 | 7 => {
                for other in 0..self.group.hosts().len() {
                    self.cut(host.number, other, secs(4));
                    self.cut(other, host.number, secs(4));
                }
            }
            8 => {
                let other = self.pick_host().map_or(host.number, |other| other.number);
                self.cut(host.number, other, secs(6));
            }
            9 => self.split(),
            10 => self.randomize_links(),
            11 if self.fills_disks => self.fill_disk(host),
            11 => {
                let slowness = 5 + u32::try_from(self.prng.below(40)).unwrap_or(0);
                let profile = DiskProfile { slowness, ..DiskProfile::default() };
                host.machine.device().set_profile(profile);
                self.schedule(secs(4), Undo::ResetDisk(host.number));
            }
            12 => {
                let millis = self.prng.below(CLOCK_JUMP_MILLIS_MAX).cast_signed();
                let is_backwards = self.prng.chance(1, 2);
                host.machine.jump_clock(if is_backwards { -millis } else { millis });
            }
            _ => self.churn(&host),
        }
    }

    /// Fills the disk of a running peer for a while, even beyond the end of the fault phase.
    fn fill_disk(&self, host: Arc<Host>) {
        let capacity_bytes = host.machine.device().space().total_bytes;
        if capacity_bytes == 0 || host.meta().is_none() {
            return;
        }
        host.machine.device().set_capacity(0);
        let world = self.group.world.clone();
        self.group.world.spawn(async move {
            world.clock().sleep(FULL_DISK_TIME).await;
            host.machine.device().set_capacity(capacity_bytes);
        });
    }

    fn cut(&mut self, from: usize, to: usize, within: Duration) {
        if from != to {
            let hosts = self.group.hosts();
            let world = self.group.world.clone();
            world.network().cut(&world, hosts[from].machine.peer(), hosts[to].machine.peer());
            self.schedule(within, Undo::RestoreLink(from, to));
        }
    }

    /// Partitions the machines into two random halves.
    fn split(&mut self) {
        let mut numbers: Vec<usize> = self.group.hosts().iter().map(|host| host.number).collect();
        self.prng.shuffle(&mut numbers);
        let (one, other) = numbers.split_at(numbers.len() / 2);
        for a in one {
            for b in other {
                self.cut(*a, *b, Duration::from_secs(5));
                self.cut(*b, *a, Duration::from_secs(5));
            }
        }
    }

    fn randomize_links(&mut self) {
        let hosts = self.group.hosts();
        let is_healthy = self.prng.chance(1, 3);
        for a in &hosts {
            for b in &hosts {
                let profile = if is_healthy {
                    LinkProfile::default()
                } else {
                    random_link_profile(&mut self.prng)
                };
                let network = self.group.world.network();
                network.set_profile(a.machine.peer(), b.machine.peer(), profile);
            }
        }
    }

    /// Adds or removes a member. A removed member may lose its disk first.
    fn churn(&mut self, host: &Arc<Host>) {
        if !self.group.plan.churn || self.membership_changes >= CHURN_MAX {
            return;
        }
        self.membership_changes += 1;
        if self.prng.chance(1, 2) {
            let new = self.group.add();
            self.group.boot(&new);
            let group = self.group.clone();
            self.group.world.spawn(async move { group.join(&new).await });
        } else if self.group.active_hosts().len() > 3 && self.lost_disks == 0 {
            // Lose at most one disk. Together with the unsynced data that crashes discard, two
            // could amount to a majority.
            self.lost_disks += 1;
            let raft_id = host.meta().map(|meta| meta.raft_id().0);
            let loss = if self.prng.chance(1, 2) { CrashKind::Disk } else { CrashKind::Power };
            if loss == CrashKind::Disk {
                host.crash(CrashKind::Disk);
            }
            if let Some(raft_id) = raft_id {
                let (group, host) = (self.group.clone(), Arc::clone(host));
                self.group.world.spawn(async move {
                    group.command(Op::RemoveMember { raft_id }).await;
                    if group.is_non_member(raft_id).await {
                        // A removed peer is not notified, so the operator shuts it down.
                        group.world.clock().sleep(Duration::from_secs(3)).await;
                        host.crash(CrashKind::Disk);
                    }
                });
            }
        }
    }
}

/// Draws random faults for one direction of a link.
fn random_link_profile(prng: &mut Prng) -> LinkProfile {
    let mut up_to = |max: u64| if prng.chance(1, 2) { 0 } else { prng.below(max) };
    let (losses, repeats, overtaken) = (up_to(50_000), up_to(50_000), up_to(50_000));
    let resets = up_to(3_000);
    let min = Duration::from_micros(100 + up_to(5_000));
    LinkProfile {
        delay: (min, min + Duration::from_micros(up_to(30_000))),
        bytes_per_second: 1 << (20 + prng.below(9)),
        losses,
        repeats,
        overtaken,
        resets,
        garbles: 0,
    }
}
