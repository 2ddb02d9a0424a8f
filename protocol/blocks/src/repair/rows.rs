//! Finds the rows that only one of two peers has in a set of partitions.
//!
//! It merges two sorted streams of rows and holds at most one page of each. The caller supplies the
//! pages.

use std::collections::VecDeque;

use protocol_base::limits::INVENTORY_PARTITIONS_MAX;
use protocol_base::placement::Partition;
use protocol_base::topology::Epoch;

use super::message::{InventoryRequest, Page};
use super::row::{Row, RowKey};

/// One side of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// This peer.
    Here,
    /// The remote peer.
    There,
}

/// A row that only one side has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Missing {
    pub row: Row,
    /// The side that lacks the row.
    pub side: Side,
}

/// The next step of a [`RowComparison`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowStep {
    /// Request a page from the remote peer.
    Ask(InventoryRequest),
    /// Read a page from the local store.
    Read {
        /// The partitions to read, sorted.
        partitions: Vec<Partition>,
        /// Start after this row.
        after: Option<RowKey>,
    },
    /// All rows have been compared.
    Done,
}

/// One side's buffered rows and read position.
#[derive(Clone, Debug, Default)]
struct RowStream {
    rows: VecDeque<Row>,
    after: Option<RowKey>,
    is_last: bool,
}

impl RowStream {
    /// Appends a page. Returns false if it is not a valid continuation.
    fn take(&mut self, partitions: &[Partition], page: Page) -> bool {
        let first = page.rows.first().map(Row::key);
        let continues = first.is_none_or(|first| self.after.is_none_or(|after| after < first));
        let is_ascending = page.rows.is_sorted_by(|one, next| one.key() < next.key());
        let asked = |row: &Row| partitions.binary_search(&row.partition()).is_ok();
        // An empty page that is not the last would be requested forever.
        let ends = page.is_last || !page.rows.is_empty();
        if !continues || !is_ascending || !ends || self.is_last || !page.rows.iter().all(asked) {
            return false;
        }
        self.after = page.rows.last().map(Row::key).or(self.after);
        self.is_last = page.is_last;
        self.rows.extend(page.rows);
        true
    }

    fn is_empty(&self) -> bool {
        self.rows.is_empty() && !self.is_last
    }
}

/// A row-by-row comparison of some partitions with another peer.
#[derive(Clone, Debug)]
pub struct RowComparison {
    epoch: Epoch,
    partitions: Vec<Partition>,
    here: RowStream,
    there: RowStream,
}

impl RowComparison {
    /// Starts a comparison. `partitions` must be sorted, and is truncated to
    /// [`INVENTORY_PARTITIONS_MAX`].
    #[must_use]
    pub fn new(epoch: Epoch, mut partitions: Vec<Partition>) -> Self {
        partitions.truncate(INVENTORY_PARTITIONS_MAX);
        Self { epoch, partitions, here: RowStream::default(), there: RowStream::default() }
    }

    /// Compares the buffered rows, appends at most two pages of differences to `out`, and returns
    /// the next step. If only one side marks a row as a root, the other side lacks that row.
    pub fn next(&mut self, out: &mut Vec<Missing>) -> RowStep {
        loop {
            if self.there.is_empty() {
                let (partitions, after) = self.rest(&self.there);
                return RowStep::Ask(InventoryRequest::Rows {
                    epoch: self.epoch,
                    partitions,
                    after,
                });
            }
            if self.here.is_empty() {
                let (partitions, after) = self.rest(&self.here);
                return RowStep::Read { partitions, after };
            }
            let here = self.here.rows.front();
            let there = self.there.rows.front();
            let here = here.copied();
            let there = there.copied();
            let order = match (here, there) {
                (None, None) => return RowStep::Done,
                (Some(_), None) => core::cmp::Ordering::Less,
                (None, Some(_)) => core::cmp::Ordering::Greater,
                (Some(here), Some(there)) => here.key().cmp(&there.key()),
            };
            if order.is_le() {
                self.here.rows.pop_front();
            }
            if order.is_ge() {
                self.there.rows.pop_front();
            }
            let is_root = |row: Option<Row>| row.is_some_and(|row| row.root);
            let lacks_there = order.is_lt() || order.is_eq() && is_root(here) && !is_root(there);
            let lacks_here = order.is_gt() || order.is_eq() && !is_root(here) && is_root(there);
            if let Some(row) = here.filter(|_| lacks_there) {
                out.push(Missing { row, side: Side::There });
            }
            if let Some(row) = there.filter(|_| lacks_here) {
                out.push(Missing { row, side: Side::Here });
            }
        }
    }

    /// Supplies a requested page and returns whether it is valid. An invalid remote page is a
    /// protocol error that ends the comparison.
    #[must_use]
    pub fn page(&mut self, side: Side, page: Page) -> bool {
        match side {
            Side::Here => self.here.take(&self.partitions, page),
            Side::There => self.there.take(&self.partitions, page),
        }
    }

    /// Returns a stream's unfinished partitions and its cursor.
    fn rest(&self, stream: &RowStream) -> (Vec<Partition>, Option<RowKey>) {
        let current = stream.after.map(|after| Partition::of(&after.cid));
        let is_left = |partition: &&Partition| current.is_none_or(|current| current <= **partition);
        (self.partitions.iter().filter(is_left).copied().collect(), stream.after)
    }
}
