//! Degraded writes: accepts one copy of a block while one of two storage peers is offline or has no working disk.
//!
//! A peer counts as offline only if the other members that the gateway reaches agree. Before the
//! gateway acknowledges the write, it marks the holder in the metadata. Anti-entropy clears that mark.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::calls::GetOfflinePeer;
use node_services::meta::Freshness;
use node_services::peers::View;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId};
use protocol_metadata::metadata::{Actor, Op, SettingOp, query};

use super::ObjectContext;
use super::propose::COMMIT_TIMEOUT;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The most members that a gateway asks to confirm an outage.
const OBSERVERS_MAX: usize = 3;

/// How often a replica write checks whether its target has gone offline.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long each attempt of a failed write waits for the members to notice an outage.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// Counts the uploads that this gateway accepted with one copy.
#[derive(Debug, Default)]
pub(super) struct DegradedCount(AtomicU64);

impl<E: Env> ObjectContext<E> {
    /// Returns how many uploads this gateway has accepted with one copy since it started.
    #[must_use]
    pub fn degraded_writes(&self) -> u64 {
        self.state.degraded.0.load(Ordering::Relaxed)
    }

    /// Returns whether a write that starts now may get only one copy.
    pub async fn writes_one_copy(&self) -> bool {
        offline_storage_peer(&self.peers.view()).is_some() && is_allowed(self).await
    }
}

/// Returns the offline one of two storage peers, if the other is online.
pub(crate) fn offline_storage_peer(view: &View) -> Option<PeerId> {
    let [first, second] = view.storage_pair()?;
    match (view.is_online(first), view.is_online(second)) {
        (false, true) => Some(first),
        (true, false) => Some(second),
        (true, true) | (false, false) => None,
    }
}

async fn is_allowed<E: Env>(context: &ObjectContext<E>) -> bool {
    context.meta.read(Freshness::Local, query::allows_degraded_writes).await.unwrap_or(false)
}

/// Awaits a replica write to `peer`. Returns `None` as soon as the block may do without that peer.
pub(super) async fn unless_offline<E: Env, T: Send>(
    context: &ObjectContext<E>,
    peer: PeerId,
    write: impl Future<Output = Result<T, Fault>> + Send,
) -> Result<Option<T>, Fault> {
    let mut outage = Box::pin(wait_for_outage(context, peer));
    let fault = tokio::select! {
        biased; // a second copy is better than an outage
        written = write => match written {
            Ok(stored) => return Ok(Some(stored)),
            Err(fault) => fault,
        },
        () = &mut outage => return Ok(None),
    };
    // The peer itself reports that it has no working disk, so no other member has to confirm that.
    if fault.kind == Kind::Internal && is_allowed(context).await {
        return Ok(None);
    }
    let timeout = context.rpc.timeouts().scale(DETECTION_TIMEOUT);
    let is_offline = fault.kind == Kind::Unavailable
        && is_allowed(context).await
        && context.env.within(timeout, outage).await.is_some();
    if is_offline { Ok(None) } else { Err(fault) }
}

async fn wait_for_outage<E: Env>(context: &ObjectContext<E>, peer: PeerId) {
    while !is_outage_confirmed(context, peer).await {
        context.env.sleep_until(context.env.now().after(POLL_INTERVAL)).await;
    }
}

async fn is_outage_confirmed<E: Env>(context: &ObjectContext<E>, peer: PeerId) -> bool {
    let view = context.peers.view();
    if offline_storage_peer(&view) != Some(peer) || !is_allowed(context).await {
        return false;
    }
    let mut requests = Vec::new();
    for observer in view.peers().keys() {
        if *observer != view.own() && view.is_online(*observer) && requests.len() < OBSERVERS_MAX {
            requests.push(ask_observer(context, *observer));
        }
    }
    let answers = join_all(requests).await;
    answers.iter().all(|offline| *offline == Some(peer))
}

/// Returns the storage peer that `observer` considers offline.
async fn ask_observer<E: Env>(context: &ObjectContext<E>, observer: PeerId) -> Option<PeerId> {
    context.rpc.call(observer, Class::Control, GetOfflinePeer, REQUEST_TIMEOUT).await.ok()?
}

/// Marks the peers that hold the only copy of an upload's blocks. The blocks must be durable
/// already, so that a holder which has seen the mark also lists them.
pub(super) async fn mark_holders<E: Env>(
    context: &ObjectContext<E>,
    holders: BTreeSet<PeerId>,
) -> Result<(), Fault> {
    for holder in holders {
        let op = Op::Setting(SettingOp::MarkSingleCopies { holder });
        if let Err(fault) = context.meta.propose(op, Actor::System, COMMIT_TIMEOUT).await {
            let detail = format!("cannot accept a write with one copy: {}", fault.detail);
            return Err(Fault::new(Kind::Unavailable, detail));
        }
    }
    context.state.degraded.0.fetch_add(1, Ordering::Relaxed);
    Ok(())
}
