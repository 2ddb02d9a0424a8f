//! A share link begins and ends only for a cause, and a drop box only adds files within its limit.

use protocol_metadata::metadata::policy::PublicAccessBlock;
use protocol_metadata::metadata::share::{Scope, Share, ShareOp, Volume};
use protocol_metadata::metadata::{ObjectName, Op};

use super::recipients::is_handed_over;
use super::{Change, files};
use crate::scenario::storage::policy::Sender;

pub(super) fn links(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, .. } = change;
    for (id, old) in &before.shares {
        if !after.shares.contains_key(id) && !may_end(change, old) {
            return Err(format!("{old:?} disappeared"));
        }
    }
    for (id, new) in &after.shares {
        if !after.buckets.contains_key(&new.bucket) || !after.users.contains_key(&new.creator) {
            return Err(format!("{new:?} outlived its bucket or creator"));
        }
        let is_upload = matches!(change.command.op, Op::Share(ShareOp::Receive { id: target, .. } | ShareOp::ReceiveWithMetadata { id: target, .. }) if target == *id);
        let mut old = before.shares.get(id).cloned();
        if let Some(old) = old.as_mut().filter(|it| is_handed_over(change, &it.bucket, &it.creator))
        {
            old.creator.clone_from(&new.creator);
        }
        match &old {
            None if !may_begin(change, new) => return Err(format!("{new:?} is not permitted")),
            Some(old) if old != new && !is_upload && !files::has_followed(change, old, new) => {
                return Err(format!("{old:?} changed"));
            }
            Some(_) | None => {}
        }
    }
    Ok(())
}

fn is_unblocked(change: &Change<'_>, share: &Share) -> bool {
    let bucket = change.before.buckets.get(&share.bucket);
    bucket.is_some_and(|bucket| bucket.access.block == PublicAccessBlock::default())
}

fn may_begin(change: &Change<'_>, share: &Share) -> bool {
    let sender = Sender::of(&change.command.actor, change.context);
    let may_read = match &share.scope {
        Scope::File(key) => {
            let name = ObjectName { bucket: share.bucket.clone(), key: key.clone() };
            change.before.may_read_unshared(sender, &name)
        }
        // The policies of a run never allow listing.
        Scope::Folder(_) => change.before.granted(&share.creator, &share.bucket).is_some(),
        // The permission check covers each upload.
        Scope::DropBox { .. } => true,
    };
    may_read && sender.user == Some(&share.creator) && is_unblocked(change, share)
}

fn may_end(change: &Change<'_>, share: &Share) -> bool {
    let Change { before, after, command, .. } = change;
    let may_revoke = command.actor.user().is_none_or(|user| {
        *user == share.creator
            || before.is_admin(user)
            || before.buckets.get(&share.bucket).is_some_and(|it| it.record.owner == *user)
    });
    (command.op == Op::Share(ShareOp::Revoke { id: share.id }) && may_revoke)
        || is_handed_over(change, &share.bucket, &share.creator)
        || (change.is_purge() && share.expires.is_some())
        || !after.buckets.contains_key(&share.bucket)
        || !after.users.contains_key(&share.creator)
}

pub(super) fn drop_boxes(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, .. } = change;
    let Op::Share(
        ShareOp::Receive { id, content, .. } | ShareOp::ReceiveWithMetadata { id, content, .. },
    ) = &command.op
    else {
        return Ok(());
    };
    let links = before.shares.get(id).zip(after.shares.get(id));
    let (old, new) = links.ok_or("a link that does not exist accepted a file")?;
    let Scope::DropBox { prefix, limit } = &old.scope else {
        return Err(format!("{old:?} accepted a file"));
    };
    let received =
        Volume { bytes: old.received.bytes + content.size, files: old.received.files + 1 };
    if new.received != received || received.bytes > limit.bytes || received.files > limit.files {
        return Err(format!("{new:?} miscounts its files or exceeds its limit"));
    }
    let changed = after.objects.keys().filter(|name| before.versions(name) != after.versions(name));
    let is_new_child = |name: &ObjectName| {
        name.bucket == old.bucket
            && before.versions(name).is_empty()
            && name.key.as_str().strip_prefix(prefix.as_str()).is_some_and(|it| !it.contains('/'))
    };
    let changed: Vec<&ObjectName> = changed.collect();
    if let Op::Share(ShareOp::ReceiveWithMetadata { metadata, .. }) = &command.op
        && changed
            .iter()
            .flat_map(|name| after.versions(name))
            .any(|it| it.attributes.metadata != *metadata)
    {
        return Err(format!("{changed:?} did not keep {metadata:?}"));
    }
    match changed[..] {
        [name] if is_new_child(name) && is_unblocked(change, old) => Ok(()),
        _ => Err(format!("{old:?} changed {changed:?}")),
    }
}
