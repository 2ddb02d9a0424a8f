//! Generates random commands for notifications, and checks the invariants of their table.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::side_tables::names;
use super::{BUCKETS, Generator};
use crate::metadata::alerts::{self, AlertOp};
use crate::metadata::notification::{
    NotificationOp, Rule, Webhook, WebhookChange, WebhookName, WebhookSecret, keys, query,
};
use crate::metadata::testing::{World, bucket};
use crate::metadata::{FeatureLevel, ObjectName, Op, keys as native_keys, query as native};

const EVENTS: [&str; 4] =
    ["s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:LifecycleExpiration:*", "s3:ObjectTagging:*"];

fn creation(name: WebhookName, max_backlog: u64) -> NotificationOp {
    let (url, secret) = ("http://receiver.invalid".to_owned(), WebhookSecret::default());
    let webhook = Webhook { name, url, ca_cert: None, secret, batch_size: 1, max_backlog };
    NotificationOp::Create(Box::new(webhook))
}

fn rule(id: u64, name: &WebhookName, prefix: &str) -> Rule {
    let id = id.to_string();
    let events = EVENTS.map(str::to_owned).to_vec();
    Rule { id, arn: name.arn(), events, prefix: prefix.to_owned(), suffix: String::new() }
}

impl Generator {
    pub(super) fn notification_op(&mut self, world: &World) -> Op {
        if self.one_in(8) {
            return Op::from(match alerts::receivers(&world.map).unwrap().pop() {
                Some((id, _)) if self.one_in(2) => AlertOp::Remove { id: id + self.below(2) },
                _ => AlertOp::Add(Box::default()),
            });
        }
        let name: WebhookName = self.pick(&["one", "two"]).parse().unwrap();
        let Some(outbox) = query::outbox(&world.map, &name).unwrap() else {
            return Op::Notification(creation(name, self.below(6)));
        };
        Op::Notification(match self.below(10) {
            0 => NotificationOp::Remove { name, force: self.one_in(2) },
            1 => NotificationOp::Sweep,
            2 => {
                let max_backlog = Some(self.below(6));
                let reset_dropped = self.one_in(2);
                let change = WebhookChange { max_backlog, reset_dropped, ..Default::default() };
                NotificationOp::Change { name, change: Box::new(change) }
            }
            3 | 4 => {
                let id = outbox.id;
                let delivered = self.below(outbox.next + 2);
                NotificationOp::Acknowledge { name, id, delivered, error: None }
            }
            _ => {
                let count = self.below(3);
                let prefix = self.pick(&["", "a"]);
                let rules = (0..count).map(|id| rule(id, &name, prefix)).collect();
                NotificationOp::SetRules { bucket: bucket(self.pick(&BUCKETS)), rules }
            }
        })
    }
}

/// Recomputes the keys of the table, and the counts in each outbox.
pub(super) fn check(world: &World) {
    let mut expected = BTreeSet::new();
    let mut rules = Vec::new();
    for name in BUCKETS.map(bucket) {
        if !query::stored_rules(&world.map, &name).unwrap().is_empty() {
            assert!(native::bucket(&world.map, &name).unwrap().is_some(), "rules without {name}");
            expected.insert(keys::rules(&name));
        }
        rules.extend(query::rules(&world.map, &name).unwrap());
    }
    for query::Status { webhook, outbox, .. } in query::statuses(&world.map).unwrap() {
        assert_eq!(outbox.max_backlog, webhook.max_backlog);
        let naming = rules.iter().filter(|rule| rule.webhook().as_ref() == Some(&outbox.name));
        assert_eq!(outbox.rules, naming.count() as u64, "{outbox:?}");
        let events = query::events(&world.map, &outbox, usize::MAX).unwrap();
        assert!(events.is_sorted_by_key(|event| event.index), "{events:?}");
        expected.extend([keys::webhook(&outbox.name), keys::outbox(&outbox.name)]);
        expected.extend((outbox.first..outbox.next).map(|at| keys::event(outbox.id, at)));
    }
    for (id, _) in alerts::receivers(&world.map).unwrap() {
        expected.insert(keys::alert_receivers().number(id).end());
    }
    let rows = world.map.keys().filter(|row| row[0] == native_keys::table::NOTIFICATION);
    assert_eq!(rows.map(|row| row.to_vec()).collect::<BTreeSet<_>>(), expected);
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 0, ..ProptestConfig::with_cases(32) })]

    #[test]
    fn every_visible_change_has_an_event(seed: u64) {
        let (mut world, mut generator) = Generator::start_at(seed, FeatureLevel::LATEST);
        // The generator never picks this name.
        let hook: WebhookName = "all".parse().unwrap();
        world.system(Op::Notification(creation(hook.clone(), 10_000))).unwrap();
        let visible = |world: &World, name: &ObjectName| {
            let object = native::object(&world.map, &name.bucket, &name.key).unwrap()?;
            let content = object.content?;
            Some((content.root, content.content_type, object.tags))
        };
        for _ in 0..200 {
            let mut followed = Vec::new();
            for name in BUCKETS.map(bucket) {
                let rules = vec![rule(0, &hook, "")];
                let op = Op::Notification(NotificationOp::SetRules { bucket: name.clone(), rules: rules.clone() });
                if query::rules(&world.map, &name).unwrap() == rules || world.system(op).is_ok() {
                    followed.push(name);
                }
            }
            let before: Vec<_> = names().map(|name| (visible(&world, &name), name)).collect();
            let (_, op, _) = generator.step(&mut world);
            let outbox = query::outbox(&world.map, &hook).unwrap().unwrap();
            let events = query::events(&world.map, &outbox, usize::MAX).unwrap();
            for (old, name) in before.iter().filter(|(_, name)| followed.contains(&name.bucket)) {
                let has_event = events.iter().any(|event| {
                    (event.index, &event.bucket, &event.key) == (world.index, &name.bucket, &name.key)
                });
                prop_assert!(has_event || *old == visible(&world, name), "{:?} {:?}", name, op);
            }
        }
    }
}
