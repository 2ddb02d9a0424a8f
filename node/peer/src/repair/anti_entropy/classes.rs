//! Runs one anti-entropy task for the replicas and one for each coding in use.
//!
//! All holders of a coded block have the same inventory row, although their fragments differ. A
//! coding is therefore repaired like replicas, with `k + m` holders in place of the replica count.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use protocol_base::erasure::StorageClass;
use protocol_base::{Fault, Kind};
use protocol_blocks::repair::{InventoryRequest, RepairStatus};
use tokio::sync::oneshot;

use super::handle::QueuedRequest;
use super::{Heal, HealInbox, HealSettings, task};
use crate::objects::coded::codings;
use crate::repair::RepairContext;

/// How often the codings in use are read.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs anti-entropy until the peer stops.
pub(crate) async fn run_anti_entropy<E: Env>(
    context: RepairContext<E>,
    settings: HealSettings,
    inbox: HealInbox,
) {
    let HealInbox { mut requests, mut status_requests, mut triggers, metrics } = inbox;
    let env = &context.env;
    let start = |class| {
        let (handle, inbox) = Heal::with_metrics(metrics.clone());
        env.spawn("heal.class", task::run(context.clone(), class, settings, inbox));
        handle
    };
    // A task ends when its handle is dropped.
    let mut tasks = BTreeMap::from([(StorageClass::Replicated, start(StorageClass::Replicated))]);
    let mut next_poll = env.now();
    loop {
        tokio::select! {
            biased; // a busy peer must still notice a new coding
            () = env.sleep_until(next_poll) => {
                if let Some(Ok(used)) = env.within(POLL_INTERVAL, codings(&context.objects)).await {
                    tasks.retain(|class, _| class.coding().is_none_or(|it| used.contains(&it)));
                    for class in used.into_iter().map(StorageClass::Coded) {
                        tasks.entry(class).or_insert_with(|| start(class));
                    }
                }
                next_poll = env.now().after(POLL_INTERVAL);
            }
            Some(request) = requests.recv() => {
                let (class, body) = InventoryRequest::split_class(request.body);
                if let Some(task) = tasks.get(&class) {
                    task.enqueue(QueuedRequest { body, ..request });
                } else {
                    let detail = format!("this peer does not know that class {class} is in use");
                    // The requester may have timed out.
                    drop(request.reply.send(Err(Fault::new(Kind::Conflict, detail))));
                }
            }
            Some(reply) = status_requests.recv() => {
                env.spawn("heal.status", report(tasks.values().cloned().collect(), reply));
            }
            Some(()) = triggers.recv() => tasks.values().for_each(Heal::call),
        }
    }
}

async fn report(tasks: Vec<Heal>, reply: oneshot::Sender<RepairStatus>) {
    let statuses = join_all(tasks.iter().map(Heal::status)).await;
    if let Some(total) = statuses.into_iter().flatten().reduce(|sum, more| sum.and(&more)) {
        // The client may have disconnected.
        drop(reply.send(total));
    }
}
