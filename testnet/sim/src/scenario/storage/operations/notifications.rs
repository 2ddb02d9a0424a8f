//! Requests that change webhooks and notification rules.

use protocol_base::Fault;
use protocol_metadata::metadata::notification::{NotificationOp, Rule, WebhookChange};
use protocol_metadata::metadata::{Access, Actor, Op, UserName};

use crate::scenario::storage::client::Client;
use crate::scenario::storage::webhooks::{self, ALL_EVENTS, CREATIONS, NAMES};

pub(super) async fn change_webhook(mut client: Client) -> Result<(), Fault> {
    let (name, batch_size) = (webhooks::name(client.pick(NAMES)?), client.pick([1, 3, 100])?);
    let op = if !client.view.webhooks.contains_key(&name) {
        webhooks::creation(name, batch_size)
    } else if client.one_in(2) {
        NotificationOp::Remove { name, force: client.one_in(2) }
    } else if client.one_in(3) {
        let authorization = webhooks::authorization(&name);
        NotificationOp::ChangeAuthorized { name, change: Box::default(), authorization }
    } else {
        let change = WebhookChange { batch_size: Some(batch_size), ..WebhookChange::default() };
        NotificationOp::Change { name, change: Box::new(change) }
    };
    let user = if client.one_in(4) { client.user()? } else { UserName::admin() };
    client.commit(Actor::User(user), Op::Notification(op), None).await.map(drop)
}

pub(super) async fn set_notifications(mut client: Client) -> Result<(), Fault> {
    let (bucket, mut rules) = (client.bucket()?, Vec::new());
    for name in client.view.webhooks.clone().into_keys() {
        let events: &[&str] = if client.one_in(3) { &[CREATIONS] } else { &ALL_EVENTS };
        let prefix = client.pick(["", "", "logs/", "logs%2F"])?.to_owned();
        let suffix = client.pick(["", "", "a", "c"])?.to_owned();
        if !client.one_in(4) {
            rules.push(Rule { prefix, suffix, ..webhooks::rule(&name, events) });
        }
    }
    let op = Op::Notification(NotificationOp::SetRules { bucket: bucket.clone(), rules });
    client.send(&bucket, Access::Manage, op).await
}
