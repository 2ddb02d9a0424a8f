//! Golden vectors for the commands, refusals, rows and requests of notifications. They must never
//! change.

use protocol_base::{Prng, WallTime};
use protocol_metadata::metadata::notification::{
    EventKind, NotificationOp, NotificationRefusal, Rule, SignedRequest, WebhookChange,
    WebhookSecret, retry_delay,
};
use protocol_metadata::metadata::{Actor, Command, Op, Refusal, RequestId};
use serde_json::{Value, json};

use super::{create, queued, rule, set_rules, webhook};
use crate::cluster::{Cluster, assert_golden, name, root};

fn golden_rule() -> Rule {
    let events = vec!["s3:ObjectCreated:*".to_owned()];
    Rule { events, prefix: "a".to_owned(), suffix: "b".to_owned(), ..rule("r") }
}

fn with_one_event(mut cluster: Cluster) -> Cluster {
    (cluster.index, cluster.now) = (100, WallTime::from_unix_millis(1_767_225_600_123));
    cluster.admin(create(webhook("hook")));
    set_rules(&mut cluster, "bob", "docs", vec![golden_rule()]).unwrap();
    cluster.put("bob", "docs/a b").unwrap();
    cluster
}

#[test]
fn encodings_are_unchanged() {
    let change = Box::new(WebhookChange {
        url: Some("u".to_owned()),
        ca_cert: Some(Some("c".to_owned())),
        secret: Some(WebhookSecret([8; 32])),
        batch_size: Some(2),
        max_backlog: Some(300),
        reset_dropped: true,
    });
    let (mut lines, error) = (Vec::new(), Some("e".to_owned()));
    for op in [
        NotificationOp::Create(Box::new(webhook("hook"))),
        NotificationOp::Change { name: name("hook"), change },
        NotificationOp::Remove { name: name("hook"), force: true },
        NotificationOp::SetRules { bucket: name("docs"), rules: vec![golden_rule()] },
        NotificationOp::Acknowledge { name: name("hook"), id: 101, delivered: 300, error },
        NotificationOp::Sweep,
    ] {
        let (request, at) = (RequestId([3; 16]), WallTime::from_unix_millis(300));
        let command = Command { request, at, actor: Actor::System, op: Op::Notification(op) };
        lines.push(format!("command {}", hex::encode(command.encode().unwrap())));
    }
    for refusal in [
        NotificationRefusal::InvalidName("!".to_owned()),
        NotificationRefusal::Exists(name("hook")),
        NotificationRefusal::NoWebhook(name("hook")),
        NotificationRefusal::TooMany,
        NotificationRefusal::InUse { name: name("hook"), rules: 1, backlog: 300 },
    ] {
        lines.push(format!("refusal {}", hex::encode(Refusal::from(refusal).encode().unwrap())));
    }
    let cluster = with_one_event(Cluster::at_level(3));
    let rows = cluster.state.iter().filter(|(key, _)| key[0] == b'!');
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("golden.txt"));
    assert_eq!(postcard::to_allocvec(&EventKind::Post).unwrap(), [10]);
}

#[test]
fn a_request_is_a_signed_s3_event_message() {
    let secret = WebhookSecret([7; 32]);
    // Computed with Python's `hmac`.
    assert_eq!(secret.sign("id", "12", "{}"), "v1,LLdG5TUw/wjVgi72ldq6Rw8ipO6Uq4DEBbKJ7hVze3U=");
    assert_eq!(WebhookSecret::parse(&secret.expose()), Some(secret));

    let cluster = with_one_event(Cluster::new());
    let request = SignedRequest::new(&secret, 5, &queued(&cluster), cluster.now);
    let signature = secret.sign("103-5-1", "1767225600", &request.body);
    assert!(request.headers.contains(&("webhook-signature", signature)), "{request:?}");
    let record = json!({
        "eventVersion": "2.1",
        "eventSource": "aws:s3",
        "awsRegion": "us-east-1",
        "eventTime": "2026-01-01T00:00:00.123Z",
        "eventName": "ObjectCreated:Put",
        "userIdentity": { "principalId": "bob" },
        "requestParameters": { "sourceIPAddress": "s3.amazonaws.com" },
        "responseElements": { "x-amz-request-id": "0000000000000067", "x-amz-id-2": "" },
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": "r",
            "bucket": { "name": "docs", "ownerIdentity": { "principalId": "bob" }, "arn": "arn:aws:s3:::docs" },
            "object": {
                "key": "a+b",
                "size": 1,
                "eTag": format!("{}-1", root("docs/a b")),
                "versionId": "103",
                "sequencer": "0000000000000067",
            },
        },
    });
    assert_eq!(
        serde_json::from_str::<Value>(&request.body).unwrap(),
        json!({ "Records": [record] })
    );
}

#[test]
fn the_pause_after_a_failure_grows_to_half_a_minute() {
    let mut prng = Prng::new(1);
    for (failures, range) in [(1, 125..250), (2, 250..500), (u32::MAX, 15_000..30_000)] {
        assert!(range.contains(&retry_delay(failures, &mut prng).as_millis()), "{failures}");
    }
}
