//! A share with a user or group begins, moves, pauses and ends only for a cause. The rules compare
//! the objects before and after a command, and use none of the rows that track them.

use protocol_metadata::metadata::path_grant::{PathGrant, PathGrantOp, Recipient};
use protocol_metadata::metadata::s3::S3Op;
use protocol_metadata::metadata::share::ShareOp;
use protocol_metadata::metadata::{Access, ObjectName, Op, UserName};

use super::Change;
use super::files::changes_hands;
use super::recipients::is_handed_over;
use crate::scenario::storage::policy::covers;
use crate::scenario::storage::view::{DESKTOP_TRASH, View};

pub(super) fn check(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, .. } = change;
    for (id, old) in &before.path_grants {
        if !after.path_grants.contains_key(id) && !may_end(change, old) {
            return Err(format!("{old:?} disappeared"));
        }
    }
    for new in after.path_grants.values() {
        if let Some(defect) = defect_of(change, new) {
            return Err(format!("{new:?} {defect}"));
        }
    }
    Ok(())
}

fn defect_of(change: &Change<'_>, new: &PathGrant) -> Option<&'static str> {
    let Change { before, after, command, .. } = change;
    let is_missing = after.missing_grants.contains(&new.id);
    let exists = has_files(after, new);
    let is_trashed = new.key.as_str().starts_with(DESKTOP_TRASH);
    let name = ObjectName { bucket: new.bucket.clone(), key: new.key.clone() };
    let mut defects = vec![
        (!has_parties(after, new), "outlived its bucket, giver or recipient"),
        (command.op == Op::from(PathGrantOp::Revoke { id: new.id }), "survived its revocation"),
        (command.op == Op::Share(ShareOp::End { name, drop_box: None }), "survived its end"),
        (is_trashed && !is_missing, "is active in a desktop's trash"),
        (is_missing && exists && !is_trashed, "is suspended although its files exist"),
        (!is_missing && !exists && !new.is_folder(), "is active without its file"),
    ];
    match before.path_grants.get(&new.id) {
        None => defects.push((!is_requested(change, new) || !exists, "is not permitted")),
        Some(old) => {
            let has_moved = old.key != new.key;
            // The versions that a folder's first move found may have been purged since.
            let may_meet_history =
                new.is_folder() || before.all_versions().any(|(name, _)| covers(new, name));
            let is_reduced = has_moved && may_meet_history && new.access == Access::Read;
            let is_same = (old.access == new.access || is_reduced) && old.giver == new.giver;
            let may_change = (is_requested(change, new) && is_manager(change, old))
                || is_handed_over(change, &old.bucket, &old.giver);
            let is_resumed = before.missing_grants.contains(&old.id) && !is_missing;
            let is_led =
                destination(change, old) == Some(new.key.as_str()) || may_return(change, old, new);
            defects.extend([
                (old.recipient != new.recipient || old.bucket != new.bucket, "was redirected"),
                (old.origin() != new.origin(), "changed its origin"),
                (!is_same && !may_change, "changed without permission"),
                (has_moved && !is_led, "moved without its files"),
                (!has_moved && must_follow(change, old), "did not follow its file"),
                (is_resumed && (!exists || is_taken_over(change, old)), "passed to another file"),
                (reveals_earlier_item(change, new), "reveals an earlier file or folder"),
            ]);
        }
    }
    defects.into_iter().find_map(|(applies, defect)| applies.then_some(defect))
}

fn may_end(change: &Change<'_>, old: &PathGrant) -> bool {
    let Change { before, after, command, .. } = change;
    let is_recipient =
        command.actor.user().cloned().map(Recipient::User).as_ref() == Some(&old.recipient);
    let is_revoked = command.op == Op::from(PathGrantOp::Revoke { id: old.id })
        && (is_recipient || is_manager(change, old));
    let is_replaced = before.missing_grants.contains(&old.id)
        && !has_files(before, old)
        && has_files(after, old)
        && !matches!(command.op, Op::Restore { .. } | Op::Trash(_));
    let is_merged = after.path_grants.values().any(|other| {
        other.recipient == old.recipient
            && (destination(change, old) == Some(other.key.as_str())
                || may_return(change, old, other))
    });
    is_revoked
        || is_replaced
        || is_merged
        || is_handed_over(change, &old.bucket, &old.giver)
        || (changes_hands(change, &old.bucket, old.key.as_str()) && !is_own_past(change, old))
        || is_folder_moved(change, old)
        || !has_parties(after, old)
}

fn is_same_path(one: &PathGrant, other: &PathGrant) -> bool {
    one.bucket == other.bucket && one.key == other.key
}

/// Returns whether the command takes a grant without files back to the path of `target`.
fn may_return(change: &Change<'_>, old: &PathGrant, target: &PathGrant) -> bool {
    let Op::Share(ShareOp::Return { id, to }) = &change.command.op else { return false };
    let was_there =
        |then: &View| then.path_grants.get(id).is_some_and(|it| is_same_path(it, target));
    *id == old.id
        && !has_files(change.before, old)
        && change.times.timeline.at(*to).is_none_or(|then| was_there(then))
}

/// Returns the known states since the time that the command restores, and the restored name.
fn restored_period<'a>(change: &Change<'a>) -> Option<(Vec<&'a View>, &'a ObjectName)> {
    let timeline = &change.times.timeline;
    let (name, to, _) = timeline.restored_by(&change.command.op)?;
    let times = [to].into_iter().chain(timeline.times().filter(|at| *at > to));
    Some((times.map(|at| timeline.at(at).map(|view| &**view)).collect::<Option<_>>()?, name))
}

/// Returns whether the command restores a time since which a path has had the same grants.
fn is_own_past(change: &Change<'_>, grant: &PathGrant) -> bool {
    let ids = |view: &View| -> Vec<u64> {
        view.path_grants.values().filter(|it| is_same_path(it, grant)).map(|it| it.id).collect()
    };
    restored_period(change)
        .is_some_and(|(views, _)| views.iter().all(|view| ids(view) == ids(change.before)))
}

/// Returns whether a manager restores content that was never shared, and whose name was free since.
fn reveals_earlier_item(change: &Change<'_>, grant: &PathGrant) -> bool {
    let Some((views, name)) = restored_period(change) else { return false };
    let root = change.after.root(name);
    let is_shared = |view: &View| view.path_grants.values().any(|it| is_same_path(it, grant));
    let manages = |user| change.before.granted(user, &name.bucket) == Some(Access::Manage);
    covers(grant, name)
        && root.is_some()
        && root != change.before.root(name)
        && change.command.actor.user().is_none_or(manages)
        && change.before.buckets[&name.bucket].access.policy.is_empty()
        && views.iter().any(|view| !has_files(view, grant) && !is_shared(view))
        && !views.iter().any(|view| is_shared(view) && view.root(name) == root)
}

fn has_parties(view: &View, grant: &PathGrant) -> bool {
    let has_recipient = match &grant.recipient {
        Recipient::User(user) => view.users.contains_key(user),
        Recipient::Group(group) => view.groups.contains_key(group),
    };
    has_recipient
        && view.users.contains_key(&grant.giver)
        && view.buckets.contains_key(&grant.bucket)
}

fn has_files(view: &View, grant: &PathGrant) -> bool {
    view.objects.keys().any(|name| covers(grant, name) && view.root(name).is_some())
}

fn is_manager(change: &Change<'_>, grant: &PathGrant) -> bool {
    let view = change.before;
    let manages = |user: &UserName| {
        *user == grant.giver
            || view.is_admin(user)
            || view.buckets[&grant.bucket].record.owner == *user
    };
    change.command.actor.user().is_none_or(manages)
}

/// Returns whether the command asks for exactly this grant, and its sender may give it.
fn is_requested(change: &Change<'_>, grant: &PathGrant) -> bool {
    let PathGrant { bucket, key, recipient, access, giver, .. } = grant.clone();
    change.command.actor.user() == Some(&giver)
        && change.before.granted(&giver, &bucket) >= Some(access)
        && change.command.op == Op::from(PathGrantOp::Set { bucket, key, recipient, access })
}

/// Returns whether the command reports the move of a grant's folder, which is indeed empty.
fn is_folder_moved(change: &Change<'_>, grant: &PathGrant) -> bool {
    let Op::Share(ShareOp::Grant(PathGrantOp::Follow { bucket, from, .. })) = &change.command.op
    else {
        return false;
    };
    *bucket == grant.bucket && *from == grant.key && !has_files(change.before, grant)
}

/// Returns the key to which the command renames a grant's file or folder.
fn destination<'a>(change: &Change<'a>, grant: &PathGrant) -> Option<&'a str> {
    let command = change.command;
    if let Op::Share(ShareOp::Grant(PathGrantOp::Follow { to, .. })) = &command.op {
        return to.as_deref().filter(|_| is_folder_moved(change, grant));
    }
    let Op::Move { from, to, .. } = &command.op else { return None };
    let is_rename = to.bucket == from.bucket && change.before.root(to).is_none();
    (is_rename && !grant.is_folder() && covers(grant, from)).then_some(to.key.as_str())
}

fn must_follow(change: &Change<'_>, grant: &PathGrant) -> bool {
    destination(change, grant).is_some()
        && !change.context.is_from_drive()
        && change.before.buckets[&grant.bucket].access.policy.is_empty()
}

/// Returns whether new content took the name of a missing file or folder, other than by a save.
fn is_taken_over(change: &Change<'_>, grant: &PathGrant) -> bool {
    let Change { before, after, command, context, .. } = change;
    let name = ObjectName { bucket: grant.bucket.clone(), key: grant.key.clone() };
    let is_other_file = before.is_deleted(&name)
        && after.root(&name).is_some_and(|new| before.uploads.values().all(|root| *root != new));
    matches!(command.op, Op::Put { .. } | Op::S3(S3Op::Put(_) | S3Op::NativePut(_)))
        && !context.is_from_drive()
        && (grant.is_folder() || is_other_file)
}
