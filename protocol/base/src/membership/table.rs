//! The peer table: each peer's latest gossip entry, and the liveness derived from its age.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::interface::Config;
use crate::limits::CLUSTER_PEERS_MAX;
use crate::topology::Zone;
use crate::wire::{GossipEntry, GossipState};
use crate::{Instant, PeerId};
use core::time::Duration;

/// The cluster size above which the timeouts of [`Config`] scale linearly. A message carries a
/// bounded number of entries, so updates take more rounds in a larger cluster.
///
/// In simulation with 10% loss, the longest silence of a live peer is 2.2 s among 50 peers, 4.1 s
/// among 100, 8.7 s among 200 and 13 s among 400. It is 31 s among 1,000 without loss.
pub(super) const PEERS_AT_FULL_SPEED: usize = 50;

/// The highest accepted incarnation: the year 2248 in milliseconds. Without a limit, a forged value
/// could leave its victim no higher one to refute it with.
pub(super) const INCARNATION_MAX: u64 = 1 << 43;

/// A peer's liveness, as judged by the local clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Liveness {
    /// The peer's heartbeat is rising, or it has just connected.
    Alive,
    /// The peer has not been heard from recently, or ever. Prefer other peers.
    Suspect,
    /// The peer has not been heard from for a long time. It is still a member and is expected to return.
    Dead,
    /// The peer announced its departure and is no longer a member.
    Left,
}

/// The local view of one peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    pub id: PeerId,
    /// The peer's start time, in Unix milliseconds.
    pub incarnation: u64,
    /// The peer's latest known heartbeat.
    pub heartbeat: u64,
    /// The peer's display name.
    pub name: String,
    pub zone: Zone,
    /// The storage that the peer offers.
    pub capacity_bytes: u64,
    /// The storage in use, as the peer reported a few seconds ago.
    pub used_bytes: u64,
    /// The peer's listen multiaddresses.
    pub addresses: Vec<String>,
    pub liveness: Liveness,
    /// When `liveness` last changed, by the local clock.
    pub since: Instant,
    /// Whether the member list marks the peer as draining.
    pub draining: bool,
}

impl PeerInfo {
    pub(super) fn new(entry: GossipEntry, liveness: Liveness, now: Instant) -> Self {
        Self {
            id: entry.peer,
            incarnation: entry.incarnation,
            heartbeat: entry.heartbeat,
            name: entry.name,
            zone: entry.zone,
            capacity_bytes: entry.capacity_bytes,
            used_bytes: entry.used_bytes,
            addresses: entry.addresses,
            liveness,
            since: now,
            draining: false,
        }
    }

    /// Returns the entry to gossip or persist for this peer.
    #[must_use]
    pub fn to_entry(&self) -> GossipEntry {
        GossipEntry {
            peer: self.id,
            incarnation: self.incarnation,
            heartbeat: self.heartbeat,
            state: match self.liveness {
                Liveness::Alive | Liveness::Suspect | Liveness::Dead => GossipState::Alive,
                Liveness::Left => GossipState::Left,
            },
            name: self.name.clone(),
            zone: self.zone.clone(),
            capacity_bytes: self.capacity_bytes,
            used_bytes: self.used_bytes,
            addresses: self.addresses.clone(),
        }
    }

    /// Orders the entries of one peer; higher is newer. A leave notice ends its incarnation.
    const fn version(&self) -> (u64, bool, u64) {
        (self.incarnation, matches!(self.liveness, Liveness::Left), self.heartbeat)
    }
}

/// A peer's entry and its local gossip and connection state.
#[derive(Clone, Debug)]
pub(super) struct PeerRecord {
    pub(super) info: PeerInfo,
    /// When the peer's heartbeat last rose, or it last connected.
    pub(super) heard: Instant,
    /// Messages that have carried the entry since it changed. The least sent go first.
    pub(super) times_sent: u32,
    /// Whether the driver has a connection to the peer.
    pub(super) connected: bool,
    /// When the peer was last dialled.
    pub(super) dialled: Option<Instant>,
}

/// The effect of merging a gossip entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MergeResult {
    /// The peer's liveness or attributes changed.
    pub(super) changed: bool,
    /// The members, zones or capacities changed.
    pub(super) topology: bool,
    /// The table has a later incarnation, or a leave notice for this one.
    pub(super) outdated: bool,
}

/// All known peers, including this one.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerTable {
    pub(super) records: BTreeMap<PeerId, PeerRecord>,
}

impl PeerTable {
    /// Merges a gossiped entry. `firsthand` means that it came from the peer that it describes.
    pub(super) fn merge(
        &mut self,
        now: Instant,
        entry: GossipEntry,
        firsthand: bool,
    ) -> MergeResult {
        if entry.incarnation > INCARNATION_MAX {
            return MergeResult::default();
        }
        let gossiped = match entry.state {
            GossipState::Left => Liveness::Left,
            // A second-hand entry for an unknown peer may be stale, so wait for its next heartbeat.
            GossipState::Alive if firsthand || self.records.contains_key(&entry.peer) => {
                Liveness::Alive
            }
            GossipState::Alive => Liveness::Suspect,
        };
        let gossiped = PeerInfo::new(entry, gossiped, now);
        match self.records.get_mut(&gossiped.id) {
            None => self.insert(now, gossiped),
            Some(record) if gossiped.version() > record.info.version() => {
                record.update(now, gossiped)
            }
            Some(record) => {
                // An older heartbeat alone only means that messages were reordered.
                let ((gossiped, gossiped_left, _), (known, known_left, _)) =
                    (gossiped.version(), record.info.version());
                MergeResult {
                    outdated: (gossiped, gossiped_left) < (known, known_left),
                    ..MergeResult::default()
                }
            }
        }
    }

    /// Adds a peer. A full table evicts a departed peer, or else ignores the new one.
    pub(super) fn insert(&mut self, now: Instant, info: PeerInfo) -> MergeResult {
        if self.records.len() >= CLUSTER_PEERS_MAX {
            let gone = self.records.values().filter(|r| r.info.liveness == Liveness::Left);
            let Some(oldest) = gone.min_by_key(|record| record.info.since).map(|r| r.info.id)
            else {
                return MergeResult::default();
            };
            self.records.remove(&oldest);
        }
        let topology = info.liveness != Liveness::Left;
        match self.records.entry(info.id) {
            Entry::Occupied(_) => MergeResult::default(),
            Entry::Vacant(place) => {
                place.insert(PeerRecord::new(info, now));
                MergeResult { changed: true, topology, outdated: false }
            }
        }
    }

    /// Updates the liveness of every peer but `own` from its silence, and appends those that
    /// changed. With `forgets`, it also removes long-dead and departed peers. Returns whether a
    /// member was removed. Cost: O(peers).
    pub(super) fn update_liveness(
        &mut self,
        now: Instant,
        config: &Config,
        own: PeerId,
        forgets: bool,
        changed: &mut Vec<PeerId>,
    ) -> bool {
        let members = self.members().count();
        let suspect_after = scaled_timeout(config.suspect_after, members);
        let dead_after = scaled_timeout(config.dead_after, members);
        let mut topology = false;
        self.records.retain(|id, record| {
            if *id == own {
                return true;
            }
            let silence = now.since(record.heard);
            let lasting = now.since(record.info.since);
            let verdict = match record.info.liveness {
                Liveness::Alive | Liveness::Suspect if silence >= dead_after => Liveness::Dead,
                Liveness::Alive if silence >= suspect_after => Liveness::Suspect,
                same @ (Liveness::Alive | Liveness::Suspect) => same,
                same @ (Liveness::Dead | Liveness::Left)
                    if forgets && lasting >= config.forget_after =>
                {
                    topology |= same == Liveness::Dead;
                    changed.push(*id);
                    return false;
                }
                same @ (Liveness::Dead | Liveness::Left) => same,
            };
            if record.info.set_liveness(verdict, now) {
                changed.push(*id);
            }
            true
        });
        topology
    }

    /// Subtracts `by` from every peer's silence, because this peer was not listening.
    pub(super) fn discount_silence(&mut self, now: Instant, by: Duration) {
        for record in self.records.values_mut() {
            record.heard = record.heard.after(by).min(now);
        }
    }

    /// Returns the peers that have not left.
    pub(super) fn members(&self) -> impl Iterator<Item = &PeerInfo> {
        let all = self.records.values().map(|record| &record.info);
        all.filter(|info| info.liveness != Liveness::Left)
    }
}

impl PeerRecord {
    pub(super) const fn new(info: PeerInfo, now: Instant) -> Self {
        Self { info, heard: now, times_sent: 0, connected: false, dialled: None }
    }

    /// Returns whether this peer is still gossiped. That stops well before it is forgotten, or
    /// peers would keep reminding each other of it.
    pub(super) fn is_gossiped(&self, now: Instant, config: &Config) -> bool {
        match self.info.liveness {
            Liveness::Alive | Liveness::Suspect => true,
            Liveness::Dead | Liveness::Left => now.since(self.info.since) < config.forget_after / 2,
        }
    }

    /// Replaces the entry with a newer one.
    pub(super) fn update(&mut self, now: Instant, gossiped: PeerInfo) -> MergeResult {
        let known = &mut self.info;
        let topology = known.zone != gossiped.zone
            || known.capacity_bytes != gossiped.capacity_bytes
            || (known.liveness == Liveness::Left) != (gossiped.liveness == Liveness::Left);
        let changed = topology
            || known.liveness != gossiped.liveness
            || known.incarnation != gossiped.incarnation
            || known.name != gossiped.name
            || known.addresses != gossiped.addresses;
        let since = if known.liveness == gossiped.liveness { known.since } else { now };
        *known = PeerInfo { since, draining: known.draining, ..gossiped };
        self.heard = now;
        self.times_sent = 0;
        MergeResult { changed, topology, outdated: false }
    }
}

impl PeerInfo {
    /// Sets the liveness and returns whether it changed.
    pub(super) fn set_liveness(&mut self, liveness: Liveness, now: Instant) -> bool {
        let other = self.liveness != liveness;
        if other {
            self.liveness = liveness;
            self.since = now;
        }
        other
    }
}

/// Scales a timeout to a cluster of `members` peers.
pub(super) fn scaled_timeout(base: Duration, members: usize) -> Duration {
    let members = members.clamp(PEERS_AT_FULL_SPEED, CLUSTER_PEERS_MAX);
    let members = u32::try_from(members);
    let speed = u32::try_from(PEERS_AT_FULL_SPEED);
    base.saturating_mul(members.unwrap_or(u32::MAX)) / speed.unwrap_or(1)
}
