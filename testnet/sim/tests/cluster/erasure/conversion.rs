//! Conversions in every direction, and the writes that meet coded content.

use std::time::Duration;

use node_peer::objects::{EditAt, s3};
use node_peer::{Root, UploadOptions};
use node_services::meta::Freshness;
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Kind, WallTime};
use protocol_metadata::metadata::s3::{
    Assembly, Condition, NewObject, Origin, Part, PutObject, S3Op, S3Outcome,
};
use protocol_metadata::metadata::{Op, Outcome, query};
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::holdings::holders;
use testnet_sim::scenario::requests::actor;

use super::{
    BUCKET, File, ONE_LEAF, THREE_LEAVES, assert_readable, body, change, class, coded_files,
    delete, gateway, is_leader, name, on_peers, put, put_as, random, read, restart, running,
    set_class, settle, stop, wait_until,
};

#[test]
#[ignore = "long"]
fn no_read_fails_while_the_class_changes() {
    on_peers(4, async |cluster| {
        let files =
            [put(cluster, "a", (1 << 20) + ONE_LEAF).await, put(cluster, "b", ONE_LEAF).await];
        let conversions = async {
            for class in ["2+1", "3+1", "2+2", "replicated"] {
                set_class(cluster, BUCKET, class).await;
                settle(cluster).await;
            }
        };
        let reads = async {
            for node in running(cluster).iter().cycle() {
                for file in &files {
                    let found = read(node, Root::Bare(file.root), ByteRange::default()).await;
                    assert_eq!(found.map(|bytes| bytes == file.bytes), Ok(true));
                }
            }
        };
        tokio::select! {
            biased; // the reads never end
            () = conversions => {}
            () = reads => {}
        }
        let codings = gateway(cluster).meta().read(Freshness::Latest, query::codings).await;
        assert_eq!(codings, Ok(Vec::new()));
    });
}

#[test]
fn write_while_a_peer_is_down_converts_after_it_returns() {
    on_peers(3, async |cluster| {
        let mut files = coded_files(cluster, "2+1", &[ONE_LEAF]).await;
        stop(cluster, &cluster.hosts()[2]).await;
        files.push(put(cluster, "new", THREE_LEAVES).await);
        cluster.world.clock().sleep(Duration::from_secs(30)).await;
        for leaf in files[1].large_leaves(cluster) {
            assert_eq!(holders(cluster, &leaf).len(), 2, "the replicas stay");
        }
        assert_readable(&gateway(cluster), &files).await;
        restart(cluster).await;
        settle(cluster).await;
        stop(cluster, &cluster.hosts()[0]).await;
        assert_readable(&gateway(cluster), &files).await;
    });
}

#[test]
#[ignore = "long"]
fn full_holder_keeps_the_replicas_and_leaves_no_failed_job() {
    on_peers(4, async |cluster| {
        let (files, hosts) = ([put(cluster, "a", ONE_LEAF).await], cluster.hosts());
        let device = hosts[3].machine.device();
        let space = device.space();
        device.set_capacity(space.total_bytes - space.free_bytes + (64 << 10));
        set_class(cluster, BUCKET, "3+1").await;
        cluster.world.clock().sleep(Duration::from_secs(20)).await;
        assert_eq!(holders(cluster, &files[0].root).len(), 3, "the replicas stay");

        set_class(cluster, BUCKET, "replicated").await;
        settle(cluster).await;
        cluster.world.clock().sleep(Duration::from_secs(60)).await;
        for node in running(cluster) {
            assert_eq!(node.queue().await.unwrap().dead_letters, []);
            assert_readable(&node, &files).await;
        }
    });
}

async fn append(cluster: &Cluster, file: &File, len: usize) -> File {
    let (node, suffix) = (gateway(cluster), random(cluster, len));
    let (change, options) = (change(&node, name(BUCKET, "0")), UploadOptions::default());
    let written = Box::pin(node.edit_object(change, EditAt::End, body(&suffix), options)).await;
    File { root: written.unwrap().root, bytes: [file.bytes.clone(), suffix].concat().into() }
}

#[test]
fn append_writes_no_replicas_of_the_kept_leaves() {
    on_peers(3, async |cluster| {
        let mut files = coded_files(cluster, "2+1", &[THREE_LEAVES]).await;
        let kept = files[0].large_leaves(cluster);
        let replicas = || kept.iter().map(|leaf| holders(cluster, leaf).len()).collect::<Vec<_>>();
        // The second append starts from a version that is not converted yet.
        for _ in 0..2 {
            files.push(append(cluster, &files[files.len() - 1], ONE_LEAF).await);
            assert_eq!(replicas(), [0, 0]);
        }
        settle(cluster).await;

        // Two fragments would have no redundancy.
        stop(cluster, &cluster.hosts()[2]).await;
        files.push(append(cluster, &files[2], 10).await);
        assert_eq!(replicas(), [2, 2]);
        restart(cluster).await;
        settle(cluster).await;
        assert_eq!(replicas(), [0, 0]);
        assert_readable(&gateway(cluster), &files).await;
    });
}

/// Uploads an object in parts of these sizes. Also returns the CID of its part list.
async fn put_parts(cluster: &Cluster, sizes: &[usize]) -> (File, Cid) {
    let (node, name) = (gateway(cluster), name(BUCKET, "parts"));
    let commit = async |op: S3Op, staged| {
        Box::pin(s3::commit(node.objects(), actor(), Op::S3(op), staged)).await.unwrap().unwrap()
    };
    let create =
        S3Op::CreateMultipart { name: name.clone(), object: Box::default(), checksum: None };
    let Outcome::S3(S3Outcome::MultipartCreated(id)) = commit(create, None).await else {
        unreachable!("the command has one outcome");
    };
    let (mut parts, mut whole) = (Vec::new(), Vec::new());
    for (number, len) in (1..).zip(sizes) {
        let bytes = random(cluster, *len);
        let staged = s3::stage_for(node.objects(), &name.bucket, |_| body(&bytes)).await.unwrap();
        let (root, size, upload, modified) =
            (staged.root(), staged.size(), staged.owner(), WallTime::default());
        let part = Part { number, root, size, upload, md5: [0; 16], checksum: None, modified };
        commit(S3Op::PutPart { name: name.clone(), id, part: part.clone() }, Some(staged)).await;
        parts.push(part);
        whole.extend_from_slice(&bytes);
    }
    let (staged, manifest) = Box::pin(s3::assemble(node.objects(), &parts, false)).await.unwrap();
    let mut object = NewObject::default();
    let parts = u32::try_from(parts.len()).unwrap();
    object.attributes.assembly = Some(Assembly { upload_id: id, parts, manifest });
    let (root, size, upload) = (staged.root(), staged.size(), staged.owner());
    let (condition, origin) = (Condition::default(), Origin::Multipart(id));
    let put = PutObject { name, root, size, upload, object, condition, origin };
    commit(S3Op::Put(Box::new(put)), Some(staged)).await;
    (File { root, bytes: whole.into() }, manifest)
}

#[test]
fn multipart_object_keeps_its_part_list() {
    on_peers(3, async |cluster| {
        coded_files(cluster, "2+1", &[100]).await;
        let sizes = [ONE_LEAF, 1_000, ONE_LEAF];
        let (file, manifest) = put_parts(cluster, &sizes).await;
        for leaf in file.large_leaves(cluster) {
            assert!(holders(cluster, &leaf).is_empty(), "the parts and the object share fragments");
        }
        for class in ["2+1", "replicated"] {
            set_class(cluster, BUCKET, class).await;
            settle(cluster).await;
            let node = gateway(cluster);
            let listed = Box::pin(s3::manifest(node.objects(), manifest)).await.unwrap().0;
            assert!(listed.iter().map(|part| part.size).eq(sizes.map(|size| size as u64)));
            assert_readable(&node, std::slice::from_ref(&file)).await;
        }
    });
}

#[test]
fn block_in_three_classes_is_stored_and_freed_in_each() {
    on_peers(4, async |cluster| {
        let bytes = random(cluster, ONE_LEAF);
        let classes = [("one", "replicated"), ("two", "2+1"), ("three", "3+1")];
        let mut files = Vec::new();
        for (bucket, class) in classes {
            files = vec![put_as(cluster, name(bucket, "key"), bytes.clone(), false).await];
            set_class(cluster, bucket, class).await;
        }
        let held = |(_, text)| holders(cluster, &files[0].root.in_class(class(text))).len();
        for ((bucket, _), expected) in classes.into_iter().zip([[3, 3, 4], [0, 3, 4], [0, 0, 4]]) {
            settle(cluster).await;
            assert_eq!(classes.map(held), expected);
            for node in running(cluster) {
                assert_readable(&node, &files).await;
            }
            delete(cluster, name(bucket, "key")).await;
        }
        settle(cluster).await;
        assert_eq!(classes.map(held), [0; 3]);
    });
}

#[test]
#[ignore = "long"]
fn a_peer_that_missed_a_conversion_reports_no_loss() {
    on_peers(5, async |cluster| {
        let hosts = cluster.hosts();
        let lagging = hosts.iter().rfind(|host| !is_leader(host)).unwrap();
        let mut files = Vec::new();
        for number in 0..8 {
            files.push(put(cluster, &number.to_string(), ONE_LEAF).await);
        }
        settle(cluster).await;
        // The peer keeps responding, but cannot append to its Raft log.
        lagging.machine.device().set_capacity(0);
        set_class(cluster, BUCKET, "2+1").await;
        let converted = || files.iter().find(|file| holders(cluster, &file.root).is_empty());
        wait_until(cluster, "a file is converted", || converted().is_some()).await;
        let node = lagging.node().unwrap();
        assert_eq!(node.meta().read(Freshness::Local, query::codings).await, Ok(Vec::new()));
        let root = Root::Named(converted().unwrap().root);
        let fault = read(&node, root, ByteRange::default()).await.unwrap_err();
        assert_eq!((fault.kind, node.lost_objects()), (Kind::Unavailable, 0), "{fault}");
    });
}
