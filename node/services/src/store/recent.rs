//! Tracks the large blocks that were just read, to choose whether they enter the page cache.

use std::num::NonZeroUsize;

use lru::LruCache;
use protocol_base::Cid;

/// Blocks that are remembered as read: 32 GiB of data in about 3 MiB.
const READ_MAX: NonZeroUsize = NonZeroUsize::new(32_768).expect("32,768 is not zero");

pub(super) struct RecentBlocks(LruCache<Cid, ()>);

impl Default for RecentBlocks {
    fn default() -> Self {
        Self(LruCache::new(READ_MAX))
    }
}

impl RecentBlocks {
    /// Records a read, and returns whether the block was read recently.
    pub(super) fn note_read(&mut self, cid: Cid) -> bool {
        self.0.put(cid, ()).is_some()
    }
}
