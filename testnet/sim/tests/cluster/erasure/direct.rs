//! Uploads to a coded bucket write fragments directly, and fall back to replicas.

use std::time::Duration;

use bytes::Bytes;
use futures::channel::mpsc;
use node_peer::UploadOptions;
use node_peer::objects::{
    Description, begin_upload, end_upload, held_blocks, put_block_for, refer,
};
use node_services::calls::DistributeFragments;
use node_services::meta::Freshness;
use protocol_base::topology::ReplicaCount;
use protocol_base::wire::Class;
use protocol_base::{Cid, Codec, Kind, OwnerId};
use protocol_metadata::metadata::{Content, ObjectName, Op, query};
use protocol_samples::ops;
use testnet_sim::LinkProfile;
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::holdings::{check_settled, holders};
use testnet_sim::scenario::requests::{actor, new_request};

use super::{
    BUCKET, File, ONE_LEAF, THREE_LEAVES, TIMEOUT, assert_readable, body, change, class,
    coded_files, gateway, name, on_peers, put, put_as, random, restart, running, set_class, settle,
    stop, wait_until,
};

const MIB: usize = 1 << 20;

/// Returns the number of replicas and of 2+1 fragments.
fn stored(cluster: &Cluster, leaf: Cid) -> [usize; 2] {
    [leaf, leaf.in_class(class("2+1"))].map(|key| holders(cluster, &key).len())
}

#[test]
#[ignore = "long"]
fn an_upload_is_in_its_class_when_it_is_acknowledged() {
    for (peers, coding) in [(3, "2+1"), (5, "2+1"), (4, "2+2")] {
        on_peers(peers, async |cluster| {
            coded_files(cluster, coding, &[100]).await;
            let file = put(cluster, "new", THREE_LEAVES).await;
            assert_eq!(check_settled(cluster).await, Ok(()));
            put_as(cluster, name(BUCKET, "same"), file.bytes.clone(), false).await;
            assert_eq!(check_settled(cluster).await, Ok(()));
            assert_readable(&running(cluster)[1], &[file]).await;
        });
    }
}

/// Uploads two leaves, and runs `between` once the first has its fragments.
async fn put_interrupted(cluster: &Cluster, between: impl Future<Output = ()>) -> (File, [Cid; 2]) {
    let bytes = random(cluster, MIB + ONE_LEAF);
    let leaves = [&bytes[..MIB], &bytes[MIB..]].map(|leaf| Cid::of(Codec::Raw, leaf));
    let node = gateway(cluster);
    let (sender, source) = mpsc::unbounded();
    let target = change(&node, name(BUCKET, "new"));
    let upload = node.put_object(target, Description::default(), source, UploadOptions::default());
    let send = async {
        sender.unbounded_send(Ok(bytes.slice(..=MIB))).unwrap();
        wait_until(cluster, "a leaf is coded", || stored(cluster, leaves[0]) == [0, 3]).await;
        cluster.world.clock().sleep(Duration::from_secs(1)).await;
        between.await;
        sender.unbounded_send(Ok(bytes.slice(MIB + 1..))).unwrap();
        sender.close_channel();
    };
    let (written, ()) = futures::future::join(Box::pin(upload), Box::pin(send)).await;
    (File { root: written.unwrap().root, bytes }, leaves)
}

#[test]
fn losing_a_holder_in_mid_upload_replicates_only_the_later_leaves() {
    on_peers(3, async |cluster| {
        coded_files(cluster, "2+1", &[100]).await;
        let (file, leaves) = put_interrupted(cluster, stop(cluster, &cluster.hosts()[2])).await;
        assert_eq!(leaves.map(|leaf| stored(cluster, leaf)[0]), [0, 2]);
        assert_readable(&gateway(cluster), &[file]).await;
        restart(cluster).await;
        settle(cluster).await;
        assert_eq!(leaves.map(|leaf| stored(cluster, leaf)), [[0, 3]; 2]);
    });
}

#[test]
fn an_upload_keeps_its_coding_in_use_when_the_class_changes() {
    on_peers(3, async |cluster| {
        coded_files(cluster, "2+1", &[100]).await;
        let node = gateway(cluster);
        let between = async {
            set_class(cluster, BUCKET, "replicated").await;
            assert_eq!(node.meta().read(Freshness::Latest, query::codings).await.unwrap().len(), 1);
        };
        let (file, leaves) = put_interrupted(cluster, Box::pin(between)).await;
        assert_readable(&node, &[file]).await;
        settle(cluster).await;
        assert_eq!(leaves.map(|leaf| stored(cluster, leaf)), [[3, 0]; 2]);
    });
}

#[test]
fn a_full_holder_fails_no_upload() {
    on_peers(3, async |cluster| {
        coded_files(cluster, "2+1", &[100]).await;
        let hosts = cluster.hosts();
        let device = hosts[2].machine.device();
        let space = device.space();
        device.set_capacity(space.total_bytes - space.free_bytes + (64 << 10));
        let first = put(cluster, "first", MIB).await;
        let second = put(cluster, "second", MIB).await;
        assert_eq!(stored(cluster, first.root)[0], 2);
        assert_eq!(stored(cluster, second.root), [2, 0], "the gateway avoids the full holder");
        assert_readable(&gateway(cluster), &[first, second]).await;
    });
}

#[test]
fn a_slow_holder_does_not_pace_an_upload() {
    on_peers(3, async |cluster| {
        coded_files(cluster, "2+1", &[100]).await;
        let [from, to] = [0, 2].map(|number| cluster.hosts()[number].machine.peer());
        let profile = LinkProfile { bytes_per_second: 1 << 20, ..LinkProfile::default() };
        cluster.world.network().set_profile(from, to, profile);
        let leaves = put(cluster, "new", 16 * MIB).await.large_leaves(cluster);
        let replicated = leaves.iter().filter(|leaf| stored(cluster, **leaf)[0] >= 2).count();
        assert!(replicated >= 8, "only {replicated} of 16 leaves fell back");
    });
}

#[test]
fn an_explicit_replica_count_is_written_as_replicas() {
    on_peers(3, async |cluster| {
        coded_files(cluster, "2+1", &[100]).await;
        let node = gateway(cluster);
        let options = UploadOptions { replicas: ReplicaCount::new(2), ..UploadOptions::default() };
        let target = change(&node, name(BUCKET, "new"));
        let source = body(&random(cluster, ONE_LEAF));
        let upload = node.put_object(target, Description::default(), source, options);
        let root = Box::pin(upload).await.unwrap().root;
        assert_eq!(stored(cluster, root)[0], 2);
        settle(cluster).await;
    });
}

fn put_op(root: Cid, size: usize, upload: OwnerId) -> Op {
    let ObjectName { bucket, key } = name(BUCKET, "new");
    let content = Content { root, size: size as u64, content_type: Default::default(), upload };
    ops::put(bucket, key, content)
}

#[test]
fn every_peer_finds_and_measures_the_fragments_of_a_leased_upload() {
    on_peers(5, async |cluster| {
        // A new peer that has not heard from a holder yet would fall back to replicas.
        cluster.world.clock().sleep(Duration::from_secs(10)).await;
        coded_files(cluster, "2+1", &[100]).await;
        let node = gateway(cluster);
        let user = actor();
        let bytes = random(cluster, ONE_LEAF);
        let root = Cid::of(Codec::Raw, &bytes);
        let (upload, _) = begin_upload(node.objects(), actor()).await.unwrap();
        let bucket = BUCKET.parse().ok();
        let options = UploadOptions::default();
        let block = (root, bytes.clone());
        Box::pin(put_block_for(node.objects(), &user, upload, bucket, block, options))
            .await
            .unwrap();
        for peer in running(cluster) {
            for confined in [user.user(), None] {
                let held = Box::pin(held_blocks(peer.objects(), confined, &[root])).await;
                assert_eq!(held, Ok(vec![root]));
            }
            // The wrong size would give fragments of the same length.
            let pin = Op::Pin { root, size: ONE_LEAF as u64, upload };
            for (op, reason) in
                [(put_op(root, ONE_LEAF + 1, upload), "300001 bytes"), (pin, "coded")]
            {
                let commit = refer(peer.objects(), actor(), new_request(peer.env()), op, None);
                let fault = Box::pin(commit).await.unwrap_err();
                assert!(fault.kind == Kind::Invalid && fault.detail.contains(reason), "{fault}");
            }
        }
        // A resumed upload commits under a new lease.
        let (resumed, _) = begin_upload(node.objects(), actor()).await.unwrap();
        let op = put_op(root, ONE_LEAF, resumed);
        Box::pin(refer(node.objects(), actor(), new_request(node.env()), op, None)).await.unwrap();
        assert_eq!(stored(cluster, root), [0, 3]);
        for lease in [upload, resumed] {
            end_upload(node.objects(), actor(), lease).await.unwrap();
        }
        settle(cluster).await;
        assert_readable(&node, &[File { root, bytes }]).await;
    });
}

#[test]
fn a_holder_distributes_only_a_block_that_matches_its_cid() {
    on_peers(3, async |cluster| {
        coded_files(cluster, "2+1", &[100]).await;
        let node = gateway(cluster);
        let (owner, _) = begin_upload(node.objects(), actor()).await.unwrap();
        let bytes = random(cluster, ONE_LEAF);
        let root = Cid::of(Codec::Raw, &bytes);
        let hosts = cluster.hosts();
        let (holder, distributor) = (hosts[1].machine.peer(), hosts[1].node().unwrap());
        let sees_all =
            || hosts.iter().all(|it| distributor.peers().view().is_online(it.machine.peer()));
        wait_until(cluster, "the holder sees every peer", sees_all).await;
        let send = async |bytes: Bytes| {
            let put = DistributeFragments { key: root.in_class(class("2+1")), owner, block: bytes };
            let reply = node.objects().rpc.call(holder, Class::Bulk, put, TIMEOUT).await;
            reply.map_err(|fault| fault.kind)
        };
        assert_eq!(send(bytes.slice(1..)).await, Err(Kind::Invalid));
        assert_eq!(stored(cluster, root), [0, 0]);
        assert_eq!(send(bytes.clone()).await, Ok(()));
        assert_eq!(stored(cluster, root), [0, 3]);
        assert_readable(&node, &[File { root, bytes }]).await;
    });
}
