//! Tests of bucket notifications in the state machine.

mod events;
mod golden;
mod outbox;
mod settings;

use protocol_metadata::metadata::Op;
use protocol_metadata::metadata::notification::{
    Event, NotificationOp, Outbox, Rule, Webhook, WebhookSecret, query,
};

use crate::cluster::{Applied, Cluster, LATEST, name};

const ALL_EVENTS: [&str; 5] = [
    "s3:ObjectCreated:*",
    "s3:ObjectRemoved:*",
    "s3:LifecycleExpiration:*",
    "s3:ObjectTagging:*",
    "s3:ObjectAcl:Put",
];

fn webhook(text: &str) -> Webhook {
    Webhook {
        name: name(text),
        url: "https://h/token".to_owned(),
        ca_cert: None,
        secret: WebhookSecret([7; 32]),
        batch_size: 1,
        max_backlog: 5000,
    }
}

fn create(webhook: Webhook) -> Op {
    Op::Notification(NotificationOp::Create(Box::new(webhook)))
}

fn remove(force: bool) -> Op {
    Op::Notification(NotificationOp::Remove { name: name("hook"), force })
}

/// Returns a rule that sends everything to `hook`.
fn rule(id: &str) -> Rule {
    let (arn, events) = ("arn:shoal:sqs::hook:webhook".to_owned(), ALL_EVENTS.map(String::from));
    Rule { id: id.to_owned(), arn, events: events.to_vec(), ..Rule::default() }
}

fn set_rules(cluster: &mut Cluster, user: &str, bucket: &str, rules: Vec<Rule>) -> Applied {
    cluster.run(user, Op::Notification(NotificationOp::SetRules { bucket: name(bucket), rules }))
}

fn cluster() -> Cluster {
    cluster_at(LATEST)
}

/// Returns a cluster in which `bob`'s bucket `docs` sends everything to `hook`.
fn cluster_at(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    cluster.admin(create(webhook("hook")));
    set_rules(&mut cluster, "bob", "docs", vec![rule("all")]).unwrap();
    cluster
}

fn outbox(cluster: &Cluster) -> Outbox {
    query::outbox(&cluster.state, &name("hook")).unwrap().unwrap()
}

fn queued(cluster: &Cluster) -> Vec<Event> {
    query::events(&cluster.state, &outbox(cluster), usize::MAX).unwrap()
}

fn acknowledge(id: u64, delivered: u64) -> Op {
    Op::Notification(NotificationOp::Acknowledge { name: name("hook"), id, delivered, error: None })
}

/// Acknowledges the queued events, and returns each as `NAME BUCKET/KEY`.
fn drain(cluster: &mut Cluster) -> Vec<String> {
    let (events, Outbox { id, next, .. }) = (queued(cluster), outbox(cluster));
    cluster.admin(acknowledge(id, next));
    events.iter().map(|it| format!("{} {}/{}", it.kind.name(), it.bucket, it.key)).collect()
}

fn rows(cluster: &Cluster) -> usize {
    cluster.state.keys().filter(|key| key[0] == b'!').count()
}
