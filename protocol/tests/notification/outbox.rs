//! The life of webhooks, rules and backlogs.

use protocol_metadata::metadata::notification::{
    NotificationOp, NotificationRefusal, Rule, Webhook, WebhookChange, query,
};
use protocol_metadata::metadata::{Access, Op, Refusal};

use super::{
    acknowledge, cluster, create, drain, outbox, queued, remove, rows, rule, set_rules, webhook,
};
use crate::cluster::{Cluster, grant, name};

fn change(change: WebhookChange) -> Op {
    Op::Notification(NotificationOp::Change { name: name("hook"), change: Box::new(change) })
}

#[test]
fn only_administrators_define_webhooks_and_only_owners_set_rules() {
    assert!(
        Cluster::at_level(2).run("admin", create(webhook("early"))).is_err(),
        "it needs level 3"
    );
    let c = &mut cluster();
    let id = outbox(c).id;
    let reset = change(WebhookChange { reset_dropped: true, ..WebhookChange::default() });
    for op in [create(webhook("mine")), reset, remove(true), acknowledge(id, 0)] {
        assert!(matches!(c.run("bob", op), Err(Refusal::Denied { .. })));
    }
    c.admin(grant("docs", "ann", Access::Write));
    set_rules(c, "ann", "docs", Vec::new()).unwrap_err();
    assert_eq!(query::rules(&c.state, &name("docs")).unwrap(), [rule("all")]);
}

#[test]
fn invalid_webhooks_and_rules_change_nothing() {
    let c = &mut cluster();
    let before = (rows(c), outbox(c));
    for url in ["", "ftp://h", "http://", "http:///p", "http://u:p@h", "http://h/a b", "http://h#f"]
    {
        let result = c.run("admin", create(Webhook { url: url.to_owned(), ..webhook("new") }));
        assert!(matches!(result, Err(Refusal::Invalid { .. })), "{url}: {result:?}");
    }
    let with_event = |event: &str| Rule { events: vec![event.to_owned()], ..rule("a") };
    for rules in [
        vec![rule("a"), rule("a")],
        vec![rule("a"), Rule { arn: "arn:shoal:sqs::missing:webhook".to_owned(), ..rule("b") }],
        vec![Rule { arn: "http://h".to_owned(), ..rule("a") }],
        vec![Rule { events: Vec::new(), ..rule("a") }],
        vec![with_event("s3:ObjectAccessed:*")],
        vec![with_event("s3:Object:*")],
    ] {
        let result = set_rules(c, "bob", "docs", rules);
        assert!(matches!(result, Err(Refusal::Invalid { .. })), "{result:?}");
    }
    assert_eq!((rows(c), outbox(c)), before);
}

#[test]
fn a_full_backlog_counts_what_it_drops_and_refuses_no_write() {
    let c = &mut cluster();
    c.admin(change(WebhookChange { max_backlog: Some(2), ..WebhookChange::default() }));
    for key in ["a", "b", "c", "d", "e"] {
        c.put("bob", &format!("docs/{key}")).unwrap();
    }
    assert_eq!(drain(c), ["ObjectCreated:Put docs/a", "ObjectCreated:Put docs/b"]);
    c.put("bob", "docs/f").unwrap();
    c.put("bob", "docs/g").unwrap();
    assert_eq!(queued(c).iter().map(|it| it.dropped_before).collect::<Vec<_>>(), [3, 0]);
    assert_eq!(outbox(c).dropped, 3);
    c.admin(change(WebhookChange { reset_dropped: true, ..WebhookChange::default() }));
    assert_eq!((outbox(c).dropped, outbox(c).backlog()), (0, 2));
}

#[test]
fn a_late_or_wrong_acknowledgement_removes_nothing() {
    let c = &mut cluster();
    let id = outbox(c).id;
    for key in ["docs/a", "docs/b", "docs/c"] {
        c.put("bob", key).unwrap();
    }
    c.admin(acknowledge(id, 2));
    c.admin(acknowledge(id, 1));
    c.admin(acknowledge(id - 1, 3));
    c.run("admin", acknowledge(id, 4)).unwrap_err();
    assert_eq!(drain(c), ["ObjectCreated:Put docs/c"]);
}

#[test]
fn removing_a_webhook_with_a_backlog_needs_force_and_leaves_no_rows() {
    let c = &mut cluster();
    for number in 0..2100 {
        c.put("bob", &format!("docs/{number}")).unwrap();
    }
    let in_use = NotificationRefusal::InUse { name: name("hook"), rules: 1, backlog: 2100 };
    assert_eq!(c.run("admin", remove(false)), Err(in_use.into()));
    c.admin(remove(true));

    // A namesake inherits neither the rules nor the events.
    c.admin(create(webhook("hook")));
    c.put("bob", "docs/later").unwrap();
    assert!(queued(c).is_empty() && query::rules(&c.state, &name("docs")).unwrap().is_empty());
    c.admin(remove(false));
    for _ in 0..2 {
        assert!(query::discarded(&c.state).unwrap().is_some());
        c.admin(Op::Notification(NotificationOp::Sweep));
    }
    set_rules(c, "bob", "docs", Vec::new()).unwrap();
    assert_eq!(rows(c), 0);
}

#[test]
fn the_events_of_a_removed_bucket_are_still_delivered() {
    let c = &mut cluster();
    c.put("bob", "docs/a").unwrap();
    let version = c.index;
    c.run("bob", Op::DeleteVersion { bucket: name("docs"), key: name("a"), version }).unwrap();
    c.run("bob", Op::RemoveBucket { name: name("docs") }).unwrap();
    c.put("admin", "docs/in-a-new-bucket").unwrap();
    assert_eq!(outbox(c).rules, 0);
    assert_eq!(drain(c), ["ObjectCreated:Put docs/a", "ObjectRemoved:Delete docs/a"]);
}

#[test]
fn the_audit_log_has_no_secret_and_no_url() {
    let c = cluster();
    let entries: Vec<_> = c.state.iter().filter(|(key, _)| key[0] == b'j').collect();
    let has = |text: &[u8]| {
        entries.iter().any(|(_, value)| value.windows(text.len()).any(|window| window == text))
    };
    assert!(has(b"hook") && !has(&[7; 32]) && !has(b"/token"));
}
