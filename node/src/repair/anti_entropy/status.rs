//! Repair status of this peer and of the cluster.
//!
//! Each partition has one repair coordinator, so the cluster's status is the sum over its peers.

use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use protocol::repair::{RepairStatus, Restore};
use protocol::wire::{Class, Reply, Request};
use protocol::{Fault, Kind, PeerId};
use tracing::debug;

use super::Heal;
use crate::env::Env;
use crate::objects::replica::other_answer;
use crate::repair::{RepairContext, Scrub};
use crate::work::Work;

/// Timeout for a peer's status. It is short because a client is waiting.
const PATIENCE: Duration = Duration::from_secs(2);

/// Peers contacted concurrently.
const ASKED_MAX: usize = 64;

/// Returns this peer's scrub progress and the repair status of the partitions that it coordinates.
///
/// # Errors
/// [`Kind::Unavailable`] during shutdown.
pub async fn repair_status(heal: &Heal, scrub: &Scrub, work: &Work) -> Result<RepairStatus, Fault> {
    let status = heal.status().await?;
    let (_, letters) = work.look().await?;
    let copies = letters.iter().filter(|letter| Restore::of(&letter.job.spec).is_some());
    let copies_given_up = copies.count() as u64;
    Ok(RepairStatus { scrub: scrub.progress().await?, copies_given_up, ..status })
}

/// Adds the status of all other online peers to the local one. If a peer does not respond, the sum
/// is marked as incomplete.
pub(crate) async fn cluster_repair_status<E: Env>(
    context: &RepairContext<E>,
    mut together: RepairStatus,
) -> RepairStatus {
    let others: Vec<PeerId> = {
        let view = context.peers.view();
        let there = view.peers().keys().copied().filter(|peer| view.is_there(*peer));
        there.filter(|peer| *peer != view.own()).collect()
    };
    let asked = others.into_iter().map(|peer| async move { (peer, ask(context, peer).await) });
    let mut asked = stream::iter(asked).buffer_unordered(ASKED_MAX);
    while let Some((peer, told)) = asked.next().await {
        match told {
            Ok(status) => together = together.and(&status),
            Err(fault) => {
                debug!(%peer, err = %fault, "peer does not say how repair stands");
                together.is_more = true;
            }
        }
    }
    together
}

async fn ask<E: Env>(context: &RepairContext<E>, peer: PeerId) -> Result<RepairStatus, Fault> {
    let call = context.rpc.call(peer, Class::Control, Request::RepairStatus, PATIENCE);
    let Reply::RepairStatus { body } = call.await? else { return Err(other_answer(peer)) };
    RepairStatus::decode(&body).map_err(|error| Fault::new(Kind::Internal, error.to_string()))
}
