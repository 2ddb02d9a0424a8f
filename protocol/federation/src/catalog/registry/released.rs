//! The earlier names of the registry's methods, which released programs still call.

use bytes::Bytes;
use protocol_base::{ClusterId, Instant, WallTime};

use super::{CatalogRegistry, ClusterRecord, HeadOutcome};

impl CatalogRegistry {
    pub fn take_in(&mut self, now: Instant, record: ClusterRecord, is_indexed: bool) -> bool {
        self.restore(now, record, is_indexed)
    }

    pub fn hear(&mut self, now: Instant, wall: WallTime, bytes: &Bytes) -> HeadOutcome {
        self.on_gossiped_head(now, wall, bytes)
    }

    pub fn learn(&mut self, now: Instant, wall: WallTime, bytes: &Bytes) {
        self.on_fetched_head(now, wall, bytes);
    }

    pub fn give_way(&mut self, now: Instant, wall: WallTime) -> Vec<ClusterId> {
        self.evict_for_next_pull(now, wall)
    }
}
