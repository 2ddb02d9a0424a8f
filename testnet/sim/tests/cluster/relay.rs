//! Replicas relay an upload's blocks to each other. Every replica gets them, and the gateway sends
//! a block itself if a relay is late.

use std::time::Duration;

use futures::{StreamExt as _, stream};
use node_peer::objects::begin_upload;
use node_peer::{Node, Root, UploadOptions};
use node_runtime::env::Env as _;
use protocol_base::dag::ByteRange;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_blocks::transfer::ForwardPolicy;
use protocol_metadata::metadata::{Actor, Op, SettingOp};
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::requests::{actor, new_request};
use testnet_sim::{CrashKind, LinkProfile, SimEnv};

use super::helpers::{on_cluster, store, wait_until};

/// Large enough for an object to span several blocks.
const OBJECT_BYTES: usize = 5 << 20;
/// The object's leaves plus its root.
const OBJECT_BLOCKS: u64 = 6;

/// The rate of every peer's uplink, in bytes per second.
const UPLINK_RATE: u64 = 25_000_000;
const FILE_BYTES: usize = 2 << 20;
const FILES: u64 = 24;
/// Each file has two leaves and a root.
const TOTAL_BLOCKS: u64 = 3 * FILES;
const TOTAL_BYTES: u64 = FILES * FILE_BYTES as u64;

/// Uploads an object to five replicas under the relay rule `rule`. Returns the copies relayed, the
/// jobs that other peers took from the gateway, and the jobs left in its queue.
fn relay_counts(rule: ForwardPolicy, bytes_len: usize, blocks: u64) -> (u64, u64, u64) {
    let mut counts = (0, 0, 0);
    let full_replication = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(5).expect("5 is a valid replica count");
        plan.spread = rule;
        plan.zones.fill(Zone::default());
    };
    on_cluster(11, 5, full_replication, async |cluster| {
        // Wait until every work queue knows the membership.
        let clock = cluster.world.clock();
        clock.sleep(Duration::from_secs(2)).await;
        let nodes: Vec<_> = cluster.hosts().iter().filter_map(|host| host.node()).collect();
        let held = |node: &Node<SimEnv>| node.usage().blocks;
        let before: Vec<u64> = nodes.iter().map(held).collect();
        store(&nodes[0], bytes_len).await;
        // Wait for the replicas beyond the write quorum.
        clock.sleep(Duration::from_secs(5)).await;
        for (node, before) in nodes.iter().zip(before) {
            assert_eq!(held(node) - before, blocks, "every peer must store every block");
        }
        let metrics = &nodes[0].objects().metrics;
        let queue = nodes[0].queue().await.expect("the peer is running");
        let taken: u64 = queue.given.iter().map(|moved| moved.jobs).sum();
        counts = (metrics.copies_relayed.get(), taken, queue.by_kind.values().sum());
    });
    counts
}

#[test]
fn gateway_sends_one_of_four_remote_replicas() {
    let rule = ForwardPolicy { after_bytes: 0, block_bytes_min: 0, ..ForwardPolicy::default() };
    let counts = relay_counts(rule, OBJECT_BYTES, OBJECT_BLOCKS);
    assert_eq!(counts, (3 * OBJECT_BLOCKS, 3 * OBJECT_BLOCKS, 0));
}

#[test]
fn small_uploads_are_not_relayed() {
    assert_eq!(relay_counts(ForwardPolicy::default(), 200 << 10, 1), (0, 0, 0));
}

#[test]
fn gateway_sends_a_replica_whose_relay_times_out() {
    let rule = ForwardPolicy {
        after_bytes: 0,
        block_bytes_min: 0,
        forward_timeout: Duration::ZERO,
        ..ForwardPolicy::default()
    };
    let (relayed, _, left) = relay_counts(rule, OBJECT_BYTES, OBJECT_BLOCKS);
    assert_eq!((relayed, left), (0, 0));
}

/// Runs `test` on peers with limited uplinks and three replicas. Links between different `sites`
/// are distant and a tenth as fast. The sites are the peers' zones if `has_zones` is set.
fn on_sites(sites: &[&str], has_zones: bool, test: impl AsyncFnOnce(&Cluster)) {
    let layout = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(3).expect("3 is a valid replica count");
        plan.spread = ForwardPolicy::default();
        // The uploads must arrange every replica without help from anti-entropy.
        plan.heal.settle = Duration::from_secs(600);
        let zone = |site: &str| Zone::new(if has_zones { site } else { "all" });
        plan.zones = sites.iter().map(|site| zone(site).expect("the name is valid")).collect();
    };
    on_cluster(11, sites.len(), layout, async |cluster| {
        cluster.world.clock().sleep(Duration::from_secs(10)).await;
        let network = cluster.world.network();
        let delay = (Duration::from_millis(20), Duration::from_millis(20));
        let slow =
            LinkProfile { delay, bytes_per_second: UPLINK_RATE / 10, ..LinkProfile::default() };
        let hosts = cluster.hosts();
        for from in &hosts {
            network.limit_uplink(from.machine.peer(), UPLINK_RATE);
            for to in hosts.iter().filter(|to| sites[to.number] != sites[from.number]) {
                network.set_profile(from.machine.peer(), to.machine.peer(), slow);
            }
        }
        test(cluster.as_ref()).await;
    });
}

/// Uploads the files through the first peer. Returns the throughput in percent of its uplink.
async fn upload_files(cluster: &Cluster) -> u64 {
    let gateway = cluster.hosts()[0].node().expect("the peer is running");
    let started = cluster.world.clock().nanos();
    let uploads = stream::iter(0..FILES).map(|_| Box::pin(store(&gateway, FILE_BYTES)));
    uploads.buffer_unordered(4).count().await;
    TOTAL_BYTES * 1_000_000_000 / UPLINK_RATE * 100 / (cluster.world.clock().nanos() - started)
}

async fn wait_for_replicas(cluster: &Cluster, replicas: u64) {
    let held = || -> u64 {
        cluster.hosts().iter().filter_map(|host| host.node()).map(|node| node.usage().blocks).sum()
    };
    wait_until(cluster, "every replica is stored", || held() >= replicas).await;
}

/// Returns the bytes sent between two groups of peers, in percent of the bytes of all files.
fn percent_sent(cluster: &Cluster, senders: &[usize], receivers: &[usize]) -> u64 {
    let hosts = cluster.hosts();
    let peer = |number: &usize| hosts[*number].machine.peer();
    let mut bytes = 0;
    for from in senders {
        for to in receivers {
            bytes += cluster.world.network().block_bytes(peer(from), peer(to));
        }
    }
    bytes * 100 / TOTAL_BYTES
}

#[test]
#[ignore = "long"]
fn short_uploads_leave_a_limited_gateway_once() {
    for peers in [3, 5] {
        on_sites(&["home"; 5][..peers], false, async |cluster| {
            let throughput = upload_files(cluster).await;
            wait_for_replicas(cluster, 3 * TOTAL_BLOCKS).await;
            let others: Vec<usize> = (1..peers).collect();
            let sent = percent_sent(cluster, &[0], &others);
            assert!(sent <= 110, "the gateway of {peers} peers sent {sent}%");
            assert!(throughput >= 75, "{peers} peers reached {throughput}%");
        });
    }
}

/// Uploads the files one at a time through the first peer.
async fn upload_files_in_turn(cluster: &Cluster) {
    let gateway = cluster.hosts()[0].node().expect("the peer is running");
    for _ in 0..FILES {
        Box::pin(store(&gateway, FILE_BYTES)).await;
    }
}

#[test]
#[ignore = "long"]
fn a_gateway_with_a_slow_processor_sends_each_block_once() {
    on_sites(&["home"; 3], false, async |cluster| {
        // About as long as a leaf takes on the link.
        cluster.hosts()[0].machine.slow_down(Duration::from_millis(40));
        upload_files_in_turn(cluster).await;
        wait_for_replicas(cluster, 3 * TOTAL_BLOCKS).await;
        let sent = percent_sent(cluster, &[0], &[1, 2]);
        assert!(sent <= 102, "the gateway sent {sent}%");
    });
}

#[test]
#[ignore = "long"]
fn a_slow_peer_does_not_stay_first_in_the_chain() {
    for sites in [["home", "far", "home"], ["home", "home", "far"]] {
        on_sites(&sites, false, async |cluster| {
            let started = cluster.world.clock().nanos();
            upload_files_in_turn(cluster).await;
            let link_bytes =
                (cluster.world.clock().nanos() - started) * UPLINK_RATE / 1_000_000_000;
            let throughput = TOTAL_BYTES * 100 / link_bytes;
            assert!(throughput >= 40, "{sites:?} reached {throughput}%");
        });
    }
}

#[test]
#[ignore = "long"]
fn a_small_write_overtakes_queued_blocks() {
    on_sites(&["home"; 3], false, async |cluster| {
        let gateway = cluster.hosts()[0].node().expect("the peer is running");
        let clock = cluster.world.clock();
        let small_write = async {
            clock.sleep(Duration::from_secs(1)).await;
            let started = clock.nanos();
            Box::pin(store(&gateway, 1 << 10)).await;
            clock.nanos() - started
        };
        let (_, nanos) = futures::join!(upload_files(cluster), small_write);
        let bytes_ahead = nanos * UPLINK_RATE / 1_000_000_000;
        assert!(bytes_ahead < 1 << 20, "the write waited for {bytes_ahead} bytes");
    });
}

#[test]
#[ignore = "long"]
fn a_commit_does_not_resend_replicas_that_are_being_forwarded() {
    on_sites(&["home"; 3], false, async |cluster| {
        let node = cluster.hosts()[0].node().expect("the peer is running");
        let stage_and_commit = async || {
            let mut prng = node.env().prng();
            let bytes = (0..FILE_BYTES / 8).flat_map(|_| prng.next_u64().to_le_bytes()).collect();
            let (upload, _) = begin_upload(node.objects(), actor()).await.unwrap();
            let (user, body) = (actor(), stream::iter([Ok(bytes)]));
            let part = node.upload_part(&user, upload, body, UploadOptions::default());
            let root = Box::pin(part).await.unwrap().root;
            let pin = Op::Pin { root: root.cid, size: root.size, upload };
            Box::pin(node.refer(user, new_request(node.env()), pin)).await.unwrap();
        };
        stream::iter(0..FILES)
            .map(|_| Box::pin(stage_and_commit()))
            .buffer_unordered(4)
            .count()
            .await;
        wait_for_replicas(cluster, 3 * TOTAL_BLOCKS).await;
        let sent = percent_sent(cluster, &[0], &[1, 2]);
        assert!(sent <= 110, "the gateway sent {sent}%");
    });
}

#[test]
#[ignore = "long"]
fn a_slow_site_gets_each_block_once_and_does_not_pace_uploads() {
    for has_zones in [true, false] {
        on_sites(&["home", "home", "far"], has_zones, async |cluster| {
            let gateway = cluster.hosts()[0].node().expect("the peer is running");
            let op = Op::Setting(SettingOp::WaitForZones(!has_zones));
            gateway.meta().propose(op, Actor::System, Duration::from_secs(5)).await.unwrap();
            let throughput = upload_files(cluster).await;
            assert!(throughput >= 60, "the uploads reached {throughput}%");
            let other = cluster.hosts()[1].node().expect("the peer is running");
            let status = other.repair_status_of_all().await.expect("the peer responds");
            assert!(status.blocks_missing_copies >= FILES, "the backlog is hidden: {status:?}");
            assert_eq!(gateway.objects().one_zone_writes() > 0, has_zones);
            let counted = gateway.count_copies(&Default::default()).await.expect("the count ends");
            assert_eq!(counted.zone_backlog.contains_key("far"), has_zones, "{counted:?}");
            wait_for_replicas(cluster, 3 * TOTAL_BLOCKS).await;
            let crossed =
                percent_sent(cluster, &[0, 1], &[2]) + percent_sent(cluster, &[2], &[0, 1]);
            assert!(crossed <= 105, "{crossed}% crossed the slow link");
        });
    }
}

#[test]
#[ignore = "long"]
fn uploads_wait_for_a_slow_site_by_default_but_not_for_an_offline_one() {
    on_sites(&["home", "home", "far"], true, async |cluster| {
        let hosts = cluster.hosts();
        // Each block waits in this link's queue for longer than the request timeout.
        let slow = LinkProfile { bytes_per_second: 500_000, ..LinkProfile::default() };
        for home in &hosts[..2] {
            cluster.world.network().set_profile(home.machine.peer(), hosts[2].machine.peer(), slow);
        }
        upload_files(cluster).await;
        let gateway = hosts[0].node().expect("the peer is running");
        assert_eq!(gateway.objects().one_zone_writes(), 0);
        assert_eq!(hosts[2].node().expect("the peer is running").usage().blocks, TOTAL_BLOCKS);
        let crossed = percent_sent(cluster, &[0, 1], &[2]);
        assert!(crossed <= 125, "{crossed}% crossed the slow link");

        hosts[2].crash(CrashKind::Process);
        cluster.world.clock().sleep(Duration::from_secs(10)).await;
        assert!(upload_files(cluster).await >= 60);
        assert_eq!(gateway.objects().one_zone_writes(), FILES);
    });
}

#[test]
#[ignore = "long"]
fn a_block_crosses_once_to_a_site_with_two_replicas() {
    on_sites(&["far", "home", "home"], true, async |cluster| {
        upload_files(cluster).await;
        wait_for_replicas(cluster, 3 * TOTAL_BLOCKS).await;
        let crossed = percent_sent(cluster, &[0], &[1, 2]);
        assert!(crossed <= 105, "{crossed}% crossed the slow link");
    });
}

#[test]
#[ignore = "long"]
fn killing_a_forwarder_or_its_target_fails_no_upload() {
    for victim in [1, 2] {
        on_sites(&["home"; 3], false, async |cluster| {
            let hosts = cluster.hosts();
            let gateway = hosts[0].node().expect("the peer is running");
            let kill = async {
                let is_forwarding = || gateway.objects().metrics.copies_relayed.get() >= 8;
                wait_until(cluster, "blocks are forwarded", is_forwarding).await;
                hosts[victim].crash(CrashKind::Process);
            };
            // `store` panics if an upload fails.
            futures::join!(upload_files(cluster), kill);
            wait_for_replicas(cluster, 2 * TOTAL_BLOCKS).await;
        });
    }
}

#[test]
#[ignore = "long"]
fn reads_stay_in_their_site() {
    on_sites(&["home", "home", "home", "far"], true, async |cluster| {
        let gateway = cluster.hosts()[0].node().expect("the peer is running");
        let root = Root::Bare(store(&gateway, 24 << 20).await);
        wait_for_replicas(cluster, 3 * 25).await;
        let before = percent_sent(cluster, &[3], &[0]);
        let download = gateway.download(root, ByteRange::default()).await;
        let mut download = download.expect("the download starts");
        while let Some(piece) = download.next().await {
            piece.expect("every block arrives");
        }
        let crossed = percent_sent(cluster, &[3], &[0]) - before;
        assert!(crossed <= 3, "more than one hedge crossed the slow link: {crossed}%");
    });
}
