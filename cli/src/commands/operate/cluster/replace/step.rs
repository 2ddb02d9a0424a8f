//! Derives the next step of a replacement from the cluster's status, without I/O.

use std::collections::BTreeSet;
use std::path::Path;

use cli_client::status::Snapshot;
use protocol_api::{DiskState, DiskStatus, PeerStatus};
use protocol_base::{Fault, Kind};
use serde::{Deserialize, Serialize};

use crate::common::members::choose;
use crate::render::status::name;

/// What the status cannot tell a later run. It holds peer ids, because names can be reused.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct Replacement {
    pub(super) cluster_id: String,
    pub(super) old_id: String,
    pub(super) old_name: String,
    /// The members that do not count as the new machine, unless `--with` names one.
    pub(super) known_ids: BTreeSet<String>,
    pub(super) new_id: Option<String>,
    /// The blocks directory, if only that is replaced.
    pub(super) disk: Option<String>,
    /// Whether that directory has been out of service. A new disk can then have the same path.
    pub(super) disk_failed: bool,
    /// The old directory's id, which tells it from a new disk at the same path.
    #[serde(default)]
    pub(super) disk_id: Option<String>,
}

/// What the operator asked for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Selection<'a> {
    pub(super) peer: &'a str,
    pub(super) with: Option<&'a str>,
    pub(super) disk: Option<&'a str>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The operator must set up the new machine.
    Join {
        zone: String,
        is_witness: bool,
    },
    /// The operator must name the new machine. These peers have joined.
    Choose(Vec<String>),
    /// The operator must swap this disk.
    SwapDisk(String),
    /// Nothing may change until this happens.
    Wait(&'static str),
    Drain,
    RemoveDrained,
    /// Needs the operator's consent, and proof that the other peers have every file.
    RemoveOffline,
    Repair,
    DataLost,
    Done,
}

impl Replacement {
    /// Continues the latest of the `saved` replacements that matches, or else starts one.
    pub(super) fn resume_or_start(
        saved: &[Self],
        selection: Selection<'_>,
        snapshot: &Snapshot,
    ) -> Result<Self, Fault> {
        let status = &snapshot.status;
        let peers = || status.peers.iter().map(|member| member.peer.clone());
        let chosen = choose(peers().collect(), selection.peer);
        let saved = saved.iter().filter(|it| it.cluster_id == status.cluster_id);
        let is_selected = |it: &&Self| {
            let has_id = match &chosen {
                Ok(peer) => peer.peer_id == it.old_id,
                Err(fault) => fault.kind == Kind::NotFound && it.old_id.starts_with(selection.peer),
            };
            it.disk.as_deref() == selection.disk
                && (has_id || (it.disk.is_none() && it.old_name == selection.peer))
        };
        let mut plan = match saved.clone().rfind(is_selected) {
            Some(plan) => plan.clone(),
            None => {
                let old = chosen?;
                let mut plan = Self {
                    cluster_id: status.cluster_id.clone(),
                    old_name: name(&old).to_owned(),
                    old_id: old.peer_id,
                    known_ids: peers().map(|peer| peer.peer_id).collect(),
                    new_id: None,
                    disk: selection.disk.map(str::to_owned),
                    disk_failed: false,
                    disk_id: None,
                };
                plan.check_disk(snapshot)?;
                let old_disk =
                    selection.disk.and_then(|path| find_disk(plan.disks(snapshot), path));
                plan.disk_id = old_disk.and_then(|disk| disk.id.clone());
                plan.disk_failed = plan.disk.is_some() && plan.disks(snapshot).is_empty();
                plan
            }
        };
        // One new machine must not stand in for two old ones.
        plan.known_ids.extend(saved.filter_map(|it| it.new_id.clone()));
        if let Some(with) = selection.with {
            let (old, others): (Vec<_>, Vec<_>) = peers().partition(|it| it.peer_id == plan.old_id);
            let needs_capacity = old.iter().any(|peer| peer.capacity > 0);
            let new = match choose(others, with) {
                Err(fault) if fault.kind == Kind::NotFound && choose(old, with).is_ok() => {
                    return Err(Fault::new(Kind::Invalid, "a peer cannot replace itself"));
                }
                new => new?,
            };
            if new.state == "draining" || (needs_capacity && new.capacity == 0) {
                let detail = format!("{with} is draining or stores no blocks; choose another peer");
                return Err(Fault::new(Kind::Invalid, detail));
            }
            plan.new_id = Some(new.peer_id);
        }
        Ok(plan)
    }

    /// Refuses a mistyped directory, which would look as if it had been replaced already.
    fn check_disk(&self, snapshot: &Snapshot) -> Result<(), Fault> {
        let Some(path) = &self.disk else { return Ok(()) };
        let disks = self.disks(snapshot);
        // A peer whose only disk has failed is offline, and reports none.
        if disks.is_empty() || find_disk(disks, path).is_some() {
            return Ok(());
        }
        let paths: Vec<&str> = disks.iter().map(|disk| disk.path.as_str()).collect();
        let detail = format!("{} has no disk {path}; it has {}", self.old_name, paths.join(", "));
        Err(Fault::new(Kind::NotFound, detail))
    }

    fn disks<'a>(&self, snapshot: &'a Snapshot) -> &'a [DiskStatus] {
        let stats = member(snapshot, &self.old_id).and_then(|old| old.stats.as_ref());
        stats.map(|stats| stats.disks.as_slice()).unwrap_or_default()
    }

    /// Returns the old disk's path if a disk is still there, which may be the old one, reconnected.
    pub(super) fn disk_in_use(&self, snapshot: &Snapshot) -> Option<&str> {
        self.disk.as_deref().filter(|path| find_disk(self.disks(snapshot), path).is_some())
    }

    /// Notes what `snapshot` reveals and returns the next step. Save `self` before taking it.
    pub(super) fn step(&mut self, snapshot: &Snapshot) -> Step {
        if !snapshot.status.health.quorum {
            return Step::Wait("the cluster has a quorum");
        }
        let pending = member(snapshot, &self.old_id).and_then(|old| match self.disk.clone() {
            Some(path) => self.disk_step(path, snapshot),
            None => Some(self.machine_step(old, snapshot)),
        });
        match pending {
            Some(step) => step,
            None if snapshot.status.health.lost_objects > 0 => Step::DataLost,
            None if snapshot
                .status
                .safety
                .as_ref()
                .is_some_and(|it| (it.settled || it.complete) && !it.single_copies) =>
            {
                Step::Done
            }
            None => Step::Repair,
        }
    }

    /// Returns `None` once the peer runs without the old disk.
    fn disk_step(&mut self, path: String, snapshot: &Snapshot) -> Option<Step> {
        let disks = self.disks(snapshot);
        let is_new = |disk: &&DiskStatus| {
            disk.id.as_ref().zip(self.disk_id.as_ref()).is_some_and(|(id, old)| id != old)
        };
        let state = find_disk(disks, &path).filter(|disk| !is_new(disk)).map(|disk| disk.state);
        if disks.is_empty() || state.is_some_and(|it| it.is_absent() || it == DiskState::ReadOnly) {
            // A peer that goes offline during the replacement may only be restarting.
            self.disk_failed |= state.is_some();
        } else if state.is_none() || (self.disk_failed && state == Some(DiskState::Online)) {
            return None;
        } else if snapshot.has_single_copies() {
            return Some(Step::Wait(
                "every file has a second copy, because the swap stops the peer",
            ));
        }
        Some(Step::SwapDisk(path))
    }

    fn machine_step(&mut self, old: &PeerStatus, snapshot: &Snapshot) -> Step {
        let new = match self.new_id.as_ref().and_then(|id| member(snapshot, id)) {
            Some(new) => new,
            None => match self.newcomer(old, snapshot) {
                Ok(new) => new,
                Err(step) => return step,
            },
        };
        self.new_id = Some(new.peer.peer_id.clone());
        if !new.reachable || new.peer.state != "alive" {
            Step::Wait("the new machine is online")
        } else if old.peer.drained {
            Step::RemoveDrained
        } else if old.reachable && old.peer.is_online() {
            Step::Drain
        } else if !old.reachable && old.peer.state == "dead" {
            Step::RemoveOffline
        } else {
            Step::Wait("the old machine responds or is declared dead")
        }
    }

    /// Returns the only new member that can take the place of `old`, or the step that finds one.
    fn newcomer<'a>(
        &self,
        old: &PeerStatus,
        snapshot: &'a Snapshot,
    ) -> Result<&'a PeerStatus, Step> {
        let old = &old.peer;
        let joined = snapshot.status.peers.iter().filter(|it| {
            !self.known_ids.contains(&it.peer.peer_id)
                && (old.capacity == 0 || it.peer.capacity > 0)
        });
        let joined: Vec<&PeerStatus> = joined.collect();
        let mut in_zone =
            joined.iter().filter(|it| old.zone.is_empty() || it.peer.zone == old.zone);
        if let (Some(new), None) = (in_zone.next(), in_zone.next()) {
            return Ok(*new);
        }
        if !joined.is_empty() {
            let label = |it: &PeerStatus| format!("{} ({})", it.peer.name, it.peer.peer_id);
            return Err(Step::Choose(joined.iter().copied().map(label).collect()));
        }
        // An offline peer reports no details.
        let details = snapshot.status.peer_details.get(&old.peer_id);
        let is_witness = details.map_or(old.capacity == 0, |it| it.witness);
        Err(Step::Join { zone: old.zone.clone(), is_witness })
    }
}

pub(super) fn member<'a>(snapshot: &'a Snapshot, id: &str) -> Option<&'a PeerStatus> {
    snapshot.status.peers.iter().find(|member| member.peer.peer_id == id)
}

/// Like `shoald setup`, this also accepts the mount point above a directory named `shoal`.
fn find_disk<'a>(disks: &'a [DiskStatus], path: &str) -> Option<&'a DiskStatus> {
    let at = |path: &Path| disks.iter().find(|disk| Path::new(&disk.path) == path);
    at(Path::new(path)).or_else(|| at(&Path::new(path).join("shoal")))
}
