//! Nothing disappears unless a user asked for it or a deadline passed.

use protocol_metadata::metadata::accounts::{AccountOp, LoginOp};
use protocol_metadata::metadata::s3::{S3Op, Version, VersionChange, VersionId, Versioning};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    Access, BucketName, ObjectKey, ObjectName, Op, QuotaOp, UserName,
};

use super::{Change, files, trash};
use crate::scenario::storage::policy::Sender;
use crate::scenario::storage::view::upload_of;

/// Every removed version has a cause, and no other version changes its content.
pub(super) fn versions(change: &Change<'_>) -> Result<(), String> {
    for (name, old) in change.before.all_versions() {
        let number = old.object.version;
        match change.after.version(name, number) {
            // A move that leaves a marker gives its number to the moved version too. If that
            // version moves back, it takes the marker's place.
            Some(_)
                if old.object.is_delete_marker()
                    && matches!(&change.command.op, Op::Move { from, to, .. }
                        if to == name && change.before.version(from, number).is_some()) => {}
            // `classes::check` covers this.
            Some(_) if change.converted() == Some((name, number)) => {}
            Some(new) if new.object.content != old.object.content => {
                return Err(format!("the content of version {number} of {name:?} changed"));
            }
            None if !old.object.is_delete_marker() && !has_cause(change, name, old) => {
                return Err(format!("version {number} of {name:?} disappeared"));
            }
            Some(_) | None => {}
        }
    }
    moved_history(change)
}

fn has_cause(change: &Change<'_>, name: &ObjectName, old: &Version) -> bool {
    let is_renumbered = || change.added(name).any(|new| upload_of(new) == upload_of(old));
    let is_named =
        |bucket: &BucketName, key: &ObjectKey| name.bucket == *bucket && name.key == *key;
    let is_replaced = || {
        is_displaced(change, name, old)
            || files::is_redundant(change, name, old)
            || trash::may_thin(change, name, old)
    };
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command removes versions")]
    match &change.command.op {
        Op::DeleteVersion { bucket, key, version } => {
            is_named(bucket, key) && *version == old.object.version
        }
        Op::S3(S3Op::Delete { name: target, version: Some(id), .. }) => {
            target == name && *id == old.id()
        }
        Op::SetObject { .. }
        | Op::S3(
            S3Op::SetMetadata { .. } | S3Op::SetVersion { change: VersionChange::Tags(_), .. },
        ) => is_renumbered(),
        Op::Put { bucket, key, .. }
        | Op::Delete { bucket, key, .. }
        | Op::Restore { bucket, key, .. } => is_named(bucket, key) && is_replaced(),
        Op::Copy { to: target, .. } | Op::S3(S3Op::Delete { name: target, .. }) => {
            target == name && is_replaced()
        }
        Op::S3(S3Op::Put(put)) => put.name == *name && is_replaced(),
        Op::S3(S3Op::NativePut(put)) => put.name == *name && is_replaced(),
        Op::Trash(TrashOp::Undelete { name: target, .. }) => target == name && is_replaced(),
        Op::Trash(TrashOp::Discard { name: target, .. }) => {
            target == name && change.before.root(name).is_none()
        }
        // `moved_history` covers the source.
        Op::Move { from, to, .. } => from == name || (to == name && is_replaced()),
        Op::Quota(QuotaOp::Sweep) => trash::may_thin(change, name, old),
        // The deadline checks cover these.
        Op::Purge { .. } | Op::S3(S3Op::Expire { .. }) => true,
        _ => false,
    }
}

/// Returns whether the bucket's settings let a write or a delete of the key remove this version.
fn is_displaced(change: &Change<'_>, name: &ObjectName, old: &Version) -> bool {
    let mode = change.before.mode(&name.bucket);
    let replaces_null = matches!(mode, Some(Versioning::Unversioned | Versioning::Suspended));
    let newer =
        change.after.versions(name).iter().filter(|new| new.object.version > old.object.version);
    (replaces_null && old.id() == VersionId::NULL) || fill_history(change, name, newer)
}

/// Returns whether `kept` reaches the bucket's version limit.
fn fill_history<'a>(
    change: &Change<'_>,
    name: &ObjectName,
    kept: impl Iterator<Item = &'a Version>,
) -> bool {
    let limit = change.before.buckets.get(&name.bucket).and_then(|it| it.record.keep_versions);
    limit.is_some_and(|limit| kept.filter_map(upload_of).count() >= limit as usize)
}

/// After a move, each version is under the new name or safe under the old one.
fn moved_history(change: &Change<'_>) -> Result<(), String> {
    let Op::Move { from, to, .. } = &change.command.op else { return Ok(()) };
    let sender = Sender::of(&change.command.actor, change.context);
    let before = change.before;
    // A policy can let a recipient write outside the share in the same bucket.
    let leaves_share = if from.bucket == to.bucket {
        before.has_shared_history(sender, from) && !before.has_shared_history(sender, to)
    } else {
        before.has_shared_history(sender, from)
            || (before.is_shared(sender, from, Access::Write)
                && !before.may_write_unshared(sender, from, false))
    };
    let reads =
        |user: &UserName, name| before.reads_bucket(Sender { user: Some(user), ..sender }, name);
    let gains_reader =
        change.before.users.keys().any(|it| reads(it, &to.bucket) && !reads(it, &from.bucket));
    for (rank, old) in change.before.versions(from).iter().enumerate() {
        let number = old.object.version;
        // A version that replaces a marker with its own number does not count as added.
        let mut candidates = change.added(to).chain(change.after.version(to, number));
        let has_moved = candidates.any(|new| upload_of(new) == upload_of(old));
        if gains_reader
            && rank > 0
            && change.after.version(to, number).is_some_and(|it| it.object == old.object)
            && !old.object.is_delete_marker()
        {
            return Err(format!("the move showed version {number} of {from:?} to a new reader"));
        }
        // A save leaves the document's history, or a temporary file's drafts, under a delete marker.
        // So does a recipient who moves a file out of the share, and a move to a bucket that others
        // may be able to read.
        let may_stay = change.context.is_from_drive() || leaves_share || from.bucket != to.bucket;
        let stays = match change.after.version(from, number) {
            Some(_) => may_stay || !change.after.is_deleted(from),
            None => may_stay && is_displaced(change, from, old),
        };
        let is_taken =
            change.after.version(from, number).is_none() && !is_displaced(change, from, old);
        if leaves_share && is_taken && !old.object.is_delete_marker() {
            return Err(format!("a recipient took version {number} of {from:?} from its owner"));
        }
        let is_surplus = fill_history(change, to, change.after.versions(to).iter())
            || trash::may_thin(change, to, old);
        let is_safe = has_moved || (rank > 0 && (stays || is_surplus));
        if !old.object.is_delete_marker() && !is_safe {
            return Err(format!("the move discarded version {number} of {from:?}"));
        }
    }
    Ok(())
}

/// Only unpinning removes a pin.
pub(super) fn pins(change: &Change<'_>) -> Result<(), String> {
    for old in &change.before.pins {
        let has_it =
            |user| change.after.pins.iter().any(|it| it.root == old.root && it.user == user);
        let stays = has_it(old.user.clone())
            || matches!(&change.command.op, Op::Login(LoginOp::Account(AccountOp::HandOver { user, to, .. }))
                if *user == old.user && has_it(to.clone()));
        if !stays && change.command.op != (Op::Unpin { root: old.root }) {
            return Err(format!("the pin of {} by {} disappeared", old.root, old.user));
        }
    }
    Ok(())
}

/// Garbage collection spares the upload of every version, pin and part.
pub(super) fn uploads(change: &Change<'_>) -> Result<(), String> {
    let view = change.after;
    let versions = view.all_versions().filter_map(|(_, version)| upload_of(version));
    let parts = view.multiparts.values().flat_map(|upload| &upload.parts).map(|part| part.upload);
    let mut needed = versions.chain(parts).chain(view.pins.iter().map(|pin| pin.upload));
    match needed.find(|upload| !view.uploads.contains_key(upload)) {
        Some(upload) => Err(format!("upload {upload} is referenced but may be collected")),
        None => Ok(()),
    }
}
