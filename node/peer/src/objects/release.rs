//! Releases the block references of a failed upload.
//!
//! Each store frees a block when its last reference goes. This is best effort: offline peers rely
//! on garbage collection.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use node_services::calls::{Release, Released};
use node_services::meta::Freshness;
use protocol_base::wire::Class;
use protocol_base::{Fault, OwnerId, PeerId};
use protocol_metadata::metadata::{UploadState, query};
use tracing::debug;

use super::ObjectContext;

/// Timeout per peer, which must walk all of the owner's references.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a client that ends an upload waits for its space.
const EARLY_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Totals across the peers that responded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FreedBlocks {
    /// Block replicas freed.
    pub(super) blocks: u64,
    /// Bytes in those blocks.
    pub(super) bytes: u64,
}

/// Frees the blocks of an ended upload ahead of garbage collection, so that the client's next
/// upload finds the space.
pub(super) async fn release_if_dead<E: Env>(context: &ObjectContext<E>, upload: OwnerId) {
    let releasing = async {
        let state =
            context.meta.read(Freshness::Latest, move |state| query::upload_state(state, upload));
        // In any other state, a commit may reference the blocks.
        if matches!(state.await, Ok(UploadState::Dead)) {
            let view = context.peers.view();
            let online =
                view.peers().keys().copied().filter(|peer| view.is_online(*peer)).collect();
            release(context, upload, &online).await;
        }
    };
    context.env.within(EARLY_RELEASE_TIMEOUT, releasing).await;
}

/// Releases an owner on those of `peers` that are reachable.
pub(super) async fn release<E: Env>(
    context: &ObjectContext<E>,
    owner: OwnerId,
    peers: &BTreeSet<PeerId>,
) -> FreedBlocks {
    let mut requests: FuturesUnordered<_> =
        peers.iter().map(|peer| release_at(context, *peer, owner)).collect();
    let mut freed = FreedBlocks::default();
    while let Some(outcome) = requests.next().await {
        match outcome {
            Ok(one) => {
                freed.blocks += one.blocks;
                freed.bytes += one.bytes;
            }
            Err(fault) => debug!(%owner, err = %fault, "cannot release block references"),
        }
    }
    freed
}

async fn release_at<E: Env>(
    context: &ObjectContext<E>,
    peer: PeerId,
    owner: OwnerId,
) -> Result<FreedBlocks, Fault> {
    if peer == context.peers.view().own() {
        let (blocks, bytes) = context.store.release(owner).await?;
        return Ok(FreedBlocks { blocks, bytes });
    }
    let call = context.rpc.call(peer, Class::Control, Release(owner), RELEASE_TIMEOUT);
    let Released { blocks, bytes } = call.await?;
    Ok(FreedBlocks { blocks, bytes })
}
