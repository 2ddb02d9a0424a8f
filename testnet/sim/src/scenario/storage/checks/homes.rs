//! A home and its name belong to their user, and a bucket opens only on request.

use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::{BucketSetting, Op, SettingOp};

use super::Change;

/// A home belongs to its user, and is a bucket that existed before only if an administrator asks.
pub(super) fn owners(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, .. } = change;
    for (user, name) in &after.homes {
        let is_owned = after.buckets.get(name).is_some_and(|it| it.record.owner == *user);
        let is_adopted = before.homes.get(user) != Some(name) && before.buckets.contains_key(name);
        let setting = SettingOp::Bucket { name: name.clone(), setting: BucketSetting::Home };
        let is_asked = change.command.op == Op::Setting(setting)
            && change.command.actor.user().is_none_or(|it| before.is_admin(it));
        if !is_owned || (is_adopted && !is_asked) || !after.private_buckets.contains(name) {
            return Err(format!("bucket {name} cannot be the home of {user}"));
        }
    }
    Ok(())
}

/// A new bucket that is named after a user without a home becomes their home. No two users of a run
/// share such a name.
pub(super) fn names(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, .. } = change;
    for user in before.users.keys().filter(|user| !before.homes.contains_key(*user)) {
        let wanted = format!("home-{}", user.as_str().to_lowercase());
        let mut created = after.buckets.keys().filter(|name| !before.buckets.contains_key(*name));
        let Some(name) = created.find(|name| name.as_str() == wanted) else { continue };
        let may_ask = command.actor.user().is_none_or(|it| it == user || before.is_admin(it));
        let is_native = after.mode(name) == Some(Versioning::Native);
        if !may_ask || !is_native || after.homes.get(user) != Some(name) {
            return Err(format!("bucket {name} took the name of the home of {user}"));
        }
    }
    Ok(())
}

/// A bucket is private from its creation, except between a request to open it and one to close it.
pub(super) fn privacy(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, .. } = change;
    let mut expected = before.private_buckets.clone();
    expected.retain(|name| after.buckets.contains_key(name));
    expected.extend(after.buckets.keys().filter(|it| !before.buckets.contains_key(*it)).cloned());
    if let Op::Setting(SettingOp::Bucket { name, setting }) = &command.op {
        expected.extend((*setting == BucketSetting::Private).then(|| name.clone()));
        expected.retain(|it| it != name || *setting != BucketSetting::Open);
    }
    expected.extend(after.homes.values().cloned());
    match expected.symmetric_difference(&after.private_buckets).next() {
        Some(name) => Err(format!("the privacy of bucket {name} is not what was asked for")),
        None => Ok(()),
    }
}
