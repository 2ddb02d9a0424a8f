//! Who may change webhooks and rules, and which changes a webhook must hear of.

use std::collections::BTreeSet;

use protocol_base::Cid;
use protocol_metadata::metadata::s3::S3Op;
use protocol_metadata::metadata::{ObjectName, Op, Tags};

use super::Change;
use crate::scenario::storage::policy::Sender;
use crate::scenario::storage::view::View;
use crate::scenario::storage::webhooks::{ALL_EVENTS, Notice};

pub(super) fn settings(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, .. } = change;
    let Some(user) = command.actor.user() else { return Ok(()) };
    // The rules of a webhook go with it.
    if before.webhooks != after.webhooks {
        return before.is_admin(user).then_some(()).ok_or(format!("{user} changed a webhook"));
    }
    let sender = Sender::of(&command.actor, change.context);
    for name in before.buckets.keys() {
        if before.notifications.get(name) != after.notifications.get(name)
            && !before.may_configure(sender, name)
        {
            return Err(format!("{sender:?} changed the notification rules of {name}"));
        }
    }
    Ok(())
}

/// Returns the notices that the entry at `index` owes, each with the id of its webhook. They follow
/// from how the objects differ, not from the outboxes.
pub(in crate::scenario::storage) fn expected(
    change: &Change<'_>,
    index: u64,
) -> Vec<(u64, Notice)> {
    let Change { before, after, command, .. } = change;
    let is_upload =
        matches!(command.op, Op::Put { .. } | Op::S3(S3Op::Put(_) | S3Op::NativePut(_)));
    let mut notices = Vec::new();
    for name in before.objects.keys().chain(after.objects.keys()).collect::<BTreeSet<_>>() {
        let is_written = after.versions(name).first().is_some_and(|newest| {
            newest.object.version == index
                && !newest.object.is_delete_marker()
                && (is_upload || before.root(name) != after.root(name))
        });
        let is_changed = is_written || current(before, name) != current(after, name);
        let key = name.key.as_str();
        for rule in before.notifications.get(&name.bucket).into_iter().flatten() {
            // A run's rules have either all events or only creations.
            let is_wanted = if rule.events == ALL_EVENTS { is_changed } else { is_written };
            if is_wanted
                && key.starts_with(&rule.prefix.replace("%2F", "/"))
                && key.ends_with(&rule.suffix)
                && let Some(webhook) = rule.webhook()
            {
                let (id, object) = (before.webhooks[&webhook], format!("{}/{key}", name.bucket));
                notices.push((id, Notice { index, webhook, object }));
            }
        }
    }
    notices
}

/// Returns what a reader of the key sees: its content, type and tags.
fn current(view: &View, name: &ObjectName) -> Option<(Cid, String, Tags)> {
    let object = &view.versions(name).first()?.object;
    let content = object.content.as_ref()?;
    Some((content.root, content.content_type.to_string(), object.tags.clone()))
}
