//! Tests of user quotas, and of how bucket quotas count unfinished multipart uploads.

mod golden;
mod history;
mod limits;
mod usage;

use protocol_base::{OwnerId, WallTime};
use protocol_metadata::metadata::s3::{Part, S3Op};
use protocol_metadata::metadata::{Content, ContentType, ObjectName, Op, QuotaOp, Usage, query};
use protocol_samples::ops;

use crate::cluster::{Applied, Cluster, name, object, root};

fn set_quota(user: &str, bytes: Option<u64>, buckets: Option<u64>) -> Op {
    Op::Quota(QuotaOp::Set { user: name(user), bytes: Some(bytes), buckets: Some(buckets) })
}

fn charge(upload: OwnerId, bytes: u64, is_shared: bool) -> Op {
    Op::Quota(QuotaOp::ChargeUpload { upload, bytes, is_shared })
}

fn set_bucket(bucket: &str, owner: Option<&str>, quota_bytes: Option<u64>) -> Op {
    Op::SetBucket {
        name: name(bucket),
        owner: owner.map(name),
        keep_versions: None,
        quota_bytes: quota_bytes.map(Some),
        quota_objects: None,
    }
}

/// Returns a cluster in which `bob` owns the native bucket `docs` and the unversioned bucket `box`.
fn cluster() -> Cluster {
    Cluster::new().with_bucket(false)
}

fn usage_of(cluster: &Cluster, user: &str) -> Usage {
    query::user_usage(&cluster.state, &name(user)).unwrap()
}

fn put(cluster: &mut Cluster, user: &str, target: &str, size: u64) -> Applied {
    let ObjectName { bucket, key } = object(target);
    let content_type = ContentType::default();
    let content = Content { root: root(target), size, content_type, upload: cluster.upload() };
    let op = ops::put_creating(bucket, key, content);
    cluster.run(user, op)
}

fn pin(cluster: &mut Cluster, user: &str, text: &str, size: u64) -> Applied {
    cluster.run(user, Op::Pin { root: root(text), size, upload: cluster.upload() })
}

/// Adds a part to a multipart upload of `box/a`.
fn part(cluster: &mut Cluster, id: u64, number: u32, size: u64) -> Applied {
    let (upload, modified) = (cluster.upload(), WallTime::default());
    let part =
        Part { number, root: root("p"), size, upload, md5: [7; 16], checksum: None, modified };
    cluster.s3(S3Op::PutPart { name: object("box/a"), id, part })
}

fn begin(cluster: &mut Cluster, user: &str) -> OwnerId {
    let upload = cluster.upload();
    cluster.run(user, Op::BeginUpload { upload, ttl_ms: 300_000 }).unwrap();
    upload
}
