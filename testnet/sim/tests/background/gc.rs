//! Event-driven garbage collection on a cluster of one peer.

use std::time::Duration;

use node_peer::{Founding, HealSettings, Node, NodeSettings, StartMode};
use node_services::store::Store;
use protocol_base::OwnerId;
use protocol_base::invite::secret_hash;
use protocol_base::topology::ReplicaCount;
use protocol_metadata::metadata::{
    Actor, BucketName, Content, ContentType, ControlOp, DisplayName, ObjectKey, Op, Outcome,
    Precondition, UserName, upload_in,
};
use protocol_samples::ops;
use testnet_sim::{CrashKind, Machine, SimEnv, World};

use super::{block, holds, put, start_store, store_settings};

/// Longer than the grace period and a batch of events, and shorter than a lease.
const SETTLE: Duration = Duration::from_secs(8);
const LEASE_MS: u64 = 600_000;

struct Peer {
    world: World,
    machine: Machine,
    node: Node<SimEnv>,
}

impl Peer {
    async fn start(world: World, machine: Machine) -> Self {
        let name = DisplayName::new("test").expect("a valid name");
        let founding = Founding {
            cluster_name: name.clone(),
            admin_token_hash: secret_hash(b"token"),
            replicas: ReplicaCount::MIN,
            grace_ms: 1_000,
        };
        let settings = NodeSettings {
            heal: HealSettings { interval: SETTLE / 2, ..HealSettings::default() },
            ..NodeSettings::new(StartMode::Found(founding), name, store_settings())
        };
        let node =
            Box::pin(node_peer::start(machine.boot(), settings)).await.expect("the peer starts");
        world.clock().sleep(SETTLE).await;
        Self { world, machine, node }
    }

    fn store(&self) -> &Store<SimEnv> {
        &self.node.objects().store
    }

    async fn propose(&self, op: Op) -> Outcome {
        let admin = Actor::User(UserName::admin());
        self.node.meta().propose(op, admin, SETTLE).await.expect("the command is accepted")
    }

    async fn open_session(&self) -> u64 {
        let raft_id = self.node.meta().status().raft_id.0;
        let outcome = self.propose(Op::OpenSession { raft_id, ttl_ms: LEASE_MS }).await;
        let session =
            if let Outcome::SessionOpened { session } = outcome { Some(session) } else { None };
        session.expect("a session is opened")
    }

    /// Stores block `number` as an object with that key.
    async fn commit(&self, number: u64, upload: OwnerId) {
        put(self.store(), number, upload).await;
        let (root, bytes) = block(number);
        let (size, content_type) = (bytes.len() as u64, ContentType::default());
        let op =
            ops::put_creating(bucket(), key(number), Content { root, size, content_type, upload });
        self.propose(op).await;
        self.propose(testnet_sim::scenario::operator::short_trash(bucket())).await;
    }

    /// Waits for collection, and returns which of the first ten blocks remain.
    async fn remaining(&self) -> Vec<u64> {
        self.world.clock().sleep(SETTLE).await;
        let mut remaining = Vec::new();
        for number in 0..10 {
            remaining.extend(holds(self.store(), number).await.then_some(number));
        }
        remaining
    }

    /// Returns the sweeps, the owners checked and the rows summarised so far.
    fn reads(&self) -> [u64; 3] {
        let metrics = self.node.scan_metrics();
        [metrics.gc_sweeps.get(), metrics.gc_owners.get(), metrics.summary_rows.get()]
    }
}

fn bucket() -> BucketName {
    BucketName::new("box").expect("a valid name")
}

fn key(number: u64) -> ObjectKey {
    ObjectKey::new(&number.to_string()).expect("a valid key")
}

fn delete(number: u64) -> Op {
    Op::Delete { bucket: bucket(), key: key(number), precondition: Precondition::default() }
}

fn with_peer(test: impl AsyncFnOnce(Peer)) {
    let body = async |world: World| {
        let machine = Machine::new(&world, 0);
        test(Box::pin(Peer::start(world, machine)).await).await;
    };
    testnet_sim::run(1, false, body).expect("the runtime starts");
}

#[test]
fn a_dropped_upload_is_collected_while_its_session_stays_open() {
    with_peer(async |peer| {
        let begin = async || peer.node.objects().sessions.begin().await.unwrap();
        let (cancelled, committed, active) = (begin().await, begin().await, begin().await);
        let late_owner = cancelled.owner();
        put(peer.store(), 0, cancelled.owner()).await;
        peer.commit(1, committed.owner()).await;
        put(peer.store(), 2, active.owner()).await;
        drop((cancelled, committed));
        assert_eq!(peer.remaining().await, [1, 2]);
        // A write that was still in flight.
        put(peer.store(), 3, late_owner).await;
        assert_eq!(peer.remaining().await, [1, 2]);
    });
}

#[test]
fn every_kind_of_dead_owner_is_collected_without_a_sweep() {
    with_peer(async |peer| {
        let [sweeps, ..] = peer.reads();
        let (session, other) = (peer.open_session().await, peer.open_session().await);
        let [abandoned, leased, deleted, kept] = [0, 1, 2, 3].map(|n| upload_in(session, n));
        put(peer.store(), 0, abandoned).await;
        peer.propose(Op::BeginUpload { upload: leased, ttl_ms: LEASE_MS }).await;
        put(peer.store(), 1, leased).await;
        peer.commit(2, deleted).await;
        peer.commit(3, kept).await;
        put(peer.store(), 4, upload_in(other, 0)).await;
        assert_eq!(peer.remaining().await, [0, 1, 2, 3, 4]);

        peer.propose(Op::CloseSession { session }).await;
        assert_eq!(peer.remaining().await, [1, 2, 3, 4]);
        peer.propose(Op::EndUpload { upload: leased }).await;
        assert_eq!(peer.remaining().await, [2, 3, 4]);
        peer.propose(delete(2)).await;
        assert_eq!(peer.remaining().await, [3, 4]);

        // Late references of dead owners are removed. Their blocks are deleted unless shared.
        put(peer.store(), 5, deleted).await;
        peer.store().claim(vec![block(3).0], abandoned, false).await.unwrap();
        assert_eq!(peer.remaining().await, [3, 4]);
        let owners = peer.store().owners_after(None, 10).await.unwrap();
        assert_eq!(owners, [kept, upload_in(other, 0)]);
        assert_eq!(peer.reads()[0], sweeps);
    });
}

#[test]
fn an_idle_peer_reads_nothing_and_one_deletion_checks_one_owner() {
    with_peer(async |peer| {
        let session = peer.open_session().await;
        for number in 0..100 {
            peer.commit(number, upload_in(session, number)).await;
        }
        peer.propose(Op::CloseSession { session }).await;
        assert_eq!(peer.remaining().await.len(), 10);
        let [sweeps, owners, rows] = peer.reads();
        assert!(owners >= 100 && rows >= 100, "{owners} owners, {rows} rows");

        peer.world.clock().sleep(10 * SETTLE).await;
        assert_eq!(peer.reads(), [sweeps, owners, rows]);
        // These change the settings, and nothing dies in between.
        for paused in [true, false] {
            peer.propose(Op::Control(ControlOp::PauseGc { paused })).await;
        }
        peer.propose(delete(0)).await;
        assert_eq!(peer.remaining().await.len(), 9);
        assert_eq!(peer.reads(), [sweeps, owners + 1, rows]);
    });
}

#[test]
fn owners_that_died_during_a_pause_are_collected_on_resume() {
    with_peer(async |peer| {
        let session = peer.open_session().await;
        put(peer.store(), 0, upload_in(session, 0)).await;
        peer.propose(Op::Control(ControlOp::PauseGc { paused: true })).await;
        peer.propose(Op::CloseSession { session }).await;
        assert_eq!(peer.remaining().await, [0]);
        peer.propose(Op::Control(ControlOp::PauseGc { paused: false })).await;
        assert!(peer.remaining().await.is_empty());
    });
}

#[test]
fn a_pause_that_outlasts_a_restart_delays_the_first_sweep() {
    with_peer(async |peer| {
        let session = peer.open_session().await;
        put(peer.store(), 0, upload_in(session, 0)).await;
        peer.propose(Op::Control(ControlOp::PauseGc { paused: true })).await;
        peer.propose(Op::CloseSession { session }).await;
        assert_eq!(peer.remaining().await, [0]);
        let Peer { world, machine, .. } = peer;
        machine.crash(CrashKind::Process);
        let peer = Box::pin(Peer::start(world, machine)).await;
        assert_eq!(peer.remaining().await, [0]);
        peer.propose(Op::Control(ControlOp::PauseGc { paused: false })).await;
        assert!(peer.remaining().await.is_empty());
    });
}

#[test]
fn a_requested_sweep_frees_owners_whose_session_was_never_opened() {
    with_peer(async |peer| {
        let session = peer.open_session().await;
        put(peer.store(), 0, upload_in(session, 0)).await;
        put(peer.store(), 1, upload_in(session | (1 << 40), 0)).await;
        assert_eq!(peer.remaining().await, [0, 1]);
        peer.node.collect().await.unwrap();
        assert_eq!(peer.remaining().await, [0]);
    });
}

#[test]
fn garbage_from_before_a_restart_is_collected() {
    with_peer(async |peer| {
        let session = peer.open_session().await;
        peer.commit(1, upload_in(session, 1)).await;
        peer.propose(Op::CloseSession { session }).await;
        let Peer { world, machine, .. } = peer;
        machine.crash(CrashKind::Process);
        put(&start_store(&machine).await, 0, upload_in(session, 0)).await;
        machine.crash(CrashKind::Process);
        assert_eq!(Box::pin(Peer::start(world, machine)).await.remaining().await, [1]);
    });
}
