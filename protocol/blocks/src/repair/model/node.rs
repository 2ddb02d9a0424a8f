//! One peer of the model cluster: its block store and repair state.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::fault_injection::Bugs;
use protocol_base::limits::{INVENTORY_ROWS_MAX, REPAIR_ROWS_MAX, REPAIR_SETTLE};
use protocol_base::placement::Partition;
use protocol_base::{Cid, Instant};

use super::super::{Absences, Confirmations, Page, Plan, Row, RowKey, Summary};

pub(super) struct Node {
    pub(super) is_up: bool,
    pub(super) is_dead: bool,
    pub(super) epoch: usize,
    pub(super) store: BTreeMap<RowKey, Row>,
    /// References to blocks that were found corrupt.
    pub(super) dangling: BTreeMap<Cid, Vec<Row>>,
    pub(super) corrupt: BTreeSet<Cid>,
    pub(super) summary: Summary,
    pub(super) absences: Absences,
    pub(super) plan: Plan,
    pub(super) confirmations: Confirmations,
    /// When this peer last lost data.
    pub(super) last_loss: Instant,
}

impl Node {
    pub(super) fn new(epoch: usize, last_loss: Instant) -> Self {
        Self {
            is_up: true,
            is_dead: false,
            epoch,
            store: BTreeMap::new(),
            dangling: BTreeMap::new(),
            corrupt: BTreeSet::new(),
            summary: Summary::with_bugs(Bugs::injected()),
            absences: Absences::default(),
            plan: Plan::new(REPAIR_SETTLE, REPAIR_ROWS_MAX),
            confirmations: Confirmations::new(),
            last_loss,
        }
    }

    pub(super) fn holds_block(&self, cid: Cid) -> bool {
        self.store.keys().any(|key| key.cid == cid)
    }

    pub(super) fn put(&mut self, row: Row) {
        for row in self.dangling.remove(&row.cid).into_iter().flatten().chain([row]) {
            let root = row.root || self.store.get(&row.key()).is_some_and(|before| before.root);
            let row = Row { root, ..row };
            if let Some(before) = self.store.insert(row.key(), row) {
                self.summary.remove(&before);
            }
            self.summary.insert(&row);
        }
    }

    pub(super) fn remove(&mut self, key: &RowKey) {
        if let Some(row) = self.store.remove(key) {
            self.summary.remove(&row);
        }
        if !self.holds_block(key.cid) {
            self.corrupt.remove(&key.cid);
        }
    }

    /// Handles the discovery of a corrupt block: its rows leave the inventory until it is restored.
    pub(super) fn mark_corrupt(&mut self, now: Instant, cid: Cid) {
        self.corrupt.remove(&cid);
        self.last_loss = now;
        let keys: Vec<RowKey> = self.store.keys().filter(|key| key.cid == cid).copied().collect();
        for key in keys {
            if let Some(row) = self.store.remove(&key) {
                self.summary.remove(&row);
                self.dangling.entry(cid).or_default().push(row);
            }
        }
    }

    pub(super) fn page(&self, partitions: &[Partition], after: Option<RowKey>) -> Page {
        let rows = self.store.values().filter(|row| {
            after.is_none_or(|after| after < row.key())
                && partitions.binary_search(&row.partition()).is_ok()
        });
        Page::of(rows.take(INVENTORY_ROWS_MAX + 1).copied())
    }

    pub(super) fn is_sound(&self, row: &Row) -> bool {
        self.store.contains_key(&row.key()) && !self.corrupt.contains(&row.cid)
    }
}
