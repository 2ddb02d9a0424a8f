//! Caches the checksums and bytes of recently used large blocks, to save a hash or a disk read.

use std::collections::VecDeque;
use std::num::NonZeroUsize;

use bytes::Bytes;
use lru::LruCache;
use protocol::Cid;

/// Blocks whose checksum is remembered: 32 GiB of data in about 3 MiB.
const CHECKSUMS_MAX: NonZeroUsize = NonZeroUsize::new(32_768).expect("32,768 is not zero");

/// Bytes of newly written blocks that stay in memory: half of one upload's window.
const WRITTEN_BYTES_MAX: usize = 8 << 20;

pub(super) struct RecentBlocks {
    /// Record checksums of bytes that a read found to match their CID. A record with the same checksum
    /// needs no SHA-256. They are kept in memory, so a record that was rewritten on disk together
    /// with its checksum is still detected.
    checksums: LruCache<Cid, u64>,
    /// Oldest first. Direct writes leave nothing in the page cache for a relay to read.
    written: VecDeque<(Cid, Bytes)>,
    written_bytes: usize,
}

impl Default for RecentBlocks {
    fn default() -> Self {
        let checksums = LruCache::new(CHECKSUMS_MAX);
        Self { checksums, written: VecDeque::new(), written_bytes: 0 }
    }
}

impl RecentBlocks {
    pub(super) fn is_verified(&mut self, cid: &Cid, checksum: u64) -> bool {
        self.checksums.get(cid) == Some(&checksum)
    }

    pub(super) fn note_verified(&mut self, cid: Cid, checksum: u64) {
        self.checksums.put(cid, checksum);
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
