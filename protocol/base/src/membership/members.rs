//! Applies the committed member list to the peer table of a [`Membership`].
//!
//! The list determines which peers the table holds, and overrides their gossiped attributes.

use std::collections::BTreeMap;

use super::interface::{MemberFacts, Output};
use super::machine::{Membership, UNIDENTIFIED_MAX};
use super::table::{Liveness, PeerInfo};
use crate::limits::{CLUSTER_PEERS_MAX, PEER_ADDRESSES_MAX};
use crate::wire::{GossipEntry, GossipState, is_address};
use crate::{Instant, PeerId};

impl Membership {
    /// Replaces the member list. Removed peers are forgotten at once, and added ones are suspect
    /// until they are heard from.
    pub(super) fn set_members(
        &mut self,
        now: Instant,
        members: Vec<MemberFacts>,
        out: &mut Vec<Output>,
    ) {
        let listed: BTreeMap<PeerId, MemberFacts> =
            members.into_iter().take(CLUSTER_PEERS_MAX).map(|facts| (facts.peer, facts)).collect();
        let own = self.own;
        let removed = |peer: &PeerId| *peer != own && !listed.contains_key(peer);
        for (peer, record) in self.table.records.extract_if(.., |peer, _| removed(peer)) {
            out.push(Output::Changed { peer });
            // Remember the connection, in case the peer is added again before it closes.
            if record.connected && self.unidentified.len() < UNIDENTIFIED_MAX {
                self.unidentified.insert(peer);
            }
        }
        for facts in listed.values() {
            self.set_member(now, facts, out);
        }
        let met: Vec<PeerId> =
            self.unidentified.extract_if(.., |peer| listed.contains_key(peer)).collect();
        self.listed = Some(listed);
        for peer in met {
            self.on_contact(now, peer, out);
        }
    }

    fn set_member(&mut self, now: Instant, facts: &MemberFacts, out: &mut Vec<Output>) {
        let peer = facts.peer;
        let mut is_changed = false;
        if peer == self.own {
            let mut own = self.own_info().to_entry();
            facts.override_entry(&mut own);
            if own != self.own_info().to_entry() {
                // Gossip the corrected entry.
                self.update_own_silently(now, own);
                is_changed = true;
            }
        } else if !self.table.records.contains_key(&peer) {
            self.table.insert(now, facts.initial_info(now));
            is_changed = true;
        }
        let Some(record) = self.table.records.get_mut(&peer) else { return };
        let info = &mut record.info;
        let before = info.clone();
        info.name.clone_from(&facts.name);
        info.zone.clone_from(&facts.zone);
        info.capacity_bytes = facts.capacity_bytes;
        info.draining = facts.draining;
        if info.addresses.is_empty() {
            info.addresses = facts.usable_addresses();
        }
        // Ignore a leave notice from before the first member list.
        if info.liveness == Liveness::Left && peer != self.own {
            info.set_liveness(Liveness::Suspect, now);
        }
        if is_changed || *info != before {
            out.push(Output::Changed { peer });
        }
    }

    fn update_own_silently(&mut self, now: Instant, entry: GossipEntry) {
        // The caller reports the change.
        self.update_own(now, entry, &mut Vec::new());
    }

    /// Returns whether a peer may take part in the gossip.
    pub(super) fn may_gossip(&self, peer: PeerId) -> bool {
        self.listed.as_ref().is_none_or(|listed| listed.contains_key(&peer))
    }

    /// Filters a gossiped entry. Without a member list, it is accepted as it is. With one, only
    /// members' entries are accepted, and only for their state and addresses.
    pub(super) fn apply_member_list(&self, mut entry: GossipEntry) -> Option<GossipEntry> {
        let Some(listed) = &self.listed else { return Some(entry) };
        let facts = listed.get(&entry.peer)?;
        facts.override_entry(&mut entry);
        (entry.state == GossipState::Alive).then_some(entry)
    }
}

impl MemberFacts {
    /// Replaces the gossiped attributes with the committed ones.
    fn override_entry(&self, entry: &mut GossipEntry) {
        entry.name.clone_from(&self.name);
        entry.zone.clone_from(&self.zone);
        entry.capacity_bytes = self.capacity_bytes;
        if entry.addresses.is_empty() {
            entry.addresses = self.usable_addresses();
        }
    }

    fn usable_addresses(&self) -> Vec<String> {
        let usable = self.addresses.iter().filter(|address| is_address(address));
        usable.take(PEER_ADDRESSES_MAX).cloned().collect()
    }

    /// Returns the record of a member that has not been heard from. Any gossip supersedes it.
    fn initial_info(&self, now: Instant) -> PeerInfo {
        let entry = GossipEntry {
            peer: self.peer,
            incarnation: 0,
            heartbeat: 0,
            state: GossipState::Alive,
            name: self.name.clone(),
            zone: self.zone.clone(),
            capacity_bytes: self.capacity_bytes,
            used_bytes: 0,
            addresses: self.usable_addresses(),
        };
        PeerInfo::new(entry, Liveness::Suspect, now)
    }
}

#[cfg(test)]
mod tests;
