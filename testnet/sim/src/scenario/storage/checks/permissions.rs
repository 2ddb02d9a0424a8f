//! A user changes only what their permissions allow. The rules look at what changed, not at the
//! command, so they also cover commands that do not exist yet.

use protocol_base::OwnerId;
use protocol_metadata::metadata::s3::{S3Op, Versioning};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    Access, BucketName, BucketSetting, ObjectName, Op, SettingOp, UserName,
};

use super::Change;
use crate::scenario::storage::policy::{Sender, Verb};
use crate::scenario::storage::view::{View, upload_of};

pub(super) fn check(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, .. } = change;
    if !change.is_accepted {
        return Err("a rejected command changed the metadata".to_owned());
    }
    let Some(user) = change.command.actor.user() else { return Ok(()) };
    let (sender, is_admin) =
        (Sender::of(&change.command.actor, change.context), before.is_admin(user));
    let require = |is_allowed: bool, what: String| match is_allowed {
        true => Ok(()),
        false => Err(format!("{sender:?} changed {what} without permission")),
    };
    let is_same = accounts(before) == accounts(after) && before.quotas == after.quotas;
    require(is_same || is_admin, "a user".to_owned())?;
    require(before.groups == after.groups || is_admin, "a group".to_owned())?;
    require(
        before.requires_encryption == after.requires_encryption || is_admin,
        "the cluster".to_owned(),
    )?;
    // An administrator who removes a group or user removes its grants, whatever a policy says.
    let removes_grantee =
        after.groups.len() < before.groups.len() || after.users.len() < before.users.len();
    for name in before.buckets.keys().chain(after.buckets.keys()).filter(|_| !removes_grantee) {
        require(may_change_bucket(change, sender, name), format!("bucket {name}"))?;
    }
    for name in before.objects.keys().chain(after.objects.keys()) {
        if before.versions(name) != after.versions(name) {
            require(may_write(change, sender, name), format!("{name:?}"))?;
        }
    }
    if let Op::Trash(TrashOp::ReportRename { bucket, to, .. }) = &change.command.op {
        let name = ObjectName { bucket: bucket.clone(), key: to.clone() };
        let is_allowed = !change.is_accepted || may_write(change, sender, &name);
        require(is_allowed, format!("the record of {name:?}"))?;
    }
    for (id, upload) in before.multiparts.iter().chain(&after.multiparts) {
        // The removal of a bucket ends its uploads.
        if before.multiparts.get(id) != after.multiparts.get(id)
            && after.buckets.contains_key(&upload.name.bucket)
        {
            require(may_write(change, sender, &upload.name), format!("multipart upload {id}"))?;
        }
    }
    let others = |view: &View| view.pins.iter().filter(|pin| pin.user != *user).cloned().collect();
    let (old, new): (Vec<_>, Vec<_>) = (others(before), others(after));
    require(old == new || is_admin, "another user's pin".to_owned())?;
    kept_history(change, sender)?;
    copies(change, sender)
}

/// In a bucket that keeps versions, no command by a user who is denied their removal drops one.
fn kept_history(change: &Change<'_>, sender: Sender<'_>) -> Result<(), String> {
    for (name, old) in change.removed().filter(|(_, old)| !old.object.is_delete_marker()) {
        let is_protected = change.before.buckets.get(&name.bucket).is_some_and(|bucket| {
            matches!(bucket.config.versioning, Versioning::Native | Versioning::Enabled)
                && bucket.denies(sender, Verb::Erase, name.key.as_str())
        });
        let is_renumbered = change.added(name).any(|new| upload_of(new) == upload_of(old));
        if is_protected && !is_renumbered {
            let number = old.object.version;
            return Err(format!("{sender:?} removed version {number} of {name:?} despite a Deny"));
        }
    }
    Ok(())
}

fn may_change_bucket(change: &Change<'_>, sender: Sender<'_>, name: &BucketName) -> bool {
    let Change { before, after, command, .. } = change;
    // The creator of a bucket owns it.
    if !before.buckets.contains_key(name) {
        return after.has(sender, name, Access::Manage);
    }
    let is_admin = sender.user.is_some_and(|user| before.is_admin(user));
    let Some(new_limits) = limits(after, name) else { return before.may_configure(sender, name) };
    // No policy binds an administrator's limits. A new owner also loses their grant.
    if limits(before, name).is_some_and(|old| old != new_limits) {
        return is_admin;
    }
    let is_policy = matches!(
        command.op,
        Op::Setting(SettingOp::Bucket { setting: BucketSetting::Policy(_), .. })
    );
    let may_configure = before.may_configure(sender, name) || (is_admin && is_policy);
    (settings(before, name) == settings(after, name) || may_configure)
        && (native_settings(before, name) == native_settings(after, name)
            || (may_configure && before.has(sender, name, Access::Manage)))
}

fn may_write(change: &Change<'_>, sender: Sender<'_>, name: &ObjectName) -> bool {
    let Some(bucket) = change.before.buckets.get(&name.bucket) else {
        return change.after.has(sender, &name.bucket, Access::Manage);
    };
    let op = &change.command.op;
    let erases = matches!(
        op,
        Op::DeleteVersion { .. }
            | Op::S3(S3Op::Delete { version: Some(_), .. })
            | Op::Trash(TrashOp::Discard { .. })
    );
    let honours_acl = !erases
        && matches!(op, Op::S3(it) if !matches!(it, S3Op::SetVersion { .. } | S3Op::SetMetadata { .. }));
    let is_public = |view: &View| view.versions(name).first().is_some_and(|it| it.object.public);
    let publishes = is_public(change.after) && !is_public(change.before);
    let is_shared = !erases && !publishes && change.before.is_shared(sender, name, Access::Write);
    (is_shared || change.before.may_write_unshared(sender, name, honours_acl))
        && !(erases && bucket.denies(sender, Verb::Erase, name.key.as_str()))
}

/// A user can give a new name only to content that they uploaded or may read.
fn copies(change: &Change<'_>, sender: Sender<'_>) -> Result<(), String> {
    let Change { before, after, command, .. } = change;
    // These only renumber a version.
    if matches!(
        command.op,
        Op::SetObject { .. } | Op::S3(S3Op::SetVersion { .. } | S3Op::SetMetadata { .. })
    ) {
        return Ok(());
    }
    let added = after.objects.keys().flat_map(|name| change.added(name)).filter_map(upload_of);
    for upload in added.filter(|upload| before.uploads.contains_key(upload)) {
        // The source may have been converted since the gateway read its upload.
        let is_same = |other: OwnerId| {
            other == upload
                || (change.times.converted.contains(&upload)
                    && before.uploads.get(&other) == before.uploads.get(&upload))
        };
        let mut sources =
            before.all_versions().filter(|(_, old)| upload_of(old).is_some_and(is_same));
        if !sources.any(|(name, _)| before.may_read(sender, name)) {
            return Err(format!("{sender:?} copied upload {upload} without permission"));
        }
    }
    Ok(())
}

fn accounts(view: &View) -> Vec<(&UserName, bool, bool)> {
    view.users.keys().map(|name| (name, view.is_admin(name), view.is_unrestricted(name))).collect()
}

/// Returns what a bucket's owner may change, or let others change.
fn settings<'a>(view: &'a View, name: &BucketName) -> Option<impl PartialEq + use<'a>> {
    let bucket = view.buckets.get(name)?;
    Some((&bucket.config, &bucket.rules, &bucket.access))
}

/// Returns what only a bucket's owner may change.
fn native_settings<'a>(view: &'a View, name: &BucketName) -> Option<impl PartialEq + use<'a>> {
    let bucket = view.buckets.get(name)?;
    Some((
        bucket.record.keep_versions,
        bucket.trash_period,
        bucket.is_thinned,
        view.private_buckets.contains(name),
        &bucket.grants,
        &bucket.group_grants,
        bucket.class,
    ))
}

/// Returns what only an administrator may change.
fn limits<'a>(view: &'a View, name: &BucketName) -> Option<impl PartialEq + use<'a>> {
    let record = &view.buckets.get(name)?.record;
    Some((&record.owner, record.quota_bytes, record.quota_objects))
}
