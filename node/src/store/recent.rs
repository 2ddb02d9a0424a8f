//! Keeps the bytes of large blocks that were just written, to save a disk read.

use std::collections::VecDeque;

use bytes::Bytes;
use protocol::Cid;

/// Bytes of newly written blocks that stay in memory: half of one upload's window.
const WRITTEN_BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(super) struct RecentBlocks {
    /// Oldest first. Direct writes leave nothing in the page cache for a relay to read.
    written: VecDeque<(Cid, Bytes)>,
    written_bytes: usize,
}

impl RecentBlocks {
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
