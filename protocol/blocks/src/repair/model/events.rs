//! The model's workload and faults: writes, crashes, corruption, joins and departures.
//!
//! A fault is injected only if the data can survive it.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use protocol_base::topology::Epoch;
use protocol_base::{Cid, PeerId, Prng};

use super::super::testing::{member, owner, peer, row};
use super::super::{Absences, Confirmations, Plan, Row};
use super::World;
use super::node::Node;

impl World {
    /// Writes a row as a gateway at `epoch` would, replacing offline replicas with the next peers
    /// in rank.
    pub(super) fn place(&mut self, row: Row, epoch: usize) {
        let placement = Arc::clone(&self.placements[epoch]);
        let copies = placement.topology().copies().get();
        let ranked = placement.ranked(row.partition(), self.nodes.len());
        let is_up = |peer: &PeerId| self.nodes.get(peer).is_some_and(|node| node.is_up);
        let holders: Vec<PeerId> = ranked.into_iter().filter(is_up).take(copies).collect();
        if holders.len() < copies / 2 + 1 {
            return;
        }
        for holder in holders {
            self.nodes.get_mut(&holder).unwrap().put(row);
        }
        self.wanted.insert(row.key(), row);
    }

    /// Randomly adds a block, adds an owner to an existing block, and releases an owner.
    pub(in crate::repair) fn write(&mut self, prng: &mut Prng) {
        let epoch = self.placements.len() - 1;
        let epoch = if prng.chance(1, 3) { epoch.saturating_sub(1) } else { epoch };
        if prng.chance(1, 3) {
            self.owners += 1;
            let row = row(prng, self.owners);
            self.place(row, epoch);
        }
        let some = prng.index(self.wanted.len()).and_then(|at| self.wanted.values().nth(at));
        let Some(some) = some.copied() else { return };
        if prng.chance(1, 8) {
            self.owners += 1;
            let shared = Row { owner: owner(self.owners), root: prng.chance(1, 2), ..some };
            self.place(shared, epoch);
        }
        if prng.chance(1, 12) {
            self.released.insert(some.owner);
            self.wanted.retain(|key, _| key.owner != some.owner);
        }
    }

    /// Injects one random fault or topology change, if the data can survive it.
    pub(in crate::repair) fn fault(&mut self, prng: &mut Prng) {
        self.has_faults = true;
        let peers: Vec<PeerId> = self.nodes.keys().copied().collect();
        let victim = peers[prng.index(peers.len()).unwrap()];
        let down = self.nodes.values().filter(|node| !node.is_up && !node.is_dead).count();
        let live = self.nodes.values().filter(|node| node.is_up).count();
        match prng.below(10) {
            0 | 1 if self.joined < self.settings.peers + 3 => {
                self.joined += 1;
                self.join(self.joined);
            }
            2 if self.placement().topology().peers().len() > 4 => self.leave(victim),
            3 => {
                let Some(known) = self.placement().topology().peer(victim).cloned() else { return };
                let capacity_bytes = known.capacity_bytes / 2 * (1 + prng.below(3));
                let known = protocol_base::topology::TopologyPeer { capacity_bytes, ..known };
                let next = self.placement().with_peer(self.next_epoch(), known);
                self.placements.push(Arc::new(next));
            }
            4 if live > 4 && self.survives(victim, |_| true) => {
                let node = self.nodes.get_mut(&victim).unwrap();
                (node.is_up, node.is_dead) = (false, true);
                node.store.clear();
                self.away.remove(&victim);
                if prng.chance(1, 2) {
                    self.remove(victim);
                }
            }
            5 | 6 if down == 0 => {
                let long = prng.chance(1, 2);
                let seconds = if long { 700 + prng.below(2_000) } else { 20 + prng.below(500) };
                self.take_down(victim);
                self.away.insert(victim, self.now.after(Duration::from_secs(seconds)));
            }
            7 if self.survives(victim, |_| true) => self.wipe(victim),
            _ => {
                let chosen = prng.next_u64();
                let is_corrupted =
                    |cid: &Cid| (u64::from(cid.digest()[9]) ^ chosen).is_multiple_of(4);
                if self.survives(victim, is_corrupted) {
                    let node = self.nodes.get_mut(&victim).unwrap();
                    let cids: BTreeSet<Cid> = node.store.keys().map(|key| key.cid).collect();
                    node.corrupt.extend(cids.iter().filter(|cid| is_corrupted(cid)));
                    node.last_loss = self.now;
                }
            }
        }
    }

    /// Returns whether every row keeps an intact online replica if `victim` loses the blocks that
    /// match `lose`.
    fn survives(&self, victim: PeerId, lose: impl Fn(&Cid) -> bool) -> bool {
        self.wanted.values().all(|row| {
            self.nodes.iter().any(|(id, node)| {
                node.is_up && node.is_sound(row) && !(*id == victim && lose(&row.cid))
            })
        })
    }

    fn next_epoch(&self) -> Epoch {
        Epoch(self.placement().topology().epoch().0 + 1)
    }

    pub(in crate::repair) fn join(&mut self, number: u64) {
        let next = self.placement().with_peer(self.next_epoch(), member(number, "z"));
        self.placements.push(Arc::new(next));
        let epoch = self.placements.len() - 1;
        let node = Node::new(epoch, self.now);
        self.nodes.insert(peer(number), node);
    }

    /// Removes a peer from the topology but keeps it running.
    pub(in crate::repair) fn leave(&mut self, victim: PeerId) {
        self.remove(victim);
    }

    fn remove(&mut self, victim: PeerId) {
        let next = self.placement().without_peer(self.next_epoch(), victim);
        self.placements.push(Arc::new(next));
    }

    pub(in crate::repair) fn take_down(&mut self, victim: PeerId) {
        let node = self.nodes.get_mut(&victim).unwrap();
        if !node.is_dead {
            node.is_up = false;
        }
    }

    pub(in crate::repair) fn bring_up(&mut self, id: PeerId) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.is_up = !node.is_dead;
        // A restart loses the in-memory state.
        node.absences = Absences::default();
        node.plan = Plan::default();
        node.confirmations = Confirmations::new();
    }

    pub(in crate::repair) fn wipe(&mut self, victim: PeerId) {
        let node = self.nodes.get_mut(&victim).unwrap();
        let epoch = node.epoch;
        if !node.is_dead {
            let is_up = node.is_up;
            *node = Node { is_up, ..Node::new(epoch, self.now) };
        }
    }

    /// Stops injecting faults, restarts the offline peers and scrubs every peer once.
    pub(in crate::repair) fn end_faults(&mut self) {
        self.has_faults = false;
        self.away.clear();
        let ids: Vec<PeerId> = self.nodes.keys().copied().collect();
        for id in ids {
            if !self.nodes[&id].is_up {
                self.bring_up(id);
            }
            let node = self.nodes.get_mut(&id).unwrap();
            for cid in core::mem::take(&mut node.corrupt) {
                node.mark_corrupt(self.now, cid);
            }
        }
    }
}
