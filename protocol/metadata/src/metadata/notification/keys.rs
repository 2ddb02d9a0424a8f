//! The keys of the notification table. The byte after the table's letter selects a section.

use super::WebhookName;
use crate::metadata::keys::{Key, table};
use crate::metadata::name::BucketName;

fn section(number: u8) -> Key {
    Key::of(table::NOTIFICATION).bytes(&[number])
}

pub(in crate::metadata) fn webhooks() -> Key {
    section(0)
}

pub(in crate::metadata) fn webhook(name: &WebhookName) -> Vec<u8> {
    webhooks().text(name.as_str()).end()
}

pub(in crate::metadata) fn outboxes() -> Key {
    section(1)
}

pub(in crate::metadata) fn outbox(name: &WebhookName) -> Vec<u8> {
    outboxes().text(name.as_str()).end()
}

/// A bucket's rules, each with the id of its webhook. Absent if there are none.
pub(in crate::metadata) fn rules(bucket: &BucketName) -> Vec<u8> {
    section(2).text(bucket.as_str()).end()
}

/// The prefix of the outboxes of removed webhooks that still have events, by id.
pub(in crate::metadata) fn discarded() -> Key {
    section(3)
}

/// The prefix of the events of the webhook with this id, by position.
pub(in crate::metadata) fn events(id: u64) -> Key {
    section(4).number(id)
}

pub(in crate::metadata) fn event(id: u64, position: u64) -> Vec<u8> {
    events(id).number(position).end()
}

pub(in crate::metadata) fn authorization(name: &WebhookName) -> Vec<u8> {
    section(5).text(name.as_str()).end()
}

/// A bucket's rules in each spelling that selects events. Absent if no filter is URL-encoded.
pub(in crate::metadata) fn spellings(bucket: &BucketName) -> Vec<u8> {
    section(6).text(bucket.as_str()).end()
}

/// The prefix of the receivers of alerts, by id.
pub(in crate::metadata) fn alert_receivers() -> Key {
    section(7)
}
