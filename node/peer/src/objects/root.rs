//! Checks that the root of a download exists before the block cache may serve it.
//!
//! The cache can hold deleted blocks indefinitely. It may serve content that is known to exist, but
//! must never be the only evidence for a root.

use std::time::Duration;

use node_runtime::env::Env;
use protocol_base::Cid;
use protocol_base::wire::Class;

use super::{ObjectContext, replica};

/// Replicas checked for a cached root before falling back to a full read.
const FANOUT_MAX: usize = 2;
/// The timeout for asking one replica whether it has a cached root.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The root of a download, or a single block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Root {
    /// Referenced by committed metadata, so it exists.
    Named(Cid),
    /// Requested by CID alone. It exists only while a peer stores it.
    Bare(Cid),
}

impl Root {
    /// Returns its CID.
    #[must_use]
    pub const fn cid(self) -> Cid {
        match self {
            Self::Named(cid) | Self::Bare(cid) => cid,
        }
    }

    /// Returns whether the root is known to exist and may be served from the cache. For a cached
    /// bare CID this costs an index lookup or up to two requests, which is cheaper than reading the
    /// block.
    pub(super) async fn is_known<E: Env>(self, context: &ObjectContext<E>) -> bool {
        match self {
            Self::Named(_) => true,
            Self::Bare(cid) if context.cache.contains(&cid) => is_held(context, cid).await,
            Self::Bare(cid) => {
                // Record the miss, because the cache admits blocks by frequency.
                drop(context.cache.get(&cid));
                false
            }
        }
    }
}

/// Returns whether this peer or one of two responsive replicas stores the block.
async fn is_held<E: Env>(context: &ObjectContext<E>, cid: Cid) -> bool {
    let (own, others) = {
        let view = context.peers.view();
        let others = view.holders(&cid).into_iter();
        let others = others.filter(|holder| holder.peer != view.own() && holder.usable);
        (view.own(), others.take(FANOUT_MAX).collect())
    };
    // Ignore disk errors here. The read that follows reports them.
    if replica::has(context, cid, own, Class::Control).await == Ok(true) {
        return true;
    }
    replica::find(context, cid, others, PROBE_TIMEOUT).await.is_some()
}
