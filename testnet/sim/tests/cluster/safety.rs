//! The margin that a peer claims follows the copies on the disks, from its first answer on.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream;
use node_peer::UploadOptions;
use protocol_base::fault_injection::{Bug, inject};
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_blocks::repair::ScrubSettings;
use testnet_sim::CrashKind;
use testnet_sim::scenario::claims;
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::plan::Plan;
use testnet_sim::scenario::requests::{actor, new_request};

use super::helpers::{on_cluster, store, wait_until};

/// With this settling time, no repair begins during a test, even of a copy that is certainly missing.
const NO_REPAIR: Duration = Duration::from_secs(3600);

/// Runs `test` on peers that each hold every block. Scrub does not act, and repair waits for `settle`.
fn on_peers(peers: u8, settle: Duration, test: impl AsyncFnOnce(&Arc<Cluster>)) {
    let layout = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(peers).unwrap();
        plan.zones.fill(Zone::default());
        plan.scrub = ScrubSettings::default();
        plan.heal.settle = settle;
    };
    on_cluster(1, peers.into(), layout, async |cluster| {
        cluster.world.clock().sleep(Duration::from_secs(10)).await;
        store(&cluster.hosts()[0].node().unwrap(), 3 << 20).await;
        assert_eq!(spare_peers(cluster).await, u64::from(peers) - 1);
        Box::pin(test(cluster)).await;
    });
}

/// Returns the first peer's next claim, after checking it against the disks.
async fn spare_peers(cluster: &Cluster) -> u64 {
    claims::check_exact(cluster, &cluster.hosts()[0]).await.unwrap().peers
}

#[test]
#[ignore = "long"]
fn one_copy_through_another_gateway_lowers_the_margin_until_it_is_repaired() {
    on_peers(3, Duration::from_secs(60), async |cluster| {
        let gateway = cluster.hosts()[1].node().unwrap();
        let body = stream::iter([Ok(Bytes::from("alone"))]);
        let options =
            UploadOptions { replicas: Some(ReplicaCount::MIN), ..UploadOptions::default() };
        gateway.pin_content(actor(), new_request(gateway.env()), body, options).await.unwrap();
        // The claim may lag behind the repair, but never runs ahead of it.
        for round in 0..8 {
            let claim = claims::check(cluster, &cluster.hosts()[0]).await.unwrap();
            assert!(round > 0 || claim.is_some_and(|margin| margin.peers == 0), "{claim:?}");
        }
        cluster.world.clock().sleep(Duration::from_secs(150)).await;
        assert_eq!(spare_peers(cluster).await, 2);
    });
}

#[test]
fn a_peer_that_returns_without_the_files_is_no_copy() {
    on_peers(3, NO_REPAIR, async |cluster| {
        let hosts = cluster.hosts();
        hosts[1].crash(CrashKind::Process);
        assert_eq!(spare_peers(cluster).await, 1);
        store(&hosts[0].node().unwrap(), 200_000).await;
        // Without the gateway's record of that upload, only a count can tell.
        cluster.blackout();
        hosts[0].boot();
        hosts[1].boot();
        assert_eq!(spare_peers(cluster).await, 0);
    });
}

#[test]
fn a_rebuild_neither_hides_nor_invents_a_copy() {
    let slow_rebuild = |plan: &mut Plan| {
        plan.replicas = ReplicaCount::new(3).unwrap();
        plan.zones.fill(Zone::default());
        plan.heal.away = Duration::from_secs(60);
    };
    on_cluster(1, 4, slow_rebuild, async |cluster| {
        let (clock, hosts) = (cluster.world.clock(), cluster.hosts());
        for _ in 0..12 {
            store(&hosts[0].node().unwrap(), 4_000).await;
        }
        hosts[3].crash(CrashKind::Power);
        clock.sleep(Duration::from_secs(20)).await;
        assert_eq!(spare_peers(cluster).await, 1);
        clock.sleep(Duration::from_secs(120)).await;
        assert_eq!(spare_peers(cluster).await, 2, "although the dead peer is still a member");
        let _bugs = inject([Bug::SubtractOfflineAgain]);
        let understated = claims::check_exact(cluster, &hosts[0]).await.unwrap_err();
        assert!(understated.contains("claims only"), "{understated}");
    });
}

#[test]
fn new_disks_in_every_peer_are_a_loss_although_the_inventories_agree() {
    on_peers(2, Duration::from_secs(60), async |cluster| {
        cluster.blackout();
        for host in cluster.hosts() {
            let device = host.machine.device();
            device.regular_volumes().into_iter().for_each(|volume| device.lose_volume(volume));
            device.add_volume();
            device.remove_spent_volumes();
            host.boot();
        }
        assert_eq!(spare_peers(cluster).await, 0);
        assert_eq!(cluster.hosts()[0].node().unwrap().lost_objects(), 1);
    });
}

#[test]
fn a_loss_clears_when_the_disks_return() {
    on_peers(2, Duration::from_secs(60), async |cluster| {
        let hosts = cluster.hosts();
        cluster.blackout();
        for host in &hosts {
            let device = host.machine.device();
            device.regular_volumes().into_iter().for_each(|volume| device.unplug_volume(volume));
            device.add_volume();
            host.boot();
        }
        assert_eq!(spare_peers(cluster).await, 0);
        cluster.blackout();
        for host in &hosts {
            host.machine.device().repair_volumes();
            host.boot();
        }
        assert_eq!(spare_peers(cluster).await, 1);
        let node = hosts[0].node().unwrap();
        wait_until(cluster, "the loss is cleared", || node.lost_objects() == 0).await;
    });
}
