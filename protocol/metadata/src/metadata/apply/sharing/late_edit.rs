//! Refuses a late edit that would gain readers, and records the admissions that this check needs.

use crate::metadata::access::AccessOp;
use crate::metadata::accounts::GroupOp;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::name::BucketName;
use crate::metadata::setting::{BucketSetting, SettingOp};
use crate::metadata::share::{Scope, ShareOp};
use crate::metadata::trash::{TrashRefusal, late_edit, rows};

impl Step<'_> {
    pub(crate) fn settle_readers(&mut self, op: &Op) -> Result<(), Stop> {
        if let Some(bucket) = opened_by(op) {
            self.record_admission(rows::bucket_opened(bucket))?;
        }
        if let Some(base) = self.client.edit_base()
            && let Some((name, user)) = self.history.written.as_ref().zip(self.user())
            && let Some(rights) = self.rights(&name.bucket)?
            && late_edit::judge_commit(
                self.draft.base(),
                user,
                &rights,
                &base,
                Some(&name.key),
                self.at,
            )?
            .gains_readers
        {
            return Err(TrashRefusal::NewReaders.into());
        }
        Ok(())
    }

    /// Stores this command's log index in [`rows::bucket_opened`] or [`rows::group_joined`].
    pub(crate) fn record_admission(&mut self, row: Vec<u8>) -> Result<(), Stop> {
        if self.level()? >= feature::LATE_EDITS {
            let index = self.index;
            self.set(row, &index)?;
        }
        Ok(())
    }
}

/// Returns the bucket that a command may open to new readers as a whole.
#[expect(clippy::wildcard_enum_match_arm, reason = "few commands give access")]
fn opened_by(op: &Op) -> Option<&BucketName> {
    match op {
        Op::Access(AccessOp::Grant(grant)) => Some(&grant.bucket),
        Op::Group(GroupOp::Grant(grant)) => Some(&grant.bucket),
        Op::Access(AccessOp::SetBucketPublic { bucket: name, public: true })
        | Op::SetBucket { name, owner: Some(_), .. }
        | Op::Setting(SettingOp::Bucket { name, setting: BucketSetting::Policy(_) }) => Some(name),
        Op::Share(ShareOp::Create(link)) if link.scope == Scope::Folder(String::new()) => {
            Some(&link.bucket)
        }
        _ => None,
    }
}
