//! Remembers the blocks that an upload has finished, so that a repeated block is sent once.

use std::collections::{BTreeMap, VecDeque};

use protocol_base::Cid;
use protocol_base::limits::UPLOAD_RECENT_BLOCKS_MAX;

/// The last [`UPLOAD_RECENT_BLOCKS_MAX`] finished blocks, for deduplication.
#[derive(Debug, Default)]
pub(super) struct RecentBlocks {
    copies: BTreeMap<Cid, usize>,
    order: VecDeque<Cid>,
}

impl RecentBlocks {
    pub(super) fn insert(&mut self, cid: Cid, copies: usize) {
        if self.order.len() == UPLOAD_RECENT_BLOCKS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.copies.remove(&oldest);
        }
        if self.copies.insert(cid, copies).is_none() {
            self.order.push_back(cid);
        }
    }

    pub(super) fn copies(&self, cid: &Cid) -> Option<usize> {
        self.copies.get(cid).copied()
    }
}
