//! The final phase of a `faults` run: removes all faults, then checks recovery, durability,
//! replication and garbage collection.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use node_peer::{Node, Root};
use node_services::meta::Freshness;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind, Prng};
use protocol_metadata::metadata::{ObjectName, ObjectVersion, Source, query};

use super::cluster::{Cluster, Host};
use super::requests::{self, Client, fetch, object_name};
use super::{claims, garbage, redundancy, returns};
use crate::SimEnv;
use crate::history::Condition;
use crate::oracle::Object;
use crate::properties::durability::{self, ReadResult};
use crate::properties::liveness::{self, RECOVERY_TIMEOUT};
use crate::properties::{Property, Violation, gc_safety, sync_before_ack};
use crate::rng::nanos;

/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// An object counts as lost if it is still unreadable this long after the recovery deadline.
const LOST_AFTER: Duration = Duration::from_secs(240);
/// Number of pins, and of keys, that each peer must serve.
const SAMPLE: usize = 3;
/// Limit for listing the versions of a key. A run cannot write more.
const VERSIONS_MAX: usize = 1_000;

/// Restarts any stopped host until the run ends.
async fn keep_running(cluster: Arc<Cluster>) {
    loop {
        cluster.hosts().iter().for_each(Host::boot);
        cluster.world.clock().sleep(RETRY_INTERVAL).await;
    }
}

/// Removes all faults, runs every check and reports violations to the oracle.
pub(super) async fn run(cluster: &Arc<Cluster>, mut prng: Prng) {
    cluster.faults_stopped.store(true, Ordering::Relaxed);
    cluster.world.network().clear_faults(&cluster.world);
    cluster.hosts().iter().for_each(|host| host.reset_disk());
    if cluster.plan.ends_in_blackout {
        cluster.blackout();
    }
    cluster.world.spawn(keep_running(Arc::clone(cluster)));
    let recovery_deadline = cluster.world.clock().nanos() + nanos(RECOVERY_TIMEOUT);
    let hosts: Vec<_> = cluster.hosts().into_iter().filter(|host| !host.is_retired()).collect();
    let objects = cluster.oracle.objects();

    let samples = hosts.iter().map(|host| {
        let mut sample = objects.clone();
        prng.shuffle(&mut sample);
        sample.truncate(SAMPLE);
        check_peer_serves(cluster, Arc::clone(host), sample, prng.fork(), recovery_deadline)
    });
    let violations = join_all(samples.collect::<Vec<_>>()).await;
    violations.into_iter().flatten().for_each(|violation| report(cluster, violation));

    let loss_deadline = recovery_deadline + nanos(LOST_AFTER);
    let verifier = Verifier { cluster, hosts: &hosts, deadline: loss_deadline };
    let reads = objects.into_iter().map(|object| verifier.verify_pin(object, prng.fork()));
    let found = join_all(reads.collect::<Vec<_>>()).await;
    let keys = cluster.oracle.keys();
    let key_results = keys.iter().map(|key| verifier.verify_key(key, prng.fork()));
    let key_results = join_all(key_results.collect::<Vec<_>>()).await;
    let lossy = cluster.losses.load(Ordering::Relaxed) > 0;
    for result in found.into_iter().chain(key_results.into_iter().flatten()) {
        let at_millis = cluster.world.clock().nanos() / 1_000_000;
        let violations = durability::check(&result, lossy, at_millis)
            .or_else(|| sync_before_ack::check(&result, lossy, at_millis))
            .or_else(|| gc_safety::check(&result, lossy, at_millis));
        violations.into_iter().for_each(|violation| report(cluster, violation));
    }
    redundancy::check(cluster).await.into_iter().for_each(|violation| report(cluster, violation));
    let host = verifier.any_host(&mut prng);
    if let Err(detail) = claims::check_exact(cluster, host).await {
        cluster.oracle.record_violation(Property::Synced, detail);
    }
    if prng.chance(1, 4)
        && let Err(detail) = returns::check(cluster, host).await
    {
        cluster.oracle.record_violation(Property::Heals, detail);
    }
    if let Some(detail) = garbage::find(cluster).await {
        cluster.oracle.record_violation(Property::Collected, detail);
    }
}

fn report(cluster: &Cluster, violation: Violation) {
    cluster.oracle.record_violation(violation.property, violation.detail);
}

/// Checks that a peer serves sample reads and an upload before `deadline`.
async fn check_peer_serves(
    cluster: &Arc<Cluster>,
    host: Arc<Host>,
    sample: Vec<Object>,
    mut prng: Prng,
    deadline: u64,
) -> Vec<Violation> {
    let mut violations = Vec::new();
    for object in sample {
        let description = format!("download of {} through n{}", object.cid, host.number);
        let (root, bytes) = (object.cid, Some(object.bytes));
        let outcome = retry_until(cluster, deadline, async || {
            download(cluster, &host, root, bytes.clone(), prng.fork()).await
        });
        violations.extend(liveness_violation(cluster, description, outcome.await));
    }
    let mut keys = cluster.oracle.keys();
    prng.shuffle(&mut keys);
    for key in keys.into_iter().take(SAMPLE) {
        let description = format!("read of {key} through n{}", host.number);
        let outcome = retry_until(cluster, deadline, async || {
            let (oracle, key) = (cluster.oracle.clone(), key.clone());
            let read =
                async move |node| requests::read_current(&node, &oracle, &key).await.map(drop);
            or_unavailable(host.call(ATTEMPT_TIMEOUT, read).await)
        });
        violations.extend(liveness_violation(cluster, description, outcome.await));
    }
    let bytes = Bytes::from(format!("after the faults, through {}", host.number));
    let description = format!("upload through n{}", host.number);
    let outcome = retry_until(cluster, deadline, async || {
        let client = Client { cluster: Arc::clone(cluster), host: Arc::clone(&host) };
        let key = format!("after-{}", host.number);
        or_unavailable(
            client.try_put(key, Condition::Anyhow, bytes.clone(), prng.fork(), None).await,
        )
    });
    violations.extend(liveness_violation(cluster, description, outcome.await));
    violations
}

fn liveness_violation(
    cluster: &Cluster,
    description: String,
    outcome: Result<(), Fault>,
) -> Option<Violation> {
    let at_millis = cluster.world.clock().nanos() / 1_000_000;
    let text = match &outcome {
        Ok(()) => description,
        Err(fault) => format!("{description} ({}: {fault})", fault.kind),
    };
    liveness::check(&text, outcome.is_err(), at_millis)
}

/// Reads acknowledged data back through random peers.
struct Verifier<'a> {
    cluster: &'a Arc<Cluster>,
    hosts: &'a [Arc<Host>],
    deadline: u64,
}

impl Verifier<'_> {
    fn any_host(&self, prng: &mut Prng) -> &Arc<Host> {
        let index = prng.index(self.hosts.len()).unwrap_or(0);
        &self.hosts[index]
    }

    /// Tries to download pinned content.
    async fn verify_pin(&self, object: Object, mut prng: Prng) -> ReadResult {
        let Object { cid, bytes, gateway } = object;
        let outcome = retry_until(self.cluster, self.deadline, async || {
            let host = self.any_host(&mut prng);
            download(self.cluster, host, cid, Some(bytes.clone()), prng.fork()).await
        });
        let outcome = outcome.await;
        let description =
            format!("object {cid} of {} bytes, acknowledged by n{gateway}", bytes.len());
        self.read_result(&description, cid, &outcome)
    }

    /// Checks the history of a key, and tries to download each of its versions.
    async fn verify_key(&self, key: &str, mut prng: Prng) -> Vec<ReadResult> {
        let mut listed = None;
        let outcome = retry_until(self.cluster, self.deadline, async || {
            listed = Some(self.versions(key, &mut prng).await?);
            Ok(())
        });
        let outcome = outcome.await;
        let violations = liveness_violation(self.cluster, format!("listing of {key}"), outcome);
        violations.into_iter().for_each(|violation| report(self.cluster, violation));
        let numbers: Option<Vec<u64>> =
            listed.as_ref().map(|all| all.iter().map(|version| version.version).collect());
        self.cluster.oracle.check_key(key, numbers.as_deref());
        let listed = listed.unwrap_or_default();
        // The content of a deleted object may already be purged.
        if listed.first().is_none_or(ObjectVersion::is_delete_marker) {
            return Vec::new();
        }
        let versions = listed.iter().filter_map(|version| {
            let content = version.content.as_ref()?;
            Some(self.verify_version(key, version.version, content.root, prng.fork()))
        });
        join_all(versions.collect::<Vec<_>>()).await
    }

    async fn verify_version(
        &self,
        key: &str,
        version: u64,
        root: Cid,
        mut prng: Prng,
    ) -> ReadResult {
        let bytes = self.cluster.oracle.content(&root);
        let outcome = retry_until(self.cluster, self.deadline, async || {
            let host = self.any_host(&mut prng);
            let outcome = download(self.cluster, host, root, bytes.clone(), prng.fork()).await;
            if outcome.is_err() {
                // A request from the fault phase may have removed the version just now.
                let listed = self.versions(key, &mut prng).await?;
                if listed.iter().all(|other| other.version != version) {
                    return Ok(());
                }
            }
            outcome
        });
        let outcome = outcome.await;
        self.read_result(&format!("version {version} of {key}, content {root}"), root, &outcome)
    }

    /// Lists the versions of a key, newest first, and records a read of the current one.
    async fn versions(&self, key: &str, prng: &mut Prng) -> Result<Vec<ObjectVersion>, Fault> {
        let (oracle, key) = (self.cluster.oracle.clone(), key.to_owned());
        let request = async move |node: Node<SimEnv>| {
            requests::read_current(&node, &oracle, &key).await?;
            let ObjectName { bucket, key } = object_name(&key);
            let read =
                move |state: &dyn Source| query::versions(state, &bucket, &key, None, VERSIONS_MAX);
            node.meta().read(Freshness::Latest, read).await
        };
        or_unavailable(self.any_host(prng).call(ATTEMPT_TIMEOUT, request).await)
    }

    fn read_result(&self, description: &str, root: Cid, outcome: &Result<(), Fault>) -> ReadResult {
        let last = outcome.as_ref().err().map(|fault| format!("{}: {fault}", fault.kind));
        ReadResult {
            detail: format!("{description}, is lost ({})", last.unwrap_or_default()),
            is_readable: outcome.is_ok(),
            may_be_unsynced: self.cluster.oracle.may_be_unsynced(&root),
        }
    }
}

/// Retries until success or `deadline`, and returns the last result.
async fn retry_until(
    cluster: &Cluster,
    deadline: u64,
    mut attempt: impl AsyncFnMut() -> Result<(), Fault>,
) -> Result<(), Fault> {
    loop {
        let outcome = attempt().await;
        if outcome.is_ok() || cluster.world.clock().nanos() >= deadline {
            return outcome;
        }
        cluster.world.clock().sleep(RETRY_INTERVAL).await;
    }
}

fn or_unavailable<T>(outcome: Option<Result<T, Fault>>) -> Result<T, Fault> {
    outcome.unwrap_or_else(|| Err(Fault::new(Kind::Unavailable, "the peer did not respond")))
}

/// Downloads content through one peer. If the expected bytes are unknown, only the daemon's hash
/// check verifies them.
async fn download(
    cluster: &Cluster,
    host: &Host,
    root: Cid,
    bytes: Option<Bytes>,
    mut prng: Prng,
) -> Result<(), Fault> {
    let oracle = cluster.oracle.clone();
    let request = async move |node: Node<SimEnv>| match bytes {
        Some(bytes) => fetch(&node, &oracle, root, &bytes, ByteRange::default(), &mut prng).await,
        None => drain(&node, root).await,
    };
    or_unavailable(host.call(ATTEMPT_TIMEOUT, request).await)
}

async fn drain(node: &Node<SimEnv>, root: Cid) -> Result<(), Fault> {
    let mut download = node.download(Root::Bare(root), ByteRange::default()).await?;
    while let Some(piece) = download.next().await {
        piece?;
    }
    Ok(())
}
