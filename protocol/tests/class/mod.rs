//! Tests of storage classes in the metadata.

mod conversion;
mod direct;
mod golden;
mod guards;
mod random;

use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::topology::Zone;
use protocol_base::{OwnerId, PeerId, WallTime};
use protocol_metadata::metadata::{
    Actor, ClassOp, Content, ContentType, FeatureLevel, Label, Member, MemberState, ObjectName, Op,
    PendingVersion, Precondition, Refusal, UploadState, query,
};
use protocol_samples::ops;

use crate::cluster::{Applied, Cluster, LATEST, name, object, root};

const MIB: u64 = 1 << 20;

fn coding(text: &str) -> Coding {
    name::<StorageClass>(text).coding().unwrap()
}

fn set(bucket: &str, class: &str) -> Op {
    Op::Class(ClassOp::Set { bucket: name(bucket), class: name(class) })
}

fn is_conflict(applied: &Applied, reason: &str) -> bool {
    matches!(applied, Err(Refusal::ClassConflict { detail }) if detail.contains(reason))
}

fn join(cluster: &mut Cluster, raft_id: u64, peer: PeerId, zone: &str) -> Applied {
    let secret_hash = *root(&cluster.index.to_string()).digest();
    let expires = cluster.now.after_millis(60_000);
    cluster.admin(Op::Invite { secret_hash, expires, label: Label::default() });
    let member = Member {
        raft_id,
        peer,
        name: name(&format!("a{raft_id}")),
        zone: Zone::new(zone).unwrap(),
        capacity_bytes: 1 << 40,
        addresses: Vec::new(),
        state: MemberState::Active,
        joined: WallTime::default(),
    };
    cluster.apply(Actor::System, Op::Join { secret_hash, member })
}

fn cluster(peers: u8) -> Cluster {
    cluster_at(LATEST, peers)
}

/// Returns a cluster of `peers` in one zone, in which `bob` owns the native bucket `docs` and the
/// unversioned bucket `box`.
fn cluster_at(level: u32, peers: u8) -> Cluster {
    let mut cluster = Cluster::at_level(level).with_bucket(false);
    for number in 2..=peers {
        join(&mut cluster, number.into(), PeerId::from_public_key([number; 32]), "z").unwrap();
    }
    cluster
}

fn announce(upload: OwnerId, class: &str, is_mixed: bool) -> Op {
    Op::Class(ClassOp::Announce { upload, coding: coding(class), is_mixed })
}

fn put_op(target: &str, size: u64, upload: OwnerId) -> Op {
    let ObjectName { bucket, key } = object(target);
    let content =
        Content { root: root(target), size, content_type: ContentType::default(), upload };
    ops::put_creating(bucket, key, content)
}

fn put(cluster: &mut Cluster, target: &str, size: u64) -> OwnerId {
    let upload = cluster.upload();
    cluster.run("bob", put_op(target, size, upload)).unwrap();
    upload
}

fn pending(cluster: &Cluster) -> Vec<PendingVersion> {
    query::pending_versions(&cluster.state, None, 1000).unwrap()
}

/// Returns the command that the leader would propose for a pending version.
fn convert_op(cluster: &Cluster, pending: &PendingVersion) -> Op {
    let PendingVersion { name, version, size, .. } = pending.clone();
    let found = query::version(&cluster.state, &name.bucket, &name.key, version).unwrap().unwrap();
    let class = query::bucket_class(&cluster.state, &name.bucket).unwrap().class.for_size(size);
    let (from, to) = (found.content.unwrap().upload, cluster.upload());
    Op::Class(ClassOp::Convert { name, version, from, to, class })
}

/// Does what the leader would, until every version is in its bucket's class.
fn settle(cluster: &mut Cluster) {
    while let Some(bucket) = query::class_scans(&cluster.state, 1).unwrap().pop() {
        cluster.apply(Actor::System, Op::Class(ClassOp::Scan { bucket })).unwrap();
    }
    while let Some(next) = query::pending_versions(&cluster.state, None, 1).unwrap().pop() {
        cluster.apply(Actor::System, convert_op(cluster, &next)).unwrap();
    }
}

/// Lets time pass and purges what is then due.
fn pass(cluster: &mut Cluster, ms: u64) {
    cluster.now = cluster.now.after_millis(ms);
    cluster.reading.as_mut().unwrap().millis += ms;
    let entries =
        query::due(&cluster.state, WallTime::from_unix_millis(u64::MAX >> 1), 50).unwrap();
    cluster.apply(Actor::System, Op::Purge { entries }).unwrap();
}

fn is_dead(cluster: &Cluster, upload: OwnerId) -> bool {
    query::upload_state(&cluster.state, upload).unwrap() == UploadState::Dead
}

fn class_rows(cluster: &Cluster) -> impl Iterator<Item = (&bytes::Bytes, &bytes::Bytes)> {
    cluster.state.iter().filter(|(key, _)| key[0] == b'%')
}
