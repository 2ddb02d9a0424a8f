//! Recently transferred public blocks, keyed by their root and their CID.
//!
//! The root is part of the key, so a DAG cannot obtain a block of other content by naming its CID.
//! The local block cache is not used, because a hit there means that this cluster stores the block.

use std::sync::Arc;

use bytes::Bytes;
use lru::LruCache;
use node_runtime::cache::ENTRY_OVERHEAD_BYTES;
use parking_lot::Mutex;
use protocol_base::Cid;

/// A root, and a block below it.
pub(super) type BlockKey = (Cid, Cid);

/// Clones share the blocks.
#[derive(Clone, Debug)]
pub(super) struct PublicBlocks(Arc<Mutex<Entries>>);

#[derive(Debug)]
struct Entries {
    blocks: LruCache<BlockKey, Bytes>,
    bytes: usize,
}

impl Default for PublicBlocks {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Entries { blocks: LruCache::unbounded(), bytes: 0 })))
    }
}

impl PublicBlocks {
    pub(super) fn get(&self, key: BlockKey) -> Option<Bytes> {
        self.0.lock().blocks.get(&key).cloned()
    }

    /// Adds a verified block, and evicts the least recently used ones beyond `capacity` bytes.
    pub(super) fn put(&self, key: BlockKey, block: Bytes, capacity: usize) {
        let cost = |block: &Bytes| block.len() + ENTRY_OVERHEAD_BYTES as usize;
        let mut entries = self.0.lock();
        entries.bytes += cost(&block);
        entries.bytes -= entries.blocks.put(key, block).as_ref().map_or(0, cost);
        while entries.bytes > capacity
            && let Some((_, evicted)) = entries.blocks.pop_lru()
        {
            entries.bytes -= cost(&evicted);
        }
    }
}
