//! Tracks the large blocks that were just written or read, to choose where to read them from.

use std::collections::VecDeque;
use std::num::NonZeroUsize;

use bytes::Bytes;
use lru::LruCache;
use protocol_base::Cid;

/// Blocks that are remembered as read: 32 GiB of data in about 3 MiB.
const READ_MAX: NonZeroUsize = NonZeroUsize::new(32_768).expect("32,768 is not zero");

/// Bytes of newly written blocks that stay in memory: half of one upload's window.
const WRITTEN_BYTES_MAX: usize = 8 << 20;

pub(super) struct RecentBlocks {
    read: LruCache<Cid, ()>,
    /// Newly written blocks, oldest first. Direct writes leave nothing in the page cache for a relay to read.
    written: VecDeque<(Cid, Bytes)>,
    written_bytes: usize,
}

impl Default for RecentBlocks {
    fn default() -> Self {
        Self { read: LruCache::new(READ_MAX), written: VecDeque::new(), written_bytes: 0 }
    }
}

impl RecentBlocks {
    /// Records a read, and returns whether the block was read recently.
    pub(super) fn note_read(&mut self, cid: Cid) -> bool {
        self.read.put(cid, ()).is_some()
    }

    pub(super) fn note_written(&mut self, cid: Cid, bytes: Bytes) {
        self.written_bytes += bytes.len();
        self.written.push_back((cid, bytes));
        while self.written_bytes > WRITTEN_BYTES_MAX
            && let Some((_, oldest)) = self.written.pop_front()
        {
            self.written_bytes -= oldest.len();
        }
    }

    pub(super) fn written(&self, cid: &Cid) -> Option<Bytes> {
        self.written.iter().rev().find(|(its, _)| its == cid).map(|(_, bytes)| bytes.clone())
    }
}
