//! An in-memory cache of recently or frequently read blocks, which saves disk reads and peer
//! requests.
//!
//! It accepts only verified blocks. A hit does not prove that content still exists, so callers must
//! establish that separately. This is the only module that uses `moka`.

mod blocks;
#[cfg(test)]
mod blocks_test;
mod metrics;
mod slot;
mod table;
mod verified;

pub use blocks::{BlockCache, ENTRY_OVERHEAD_BYTES};
pub use metrics::CacheMetrics;
pub use verified::VerifiedBlock;
