//! Erasure coding on simulated clusters: directed tests, and the seeded `erasure` scenario.

mod conversion;
mod direct;
mod disk_order;
mod healing;
mod reads;
mod repair;
mod scenario;
mod scrub;
mod space;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use node_peer::{Node, Root};
use protocol_base::dag::ByteRange;
use protocol_base::erasure::StorageClass;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, Codec, Fault};
use protocol_metadata::metadata::{BucketName, ClassOp, ObjectKey, ObjectName, Op};
use testnet_sim::scenario::cluster::{Cluster, Host};
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::requests::actor;
use testnet_sim::scenario::{garbage, holdings, operator};
use testnet_sim::{CrashKind, SimEnv};

use super::helpers::{change, is_leader, on_cluster, put_object, read, running, wait_until};

const BUCKET: &str = "coded";
const TIMEOUT: Duration = Duration::from_secs(30);

/// One leaf that every class in these tests codes.
const ONE_LEAF: usize = 300_001;
/// Two coded leaves, and a last one that stays replicated.
const THREE_LEAVES: usize = (2 << 20) + 5_000;

/// An object that a test stored.
#[derive(Clone)]
struct File {
    root: Cid,
    bytes: Bytes,
}

impl File {
    /// Returns the leaves of at least 256 KiB.
    fn large_leaves(&self, cluster: &Cluster) -> Vec<Cid> {
        let blocks = holdings::blocks(cluster, self.root, self.bytes.len() as u64).unwrap();
        let is_large = |(cid, bytes): &(Cid, u64)| cid.codec() == Codec::Raw && *bytes >= 256 << 10;
        blocks.into_iter().filter(is_large).map(|(cid, _)| cid).collect()
    }
}

/// One zone and three replicas. Only a test starts a scrub, and no peer substitutes for another.
fn plain(plan: &mut Plan) {
    plan.zones.fill(Zone::default());
    plan.replicas = ReplicaCount::new(3).unwrap();
    plan.scrub.pass = Duration::from_secs(1 << 24);
    plan.heal.away = Duration::from_secs(3_600);
}

fn on_peers(peers: usize, test: impl AsyncFnOnce(&Arc<Cluster>)) {
    on_cluster(1, peers, plain, test);
}

fn class(text: &str) -> StorageClass {
    text.parse().unwrap()
}

fn name(bucket: &str, key: &str) -> ObjectName {
    ObjectName { bucket: BucketName::new(bucket).unwrap(), key: ObjectKey::new(key).unwrap() }
}

fn gateway(cluster: &Cluster) -> Node<SimEnv> {
    running(cluster).swap_remove(0)
}

fn random(cluster: &Cluster, len: usize) -> Bytes {
    let mut prng = cluster.world.prng();
    let mut bytes = vec![0; len.next_multiple_of(8)];
    bytes.chunks_mut(8).for_each(|word| word.copy_from_slice(&prng.next_u64().to_le_bytes()));
    Bytes::from(bytes).slice(..len)
}

fn body(bytes: &Bytes) -> impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + use<> {
    stream::iter([Ok(bytes.clone())])
}

async fn put_as(cluster: &Cluster, name: ObjectName, bytes: Bytes, public: bool) -> File {
    File { root: put_object(&gateway(cluster), name, bytes.clone(), public).await, bytes }
}

/// Stores `len` random bytes in [`BUCKET`].
async fn put(cluster: &Cluster, key: &str, len: usize) -> File {
    put_as(cluster, name(BUCKET, key), random(cluster, len), false).await
}

async fn propose(cluster: &Cluster, op: Op) -> Result<(), Fault> {
    gateway(cluster).meta().propose(op, actor(), TIMEOUT).await.map(drop)
}

/// Deletes an object, so that it is purged after the grace period.
async fn delete(cluster: &Cluster, ObjectName { bucket, key }: ObjectName) {
    propose(cluster, operator::short_trash(bucket.clone())).await.unwrap();
    propose(cluster, Op::Delete { bucket, key, precondition: Default::default() }).await.unwrap();
}

async fn set_class(cluster: &Cluster, bucket: &str, text: &str) {
    let op = ClassOp::Set { bucket: BucketName::new(bucket).unwrap(), class: class(text) };
    propose(cluster, Op::Class(op)).await.expect("the class fits");
}

/// Stores one object of each size in [`BUCKET`], and converts them.
async fn coded_files(cluster: &Cluster, class: &str, sizes: &[usize]) -> Vec<File> {
    let mut files = Vec::new();
    for (number, len) in sizes.iter().enumerate() {
        files.push(put(cluster, &number.to_string(), *len).await);
    }
    set_class(cluster, BUCKET, class).await;
    settle(cluster).await;
    for leaf in files.iter().flat_map(|file| file.large_leaves(cluster)) {
        assert!(holdings::holders(cluster, &leaf).is_empty(), "a replica of {leaf} is left");
    }
    files
}

/// Waits until every version is in its class and on its assigned peers, and nothing else is stored.
async fn settle(cluster: &Cluster) {
    let mut last = None;
    for _ in 0..150 {
        last = match holdings::check_settled(cluster).await {
            Ok(()) => garbage::inspect_all(cluster).await,
            Err(detail) => Some(detail),
        };
        if last.is_none() {
            break;
        }
        cluster.world.clock().sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(last, None);
    assert_eq!(cluster.world.failures(), [""; 0]);
}

/// Reads each file whole by name and by bare CID, and its middle third.
async fn assert_readable(node: &Node<SimEnv>, files: &[File]) {
    for File { root, bytes } in files {
        let (all, third) = (0..bytes.len(), bytes.len() / 3..bytes.len() / 3 * 2);
        let (named, bare) = (Root::Named(*root), Root::Bare(*root));
        for (root, part) in [(named, all.clone()), (bare, all), (named, third)] {
            let range = ByteRange { start: part.start as u64, end: Some(part.end as u64) };
            let found = read(node, root, range).await.map(|found| found == bytes[part]);
            assert_eq!(found, Ok(true), "{root:?}, {range:?}");
        }
    }
}

/// Cuts a peer's power, and waits until the others have a leader.
async fn stop(cluster: &Cluster, host: &Host) {
    host.crash(CrashKind::Power);
    wait_until(cluster, "a peer leads", || cluster.hosts().iter().any(|host| is_leader(host)))
        .await;
}

/// Starts the stopped peers, and waits until all see each other.
async fn restart(cluster: &Cluster) {
    let hosts: Vec<_> = cluster.hosts().into_iter().filter(|host| !host.is_retired()).collect();
    hosts.iter().for_each(Host::boot);
    let sees_all = |node: Node<SimEnv>| {
        hosts.iter().all(|host| node.peers().view().is_online(host.machine.peer()))
    };
    wait_until(cluster, "all peers are online", || {
        hosts.iter().all(|host| host.node().is_some_and(sees_all))
    })
    .await;
}
