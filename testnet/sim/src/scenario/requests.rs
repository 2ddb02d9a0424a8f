//! The requests that simulated clients can send. Each reports its outcome to the oracle.
//!
//! A request runs inside the peer's process, like an HTTP handler, and ends if that process
//! crashes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use node_peer::objects::{Change, Description, EditAt};
use node_peer::{Node, Root, UploadOptions};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind, Prng};
use protocol_metadata::metadata::{
    Actor, BucketName, ObjectKey, ObjectName, Op, Outcome, Precondition, RequestId, Tag, UserName,
    Written, query,
};
use protocol_samples::ops;

use super::cluster::{Cluster, Host};
use crate::SimEnv;
use crate::history::{Condition, ObservedVersion, Operation, Response, is_final};
use crate::oracle::{Object, Oracle};
use crate::properties::{Property, integrity};

/// The client's timeout for a request.
const TIMEOUT: Duration = Duration::from_secs(40);
/// Timeout of a metadata-only change.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(15);

/// A client, bound to the peer that serves its request.
pub(super) struct Client {
    pub(super) cluster: Arc<Cluster>,
    pub(super) host: Arc<Host>,
}

pub(super) fn key(number: u64) -> String {
    format!("name-{number}")
}

/// Returns the full name of a key in the scenario's bucket.
#[must_use]
pub fn object_name(key: &str) -> ObjectName {
    let bucket = BucketName::new("simulated").expect("the name is valid");
    ObjectName { bucket, key: ObjectKey::new(key).expect("the name is valid") }
}

/// Returns a unique request ID.
pub fn new_request(env: &SimEnv) -> RequestId {
    let mut bytes = [0; 16];
    env.fill_secret(&mut bytes);
    RequestId(bytes)
}

pub fn actor() -> Actor {
    Actor::User(UserName::admin())
}

fn change(env: &SimEnv, key: &str, condition: Condition) -> Change {
    let precondition = match condition {
        Condition::Anyhow => Precondition::default(),
        Condition::Absent => Precondition::absent(),
        Condition::Version(version) => Precondition::is(Tag::Version(version)),
    };
    Change { actor: actor(), request: new_request(env), name: object_name(key), precondition }
}

/// Converts a result into its form in the history.
fn to_response<T>(outcome: &Result<T, Fault>, done: impl FnOnce(&T) -> Response) -> Response {
    match outcome {
        Ok(value) => done(value),
        Err(fault) if is_final(fault.kind) => Response::Refused(fault.kind),
        Err(_) => Response::Nothing,
    }
}

fn written(written: &Written) -> Response {
    let now = ObservedVersion { version: written.version, root: written.root };
    Response::Written { now, replaced: written.replaced }
}

/// Unwraps `Outcome::Written`.
fn expect_written(outcome: Outcome) -> Result<Written, Fault> {
    if let Outcome::Written(written) = outcome { Ok(written) } else { Err(unexpected(&outcome)) }
}

fn unexpected(outcome: &Outcome) -> Fault {
    Fault::new(Kind::Internal, format!("unexpected response: {outcome:?}"))
}

/// Reads the current version of a key, and records the read in the history.
pub(super) async fn read_current(
    node: &Node<SimEnv>,
    oracle: &Oracle,
    key: &str,
) -> Result<Option<ObservedVersion>, Fault> {
    let number = oracle.begin(key, Operation::Read);
    let ObjectName { bucket, key } = object_name(key);
    let read =
        move |state: &dyn protocol_metadata::metadata::Source| query::object(state, &bucket, &key);
    let found = node.meta().read(Freshness::Latest, read).await;
    let found = found.map(|found| {
        let found = found?;
        Some(ObservedVersion { version: found.version, root: found.content?.root })
    });
    oracle.end(number, to_response(&found, |found| Response::Found(*found)));
    found
}

impl Client {
    /// Runs a write inside the peer's process and counts its outcome.
    async fn run_write<F>(&self, request: impl FnOnce(Node<SimEnv>) -> F)
    where
        F: Future<Output = Result<(), Fault>> + Send + 'static,
    {
        count_failure(&self.cluster.oracle, self.host.call(TIMEOUT, request).await);
    }

    async fn run_download<F>(&self, request: impl FnOnce(Node<SimEnv>) -> F)
    where
        F: Future<Output = Result<(), Fault>> + Send + 'static,
    {
        match self.host.call(TIMEOUT, request).await {
            Some(Ok(())) => self.cluster.oracle.delivered(),
            Some(Err(fault)) => self.cluster.oracle.failed(Some(fault.kind)),
            None => self.cluster.oracle.failed(None),
        }
    }

    /// Uploads an object. Sometimes the client disconnects partway.
    pub(super) async fn put(self, key: String, condition: Condition, bytes: Bytes, mut prng: Prng) {
        let disconnect_at = prng.chance(1, 12).then(|| prng.below(bytes.len() as u64 + 1));
        let oracle = self.cluster.oracle.clone();
        count_failure(&oracle, self.try_put(key, condition, bytes, prng, disconnect_at).await);
    }

    /// Uploads an object. With `disconnect_at`, the client disconnects after that many bytes.
    /// Returns `None` if there was no response.
    pub(super) async fn try_put(
        self,
        key: String,
        condition: Condition,
        bytes: Bytes,
        prng: Prng,
        disconnect_at: Option<u64>,
    ) -> Option<Result<(), Fault>> {
        let (cluster, host) = (self.cluster, Arc::clone(&self.host));
        let request = async move |node: Node<SimEnv>| {
            let (oracle, began) = (&cluster.oracle, cluster.world.clock().nanos());
            let root = oracle.record_content(&bytes);
            let number = oracle.begin(&key, Operation::Write { root: Some(root), condition });
            let source = source(node.env().clone(), bytes, prng, disconnect_at);
            let change = change(node.env(), &key, condition);
            let options = UploadOptions::default();
            let outcome = node.put_object(change, Description::default(), source, options).await;
            oracle.end(number, to_response(&outcome, written));
            let outcome = outcome?;
            if disconnect_at.is_some() || outcome.root != root {
                let detail = format!(
                    "upload {root} was acknowledged as {} (client disconnect: {disconnect_at:?})",
                    outcome.root
                );
                oracle.record_violation(Property::Genuine, detail);
            }
            on_acknowledged(&cluster, &host, oracle.uploaded(root, began), began);
            Ok(())
        };
        self.host.call(TIMEOUT, request).await
    }

    /// Adds bytes to the end of an object.
    pub(super) async fn append(self, key: String, suffix: Bytes, prng: Prng) {
        let (cluster, host) = (Arc::clone(&self.cluster), Arc::clone(&self.host));
        self.run_write(async move |node| {
            let (oracle, began) = (&cluster.oracle, cluster.world.clock().nanos());
            let operation = Operation::Write { root: None, condition: Condition::Anyhow };
            let number = oracle.begin(&key, operation);
            let source = source(node.env().clone(), suffix.clone(), prng, None);
            let change = change(node.env(), &key, Condition::Anyhow);
            let options = UploadOptions::default();
            let outcome = node.edit_object(change, EditAt::End, source, options).await;
            oracle.end(number, to_response(&outcome, written));
            let outcome = outcome?;
            let before = outcome.replaced.and_then(|version| oracle.root_of(&key, version));
            if let Some(before) = before.and_then(|root| oracle.content(&root)) {
                let bytes = Bytes::from([before, suffix].concat());
                if oracle.record_content(&bytes) != outcome.root {
                    let detail =
                        format!("version {} does not contain the appended bytes", outcome.version);
                    oracle.record_violation(Property::Genuine, detail);
                }
            }
            on_acknowledged(&cluster, &host, oracle.uploaded(outcome.root, began), began);
            Ok(())
        })
        .await;
    }

    /// Deletes an object. Blocks that others share must stay.
    pub(super) async fn delete(self, key: String) {
        let oracle = self.cluster.oracle.clone();
        self.run_write(async move |node| {
            let number = oracle.begin(&key, Operation::Delete);
            let ObjectName { bucket, key } = object_name(&key);
            let op = Op::Delete { bucket, key, precondition: Precondition::default() };
            let outcome = node.meta().propose(op, actor(), COMMIT_TIMEOUT).await;
            let outcome = outcome.and_then(|outcome| {
                if let Outcome::Deleted { version } = outcome {
                    Ok(version)
                } else {
                    Err(unexpected(&outcome))
                }
            });
            oracle.end(number, to_response(&outcome, |version| Response::Deleted(*version)));
            outcome.map(drop)
        })
        .await;
    }

    /// Copies an object to another key.
    pub(super) async fn copy(self, from: String, to: String) {
        let oracle = self.cluster.oracle.clone();
        self.run_write(async move |node| {
            let operation = Operation::Write { root: None, condition: Condition::Anyhow };
            let number = oracle.begin(&to, operation);
            let op = ops::copy(object_name(&from), object_name(&to));
            let outcome = node.meta().propose(op, actor(), COMMIT_TIMEOUT).await;
            let outcome = outcome.and_then(expect_written);
            oracle.end(number, to_response(&outcome, written));
            outcome.map(drop)
        })
        .await;
    }

    /// Moves an object to another name.
    pub(super) async fn rename(self, from: String, to: String) {
        let oracle = self.cluster.oracle.clone();
        self.run_write(async move |node| {
            if from == to {
                return Ok(());
            }
            let operation = Operation::Write { root: None, condition: Condition::Anyhow };
            let (delete, write) =
                (oracle.begin(&from, Operation::Delete), oracle.begin(&to, operation));
            let op = ops::rename(object_name(&from), object_name(&to));
            let outcome = node.meta().propose(op, actor(), COMMIT_TIMEOUT).await;
            let outcome = outcome.and_then(expect_written);
            oracle.end(
                delete,
                to_response(&outcome, |written| Response::Deleted(Some(written.version))),
            );
            oracle.end(write, to_response(&outcome, written));
            outcome.map(drop)
        })
        .await;
    }

    /// Looks up an object and downloads a random range of it.
    pub(super) async fn read(self, key: String, mut prng: Prng) {
        let oracle = self.cluster.oracle.clone();
        self.run_download(async move |node| {
            let Some(ObservedVersion { root, .. }) = read_current(&node, &oracle, &key).await?
            else {
                return Ok(());
            };
            // The bytes may be unknown if the write that created them got no response.
            let Some(bytes) = oracle.content(&root) else { return Ok(()) };
            let range = range(bytes.len() as u64, &mut prng);
            fetch(&node, &oracle, root, &bytes, range, &mut prng).await
        })
        .await;
    }

    /// Uploads bytes as a pin, which has no key.
    pub(super) async fn pin(self, bytes: Bytes, mut prng: Prng) {
        let (cluster, host) = (Arc::clone(&self.cluster), Arc::clone(&self.host));
        self.run_write(async move |node| {
            let began = cluster.world.clock().nanos();
            let disconnect_at = prng.chance(1, 12).then(|| prng.below(bytes.len() as u64 + 1));
            let env = node.env().clone();
            let (request, source) =
                (new_request(&env), source(env, bytes.clone(), prng, disconnect_at));
            let options = UploadOptions::default();
            let cid = node.pin_content(actor(), request, source, options).await?.root.cid;
            if disconnect_at.is_some() {
                let detail = format!("upload {cid} was acknowledged although it was incomplete");
                cluster.oracle.record_violation(Property::Genuine, detail);
            }
            let object = Object { cid, bytes, gateway: host.number };
            let count = cluster.oracle.acknowledged(object, began);
            on_acknowledged(&cluster, &host, count, began);
            Ok(())
        })
        .await;
    }

    /// Downloads content by its root.
    pub(super) async fn download(self, object: Object, mut prng: Prng) {
        let oracle = self.cluster.oracle.clone();
        self.run_download(async move |node| {
            let range = range(object.bytes.len() as u64, &mut prng);
            fetch(&node, &oracle, object.cid, &object.bytes, range, &mut prng).await
        })
        .await;
    }

    /// Removes a pin. Blocks that other content shares must stay.
    pub(super) async fn unpin(self, root: Cid) {
        let oracle = self.cluster.oracle.clone();
        oracle.deleting(root);
        self.run_write(async move |node| {
            let op = Op::Unpin { root };
            match node.meta().propose(op, Actor::System, COMMIT_TIMEOUT).await {
                Err(fault) if !is_final(fault.kind) => Err(fault),
                Ok(_) | Err(_) => {
                    oracle.deleted(root);
                    Ok(())
                }
            }
        })
        .await;
    }
}

/// Counts a change that failed or got no response.
fn count_failure(oracle: &Oracle, outcome: Option<Result<(), Fault>>) {
    match outcome {
        Some(Ok(())) => {}
        Some(Err(fault)) => oracle.refused(Some(fault.kind)),
        None => oracle.refused(None),
    }
}

/// Injects any fault that the plan ties to this acknowledgement.
fn on_acknowledged(cluster: &Cluster, host: &Host, count: u64, began: u64) {
    let elapsed = Duration::from_nanos(cluster.world.clock().nanos() - began);
    cluster.inject_after_ack(host, count, elapsed);
}

/// Draws a byte range, which is the whole object half of the time.
fn range(size: u64, prng: &mut Prng) -> ByteRange {
    if prng.chance(1, 2) {
        return ByteRange::default();
    }
    let start = prng.below(size);
    ByteRange { start, end: Some(start + prng.below(size - start + 1)) }
}

/// Streams `bytes` in random pieces with occasional delays. With `disconnect_at`, the stream fails
/// after that many bytes.
fn source(
    env: SimEnv,
    bytes: Bytes,
    prng: Prng,
    disconnect_at: Option<u64>,
) -> impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static {
    let disconnect_at = disconnect_at.and_then(|at| usize::try_from(at).ok());
    let state = (env, bytes, prng, 0);
    Box::pin(stream::unfold(state, move |(env, bytes, mut prng, sent)| async move {
        if prng.chance(1, 8) {
            env.sleep_until(env.now().after(Duration::from_millis(prng.below(50)))).await;
        }
        if disconnect_at.is_some_and(|disconnect_at| sent >= disconnect_at) {
            let disconnected = Fault::new(Kind::Invalid, "the client disconnected");
            return Some((Err(disconnected), (env, Bytes::new(), prng, usize::MAX)));
        }
        if sent >= bytes.len() {
            return None;
        }
        let len = 1 + usize::try_from(prng.below(400 << 10)).unwrap_or(0);
        let end = sent.saturating_add(len).min(bytes.len());
        let piece = bytes.slice(sent..end);
        Some((Ok(piece), (env, bytes, prng, end)))
    }))
}

/// Downloads a range and compares every byte. Reports mismatches to the oracle, and returns
/// download errors.
pub(super) async fn fetch(
    node: &Node<SimEnv>,
    oracle: &Oracle,
    root: Cid,
    bytes: &Bytes,
    range: ByteRange,
    prng: &mut Prng,
) -> Result<(), Fault> {
    let report_mismatch = |detail: String| {
        oracle.record_violation(Property::Genuine, format!("object {root}: {detail}"));
    };
    let mut download = node.download(Root::Bare(root), range).await?;
    if let Some(detail) = integrity::check_size(bytes, download.size()) {
        report_mismatch(detail);
    }
    let end = range.end.unwrap_or(u64::MAX).min(bytes.len() as u64);
    let mut at = range.start;
    while let Some(piece) = download.next().await {
        let piece = piece?;
        if let Some(detail) = integrity::check_piece(bytes, at, &piece) {
            report_mismatch(detail);
        }
        at += piece.len() as u64;
        if prng.chance(1, 20) {
            let env = node.env();
            env.sleep_until(env.now().after(Duration::from_millis(prng.below(200)))).await;
        }
    }
    if let Some(detail) = integrity::check_end(end, at) {
        report_mismatch(detail);
    }
    Ok(())
}
