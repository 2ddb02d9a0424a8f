//! Rolling upgrades and disaster recovery under crashes and power cuts.

use std::sync::Arc;
use std::time::Duration;

use node_peer::{Node, Root};
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use node_services::meta::recovery::{self, Survivor};
use protocol_base::dag::ByteRange;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, Kind};
use protocol_metadata::metadata::{Actor, ControlOp, FeatureLevel, Member, Op, query};
use testnet_sim::scenario::cluster::{Cluster, Host};
use testnet_sim::scenario::operator;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::{CrashKind, Oracle, SimEnv};

use super::helpers::{is_voter, on_cluster, read, store, wait_until};

const SEEDS: u64 = 6;
const TIMEOUT: Duration = Duration::from_secs(15);

/// Longer than an election, a repair round and a garbage collection round.
const SETTLE: Duration = Duration::from_secs(90);

fn three_replicas(plan: &mut Plan) {
    plan.replicas = ReplicaCount::new(3).expect("a valid count");
    plan.grace_ms = 4_000;
}

async fn start(cluster: &Cluster, host: &Arc<Host>) -> Node<SimEnv> {
    host.boot();
    wait_until(cluster, "the peer starts", || host.node().is_some()).await;
    host.node().expect("the peer is running")
}

async fn assert_readable(node: &Node<SimEnv>, roots: &[Cid]) {
    for root in roots {
        let pins = node.meta().read(Freshness::Latest, {
            let root = *root;
            move |state| query::pins_of(state, &root, 1)
        });
        assert_eq!(pins.await.expect("there is a quorum").len(), 1, "{root} is pinned");
        read(node, Root::Bare(*root), ByteRange::default()).await.expect("every block exists");
    }
}

async fn level_of(node: &Node<SimEnv>) -> FeatureLevel {
    node.meta().read(Freshness::Latest, query::level).await.expect("there is a quorum")
}

#[test]
#[ignore = "long"]
fn a_cluster_raises_itself_once_no_running_member_is_older() {
    const OLD: FeatureLevel = FeatureLevel(3);
    let body = async |world: testnet_sim::World| {
        let mut prng = world.prng();
        let mut plan = Plan::draw(&mut prng, Some(4));
        three_replicas(&mut plan);
        let oracle = Oracle::new(&world);
        let cluster = Cluster::new(&world, &oracle, plan, Default::default());
        let mut hosts = cluster.hosts();
        hosts.iter().for_each(|host| host.set_level(OLD));
        assert!(operator::form(&cluster).await, "the cluster forms");
        world.clock().sleep(TIMEOUT).await;

        // The learner goes last: while it runs, the voters alone must not be enough.
        hosts.sort_by_key(|host| !is_voter(host));
        let (learner, voters) = hosts.split_last().expect("there are hosts");
        let pause = || Op::Control(ControlOp::PauseGc { paused: true });
        let mut roots = Vec::new();
        for host in voters {
            roots.push(store(&learner.node().expect("the peer is running"), 4_000).await);
            host.crash(CrashKind::Power);
            host.set_level(FeatureLevel::LATEST);
            let node = start(&cluster, host).await;
            world.clock().sleep(TIMEOUT).await;
            let early = node.meta().propose(pause(), Actor::System, TIMEOUT).await.unwrap_err();
            assert!(early.kind == Kind::Unavailable && early.detail.contains("runs version"));
            assert_eq!(level_of(&node).await, OLD);
        }

        // An offline member does not block the raise, and the power fails at a random point of it.
        learner.crash(CrashKind::Power);
        world.clock().sleep(Duration::from_millis(prng.below(4_000))).await;
        voters.iter().for_each(|host| host.crash(CrashKind::Power));
        voters.iter().for_each(Host::boot);
        world.clock().sleep(TIMEOUT).await;
        let first = hosts[0].node().expect("the peer is running");
        first.meta().propose(pause(), Actor::System, TIMEOUT).await.expect("the level has risen");
        learner.set_level(FeatureLevel::LATEST);
        start(&cluster, learner).await;
        world.clock().sleep(TIMEOUT).await;
        for node in hosts.iter().map(|host| host.node().expect("the peer is running")) {
            assert_eq!(level_of(&node).await, FeatureLevel::FLOOR);
            assert_readable(&node, &roots).await;
        }

        let old = cluster.add(Zone::default());
        old.set_level(OLD);
        operator::invite(&cluster, &hosts[0], &old).await;
        old.boot();
        world.clock().sleep(TIMEOUT).await;
        assert!(old.is_down(), "an older build cannot join");
        assert_eq!(members(&first).await.len(), hosts.len());
    };
    for seed in crate::seeds(SEEDS) {
        testnet_sim::run(seed, false, body).expect("the runtime starts");
    }
}

async fn members(node: &Node<SimEnv>) -> Vec<Member> {
    let read = node.meta().read(Freshness::Latest, |state| query::members(state, None, 100));
    read.await.expect("there is a quorum")
}

/// Runs a recovery on a stopped peer, and cuts the power after `limit`.
async fn recover(cluster: &Cluster, host: &Host, member: Member, limit: Duration) {
    let env = host.machine.boot();
    let survivor = Survivor { member, now: env.wall() };
    tokio::select! {
        biased; // a recovery that has finished counts
        outcome = recovery::recover(env.disk(), survivor) => outcome.expect("the recovery succeeds"),
        () = cluster.world.clock().sleep(limit) => {}
    }
    host.machine.crash(CrashKind::Power);
}

#[test]
#[ignore = "long"]
fn a_recovered_survivor_keeps_its_data_and_ignores_the_old_majority() {
    for seed in crate::seeds(SEEDS) {
        on_cluster(seed, 3, three_replicas, async |cluster| {
            let (clock, hosts, mut prng) =
                (cluster.world.clock(), cluster.hosts(), cluster.world.prng());
            let gateway = hosts[0].node().expect("the peer is running");
            let mut roots = Vec::new();
            for size in [100, 4_000, 200_000] {
                roots.push(store(&gateway, size).await);
            }
            let last_index = gateway.meta().applied();
            clock.sleep(TIMEOUT).await;
            let position = prng.index(hosts.len()).expect("there are hosts");
            let [survivor, second, third] = [0, 1, 2].map(|step| &hosts[(position + step) % 3]);
            let mut known = members(&gateway).await.into_iter();
            let member = known.find(|member| member.peer == survivor.machine.peer());
            let member = member.expect("the survivor is a member");
            hosts.iter().for_each(|host| host.crash(CrashKind::Power));

            // The first attempt may be interrupted anywhere.
            let interrupted = Duration::from_micros(prng.below(5_000));
            recover(cluster, survivor, Member { raft_id: 1, ..member.clone() }, interrupted).await;
            recover(cluster, survivor, Member { raft_id: 2, ..member }, TIMEOUT).await;
            let node = start(cluster, survivor).await;
            clock.sleep(TIMEOUT).await;
            assert_readable(&node, &roots).await;
            assert!(node.meta().applied() > last_index + (1 << 31));

            // The old majority returns and writes its own history.
            let old = start(cluster, second).await;
            start(cluster, third).await;
            clock.sleep(SETTLE).await;
            let forked = store(&old, 4_000).await;
            roots.push(store(&node, 4_000).await);
            clock.sleep(SETTLE).await;
            assert_eq!(members(&node).await.len(), 1);
            let read = move |state: &dyn protocol_metadata::metadata::Source| {
                query::pins_of(state, &forked, 1)
            };
            assert_eq!(node.meta().read(Freshness::Latest, read).await, Ok(Vec::new()));

            // One of them rejoins. It keeps the forked block until garbage collection resumes.
            second.crash(CrashKind::Process);
            second.machine.device().discard_metadata();
            second.set_rejoining();
            operator::invite(cluster, survivor, second).await;
            let rejoined = start(cluster, second).await;
            clock.sleep(SETTLE).await;
            assert_eq!(members(&rejoined).await.len(), 2);
            assert_readable(&rejoined, &roots).await;
            rejoined.block(Root::Bare(forked)).await.expect("the block is not collected yet");
            let resume = Op::Control(ControlOp::PauseGc { paused: false });
            node.meta().propose(resume, Actor::System, TIMEOUT).await.expect("there is a quorum");
            clock.sleep(SETTLE).await;
            assert_eq!(rejoined.block(Root::Bare(forked)).await.unwrap_err().kind, Kind::NotFound);
            assert_readable(&node, &roots).await;
        });
    }
}
