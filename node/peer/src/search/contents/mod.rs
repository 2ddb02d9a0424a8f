//! Search inside documents.
//!
//! The content index has one document for each current object of an indexed bucket. `indexer` writes
//! an object as pending until its text is in the local cache, and `fetch` requests the missing texts.
//! The backlog is therefore in the index, where it survives a restart and takes no memory.
//!
//! The index lags the metadata, so `hits` checks each result again before it is returned.

mod comparison;
mod coverage;
mod fetch;
mod hits;
mod indexer;
mod object;
mod pacing;
mod paging;
mod state;
mod text;
mod unreadable;
mod writer;

use node_runtime::env::Env;
use node_services::index::{ContentIndex, guarded};
use protocol_base::Fault;

pub use coverage::IndexingStatus;
pub(super) use coverage::{BucketSelection, CoveredBuckets};
pub(crate) use indexer::run_content_indexer;
pub use object::TextStatus;
pub(super) use pacing::pause_after;
pub(super) use state::ContentState;
pub use unreadable::{UnreadableFile, UnreadablePage, UnreadableQuery};

/// Runs a blocking operation on the index.
async fn on_index<E: Env, T: Send + 'static>(
    env: &E,
    index: &ContentIndex,
    operation: impl FnOnce(&ContentIndex) -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    let index = index.clone();
    env.compute(move || guarded(|| operation(&index))).await
}
