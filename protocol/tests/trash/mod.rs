//! Tests of the trash and of restores to an earlier time, in the metadata state machine.

mod activity;
mod deleted;
mod golden;
mod history;
mod obstacles;

use protocol_metadata::metadata::trash::{Scope, TrashOp};
use protocol_metadata::metadata::{
    BucketSetting, Content, ContentType, ObjectName, ObjectVersion, Op, Precondition, SettingOp,
    Tags, query,
};
use protocol_samples::ops;

use crate::cluster::{Applied, Cluster, name, object, root};

/// Returns a cluster with a grace period of one second. `bob` owns the native bucket `docs` and
/// the unversioned bucket `box`.
fn cluster() -> Cluster {
    Cluster::new().with_bucket(false)
}

/// Writes one byte whose CID is that of `text`, and returns the version.
fn write(cluster: &mut Cluster, target: &str, text: &str) -> u64 {
    write_as(cluster, "bob", target, text)
}

fn write_as(cluster: &mut Cluster, user: &str, target: &str, text: &str) -> u64 {
    let (ObjectName { bucket, key }, content_type) = (object(target), ContentType::default());
    let content = Content { root: root(text), size: 1, content_type, upload: cluster.upload() };
    let op = ops::put_creating(bucket, key, content);
    cluster.run(user, op).unwrap();
    cluster.index
}

/// Returns the delete marker.
fn delete(cluster: &mut Cluster, target: &str) -> u64 {
    let ObjectName { bucket, key } = object(target);
    cluster.run("bob", Op::Delete { bucket, key, precondition: Precondition::default() }).unwrap();
    cluster.index
}

fn rename(cluster: &mut Cluster, from: &str, to: &str) {
    let op = ops::rename(object(from), object(to));
    cluster.run("bob", op).unwrap();
}

fn tag(cluster: &mut Cluster, target: &str, colour: &str) {
    let ObjectName { bucket, key } = object(target);
    let tags = Some(Tags::new([("colour".to_owned(), colour.to_owned())].into()).unwrap());
    let op = ops::set_object(bucket, key, tags, None, None);
    cluster.run("bob", op).unwrap();
}

fn keep_deleted(cluster: &mut Cluster, bucket: &str, millis: Option<u64>) -> Applied {
    let setting = BucketSetting::KeepDeleted(millis);
    cluster.run("bob", Op::Setting(SettingOp::Bucket { name: name(bucket), setting }))
}

fn limit(cluster: &mut Cluster, keep_versions: Option<u32>, quota_bytes: Option<u64>) {
    cluster.admin(Op::SetBucket {
        name: name("docs"),
        owner: None,
        keep_versions: Some(keep_versions),
        quota_bytes: Some(quota_bytes),
        quota_objects: None,
    });
}

fn run(cluster: &mut Cluster, op: TrashOp) -> Applied {
    cluster.run("bob", Op::Trash(op))
}

fn versions(cluster: &Cluster, target: &str) -> Vec<ObjectVersion> {
    let ObjectName { bucket, key } = object(target);
    query::versions(&cluster.state, &bucket, &key, None, 1000).unwrap()
}

fn everything() -> Scope {
    Scope { prefix: String::new(), start: String::new(), limit: 1000 }
}
