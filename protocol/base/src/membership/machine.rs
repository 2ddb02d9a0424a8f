//! The failure detector's state machine, which handles gossip and connection events.
//!
//! It owns the peer [`PeerTable`]. It sends only over connections that the driver has reported with
//! [`Input::Contact`]. Otherwise it emits [`Output::Dial`] and gossips once the connection exists.

use std::collections::{BTreeMap, BTreeSet};

use super::counters::Counters;
use super::interface::{Config, Input, MemberFacts, Output};
use super::table::{INCARNATION_MAX, Liveness, MergeResult, PeerInfo, PeerTable};
use crate::limits::PEER_ADDRESSES_MAX;
use crate::topology::{Epoch, ReplicaCount, Topology, TopologyPeer};
use crate::wire::{GossipEntry, GossipState, Notice, WireError, is_address};
use crate::{Instant, PeerId, Prng};
use core::time::Duration;

/// Minimum interval between dials of one peer, about as long as an attempt can take.
const DIAL_PAUSE: Duration = Duration::from_secs(2);

/// Limit on connected peers that are not in the table yet. They identify themselves within a round
/// trip, or appear in the next member list.
pub(super) const UNIDENTIFIED_MAX: usize = 256;

/// Peers notified directly of a departure. Gossip informs the rest.
const LEAVE_NOTICES_MAX: usize = 16;

/// The failure detector and peer table of one peer.
#[derive(Clone, Debug)]
pub struct Membership {
    pub(super) own: PeerId,
    pub(super) config: Config,
    pub(super) prng: Prng,
    pub(super) table: PeerTable,
    /// The member list, once known. The table then holds exactly these peers and this one.
    pub(super) listed: Option<BTreeMap<PeerId, MemberFacts>>,
    /// Connected peers that are not in the table yet.
    pub(super) unidentified: BTreeSet<PeerId>,
    /// The last peer included in the rotating part of a message.
    pub(super) cursor: Option<PeerId>,
    /// When the next round is due.
    pub(super) round_at: Instant,
    pub(super) last_round: Option<Instant>,
    /// The counters that the driver has yet to take.
    pub(super) counters: Vec<(PeerId, Counters)>,
}

impl Membership {
    /// Returns the detector for the peer that `own` describes.
    ///
    /// # Errors
    /// Fails if `own` does not pass [`GossipEntry::validate`].
    pub fn new(
        mut own: GossipEntry,
        config: Config,
        prng: Prng,
        now: Instant,
    ) -> Result<Self, WireError> {
        own.validate()?;
        let id = own.peer;
        own.incarnation = own.incarnation.min(INCARNATION_MAX);
        let mut table = PeerTable::default();
        table.insert(now, PeerInfo::new(own, Liveness::Alive, now));
        let unidentified = BTreeSet::new();
        let listed = None;
        let cursor = None;
        let last_round = None;
        let round_at = now;
        Ok(Self {
            own: id,
            config,
            prng,
            table,
            listed,
            unidentified,
            cursor,
            round_at,
            last_round,
            counters: Vec::new(),
        })
    }

    /// Replaces the configuration, from the next round on.
    pub const fn set_config(&mut self, config: Config) {
        self.config = config;
    }

    /// Adds a peer remembered from an earlier run, as suspect until it is heard from. It is ignored
    /// if it is already known, has left, is not a member or fails [`GossipEntry::validate`].
    pub fn remember(&mut self, now: Instant, entry: GossipEntry) {
        let known = self.table.records.contains_key(&entry.peer);
        let Some(entry) = self.apply_member_list(entry) else { return };
        if !known && entry.state == GossipState::Alive && entry.validate().is_ok() {
            self.table.merge(now, entry, false);
        }
    }

    /// Handles one input. Cost: O(peers) for a round or a response, otherwise O(log peers) per
    /// entry.
    pub fn handle(&mut self, now: Instant, input: Input, out: &mut Vec<Output>) {
        if self.has_left() {
            return;
        }
        match input {
            Input::Tick => self.tick(now, out),
            Input::Gossip { from, entries, answer } => {
                self.on_gossip(now, from, entries, answer, out);
            }
            Input::Contact { peer } => self.on_contact(now, peer, out),
            Input::Disconnected { peer } => {
                self.disconnect(peer);
                self.dial(now, peer, out);
            }
            Input::Unreachable { peer } => {
                self.disconnect(peer);
                self.suspect(now, peer, out);
            }
            Input::Own { capacity_bytes, used_bytes, addresses } => {
                let mut own = self.own_info().to_entry();
                own.capacity_bytes = capacity_bytes;
                own.used_bytes = used_bytes;
                own.addresses = addresses;
                own.addresses.retain(|address| is_address(address));
                own.addresses.truncate(PEER_ADDRESSES_MAX);
                let own = self.apply_member_list(own.clone()).unwrap_or(own);
                self.update_own(now, own, out);
            }
            Input::Members { members } => self.set_members(now, members, out),
            Input::Leave => self.leave(now, out),
        }
    }

    /// Returns when [`Input::Tick`] is due.
    #[must_use]
    pub fn next_deadline(&self) -> Instant {
        if self.has_left() { Instant::from_nanos(u64::MAX) } else { self.round_at }
    }

    /// Returns all known peers in id order, including this one and those that left.
    pub fn peers(&self) -> impl Iterator<Item = &PeerInfo> {
        self.table.records.values().map(|record| &record.info)
    }

    #[must_use]
    pub fn get(&self, id: PeerId) -> Option<&PeerInfo> {
        self.table.records.get(&id).map(|record| &record.info)
    }

    /// Returns a topology of all peers that have not left, dead or alive. Cost: O(peers).
    ///
    /// It is provisional until a member list is committed. Its epoch is a hash of the peers, so
    /// equal lists have equal epochs everywhere, but a later epoch need not be higher.
    #[must_use]
    pub fn topology(&self, replicas: ReplicaCount) -> Topology {
        let peers: Vec<TopologyPeer> = self
            .table
            .members()
            .map(|info| TopologyPeer {
                id: info.id,
                zone: info.zone.clone(),
                capacity_bytes: info.capacity_bytes,
            })
            .collect();
        let mut bytes = Vec::new();
        for peer in &peers {
            let zone = peer.zone.name().as_bytes();
            bytes.extend_from_slice(peer.id.public_key());
            bytes.extend_from_slice(&peer.capacity_bytes.to_be_bytes());
            bytes.extend_from_slice(&(zone.len() as u64).to_be_bytes());
            bytes.extend_from_slice(zone);
        }
        // Keep 53 bits, which every JSON parser represents exactly.
        Topology::new(Epoch(twox_hash::XxHash3_64::oneshot(&bytes) >> 11), replicas, peers)
    }

    // ---- Remote events ---------------------------------------------------------------------

    fn on_gossip(
        &mut self,
        now: Instant,
        from: PeerId,
        entries: Vec<GossipEntry>,
        answer: bool,
        out: &mut Vec<Output>,
    ) {
        if from == self.own || !self.may_gossip(from) {
            return;
        }
        let incarnation_of =
            |table: &PeerTable| table.records.get(&from).map(|r| r.info.incarnation);
        let before = incarnation_of(&self.table);
        let mut topology = false;
        let mut outdated = false;
        for entry in entries {
            let peer = entry.peer;
            if peer == self.own {
                self.refute(&entry);
                continue;
            }
            let Some(entry) = self.apply_member_list(entry) else { continue };
            let merged = self.table.merge(now, entry, peer == from);
            if let Some(record) = self.table.records.get_mut(&peer)
                && self.unidentified.remove(&peer)
            {
                record.connected = true;
            }
            topology |= merged.topology;
            outdated |= merged.outdated && peer == from;
            report(peer, MergeResult { topology: false, ..merged }, out);
        }
        if topology && self.listed.is_none() {
            out.push(Output::TopologyChanged);
        }
        if outdated && let Some(known) = self.get(from) {
            // The sender restarted with an earlier clock. Tell it which incarnation to exceed.
            let notice = Notice::Gossip { entries: vec![known.to_entry()], answer: false };
            out.push(Output::Send { to: from, notice });
        }
        let after = incarnation_of(&self.table);
        if answer && after.is_some() && after != before {
            self.send_full_table(now, from, out);
        } else if answer {
            let notice = Notice::Gossip { entries: self.select(now, 1), answer: false };
            out.push(Output::Send { to: from, notice });
        }
    }

    /// Starts a new incarnation, which other peers treat like a restart.
    pub fn renew_incarnation(&mut self) {
        let Some(record) = self.table.records.get_mut(&self.own) else { return };
        let own = &mut record.info;
        own.incarnation = (own.incarnation + 1).min(INCARNATION_MAX);
    }

    /// Raises this peer's incarnation above a gossiped entry for it that it did not produce.
    fn refute(&mut self, gossiped: &GossipEntry) {
        let Some(record) = self.table.records.get_mut(&self.own) else { return };
        let own = &mut record.info;
        let foreign = gossiped.state == GossipState::Left || gossiped.heartbeat > own.heartbeat;
        let later = gossiped.incarnation > own.incarnation;
        // Every peer would reject an incarnation above the maximum.
        let is_in_range = gossiped.incarnation < INCARNATION_MAX;
        if is_in_range && (later || (gossiped.incarnation == own.incarnation && foreign)) {
            own.incarnation = gossiped.incarnation.saturating_add(1);
        }
    }

    pub(super) fn on_contact(&mut self, now: Instant, peer: PeerId, out: &mut Vec<Output>) {
        if peer == self.own {
            return;
        }
        if !self.may_gossip(peer) {
            if self.unidentified.len() < UNIDENTIFIED_MAX {
                self.unidentified.insert(peer);
            }
            return;
        }
        match self.table.records.get_mut(&peer) {
            Some(record) => {
                record.connected = true;
                let left = record.info.liveness == Liveness::Left;
                if !left {
                    record.heard = now;
                    if record.info.set_liveness(Liveness::Alive, now) {
                        out.push(Output::Changed { peer });
                    }
                }
            }
            None if self.unidentified.len() < UNIDENTIFIED_MAX => {
                self.unidentified.insert(peer);
            }
            None => {}
        }
        let notice = Notice::Gossip { entries: self.select(now, 1), answer: true };
        out.push(Output::Send { to: peer, notice });
    }

    fn disconnect(&mut self, peer: PeerId) {
        self.unidentified.remove(&peer);
        if let Some(record) = self.table.records.get_mut(&peer) {
            record.connected = false;
        }
    }

    fn suspect(&mut self, now: Instant, peer: PeerId, out: &mut Vec<Output>) {
        let Some(record) = self.table.records.get_mut(&peer) else { return };
        if peer != self.own && record.info.liveness == Liveness::Alive {
            record.info.set_liveness(Liveness::Suspect, now);
            out.push(Output::Changed { peer });
        }
    }

    pub(super) fn dial(&mut self, now: Instant, peer: PeerId, out: &mut Vec<Output>) {
        let Some(record) = self.table.records.get_mut(&peer) else { return };
        let is_recent = record.dialled.is_some_and(|at| now.since(at) < DIAL_PAUSE);
        if peer != self.own && !is_recent && record.info.liveness != Liveness::Left {
            record.dialled = Some(now);
            out.push(Output::Dial { peer, addresses: record.info.addresses.clone() });
        }
    }

    // ---- Local changes ---------------------------------------------------------------------

    fn leave(&mut self, now: Instant, out: &mut Vec<Output>) {
        let mut own = self.own_info().to_entry();
        own.state = GossipState::Left;
        self.update_own(now, own.clone(), out);
        let mut connected: Vec<PeerId> = self
            .table
            .records
            .values()
            .filter(|record| record.connected && record.info.liveness == Liveness::Alive)
            .map(|record| record.info.id)
            .collect();
        self.prng.shuffle(&mut connected);
        for to in connected.into_iter().take(LEAVE_NOTICES_MAX) {
            let notice = Notice::Gossip { entries: vec![own.clone()], answer: false };
            out.push(Output::Send { to, notice });
        }
    }

    /// Replaces this peer's own gossip entry.
    pub(super) fn update_own(
        &mut self,
        now: Instant,
        mut entry: GossipEntry,
        out: &mut Vec<Output>,
    ) {
        entry.heartbeat = entry.heartbeat.saturating_add(1);
        let liveness = match entry.state {
            GossipState::Alive => Liveness::Alive,
            GossipState::Left => Liveness::Left,
        };
        let is_listed = self.listed.is_some();
        if let Some(record) = self.table.records.get_mut(&self.own) {
            let merged = record.update(now, PeerInfo::new(entry, liveness, now));
            report(
                self.own,
                MergeResult { topology: merged.topology && !is_listed, ..merged },
                out,
            );
        }
    }

    pub(super) fn own_info(&self) -> &PeerInfo {
        self.get(self.own).expect("the table always contains this peer")
    }

    fn has_left(&self) -> bool {
        self.own_info().liveness == Liveness::Left
    }
}

fn report(peer: PeerId, merged: MergeResult, out: &mut Vec<Output>) {
    if merged.changed {
        out.push(Output::Changed { peer });
    }
    if merged.topology {
        out.push(Output::TopologyChanged);
    }
}

#[cfg(test)]
mod tests;
