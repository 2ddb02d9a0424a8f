//! Keeps a peer's placement weight in step with its disks.
//!
//! The weight is set only when the capacity of the disks changes, so a weight that an operator set
//! lasts until then. A failed or missing disk still counts for as long as an offline peer would.

use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::store::Store;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Actor, Op, Source, query};
use tracing::{debug, info};

use super::{ClusterContext, POLL_INTERVAL};

/// Timeout for committing a weight.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Changes below this fraction are ignored, because the size of some file systems fluctuates.
const TOLERANCE_DIVISOR: u64 = 100;

/// Runs until the peer stops.
pub(super) async fn follow<E: Env>(
    context: ClusterContext<E>,
    store: Store<E>,
    offline_timeout: Duration,
) {
    let env = &context.env;
    let mut saved = store.saved_weight().await.ok().flatten();
    let mut seen = None;
    let mut changed_at = env.now();
    loop {
        let (working, all) = store.disk_capacity();
        if seen.replace(working) != Some(working) {
            changed_at = env.now();
        }
        let most = if env.now().since(changed_at) < offline_timeout { all } else { working };
        let weight = saved.unwrap_or(most).clamp(working, most);
        let is_changed = saved.is_none_or(|saved| differs(saved, weight));
        // The weight of a peer with one disk is derived only while that disk is out, and once more afterwards.
        let is_derived = store.has_several_disks() || weight < all;
        let is_due = if is_derived { is_changed } else { saved.is_some() };
        if is_due {
            let update = async {
                if is_changed && all > 0 {
                    set_weight(&context, weight).await?;
                }
                let kept = is_derived.then_some(weight);
                store.save_weight(kept).await?;
                Ok::<_, Fault>(kept)
            };
            match update.await {
                Ok(kept) => saved = kept,
                Err(err) => debug!(%err, "cannot update this peer's weight; will retry"),
            }
        }
        env.sleep_until(env.now().after(POLL_INTERVAL)).await;
    }
}

fn differs(old: u64, new: u64) -> bool {
    old.abs_diff(new) > new / TOLERANCE_DIVISOR
}

async fn set_weight<E: Env>(context: &ClusterContext<E>, weight: u64) -> Result<(), Fault> {
    let raft_id = context.meta.raft_id().0;
    let read = move |state: &dyn Source| query::member(state, raft_id);
    let member = context.meta.read(Freshness::Latest, read).await?;
    let member =
        member.ok_or_else(|| Fault::new(Kind::Unavailable, "this peer is not a member"))?;
    // Only an operator sets or changes a weight of zero, which makes the peer a gateway.
    let old = member.capacity_bytes;
    let new = weight.max(1);
    if old > 0 && differs(old, new) {
        let op = Op::SetMember { raft_id, name: None, zone: None, capacity_bytes: Some(new) };
        context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await?;
        info!(old, new, "placement weight adjusted to this peer's disks");
    }
    Ok(())
}
