//! Checks a stored fragment against its block.
//!
//! A fragment's checksum does not show that its sender computed it correctly. The holder therefore
//! decodes the block, verifies it against the CID and computes its fragment again. The store records
//! a success, so each fragment costs network traffic once, and its checksum protects it from then on.
//! Only a verified block can condemn a fragment: without one, the next pass tries again.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::store::UncheckedFragment;
use protocol_base::Cid;
use protocol_base::erasure::Fragment;
use protocol_blocks::transfer::LatencyTracker;
use tracing::warn;

use crate::objects::ObjectContext;
use crate::objects::coded::{self, Collected, Reader};

/// What a check found out about this peer's fragment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FragmentVerdict {
    Correct,
    Wrong,
    /// The block could not be decoded.
    Unknown,
}

/// A finished check.
pub(super) struct FragmentCheck {
    pub(super) verdict: FragmentVerdict,
    /// The most bytes that crossed the network, in either direction.
    pub(super) network_bytes: u64,
    pub(super) elapsed: Duration,
}

/// Checks this peer's fragment, and replaces it and any received fragment that is wrong. `pace` has the holders'
/// latency estimates, with which it avoids a slow one. Cancel-safe.
pub(super) async fn check<E: Env>(
    context: ObjectContext<E>,
    key: Cid,
    fragment: Fragment,
    stored: UncheckedFragment,
    pace: &mut LatencyTracker,
) -> FragmentCheck {
    let started = context.env.now();
    let own = context.peers.view().own();
    let coding = fragment.coding();
    let fragment_bytes = fragment.clone().into_bytes().len() as u64;
    let Collected { block, mut received, mut transfers } =
        coded::collect(&context, key.block(), coding, Reader::Scrub, Some(pace)).await;
    let verdict = if let Some(block) = block {
        // The verdict must concern the bytes that the scrub read, whether or not decoding used them.
        received.retain(|(peer, _)| *peer != own);
        received.insert(0, (own, fragment));
        let wrong = coded::replace_wrong(context.clone(), block.into_bytes(), key, received).await;
        transfers += wrong.iter().filter(|peer| **peer != own).count() as u64;
        if wrong.contains(&own) {
            FragmentVerdict::Wrong
        } else {
            context.store.note_checked(stored);
            FragmentVerdict::Correct
        }
    } else {
        if received.len() >= coding.needed() {
            warn!(
                cid = %key,
                "a block has a wrong fragment and too few others to decode it; start any offline peers and scrub again"
            );
        }
        FragmentVerdict::Unknown
    };
    let network_bytes = transfers * fragment_bytes;
    FragmentCheck { verdict, network_bytes, elapsed: context.env.now().since(started) }
}
