//! Checks that no command raises the usage of a bucket or user to a value above its quota,
//! unless it only brings back stored content.

use std::collections::BTreeMap;
use std::fmt::Display;

use protocol_base::limits::{HISTORY_QUOTA_FACTOR, RESTORE_OBJECTS_FACTOR};
use protocol_metadata::metadata::s3::{Origin, S3Op};
use protocol_metadata::metadata::{BucketName, BucketSetting, Op, SettingOp, UserName};

use super::Change;
use crate::scenario::storage::view::View;

pub(super) fn buckets(change: &Change<'_>) -> Result<(), String> {
    for (name, bucket) in &change.after.buckets {
        accounting(change, name)?;
        let limit = bucket.record.quota_bytes.filter(|_| !stores_nothing(change));
        within(change, (name, "bytes"), limit, |view| bytes(view, name))?;
        let factor = if is_restore(&change.command.op) { RESTORE_OBJECTS_FACTOR } else { 1 };
        let limit = bucket.record.quota_objects.map(|limit| limit * factor);
        within(change, (name, "objects"), limit, |view| objects(view, name))?;
    }
    Ok(())
}

fn is_restore(op: &Op) -> bool {
    matches!(op, Op::Restore { .. } | Op::Trash(_))
        || matches!(op, Op::Copy { from, to, version: Some(_), .. } if from == to)
        || matches!(op, Op::S3(S3Op::Put(put))
            if matches!(&put.origin, Origin::Copy { name, is_current: false, .. } if *name == put.name))
}

/// Removing the newest version makes an older one count, and so does the end of thinning.
fn stores_nothing(change: &Change<'_>) -> bool {
    is_restore(&change.command.op)
        || matches!(
            change.command.op,
            Op::DeleteVersion { .. }
                | Op::S3(S3Op::Delete { .. } | S3Op::Expire { .. })
                | Op::Setting(SettingOp::Bucket { setting: BucketSetting::ThinHistory(false), .. })
        )
}

/// Only restored copies and thinned history are free, and the latter is bounded.
fn accounting(change: &Change<'_>, name: &BucketName) -> Result<(), String> {
    let new = &change.after.buckets[name];
    let old = change.before.buckets.get(name).unwrap_or(new);
    let files = || change.after.objects.iter().filter(|it| it.0.bucket == *name).map(|it| it.1);
    let contents = || files().flatten().filter_map(|it| it.object.content.as_ref());
    let distinct: u64 = BTreeMap::from_iter(contents().map(|it| (it.root, it.size))).values().sum();
    let all: u64 = contents().map(|it| it.size).sum();
    let (most, is_bounded) = if new.is_thinned {
        let fits = new.record.quota_bytes.is_none_or(|it| distinct <= it * HISTORY_QUOTA_FACTOR);
        // Completing an upload turns parts into a version, and stores nothing more.
        let joined = part_bytes(change.before, name).saturating_sub(part_bytes(change.after, name));
        let has_not_grown = all <= old.record.bytes + joined;
        (files().map(|it| it[0].object.size()).sum(), fits || has_not_grown)
    } else {
        (all, all + old.counted_bytes <= old.record.bytes + new.counted_bytes)
    };
    if (distinct.min(most)..=most).contains(&new.counted_bytes)
        && (is_bounded || is_restore(&change.command.op))
    {
        return Ok(());
    }
    Err(format!("{name} counts {} of {all} bytes, of which {distinct} differ", new.counted_bytes))
}

/// A user pays for their pins and for the buckets that they own.
pub(super) fn users(change: &Change<'_>) -> Result<(), String> {
    for (user, quota) in &change.after.quotas {
        within(change, (user, "buckets"), quota.buckets, |view| owned(view, user).len() as u64)?;
        within(change, (user, "bytes"), quota.bytes.filter(|_| !stores_nothing(change)), |view| {
            let pins = view.pins.iter().filter(|pin| pin.user == *user).map(|pin| pin.size);
            owned(view, user).into_iter().map(|bucket| bytes(view, bucket)).chain(pins).sum()
        })?;
    }
    Ok(())
}

fn within(
    change: &Change<'_>,
    (name, unit): (impl Display, &str),
    limit: Option<u64>,
    usage: impl Fn(&View) -> u64,
) -> Result<(), String> {
    let Some(limit) = limit else { return Ok(()) };
    let used = usage(change.after);
    if used > limit.max(usage(change.before)) {
        return Err(format!("{name} grew to {used} {unit}, above a quota of {limit}"));
    }
    Ok(())
}

fn owned<'a>(view: &'a View, user: &UserName) -> Vec<&'a BucketName> {
    let records = view.buckets.values().map(|bucket| &bucket.record);
    records.filter(|record| record.owner == *user).map(|record| &record.name).collect()
}

/// Adds up the versions that count, which [`accounting`] checks, and the parts of unfinished uploads.
fn bytes(view: &View, bucket: &BucketName) -> u64 {
    part_bytes(view, bucket) + view.buckets.get(bucket).map_or(0, |it| it.counted_bytes)
}

fn part_bytes(view: &View, bucket: &BucketName) -> u64 {
    let uploads = view.multiparts.values().filter(|upload| upload.name.bucket == *bucket);
    uploads.flat_map(|upload| &upload.parts).map(|part| part.size).sum()
}

fn objects(view: &View, bucket: &BucketName) -> u64 {
    let keys = view.objects.iter().filter(|(name, _)| name.bucket == *bucket);
    let newest = keys.filter_map(|(_, versions)| versions.first());
    newest.filter(|version| !version.object.is_delete_marker()).count() as u64
}
