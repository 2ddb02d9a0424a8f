//! Public access blocks hold, a publication lasts through saves only, settings change only on request,
//! and a sealed key stays with its content.

use protocol_metadata::metadata::policy::{Acl, Ownership};
use protocol_metadata::metadata::{Op, Precondition, SettingOp};

use super::Change;
use crate::scenario::storage::policy::Rule;
use crate::scenario::storage::view::{AccessView, upload_of};

pub(super) fn buckets(change: &Change<'_>) -> Result<(), String> {
    let defaults = AccessView::default();
    for (name, bucket) in &change.after.buckets {
        let old = change.before.buckets.get(name).map_or(&defaults, |bucket| &bucket.access);
        let new = &bucket.access;
        let is_requested = matches!(&change.command.op, Op::Setting(SettingOp::Bucket { name: target, .. }) if target == name);
        let is_opened = new.acl != old.acl && new.acl != Acl::Private;
        let has_public_policy = new.policy != old.policy && new.policy.iter().any(Rule::is_public);
        let failures = [
            (new != old && !is_requested, "has settings that nobody asked for"),
            (is_opened && old.block.block_public_acls, "got a blocked ACL"),
            (has_public_policy && old.block.block_public_policy, "got a blocked policy"),
            (
                new.acl != Acl::Private && new.ownership == Some(Ownership::BucketOwnerEnforced),
                "has a disabled ACL",
            ),
            (
                new.is_encrypted && !change.after.requires_encryption,
                "promises encryption that is not required",
            ),
        ];
        if let Some((_, what)) = failures.into_iter().find(|(is_failed, _)| *is_failed) {
            return Err(format!("bucket {name} {what}"));
        }
    }
    Ok(())
}

pub(super) fn publishing(change: &Change<'_>) -> Result<(), String> {
    for (name, versions) in &change.after.objects {
        let Some(bucket) = change.before.buckets.get(&name.bucket) else { continue };
        let was_public = change.before.versions(name).first().is_some_and(|it| it.object.public);
        let is_published = !was_public && versions.first().is_some_and(|it| it.object.public);
        let block = bucket.access.block;
        if is_published && (block.block_public_acls || block.ignore_public_acls) {
            return Err(format!("{name:?} was published despite a block"));
        }
    }
    Ok(())
}

/// An editor's save on a drive takes several commands, so this covers the other clients.
pub(super) fn lasting_publications(change: &Change<'_>) -> Result<(), String> {
    let Change { before, after, command, context, .. } = change;
    let Some((old, new)) = before.lasting.as_ref().zip(after.lasting.as_ref()) else {
        return Ok(());
    };
    let written = after.objects.iter().filter(|(name, _)| change.added(name).next().is_some());
    for (name, versions) in written.filter(|_| !context.is_from_drive()) {
        let was_public = before.versions(name).first().is_some_and(|it| it.object.public);
        let (is_public, lasts) = if let Op::Put { public, .. } = command.op {
            (public || old.contains(name), (public && !was_public) || old.contains(name))
        } else if let Op::SetObject { public, .. } = command.op {
            (public.unwrap_or(was_public), public.unwrap_or(old.contains(name)))
        } else if matches!(command.op, Op::Copy { .. } | Op::Restore { .. } | Op::Delete { .. }) {
            (false, false)
        } else {
            continue;
        };
        let found = (versions.first().is_some_and(|it| it.object.public), new.contains(name));
        if found != (is_public, lasts) {
            return Err(format!("whether {name:?} is public and stays so is {found:?}"));
        }
    }
    Ok(())
}

/// Content is unreadable without its sealed key, or if an edit appends plain bytes to it.
pub(super) fn sealed_keys(change: &Change<'_>) -> Result<(), String> {
    let sealed =
        change.before.all_versions().filter(|(_, it)| it.attributes.sealed_key().is_some());
    for (name, old) in sealed {
        let mut same =
            change.after.all_versions().filter(|(_, new)| upload_of(new) == upload_of(old));
        if same.any(|(_, new)| {
            new.attributes.sealed_key() != old.attributes.sealed_key() || new.object.public
        }) {
            return Err(format!("the content of {name:?} lost its sealed key or was published"));
        }
        // Only an edit has a precondition.
        let is_edited = matches!(&change.command.op, Op::Put { bucket, key, precondition, .. }
            if (bucket, key) == (&name.bucket, &name.key) && *precondition != Precondition::default());
        if is_edited && change.before.versions(name).first() == Some(old) {
            return Err(format!("{name:?} was edited although it has a customer key"));
        }
    }
    Ok(())
}
