//! A model cluster that drives the repair state machines over a lossy network.
//!
//! [`events`] injects writes and faults, [`rounds`] runs each peer's repair loop, and [`node`]
//! holds one peer's state.

mod events;
mod node;
mod rounds;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use protocol_base::placement::Placement;
use protocol_base::{Instant, OwnerId, PeerId, Prng};

use super::testing::{peer, placement, row};
use super::{Absence, ReplicaAssignment, Row, RowKey, Scope};
use node::Node;

/// Capacity of the cache of replica assignments.
const DESIRED_MAX: usize = 24;

#[derive(Clone, Copy, Debug)]
pub(super) struct WorldSettings {
    pub(super) peers: u64,
    pub(super) copies: u8,
    pub(super) rows: u64,
}

/// Network traffic counters.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) requests: u64,
    pub(super) responses: u64,
    pub(super) message_bytes_max: usize,
    /// Blocks whose bytes were sent.
    pub(super) copies: u64,
}

pub(super) struct World {
    prng: Prng,
    now: Instant,
    settings: WorldSettings,
    nodes: BTreeMap<PeerId, Node>,
    placements: Vec<Arc<Placement>>,
    desired: BTreeMap<Scope, Rc<ReplicaAssignment>>,
    wanted: BTreeMap<RowKey, Row>,
    released: BTreeSet<OwnerId>,
    owners: u64,
    joined: u64,
    has_faults: bool,
    /// When each temporarily offline peer returns.
    away: BTreeMap<PeerId, Instant>,
    traffic: Traffic,
}

impl World {
    pub(super) const TICK: Duration = Duration::from_secs(20);

    pub(super) fn new(prng: Prng, settings: WorldSettings) -> Self {
        let placement = placement(settings.peers, settings.copies);
        let now = Instant::from_millis(1_000_000);
        let fresh = |number| (peer(number), Node::new(0, now));
        let mut world = Self {
            prng,
            now,
            settings,
            nodes: (1..=settings.peers).map(fresh).collect(),
            placements: vec![placement],
            desired: BTreeMap::new(),
            wanted: BTreeMap::new(),
            released: BTreeSet::new(),
            owners: settings.rows,
            joined: settings.peers,
            has_faults: false,
            away: BTreeMap::new(),
            traffic: Traffic::default(),
        };
        for number in 0..settings.rows {
            let row = row(&mut world.prng, number / 3);
            world.place(row, 0);
        }
        world
    }

    pub(super) fn placement(&self) -> &Arc<Placement> {
        self.placements.last().unwrap()
    }

    pub(super) fn wanted_rows(&self) -> impl Iterator<Item = &Row> {
        self.wanted.values()
    }

    pub(super) fn rows_of(&self, peer: PeerId) -> u64 {
        self.nodes[&peer].store.len() as u64
    }

    pub(super) fn copies_held(&self) -> u64 {
        self.nodes.values().map(|node| node.store.len() as u64).sum()
    }

    pub(super) fn take_traffic(&mut self) -> Traffic {
        core::mem::take(&mut self.traffic)
    }

    pub(super) fn tick(&mut self) -> Result<(), String> {
        self.now = self.now.after(Self::TICK);
        let back: Vec<PeerId> =
            self.away.extract_if(.., |_, until| *until <= self.now).map(|(id, _)| id).collect();
        for id in back {
            self.bring_up(id);
        }
        let mut order: Vec<PeerId> = self.nodes.keys().copied().collect();
        self.prng.shuffle(&mut order);
        for id in order {
            if self.nodes[&id].is_up {
                self.refresh(id);
                self.survey(id);
                self.drop_surplus(id)?;
                self.repair(id);
            }
        }
        Ok(())
    }

    /// Runs until repair has converged, or fails after `ticks`.
    pub(super) fn settle(&mut self, ticks: u32) -> Result<(), String> {
        for _ in 0..ticks {
            self.tick()?;
            if self.violation().is_none() && self.nodes.values().all(|node| node.plan.is_empty()) {
                return Ok(());
            }
        }
        Err(self.violation().unwrap_or_else(|| "repairs never end".to_owned()))
    }

    /// Describes the first difference from the expected final state, if any.
    fn violation(&mut self) -> Option<String> {
        let epoch = self.placements.len() - 1;
        let members: BTreeSet<PeerId> =
            self.placement().topology().peers().iter().map(|member| member.id).collect();
        let dead = |id: &PeerId| self.nodes.get(id).is_none_or(|node| !node.is_up);
        let absent: BTreeMap<PeerId, Absence> =
            members.iter().filter(|id| dead(id)).map(|id| (*id, Absence::Replaced)).collect();
        let all_there = absent.is_empty();
        let desired = self.desired(&Scope { epoch: self.placement().topology().epoch(), absent });
        for row in self.wanted.values() {
            for holder in desired.peers(row.partition()) {
                if !self.nodes[&holder].is_sound(row) {
                    return Some(format!("{holder} lacks {row:?}"));
                }
            }
        }
        for (id, node) in self.nodes.iter().filter(|(_, node)| node.is_up) {
            if node.epoch != epoch {
                return Some(format!("{id} is behind"));
            }
            for row in node.store.values() {
                if self.released.contains(&row.owner) {
                    return Some(format!("{id} keeps {row:?} of a released owner"));
                }
                if all_there && !desired.should_hold(row.partition(), *id) {
                    return Some(format!("{id} keeps {row:?}, which others hold"));
                }
            }
        }
        None
    }

    fn desired(&mut self, scope: &Scope) -> Rc<ReplicaAssignment> {
        if let Some(found) = self.desired.get(scope) {
            return Rc::clone(found);
        }
        if self.desired.len() >= DESIRED_MAX {
            self.desired.clear();
        }
        let of_epoch = |placement: &&Arc<Placement>| placement.topology().epoch() == scope.epoch;
        let placement = Arc::clone(self.placements.iter().find(of_epoch).unwrap());
        let desired = Rc::new(ReplicaAssignment::new(placement, scope.clone()));
        self.desired.insert(scope.clone(), Rc::clone(&desired));
        desired
    }
}
