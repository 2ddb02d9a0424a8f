//! An LRU cache of thumbnails and of the reasons why files have none.
//!
//! Each entry holds permits of the transfers' memory, so the cache counts against the `memory`
//! setting and costs nothing on a peer that serves no thumbnails.

use std::sync::Arc;

use bytes::Bytes;
use lru::LruCache;
use protocol_base::limits::UPLOAD_WINDOW_BYTES;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Rendered, ThumbnailKey};

/// Memory per entry besides its bytes: the key, the list node and a share of the hash table.
const ENTRY_OVERHEAD_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct Cache {
    entries: LruCache<ThumbnailKey, (Rendered, OwnedSemaphorePermit)>,
    held_bytes: usize,
    capacity_bytes: usize,
}

impl Cache {
    /// Takes up to an eighth of `transfer_bytes`, and always leaves one upload its full window.
    pub(super) fn new(transfer_bytes: u32) -> Self {
        let capacity = (transfer_bytes / 8).min(transfer_bytes.saturating_sub(UPLOAD_WINDOW_BYTES));
        Self { entries: LruCache::unbounded(), held_bytes: 0, capacity_bytes: capacity as usize }
    }

    pub(super) fn get(&mut self, key: &ThumbnailKey) -> Option<Rendered> {
        self.entries.get(key).map(|(rendered, _)| rendered.clone())
    }

    /// Adds an entry, unless transfers are using the memory.
    pub(super) fn insert(
        &mut self,
        key: ThumbnailKey,
        rendered: Rendered,
        memory: &Arc<Semaphore>,
    ) {
        let bytes = ENTRY_OVERHEAD_BYTES + rendered.as_ref().map_or_else(String::len, Bytes::len);
        if bytes > self.capacity_bytes || self.entries.contains(&key) {
            return;
        }
        let permits = u32::try_from(bytes).unwrap_or(u32::MAX);
        let Ok(permit) = Arc::clone(memory).try_acquire_many_owned(permits) else { return };
        self.held_bytes += bytes;
        self.entries.put(key, (rendered, permit));
        while self.held_bytes > self.capacity_bytes
            && let Some((_, (_, evicted))) = self.entries.pop_lru()
        {
            self.held_bytes -= evicted.num_permits();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use protocol_base::{Cid, Codec};
    use tokio::sync::Semaphore;

    use super::{Cache, ENTRY_OVERHEAD_BYTES, ThumbnailKey};
    use crate::objects::ThumbnailSize;

    const MIB: usize = 1 << 20;

    fn key(number: u8) -> ThumbnailKey {
        (Cid::of(Codec::Raw, &[number]), ThumbnailSize::Small)
    }

    #[test]
    fn evicts_the_least_recently_used_and_returns_its_memory() {
        let mut cache = Cache::new(64 << 20);
        let memory = Arc::new(Semaphore::new(64 * MIB));
        let image = Bytes::from(vec![0; MIB - ENTRY_OVERHEAD_BYTES]);
        for number in 0..20 {
            cache.insert(key(number), Ok(image.clone()), &memory);
            assert!(cache.get(&key(0)).is_some());
        }
        let kept: Vec<u8> = (0..20).filter(|number| cache.get(&key(*number)).is_some()).collect();
        assert_eq!(kept, [0, 13, 14, 15, 16, 17, 18, 19]);
        assert_eq!(memory.available_permits(), 56 * MIB);
    }

    #[test]
    fn takes_no_memory_that_uploads_need() {
        let failure = Err("corrupt".to_owned());
        for (transfer_bytes, free_bytes) in [(16 << 20, 16 * MIB), (64 << 20, 0)] {
            let mut cache = Cache::new(transfer_bytes);
            cache.insert(key(0), failure.clone(), &Arc::new(Semaphore::new(free_bytes)));
            assert_eq!(cache.get(&key(0)), None);
        }
    }
}
