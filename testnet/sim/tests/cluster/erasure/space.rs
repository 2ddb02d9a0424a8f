//! A conversion that does not fit waits, and leaves the free space to uploads.

use std::time::Duration;

use testnet_sim::scenario::holdings::holders;
use testnet_sim::scenario::plan::Plan;

use super::{
    BUCKET, assert_readable, class, delete, gateway, name, plain, put, put_as, random, running,
    set_class, settle,
};
use crate::cluster::helpers::on_cluster;

#[test]
fn conversion_waits_for_space_without_taking_any() {
    let small_peers = |plan: &mut Plan| {
        plain(plan);
        plan.store.capacity_bytes = 8 << 20;
        plan.store.segment_bytes = 256 << 10;
    };
    on_cluster(1, 3, small_peers, async |cluster| {
        let files = [put(cluster, "large", 4 << 20).await];
        put_as(cluster, name("other", "filler"), random(cluster, 5 << 19), false).await;
        set_class(cluster, BUCKET, "2+1").await;
        let leaves = files[0].large_leaves(cluster);
        for _ in 0..500 {
            cluster.world.clock().sleep(Duration::from_millis(20)).await;
            for leaf in &leaves {
                assert!(holders(cluster, &leaf.in_class(class("2+1"))).is_empty());
            }
        }
        for node in running(cluster) {
            let shortage = node.conversion_shortage().await.unwrap();
            assert!(shortage.starts_with("free space: a version needs 2 MiB on peer n"));
        }
        put_as(cluster, name("other", "upload"), random(cluster, 1 << 20), false).await;

        delete(cluster, name("other", "filler")).await;
        settle(cluster).await;
        assert_readable(&gateway(cluster), &files).await;
        cluster.world.clock().sleep(Duration::from_secs(3)).await;
        assert_eq!(gateway(cluster).conversion_shortage().await, None);
    });
}
