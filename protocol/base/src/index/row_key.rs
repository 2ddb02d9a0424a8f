//! The key of a row, which is one owner's reference to a block.

use crate::{Cid, OwnerId};

/// A row's identity. Keys sort by block, like partitions and stores, and then by owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowKey {
    pub cid: Cid,
    pub owner: OwnerId,
}
