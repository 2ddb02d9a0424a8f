//! Tests of bucket policies, the settings around them, customer keys and websites.

mod commands;
mod customer_key;
mod encryption;
mod evaluation;
mod golden;
mod index_contents;
mod level_4;
mod parser;
mod public_access;
mod website;

use std::sync::Arc;

use bytes::Bytes;
use protocol_metadata::metadata::policy::{self, Action, Operation, RequestContext, Rights};
use protocol_metadata::metadata::s3::{Origin, PutObject, S3Op, query as s3_query};
use protocol_metadata::metadata::{
    Actor, BucketSetting, ObjectName, Op, Precondition, Refusal, Role, SettingOp, SettingRefusal,
    Tags,
};
use protocol_samples::ops;
use serde_json::{Value, json};

use crate::cluster::{Applied, Cluster, LATEST, create_restricted, name};
use crate::s3::store::key;

/// The name under which these tests send anonymous requests.
const NOBODY: &str = "*";

/// `actions` and `resources` are lists that spaces separate, without their prefixes.
fn statement(effect: &str, user: &str, actions: &str, resources: &str) -> Value {
    let list = |prefix: &str, text: &str| -> Vec<String> {
        text.split_whitespace().map(|item| format!("{prefix}{item}")).collect()
    };
    json!({
        "Effect": effect,
        "Principal": { "AWS": user },
        "Action": list("s3:", actions),
        "Resource": list("arn:aws:s3:::", resources),
    })
}

fn allow(user: &str, actions: &str, resources: &str) -> Value {
    statement("Allow", user, actions, resources)
}

fn deny(user: &str, actions: &str, resources: &str) -> Value {
    statement("Deny", user, actions, resources)
}

fn when(mut statement: Value, operator: &str, key: &str, value: &str) -> Value {
    statement["Condition"][operator][key] = value.into();
    statement
}

/// Turns a field such as `Action` into `NotAction`.
fn negated(mut statement: Value, field: &str) -> Value {
    statement[format!("Not{field}")] = statement.as_object_mut().unwrap().remove(field).unwrap();
    statement
}

fn document(statements: &[Value]) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

fn set(setting: BucketSetting) -> Op {
    Op::Setting(SettingOp::Bucket { name: name("box"), setting })
}

fn policy_op(statements: &[Value]) -> Op {
    let document = document(statements);
    set(BucketSetting::Policy(Some((policy::parse(&document, &name("box")).unwrap(), document))))
}

/// Parses `NAME=VALUE`, or nothing.
fn tags(text: &str) -> Tags {
    let pair = text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    Tags::new(pair.into_iter().collect()).unwrap()
}

fn client(source: Option<&str>, is_secure: bool) -> RequestContext {
    let mut context = RequestContext::default();
    (context.source, context.is_secure) = (source.map(name), is_secure);
    context
}

fn get(key: &str) -> Operation<'_> {
    Operation::on_object(Action::GetObject, key)
}

fn list(prefix: &str) -> Operation<'_> {
    Operation::listing(Action::ListBucket, prefix, None)
}

fn s3_put(put: PutObject) -> Op {
    Op::S3(S3Op::Put(Box::new(put)))
}

fn copy_op(from: ObjectName, version: Option<u64>, to: ObjectName) -> Op {
    let (from_precondition, to_precondition, tags, content_type) = Default::default();
    Op::Copy { from, version, to, from_precondition, to_precondition, tags, content_type }
}

fn move_op(from: ObjectName, to: ObjectName) -> Op {
    ops::rename(from, to)
}

fn set_object(target: &str, tags: Option<Tags>, public: Option<bool>) -> Op {
    let (ObjectName { bucket, key }, precondition) = (key(target), Precondition::default());
    Op::SetObject { bucket, key, tags, content_type: None, public, precondition }
}

fn refused(refusal: SettingRefusal) -> Applied {
    Err(Refusal::Setting(refusal))
}

/// Returns a cluster in which `bob` owns `box`. `ann` and `eve` are restricted, and `uma` is not.
fn cluster_with(level: u32, object_lock: bool) -> Cluster {
    let mut cluster = Cluster::at_level(level).with_bucket(object_lock);
    cluster.admin(create_restricted("eve"));
    cluster.admin(Op::CreateUser { name: name("uma"), role: Role::User });
    if level >= 8 {
        cluster.admin(set(BucketSetting::Open));
    }
    cluster
}

fn cluster() -> Cluster {
    cluster_at(LATEST)
}

fn cluster_at(level: u32) -> Cluster {
    cluster_with(level, false)
}

impl Cluster {
    fn set_policy(&mut self, statements: &[Value]) {
        self.admin(policy_op(statements));
    }

    fn send(&mut self, user: &str, op: Op) -> Applied {
        if user == NOBODY { self.apply(Actor::anonymous(), op) } else { self.run(user, op) }
    }

    /// Sends a command that must be refused and change nothing.
    #[track_caller]
    fn refusal(&mut self, user: &str, op: Op) -> Refusal {
        let (before, sent) = (self.stored_rows(), format!("{user} sent {op:?}"));
        let refusal = self.send(user, op).expect_err(&sent);
        assert_eq!(self.stored_rows(), before, "{sent}");
        refusal
    }

    /// Returns all rows but those of the request cache and of cluster time.
    fn stored_rows(&self) -> Vec<(Bytes, Bytes)> {
        self.state.clone().into_iter().filter(|(key, _)| !b"qQ@".contains(&key[0])).collect()
    }

    /// Returns the rights in `box` that an S3 request has.
    fn rights(&self, user: &str) -> Rights {
        let (bucket, context) = (name("box"), Arc::new(self.client.clone().unwrap_or_default()));
        let rights = match user {
            NOBODY => Rights::of_anonymous(&self.state, &bucket, context),
            _ => self.principal(user).with_context(context).rights(&self.state, &bucket),
        };
        let config = s3_query::config(&self.state, &bucket).unwrap();
        rights.unwrap().unwrap().with_acl(config.public_read)
    }

    fn write_tagged(&mut self, target: &str, tag: &str) {
        let mut put = self.new_put(target, 1);
        put.object.tags = tags(tag);
        self.admin(s3_put(put));
    }

    /// Returns the S3 command that copies the current version of `from`.
    fn s3_copy(&self, from: &str, to: &str) -> Op {
        let version = self.find(from, None).unwrap().object.version;
        let origin = Origin::Copy { name: key(from), version, is_current: true };
        s3_put(PutObject { origin, ..self.new_put(to, 1) })
    }
}
