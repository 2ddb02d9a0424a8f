//! Drain: copies this peer's blocks to other peers so that it can be decommissioned.
//!
//! The peer rejects new blocks and repeats passes until one finds nothing left to copy. It then
//! marks itself drained. Draining deletes no local blocks.

mod pass;

use std::collections::BTreeSet;
use std::time::Duration;

use node_runtime::env::{Env, Net};
use node_services::meta::Freshness;
use protocol_metadata::metadata::{Actor, MemberState, Op, query};
use tracing::{debug, info};

use self::pass::pass;
use super::RepairContext;
use crate::cluster::has_quorum_without;

/// How often a peer checks whether it should drain.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Grace period for uploads that chose this peer under the previous topology. Later writes are
/// rejected and go to other peers.
const UPLOAD_GRACE: Duration = Duration::from_secs(3);

/// Timeout for committing the drained state.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Drains this peer whenever its member state requires it, until the peer stops.
pub(crate) async fn drain<E: Env>(context: RepairContext<E>) {
    let own = context.env.net().local_peer();
    let raft_id = context.meta.raft_id().0;
    let mut is_open = true;
    let mut pause = Duration::ZERO;
    let mut full = BTreeSet::new();
    loop {
        context.env.sleep_until(context.env.now().after(pause)).await;
        // A peer excluded before it started has no uploads in flight and needs no grace period.
        let has_started = std::mem::replace(&mut pause, POLL_INTERVAL).is_zero();
        let state =
            context.meta.read(Freshness::Local, move |state| query::member(state, raft_id)).await;
        let Ok(Some(member)) = state else { continue };
        // Once the topology excludes this peer, it receives no new blocks.
        let view = context.peers.view();
        let placed = view.placement().topology().peer(own);
        let is_left_out = placed.is_none_or(|peer| peer.capacity_bytes == 0);
        let is_leaving = member.state != MemberState::Active && is_left_out;
        if is_leaving == is_open {
            if is_leaving && !has_started && member.state == MemberState::Draining {
                context.env.sleep_until(context.env.now().after(UPLOAD_GRACE)).await;
            }
            if let Err(err) = context.store.set_accepting(!is_leaving).await {
                debug!(%err, "not drained yet");
                continue;
            }
            is_open = !is_leaving;
        }
        if !is_leaving || member.state != MemberState::Draining {
            full.clear();
            continue;
        }
        match pass(&context, &mut full).await {
            Ok(0) => {
                // Shutting down is unsafe while the quorum depends on this peer's vote.
                match has_quorum_without(&context.cluster(), raft_id).await {
                    Ok(true) => {}
                    Ok(false) => {
                        info!("not drained yet: too few voters would be online without this peer");
                        continue;
                    }
                    Err(fault) => {
                        debug!(err = %fault, "not drained yet");
                        continue;
                    }
                }
                let op = Op::Drained { raft_id };
                match context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await {
                    Ok(_) => info!("this peer is drained and can be shut down"),
                    Err(fault) => {
                        debug!(err = %fault, "cannot commit the drained state; will retry")
                    }
                }
            }
            Ok(copied) => info!(copies = copied, "drain pass copied blocks to other peers"),
            Err(fault) => info!(err = %fault, "not drained yet"),
        }
    }
}
