//! Clients that publish and withdraw their cluster's objects.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use node_peer::objects::{Change, Description};
use node_peer::{Node, UploadOptions};
use node_services::meta::Freshness;
use protocol_base::{Fault, Prng};
use protocol_metadata::metadata::{ObjectName, Op, Outcome, Precondition, Source, SourceError};
use protocol_samples::ops;

use super::super::cluster::{Cluster, Host};
use super::super::requests::{actor, new_request, object_name};
use crate::SimEnv;

/// Objects per cluster.
pub const OBJECTS: u64 = 12;
/// Timeout of a request.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// Mean pause between two changes, in milliseconds.
const MEAN_INTERVAL_MS: u64 = 1_000;

pub(super) fn key(number: u64) -> String {
    format!("buoy {number}")
}

/// Uploads a cluster's objects as public, before faults start.
pub(super) async fn publish(cluster: &Arc<Cluster>) {
    for number in 0..OBJECTS {
        let Some(host) = cluster.hosts().first().cloned() else { return };
        if !put(&host, object_name(&key(number)), key(number).into(), true).await {
            cluster.world.record(format_args!("{} was not stored", key(number)), &[]);
        }
    }
}

/// Uploads an object. Returns whether the request was acknowledged.
pub(super) async fn put(host: &Host, name: ObjectName, bytes: Bytes, public: bool) -> bool {
    let stored = host.call(TIMEOUT, async move |node| {
        let request = new_request(node.env());
        let precondition = Precondition::default();
        let change = Change { actor: actor(), request, name, precondition };
        let description = Description { public, ..Description::default() };
        let bytes = stream::iter([Ok(bytes)]);
        node.put_object(change, description, bytes, UploadOptions::default()).await
    });
    matches!(stored.await, Some(Ok(_)))
}

/// Publishes and withdraws random objects until `until`. Counts acknowledged requests in `changes`.
pub(super) async fn run_client(
    cluster: Arc<Cluster>,
    mut prng: Prng,
    until: u64,
    changes: Arc<AtomicU64>,
) {
    let clock = cluster.world.clock();
    while clock.nanos() < until {
        clock.sleep(Duration::from_millis(prng.below(2 * MEAN_INTERVAL_MS))).await;
        let (number, is_public) = (prng.below(OBJECTS), prng.chance(1, 2));
        let hosts = cluster.hosts();
        let Some(host) = prng.index(hosts.len()).and_then(|at| hosts.get(at)) else { continue };
        if set_public(host, number, is_public).await {
            changes.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Publishes or withdraws an object. Returns whether the request was acknowledged.
pub async fn set_public(host: &Host, number: u64, is_public: bool) -> bool {
    let ObjectName { bucket, key } = object_name(&key(number));
    propose(host, ops::set_public(bucket, key, is_public)).await.is_some()
}

/// Returns the outcome of a command, if it was accepted and acknowledged.
pub(super) async fn propose(host: &Host, op: Op) -> Option<Outcome> {
    call(host, async move |node| node.meta().propose(op, actor(), TIMEOUT).await).await
}

/// Returns the result of a linearizable read, unless it fails.
pub(super) async fn read<T: Send + 'static>(
    host: &Host,
    query: impl Fn(&dyn Source) -> Result<T, SourceError> + Send + 'static,
) -> Option<T> {
    call(host, |node| async move { node.meta().read(Freshness::Latest, query).await }).await
}

/// Runs a request on a peer. An error goes to the trace.
pub(super) async fn call<T, F>(host: &Host, request: impl FnOnce(Node<SimEnv>) -> F) -> Option<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Fault>> + Send + 'static,
{
    let world = host.node()?.env().world().clone();
    let result = host.call(TIMEOUT, request).await?;
    result.inspect_err(|fault| world.record(format_args!("request failed: {fault}"), &[])).ok()
}
