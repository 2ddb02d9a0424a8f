//! Lost content that is uploaded again stays readable, and a recovery can be finished.

use std::time::Duration;

use bytes::Bytes;
use node_peer::Root;
use node_runtime::env::Env as _;
use node_services::meta::Freshness;
use node_services::meta::recovery::{self, Survivor};
use protocol_api::FsckState;
use protocol_base::level::FeatureLevel;
use protocol_metadata::backup::BackupDecoder;
use protocol_metadata::metadata::{BucketSetting, ControlOp, Member, Op, SettingOp, Source, query};
use testnet_sim::CrashKind;
use testnet_sim::scenario::cluster::Cluster;
use testnet_sim::scenario::holdings::holders;
use testnet_sim::scenario::operator;

use super::{
    BUCKET, ONE_LEAF, THREE_LEAVES, TIMEOUT, assert_readable, coded_files, delete, gateway, name,
    on_peers, propose, put, put_as, restart, running, set_class, settle, stop,
};
use crate::cluster::helpers::{join, wait_until};

/// Drops every block and reference, as the loss of their holders would.
async fn lose_all_blocks(cluster: &Cluster) {
    for node in running(cluster) {
        let store = &node.objects().store;
        for owner in store.owners_after(None, 100).await.unwrap() {
            store.release(owner).await.unwrap();
        }
    }
}

async fn fsck(cluster: &Cluster) -> Vec<FsckState> {
    let page = gateway(cluster).fsck(None, None, 100).await.unwrap();
    page.problems.iter().map(|problem| problem.state).collect()
}

/// What tells the cluster that the content needs its references back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trigger {
    ReadBeforeUpload,
    FsckAfterUpload,
    PeerRemoval,
}

fn assert_stays_healed(trigger: Trigger, lost_class: &str, new_class: &str) {
    on_peers(4, async |cluster| {
        let files = [put(cluster, "0", (1 << 20) + 9).await, put(cluster, "1", 100).await];
        set_class(cluster, BUCKET, lost_class).await;
        settle(cluster).await;
        lose_all_blocks(cluster).await;
        for (file, key) in files.iter().zip(["0", "1"]) {
            if trigger == Trigger::ReadBeforeUpload {
                gateway(cluster).block(Root::Named(file.root)).await.unwrap_err();
            }
            put_as(cluster, name("again", key), file.bytes.clone(), false).await;
        }
        set_class(cluster, "again", new_class).await;
        cluster.world.clock().sleep(Duration::from_secs(10)).await;
        match trigger {
            Trigger::ReadBeforeUpload => assert_eq!(gateway(cluster).lost_objects(), 0),
            Trigger::FsckAfterUpload => assert_eq!(fsck(cluster).await, []),
            Trigger::PeerRemoval => {
                let hosts = cluster.hosts();
                stop(cluster, &hosts[3]).await;
                hosts[3].crash(CrashKind::Disk);
                operator::remove(cluster, &hosts[0], &hosts[3]).await;
                cluster.world.clock().sleep(TIMEOUT).await;
            }
        }
        for key in ["0", "1"] {
            delete(cluster, name("again", key)).await;
        }
        settle(cluster).await;
        assert_readable(&gateway(cluster), &files).await;
    });
}

#[test]
fn recorded_loss_stays_healed_after_the_new_upload_is_deleted() {
    assert_stays_healed(Trigger::ReadBeforeUpload, "replicated", "replicated");
}

#[test]
#[ignore = "long"]
fn clean_fsck_means_that_content_stays_healed_in_any_class() {
    assert_stays_healed(Trigger::FsckAfterUpload, "2+1", "replicated");
    assert_stays_healed(Trigger::FsckAfterUpload, "replicated", "2+1");
}

#[test]
#[ignore = "long"]
fn unnoticed_loss_stays_healed_after_its_peer_is_removed() {
    assert_stays_healed(Trigger::PeerRemoval, "2+1", "2+1");
}

async fn take_backup(cluster: &Cluster) -> Vec<Bytes> {
    let mut backup = gateway(cluster).meta().backup(FeatureLevel::LATEST).await.unwrap();
    let mut chunks = Vec::new();
    while let Some(chunk) = backup.next().await.unwrap() {
        chunks.push(chunk);
    }
    chunks
}

/// Restores a backup on the first peer, and rejoins the others.
async fn restore_backup(cluster: &Cluster, chunks: Vec<Bytes>) {
    let hosts = cluster.hosts();
    let peer = hosts[0].machine.peer();
    let read = move |state: &dyn Source| query::member_of(state, peer);
    let member = gateway(cluster).meta().read(Freshness::Latest, read).await.unwrap().unwrap();
    cluster.blackout();
    hosts.iter().for_each(|host| host.machine.device().discard_metadata());
    let env = hosts[0].machine.boot();
    let mut decoder = BackupDecoder::default();
    for chunk in chunks {
        let rows = decoder.push(&chunk).unwrap();
        if !rows.is_empty() {
            recovery::restore_rows(env.disk(), rows).await.unwrap();
        }
    }
    let survivor = Survivor { member: Member { raft_id: 1, ..member }, now: env.wall() };
    recovery::finish_restore(env.disk(), &decoder.finish().unwrap(), survivor).await.unwrap();
    hosts[0].crash(CrashKind::Power);
    hosts[0].boot();
    wait_until(cluster, "the survivor starts", || hosts[0].node().is_some()).await;
    for host in &hosts[1..] {
        host.set_rejoining();
        join(cluster, host).await;
    }
    restart(cluster).await;
    cluster.world.clock().sleep(Duration::from_secs(10)).await;
}

#[test]
fn coded_content_newer_than_the_backup_is_readable_by_cid() {
    on_peers(3, async |cluster| {
        let backup = take_backup(cluster).await;
        let files = coded_files(cluster, "2+1", &[ONE_LEAF, THREE_LEAVES]).await;
        restore_backup(cluster, backup).await;
        assert_readable(&gateway(cluster), &files).await;
        propose(cluster, Op::Control(ControlOp::PauseGc { paused: false })).await.unwrap();
        settle(cluster).await;
    });
}

#[test]
#[ignore = "long"]
fn deleting_a_lost_object_lets_collection_resume_while_its_version_is_kept() {
    on_peers(3, async |cluster| {
        put(cluster, "lost", (1 << 20) + 9).await;
        let setting = BucketSetting::KeepDeleted(Some(30 * 86_400_000));
        let op = SettingOp::Bucket { name: BUCKET.parse().unwrap(), setting };
        propose(cluster, Op::Setting(op)).await.unwrap();
        settle(cluster).await;
        let backup = take_backup(cluster).await;
        lose_all_blocks(cluster).await;
        let newer = put(cluster, "newer", 100).await;
        restore_backup(cluster, backup).await;
        propose(cluster, Op::Control(ControlOp::PauseGc { paused: false })).await.unwrap();
        cluster.world.clock().sleep(TIMEOUT).await;
        assert_eq!(fsck(cluster).await, [FsckState::Lost]);
        assert!(!holders(cluster, &newer.root).is_empty(), "the lost object may need any block");

        delete(cluster, name(BUCKET, "lost")).await;
        wait_until(cluster, "the block is freed", || holders(cluster, &newer.root).is_empty())
            .await;
    });
}
