//! Keeps a published file public through its saves, from feature level 8.
//!
//! A publication *lasts* while the file's current version is public and has a flag, which each save
//! passes on. A deletion, a restore, or a copy or move onto the name writes a version without it.
//! Files that were published before level 8, or by a follow, never have it.

use protocol_base::limits::SAVE_GAP_MS;

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::command::Op;
use crate::metadata::files::{is_recent, rows, scratch::is_scratch_for};
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::policy::{Acl, Action, Operation};
use crate::metadata::s3::{Origin, S3Op};
use crate::metadata::source::Source;
use crate::metadata::value::ObjectVersion;
use crate::metadata::{feature, keys, query, table};

/// Returns the file whose content an upload replaces.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other command uploads a file")]
fn uploaded(op: &Op) -> Option<(&BucketName, &ObjectKey)> {
    let name = match op {
        Op::Put { bucket, key, .. } => return Some((bucket, key)),
        Op::S3(S3Op::NativePut(put)) => &put.name,
        Op::S3(S3Op::Put(put)) if !matches!(put.origin, Origin::Copy { .. }) => &put.name,
        _ => return None,
    };
    Some((&name.bucket, &name.key))
}

fn lasts(state: &dyn Source, version: Option<&ObjectVersion>) -> Result<bool, Stop> {
    Ok(version.map(|it| query::is_lasting(state, it)).transpose()? == Some(true))
}

impl Step<'_> {
    /// Returns whether a command that has yet to run saves a file whose publication lasts.
    pub(crate) fn saves_publication(&self, op: &Op) -> Result<bool, Stop> {
        let drive_user = self.drive_user();
        let (bucket, key, is_from_draft) = if let Op::Move { from, to, .. } = op
            && drive_user.is_some()
            && from.bucket == to.bucket
            && is_scratch_for(from.key.as_str(), to.key.as_str())
        {
            (&to.bucket, &to.key, true)
        } else if let Some((bucket, key)) = uploaded(op) {
            (bucket, key, false)
        } else {
            return Ok(false);
        };
        let current = self.current(bucket, key)?;
        let Some(user) = drive_user.filter(|_| current.is_none()) else {
            return lasts(&self.draft, current.as_ref());
        };
        // An editor first renames the file to a backup, or deletes it to make room for its draft.
        let versions = self.newest(bucket, key, 2)?;
        let [marker, before] = &versions[..] else { return Ok(false) };
        let publish = Operation::on_object(Action::PutObjectAcl, key.as_str());
        let publish = publish.with_acl(Acl::PublicRead.name());
        Ok(is_recent(marker, user, self.at, SAVE_GAP_MS)
            && (is_from_draft || self.draft_has(&rows::held_marker(marker.version))?)
            && lasts(&self.draft, Some(before))?
            && self
                .rights(bucket)?
                .is_some_and(|it| it.allows(&publish) && it.check_publishing().is_ok()))
    }

    /// Gives the flag to the version that a command has saved, moved or published.
    pub(crate) fn settle_publication(&mut self, op: &Op) -> Result<(), Stop> {
        let (bucket, key) = if let Op::Move { to, .. } = op {
            (&to.bucket, &to.key)
        } else if let Op::SetObject { bucket, key, public: Some(true), .. } = op {
            (bucket, key)
        } else if let Some(name) = uploaded(op) {
            name
        } else {
            return Ok(());
        };
        let Some(version) = self.current(bucket, key)?.filter(|it| it.public) else {
            return Ok(());
        };
        let base = self.draft.base();
        let earlier = |bucket, key| table::get::<ObjectVersion>(base, &keys::object(bucket, key));
        let is_lasting = if let Op::Move { from, .. } = op {
            lasts(base, earlier(&from.bucket, &from.key)?.as_ref())?
        } else {
            // A drive, and an edit such as an append, repeat the flag of the file that they save.
            self.drive_user().is_none()
                && (matches!(op, Op::SetObject { .. })
                    || earlier(bucket, key)?.is_none_or(|it| !it.public))
        };
        if (is_lasting || self.save.keeps_publication) && self.level()? >= feature::MIRRORS {
            self.set_flag(keys::lasting(version.version));
        }
        Ok(())
    }

    /// Removes the flag of a version that is deleted or made private. Returns whether it had one.
    pub(crate) fn take_lasting(&mut self, version: &ObjectVersion) -> Result<bool, Stop> {
        let had_flag = lasts(&self.draft, Some(version))?;
        if had_flag {
            self.delete(keys::lasting(version.version));
        }
        Ok(had_flag)
    }
}
