//! A restore produces exactly the earlier content, and a trash period changes only on request.

use std::time::Duration;

use protocol_base::limits::NEW_TRASH_MS;
use protocol_metadata::metadata::s3::{S3Op, Version, Versioning};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{BucketSetting, ObjectName, Op, SettingOp};

use super::Change;
use crate::scenario::storage::policy::Verb;

/// Events without which the checks of trash periods and restores are vacuous.
pub(in crate::scenario::storage) const EVENTS: [&str; 4] = [
    "object purged after its bucket's period",
    "earlier content restored",
    "newer object deleted",
    "version thinned",
];

pub(super) fn restores(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, times, command, .. } = change;
    let (name, expected) = if let Op::Trash(TrashOp::Undelete { name, .. }) = &command.op {
        if before.root(name).is_some() {
            return Err(format!("{name:?} was replaced from the trash"));
        }
        let mut contents = before.versions(name).iter().filter_map(|it| it.object.content.as_ref());
        (name, contents.next().map(|content| content.root))
    } else if let Some((name, _, Some(then))) = times.timeline.restored_by(&command.op)
        && !then.is_placeholder(name, before)
    {
        (name, then.root(name))
    } else {
        return Ok(());
    };
    match after.root(name) {
        root if root == expected => Ok(()),
        root => Err(format!("{name:?} was restored to {root:?} instead of {expected:?}")),
    }
}

pub(super) fn periods(change: &Change<'_>) -> Result<(), String> {
    for name in change.after.buckets.keys() {
        let mut expected = change.before.own_period(name);
        let is_native = change.after.homes.values().any(|home| home == name)
            || !matches!(change.command.op, Op::S3(S3Op::CreateBucket { .. }));
        if is_native && !change.before.buckets.contains_key(name) {
            expected = Some(Duration::from_millis(NEW_TRASH_MS));
        }
        if let Op::Setting(SettingOp::Bucket { name: target, setting }) = &change.command.op
            && let BucketSetting::KeepDeleted(period) = setting
            && target == name
        {
            expected = period.map(Duration::from_millis);
        }
        if change.after.own_period(name) != expected {
            return Err(format!("bucket {name} has a trash period that nobody asked for"));
        }
    }
    Ok(())
}

/// Returns whether thinning may have removed a version. No run writes enough versions to be thinned
/// without a quota.
pub(super) fn may_thin(change: &Change<'_>, name: &ObjectName, old: &Version) -> bool {
    let Some(bucket) = change.before.buckets.get(&name.bucket) else { return false };
    let owner = &bucket.record.owner;
    let kept = change.after.versions(name).iter().map(|it| &it.object);
    let mut newer = kept.filter(|it| it.version > old.object.version && !it.is_delete_marker());
    bucket.is_thinned
        && bucket.config.versioning == Versioning::Native
        && !bucket.access.policy.iter().any(|it| it.is_deny && it.verb == Verb::Erase)
        && bucket.record.quota_bytes.or(change.before.quotas[owner].bytes).is_some()
        && newer.clone().count() >= 2
        && (old.object.owner != *owner || newer.any(|it| it.owner == *owner))
}

/// Returns the entry of [`EVENTS`] that a change reaches.
pub(in crate::scenario::storage) fn event(change: &Change<'_>) -> Option<&'static str> {
    let [purged, restored, deleted, thinned] = EVENTS;
    let keeps_all =
        |name: &ObjectName| change.before.buckets[&name.bucket].record.keep_versions.is_none();
    if matches!(change.command.op, Op::Put { .. } | Op::Quota(_))
        && change.removed().any(|(name, old)| keeps_all(name) && may_thin(change, name, old))
    {
        return Some(thinned);
    }
    if let Some((name, _, then)) = change.times.timeline.restored_by(&change.command.op) {
        return Some(if then?.root(name).is_some() { restored } else { deleted });
    }
    let has_period = change.removed().any(|(it, _)| change.before.own_period(&it.bucket).is_some());
    (change.is_purge() && has_period).then_some(purged)
}
