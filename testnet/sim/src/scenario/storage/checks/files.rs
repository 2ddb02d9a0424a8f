//! A save removes only redundant versions, and a link stays with its file or ends.

use protocol_base::Cid;
use protocol_metadata::metadata::s3::Version;
use protocol_metadata::metadata::share::{Scope, Share, ShareOp};
use protocol_metadata::metadata::{BucketName, ObjectName, ObjectVersion, Op};

use super::Change;
use crate::scenario::storage::policy::{Sender, Verb};
use crate::scenario::storage::view::View;

/// Returns whether a save may remove a version: it is empty, or its bucket still has its content.
pub(super) fn is_redundant(change: &Change<'_>, name: &ObjectName, old: &Version) -> bool {
    let root = |version: &Version| version.object.content.as_ref().map(|it| it.root);
    let sender = Sender::of(&change.command.actor, change.context);
    let mut kept = change.after.all_versions().filter(|(other, _)| other.bucket == name.bucket);
    change.context.is_from_drive()
        && !change.before.buckets[&name.bucket].denies(sender, Verb::Erase, name.key.as_str())
        && (old.object.size() == 0 || kept.any(|(_, new)| root(new) == root(old)))
}

/// Returns whether a command moved a link's file or folder to where the link now leads.
pub(super) fn has_followed(change: &Change<'_>, old: &Share, new: &Share) -> bool {
    let keys = (old.scope.key(), new.scope.key());
    let is_moved = if let Op::Move { from, to, .. } = &change.command.op {
        [&from.bucket, &to.bucket] == [&old.bucket; 2]
            && keys == (from.key.as_str(), to.key.as_str())
    } else if let Op::Share(ShareOp::Return { id, to }) = &change.command.op {
        let had_key = |then: &View| then.shares.get(id).is_some_and(|it| it.scope.key() == keys.1);
        *id == old.id && change.times.timeline.at(*to).is_none_or(|then| had_key(then))
    } else {
        matches!(&change.command.op, Op::Share(ShareOp::Follow { id, from, to: Some(to) })
            if *id == old.id && keys == (from.as_str(), to.as_str()))
    };
    let mut expected = old.clone();
    expected.scope = new.scope.clone();
    is_moved && expected == *new && old.room() == new.room()
}

pub(super) fn links(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, .. } = change;
    for (id, share) in before.shares.iter().filter(|(id, _)| after.shares.contains_key(id)) {
        let defect = match [before, after].map(|view| view.ended_shares.contains(id)) {
            [true, false] => "works again after it ended",
            [false, true] if changes_hands(change, &share.bucket, share.scope.key()) => continue,
            // `fixed_links` checks the cause.
            [false, true] if after.fixed_links.get(id) == Some(&None) => continue,
            [false, true] if has_files(before, share) => "ended although its files existed",
            [false, false] if is_taken_over(change, share) => "leads to another file",
            [false, false] if after.shares[id] == *share && must_follow(change, share) => {
                "did not follow its file"
            }
            _ => continue,
        };
        return Err(format!("{share:?} {defect}"));
    }
    Ok(())
}

/// A version keeps the time at which it was saved, a move passes that on, and an upload sets it.
pub(super) fn save_times(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, .. } = change;
    for ((name, number), saved) in &after.saved {
        let current = after.versions(name).first().map(|it| &it.object);
        let current = current.filter(|it| it.version == *number);
        let expected = if let Some(kept) = before.saved.get(&(name.clone(), *number)) {
            Some(kept)
        } else if let (Op::Move { from, to, .. }, Some(_)) = (&command.op, current) {
            let moved = before.versions(from).first().filter(|_| to == name);
            moved.and_then(|it| before.saved.get(&(from.clone(), it.object.version)))
        } else {
            current.filter(|_| matches!(command.op, Op::Put { .. })).map(|it| &it.modified)
        };
        if expected.is_some_and(|expected| expected != saved) {
            return Err(format!("version {number} of {name:?} counts as saved at {saved:?}"));
        }
    }
    Ok(())
}

/// A late edit must not bring a deleted file back below a link that is newer than the deletion.
pub(super) fn late_edits(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, context, .. } = change;
    let (Op::Put { bucket, key, .. }, Some(base)) = (&command.op, context.edit_base()) else {
        return Ok(());
    };
    let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
    let [marker, last, ..] = before.versions(&name) else { return Ok(()) };
    let is_revived = before.is_deleted(&name)
        && after.root(&name).is_some()
        && last.object.version == base.version
        && !last.object.is_delete_marker();
    let exposes = |link: &&Share| {
        link.bucket == *bucket
            && link.id > marker.object.version
            && link.expires.is_none()
            && link.scope.covers(key.as_str())
            && !after.ended_shares.contains(&link.id)
    };
    match after.shares.values().find(exposes).filter(|_| is_revived) {
        Some(link) => Err(format!("{link:?} serves a late edit of {name:?}")),
        None => Ok(()),
    }
}

/// A fixed link keeps its first content, and loses it only when its version is removed.
pub(super) fn fixed_links(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, .. } = change;
    for (id, share) in &after.shares {
        let Scope::File(key) = &share.scope else { continue };
        let name = ObjectName { bucket: share.bucket.clone(), key: key.clone() };
        let is_valid = match (before.fixed_links.get(id), after.fixed_links.get(id)) {
            (None, new) if !before.shares.contains_key(id) => {
                let is_fixed = matches!(command.op, Op::Share(ShareOp::CreateFixed(_)));
                new.map(|it| it.as_ref().and_then(root_of)) == is_fixed.then(|| before.root(&name))
            }
            (Some(Some(old)), Some(Some(new))) => root_of(old) == root_of(new),
            (Some(Some(old)), Some(None)) => {
                after.ended_shares.contains(id)
                    && after.version(&name, old.version).is_none()
                    && after.root(&name) != root_of(old)
                    && (before.ended_shares.contains(id) || !must_follow(change, share))
            }
            (old, new) => old == new,
        };
        if !is_valid {
            let [old, new] = [before, after].map(|view| view.fixed_links.get(id));
            return Err(format!("the version of {share:?} changed from {old:?} to {new:?}"));
        }
    }
    Ok(())
}

fn root_of(version: &ObjectVersion) -> Option<Cid> {
    version.content.as_ref().map(|content| content.root)
}

/// Returns whether a command reports that a name is replaced, or restores something under it.
pub(super) fn changes_hands(change: &Change<'_>, bucket: &BucketName, key: &str) -> bool {
    let Change { before, after, command, .. } = change;
    if let Op::Share(ShareOp::End { name, .. }) = &command.op {
        return name.bucket == *bucket && name.key.as_str() == key;
    }
    let is_restore = matches!(command.op, Op::Restore { .. } | Op::Trash(_));
    after.objects.keys().any(|name| {
        let is_written = change.added(name).next().is_some();
        name.bucket == *bucket
            && (name.key.as_str() == key
                || (key.ends_with('/') && name.key.as_str().starts_with(key)))
            && after.root(name).is_some()
            && if is_written { is_restore } else { before.root(name).is_none() }
    })
}

fn has_files(view: &View, share: &Share) -> bool {
    let mut names = view.objects.keys().filter(|name| name.bucket == share.bucket);
    names.any(|name| share.scope.covers(name.key.as_str()) && view.root(name).is_some())
}

fn must_follow(change: &Change<'_>, share: &Share) -> bool {
    let Op::Move { from, to, .. } = &change.command.op else { return false };
    let has_arrived = |fixed: &ObjectVersion| {
        let older = change.after.version(to, fixed.version).and_then(|it| root_of(&it.object));
        [older, change.after.root(to)].contains(&root_of(fixed))
    };
    [&from.bucket, &to.bucket] == [&share.bucket; 2]
        && change.before.fixed_links.get(&share.id).and_then(Option::as_ref).is_none_or(has_arrived)
        && share.scope == Scope::File(from.key.clone())
        && !change.context.is_from_drive()
        && change.before.buckets[&share.bucket].access.policy.is_empty()
}

/// Returns whether new content took the name of a link's file in the trash, other than by a save.
fn is_taken_over(change: &Change<'_>, share: &Share) -> bool {
    let Change { before, after, context, .. } = change;
    let Scope::File(key) = &share.scope else { return false };
    let name = ObjectName { bucket: share.bucket.clone(), key: key.clone() };
    !context.is_from_drive()
        && before.is_deleted(&name)
        && after.root(&name).is_some_and(|new| before.uploads.values().all(|root| *root != new))
}
