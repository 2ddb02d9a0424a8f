//! Serves inventory requests from other peers.
//!
//! Responses pause during an eviction, so none reports a replica that is being deleted. A request
//! never changes local state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use protocol_base::{Fault, Kind, PeerId};
use protocol_blocks::repair::{
    self, InventoryRequest, InventoryResponse, ReplicaAssignment, ResponseAction, Scope, Summary,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::handle::QueuedRequest;
use super::inventory::{Inventory, InventorySnapshot, SummaryAge, page, placement_of};
use crate::repair::RepairContext;

/// Requests served concurrently. Each reads the index or computes for a few milliseconds.
const RESPONSES_MAX: u32 = 8;

/// Limits concurrent responses and lets an eviction pause them. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct ResponseGate(Arc<Semaphore>);

impl ResponseGate {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(RESPONSES_MAX as usize)))
    }

    /// Waits for responses in progress and blocks new ones until the permit is dropped. Returns
    /// `None` on shutdown.
    pub(super) async fn pause(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.0).acquire_many_owned(RESPONSES_MAX).await.ok()
    }
}

/// Serves requests until the peer stops.
pub(super) async fn serve<E: Env>(
    context: RepairContext<E>,
    inventory: Inventory,
    gate: ResponseGate,
    mut requests: mpsc::Receiver<QueuedRequest>,
) {
    while let Some(QueuedRequest { from, body, reply }) = requests.recv().await {
        let Ok(permit) = Arc::clone(&gate.0).acquire_owned().await else { return };
        let context = context.clone();
        let inventory = inventory.clone();
        context.env.clone().spawn("heal.answer", async move {
            // The requester may have timed out.
            drop(reply.send(handle_request(&context, &inventory, from, &body).await));
            drop(permit);
        });
    }
}

async fn handle_request<E: Env>(
    context: &RepairContext<E>,
    inventory: &Inventory,
    from: PeerId,
    body: &[u8],
) -> Result<Bytes, Fault> {
    let request = InventoryRequest::decode(body).map_err(|error| {
        Fault::new(Kind::Invalid, format!("invalid inventory request: {error}"))
    })?;
    let (own, placement) = {
        let view = context.peers.view();
        (view.own(), Arc::clone(view.placement()))
    };
    let class = inventory.class();
    let epoch = placement.topology().epoch();
    let placement = placement_of(context, placement, class).await;
    let plain = Scope { epoch, absent: BTreeMap::new() };
    let partial = |summary: Summary| InventorySnapshot {
        own,
        class,
        assignment: Arc::new(ReplicaAssignment::new(placement, plain)),
        summary: Arc::new(summary),
        full_scan: Duration::ZERO,
        work: Duration::ZERO,
    };
    let snapshot = match &request {
        InventoryRequest::All { scope, .. } | InventoryRequest::Groups { scope, .. }
            if scope.epoch == epoch =>
        {
            inventory.snapshot(scope.clone(), SummaryAge::Recent).await?
        }
        // The requester deletes its replicas on this response, so it must come from the index and
        // not from the cached summary.
        InventoryRequest::Check { epoch: requests, sums } if *requests == epoch => {
            let partitions = Some(sums.iter().map(|(partition, _)| *partition).collect());
            let rows_read = &context.scan_metrics.summary_rows;
            partial(
                context.store.summarize(class, partitions, context.bugs, rows_read, None).await?,
            )
        }
        // Rows come directly from the store. On an epoch mismatch, the response is only the epoch.
        InventoryRequest::Rows { .. }
        | InventoryRequest::All { .. }
        | InventoryRequest::Groups { .. }
        | InventoryRequest::Check { .. } => partial(Summary::new()),
    };
    let respond = move || repair::answer(&snapshot.view(), from, request);
    let handle_request = match context.env.compute(respond).await {
        ResponseAction::Now(handle_request) => handle_request,
        ResponseAction::Read { partitions, after } => {
            InventoryResponse::Rows(page(&context.store, class, partitions, after).await?)
        }
    };
    Ok(handle_request.encode())
}
