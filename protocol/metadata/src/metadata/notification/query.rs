//! Reads of the notification table. Every function fails only if the state cannot be read.

use protocol_base::WallTime;

use super::{Authorization, Event, Outbox, Rule, WEBHOOKS_MAX, Webhook, WebhookName, keys};
use crate::metadata::name::BucketName;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// A webhook and the state of its deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub webhook: Webhook,
    pub outbox: Outbox,
    /// When the oldest undelivered event happened.
    pub oldest: Option<WallTime>,
}

pub fn webhook(source: &dyn Source, name: &WebhookName) -> Result<Option<Webhook>, SourceError> {
    Ok(table::get(source, &keys::webhook(name))?)
}

pub fn authorization(
    source: &dyn Source,
    name: &WebhookName,
) -> Result<Option<Authorization>, SourceError> {
    Ok(table::get(source, &keys::authorization(name))?)
}

pub fn outbox(source: &dyn Source, name: &WebhookName) -> Result<Option<Outbox>, SourceError> {
    Ok(table::get(source, &keys::outbox(name))?)
}

/// Returns the outbox of every webhook, by name.
pub fn outboxes(source: &dyn Source) -> Result<Vec<Outbox>, SourceError> {
    Ok(table::values(source, &keys::outboxes().end(), None, WEBHOOKS_MAX)?)
}

/// Returns the status of every webhook, by name.
pub fn statuses(source: &dyn Source) -> Result<Vec<Status>, SourceError> {
    let status = |outbox: Outbox| -> Result<Status, SourceError> {
        let webhook = webhook(source, &outbox.name)?;
        let webhook = webhook.ok_or_else(|| table::missing(&keys::webhook(&outbox.name)))?;
        let oldest = events(source, &outbox, 1)?.first().map(|event| event.at);
        Ok(Status { webhook, outbox, oldest })
    };
    outboxes(source)?.into_iter().map(status).collect()
}

/// Returns the oldest events of an outbox. The first has the position `outbox.first`.
pub fn events(
    source: &dyn Source,
    outbox: &Outbox,
    limit: usize,
) -> Result<Vec<Event>, SourceError> {
    let prefix = keys::events(outbox.id).end();
    let from = keys::event(outbox.id, outbox.first);
    Ok(table::values(source, &prefix, Some(from.as_slice()), limit)?)
}

/// Returns the outbox of a removed webhook whose events are not all deleted yet, if there is one.
pub fn discarded(source: &dyn Source) -> Result<Option<Outbox>, SourceError> {
    Ok(table::values(source, &keys::discarded().end(), None, 1)?.pop())
}

/// Returns a bucket's rules.
pub fn rules(source: &dyn Source, bucket: &BucketName) -> Result<Vec<Rule>, SourceError> {
    let mut rules = Vec::new();
    for (id, rule) in stored_rules(source, bucket)? {
        if outbox_of(source, id, &rule)?.is_some() {
            rules.push(rule);
        }
    }
    Ok(rules)
}

/// Returns a bucket's rules with the ids of their webhooks. Removing a webhook does not visit every
/// bucket, so a rule counts only while [`outbox_of`] finds its webhook.
pub(in crate::metadata) fn stored_rules(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<Vec<(u64, Rule)>, SourceError> {
    Ok(table::get(source, &keys::rules(bucket))?.unwrap_or_default())
}

/// Like [`stored_rules`], with the filters that keys are compared with.
pub(in crate::metadata) fn effective_rules(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<Vec<(u64, Rule)>, SourceError> {
    let stored = stored_rules(source, bucket)?;
    if stored.is_empty() {
        return Ok(stored);
    }
    Ok(table::get(source, &keys::spellings(bucket))?.unwrap_or(stored))
}

pub(in crate::metadata) fn outbox_of(
    source: &dyn Source,
    id: u64,
    rule: &Rule,
) -> Result<Option<Outbox>, SourceError> {
    let Some(name) = rule.webhook() else { return Ok(None) };
    Ok(outbox(source, &name)?.filter(|outbox| outbox.id == id))
}
