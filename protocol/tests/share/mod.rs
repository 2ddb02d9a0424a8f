//! Tests of share links in the state machine.

mod dates;
mod drop_box;
mod golden;
mod lifetime;

use std::sync::Arc;

use protocol_metadata::metadata::policy::{self, PublicAccessBlock};
use protocol_metadata::metadata::share::query::{self, Index};
use protocol_metadata::metadata::share::{
    Inactive, NewShare, Scope, Share, ShareOp, ShareRefusal, ShareSecret, Volume,
};
use protocol_metadata::metadata::{
    BucketSetting, Content, ContentType, Label, Op, Role, SettingOp,
};
use serde_json::json;

use crate::cluster::{Applied, Cluster, LATEST, name, root};

fn cluster() -> Cluster {
    cluster_at(LATEST)
}

/// Returns a cluster in which `bob` owns `docs` with the file `dir/a`. `ann` is restricted, and
/// `uma` is not.
fn cluster_at(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    cluster.admin(Op::CreateUser { name: name("uma"), role: Role::User });
    cluster.put("bob", "docs/dir/a").unwrap();
    cluster
}

fn file() -> Scope {
    Scope::File(name("dir/a"))
}

fn folder(prefix: &str) -> Scope {
    Scope::Folder(prefix.to_owned())
}

fn drop_box(prefix: &str, bytes: u64, files: u64) -> Scope {
    Scope::DropBox { prefix: prefix.to_owned(), limit: Volume { bytes, files } }
}

/// Returns a link into `docs` with an unused secret.
fn new_link(cluster: &Cluster, scope: Scope) -> NewShare {
    let secret = ShareSecret(u128::from(cluster.index).to_be_bytes());
    let (bucket, label) = (name("docs"), Label::default());
    NewShare { secret, bucket, scope, label, ttl_ms: None, password: None }
}

fn create(new: NewShare) -> Op {
    Op::Share(ShareOp::Create(Box::new(new)))
}

fn try_link(cluster: &mut Cluster, user: &str, scope: Scope) -> Applied {
    cluster.run(user, create(new_link(cluster, scope)))
}

#[track_caller]
fn link(cluster: &mut Cluster, user: &str, scope: Scope) -> u64 {
    try_link(cluster, user, scope).unwrap();
    cluster.index
}

fn receive(cluster: &Cluster, id: u64, file_name: &str, size: u64) -> Op {
    let (content_type, upload) = (ContentType::default(), cluster.upload());
    let content = Content { root: root(file_name), size, content_type, upload };
    Op::Share(ShareOp::Receive { id, name: file_name.to_owned(), content })
}

fn refused(refusal: ShareRefusal) -> Applied {
    Err(refusal.into())
}

fn stored(cluster: &Cluster, id: u64) -> Share {
    query::share(&cluster.state, id).unwrap().unwrap()
}

fn ids(cluster: &Cluster) -> Vec<u64> {
    let all = query::shares(&cluster.state, Index::All, None, usize::MAX).unwrap();
    all.iter().map(|share| share.id).collect()
}

/// Returns why a visitor with the cluster's current request context cannot use a link.
fn inactive(cluster: &Cluster, id: u64) -> Option<Inactive> {
    let visitor = Arc::new(cluster.client.clone().unwrap_or_default());
    stored(cluster, id).rights(&cluster.state, &visitor, cluster.now).unwrap().err()
}

fn set(cluster: &mut Cluster, setting: BucketSetting) {
    cluster.admin(Op::Setting(SettingOp::Bucket { name: name("docs"), setting }));
}

fn set_block(cluster: &mut Cluster, block: Option<PublicAccessBlock>) {
    set(cluster, BucketSetting::PublicAccessBlock(block));
}

/// Denies everyone an action on some keys, unless they use HTTPS.
fn deny_insecure(cluster: &mut Cluster, action: &str, keys: &str) {
    let statement = json!({
        "Effect": "Deny", "Principal": "*", "Action": action, "Resource": format!("arn:aws:s3:::docs/{keys}"),
        "Condition": { "Bool": { "aws:SecureTransport": "false" } },
    });
    let document = json!({ "Statement": statement }).to_string();
    let policy = policy::parse(&document, &name("docs")).unwrap();
    set(cluster, BucketSetting::Policy(Some((policy, document))));
}

fn has_rows(cluster: &Cluster) -> bool {
    cluster.state.keys().any(|key| key[0] == b'~')
}
