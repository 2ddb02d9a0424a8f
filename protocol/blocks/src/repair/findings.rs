//! Turns the differences found by inventory comparisons into repairs.
//!
//! A repair coordinator collects the results from all replicas before it plans, because no single
//! comparison shows which other peers lack a row that it lacks itself. A peer with a surplus
//! partition hands over only the rows that no assigned peer has. The coordinator copies the rest,
//! so nothing is copied twice.
//!
//! Only the first [`REPAIR_ROWS_MAX`] rows of a batch are kept, in block order. The others are
//! found after those are repaired.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::limits::REPAIR_ROWS_MAX;
use protocol_base::placement::{Partition, Placement};
use protocol_base::{OwnerId, PeerId};

use super::comparison::View;
use super::row::{Row, RowKey};
use super::rows::{Missing, Side};

/// A block reference to copy to a peer that lacks it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repair {
    pub row: Row,
    /// Peers that have the block, best first, starting with this peer if it does. If this peer is
    /// neither a source nor the target, the bytes pass through it.
    pub sources: Vec<PeerId>,
    /// The peer that lacks the row.
    pub target: PeerId,
    /// Replicas known to exist before this copy is made, including those on former holders. Fewer
    /// is more urgent.
    pub copies: u8,
}

/// A row on which this peer and some others differ.
#[derive(Clone, Debug)]
struct RowDifference {
    row: Row,
    is_here: bool,
    /// The peers that lack the row if `is_here`, otherwise the peers that have it.
    peers: Vec<PeerId>,
}

/// The combined results of comparisons with several peers.
#[derive(Clone, Debug)]
pub struct Findings {
    rows: BTreeMap<(RowKey, bool), RowDifference>,
    rows_max: usize,
    /// Rows from this key onwards were dropped because of the limit.
    cut: Option<RowKey>,
    compared: BTreeSet<PeerId>,
    uncommitted: BTreeSet<OwnerId>,
}

impl Default for Findings {
    fn default() -> Self {
        Self::new(REPAIR_ROWS_MAX)
    }
}

impl Findings {
    /// Returns an empty set that keeps at most `rows_max` rows.
    #[must_use]
    pub const fn new(rows_max: usize) -> Self {
        Self {
            rows: BTreeMap::new(),
            rows_max,
            cut: None,
            compared: BTreeSet::new(),
            uncommitted: BTreeSet::new(),
        }
    }

    /// Records a difference from `peer`.
    pub fn missing(&mut self, peer: PeerId, missing: Missing) {
        let Missing { row, side } = missing;
        if self.is_beyond_limit(&row) {
            return;
        }
        let is_here = side == Side::There;
        let fresh = || RowDifference { row, is_here, peers: Vec::new() };
        let finding = self.rows.entry((row.key(), row.root)).or_insert_with(fresh);
        if finding.is_here != is_here {
            // The local row changed between two comparisons. Trust the later one.
            *finding = fresh();
        }
        if !finding.peers.contains(&peer) {
            finding.peers.push(peer);
        }
        while self.rows.len() > self.rows_max {
            self.cut = self.rows.pop_last().map(|((key, _), _)| key);
        }
        if let Some(cut) = self.cut {
            self.rows.split_off(&(cut, false));
        }
    }

    /// Records that the comparison with `peer` completed, so it matches this peer on all other
    /// rows.
    pub fn compared(&mut self, peer: PeerId) {
        self.compared.insert(peer);
    }

    /// Records owners whose uploads have yet to be committed, up to the limit on rows.
    pub fn note_uncommitted(&mut self, owners: Vec<OwnerId>) {
        let room = self.rows_max.saturating_sub(self.uncommitted.len());
        self.uncommitted.extend(owners.into_iter().take(room));
    }

    /// Returns the owners whose uploads have yet to be committed. Their missing rows may be writes that are still in
    /// flight.
    #[must_use]
    pub const fn uncommitted(&self) -> &BTreeSet<OwnerId> {
        &self.uncommitted
    }

    /// Returns whether any rows were dropped because of the limit.
    #[must_use]
    pub const fn is_cut(&self) -> bool {
        self.cut.is_some()
    }

    /// Returns whether `row` and all later rows would be dropped because of the limit.
    #[must_use]
    pub fn is_beyond_limit(&self, row: &Row) -> bool {
        self.cut.is_some_and(|cut| cut <= row.key())
    }

    /// Returns whether every difference found in `partition` was kept.
    #[must_use]
    pub fn covers(&self, partition: Partition) -> bool {
        self.cut.is_none_or(|cut| partition < Partition::of(&cut.cid))
    }

    /// Returns the repairs for the partitions that this peer coordinates. `before` is the previous
    /// placement, if any. Cost: O(rows · replicas).
    #[must_use]
    pub fn repairs(&self, view: &View<'_>, before: Option<&Placement>) -> Vec<Repair> {
        self.rows.values().flat_map(|finding| self.repairs_of(view, before, finding)).collect()
    }

    fn repairs_of(
        &self,
        view: &View<'_>,
        before: Option<&Placement>,
        finding: &RowDifference,
    ) -> Vec<Repair> {
        let partition = finding.row.partition();
        if view.desired.steward(partition) != Some(view.own) {
            return Vec::new();
        }
        let named = |peer: &PeerId| finding.peers.contains(peer);
        let is_known = |peer: &PeerId| *peer == view.own || self.compared.contains(peer);
        let has = |peer: &PeerId| match (finding.is_here, *peer == view.own) {
            (is_here, true) => is_here,
            (true, false) => !named(peer) && is_known(peer),
            (false, false) => named(peer),
        };
        let lacks = |peer: &PeerId| match (finding.is_here, *peer == view.own) {
            (is_here, true) => !is_here,
            (true, false) => named(peer),
            (false, false) => !named(peer) && is_known(peer),
        };
        let mut sources = Vec::new();
        let mut targets = Vec::new();
        for peer in view.desired.live(partition) {
            if has(&peer) {
                sources.push(peer);
            } else if lacks(&peer) {
                targets.push(peer);
            }
        }
        // This peer goes first: a local source saves a network read, and a local target can serve
        // the remaining copies.
        sources.sort_by_key(|peer| *peer != view.own);
        targets.sort_by_key(|peer| *peer != view.own);
        // The last assigned replica is urgent even if former holders have the block.
        let before = before.filter(|_| sources.len() > 1);
        let former = before.map_or(0, |before| view.desired.former(partition, before, &targets));
        let copies = u8::try_from(sources.len() + former).unwrap_or(u8::MAX);
        if sources.is_empty() {
            return Vec::new();
        }
        let repair = |(copies, target)| Repair {
            row: finding.row,
            sources: sources.clone(),
            target,
            copies,
        };
        (copies..).zip(targets).map(repair).collect()
    }

    /// Returns the local rows that a compared peer lacks, whichever peer coordinates them.
    #[must_use]
    pub fn missing_elsewhere(&self) -> Vec<Row> {
        self.rows.values().filter(|finding| finding.is_here).map(|finding| finding.row).collect()
    }

    /// Returns the copies from this peer's surplus partitions to their coordinators. They cover
    /// only rows that no online assigned peer has. Cost: O(rows · replicas).
    #[must_use]
    pub fn hand_overs(&self, view: &View<'_>) -> Vec<Repair> {
        let hand_over = |finding: &RowDifference| {
            let partition = finding.row.partition();
            let lacks_row =
                |peer: PeerId| self.compared.contains(&peer) && finding.peers.contains(&peer);
            let target = view.desired.steward(partition)?;
            let is_due = finding.is_here
                && !view.desired.should_hold(partition, view.own)
                && view.desired.live(partition).all(lacks_row);
            let sources = vec![view.own];
            is_due.then_some(Repair { row: finding.row, sources, target, copies: 0 })
        };
        self.rows.values().filter_map(hand_over).collect()
    }
}

#[cfg(test)]
mod tests;
