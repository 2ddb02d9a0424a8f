//! Keeps a share with its file or folder when the name changes hands, from feature level 5.
//!
//! A restore works by name, so it can bring an earlier folder's files into a shared one. Each shared
//! name therefore has a [`Tenure`], and restoring something from before it ends the sharing. Each
//! link and grant also records the names that it leaves, so that a restore can take it back.

use protocol_base::WallTime;
use protocol_base::fault_injection::{Bug, Bugs};

use super::moves::object_name;
use super::path_grant::scope_of;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::files::rows::{self, LinkTarget, Tenure};
use crate::metadata::files::sharing::{self, Sharing};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::outcome::Outcome;
use crate::metadata::path_grant::rows::SharedPath;
use crate::metadata::path_grant::{self, PathGrant};
use crate::metadata::policy::{Action, Operation};
use crate::metadata::share::{self, Scope, ShareOp, ShareRefusal};
use crate::metadata::trash;
use crate::metadata::trash::lineage::{self, Position};
use crate::metadata::{keys, query};

/// The names shared before level 5 whose history one command examines.
const EXAMINED_NAMES_MAX: usize = 4;

impl Step<'_> {
    /// Starts and ends the tenures of the names that a command shared or stopped sharing.
    pub(super) fn settle_tenures(&mut self, op: &Op) -> Result<(), Stop> {
        // Other commands only move shares, or bind older links.
        let may_share = matches!(op, Op::Share(_) | Op::Setting(_));
        for kind in Sharing::ALL {
            let section = kind.section();
            let names = Vec::from_iter(self.draft.changed_under(&section).filter_map(object_name));
            if names.is_empty() || self.level()? < feature::TENURES {
                continue;
            }
            for ObjectName { bucket, key } in names {
                let row = kind.row(&bucket, key.as_str());
                if !self.draft_has(&row)? {
                    self.delete(rows::tenure(&row));
                } else if may_share
                    && self.draft.base().get(&row)?.is_none()
                    && !self.draft_has(&rows::tenure(&row))?
                {
                    let named_since = self.named_since(&bucket, key.as_str())?;
                    let tenure = Tenure { shared_since: self.index, named_since, arrival: None };
                    self.set(rows::tenure(&row), &tenure)?;
                }
            }
        }
        Ok(())
    }

    fn named_since(&self, bucket: &BucketName, key: &str) -> Result<Option<WallTime>, Stop> {
        Ok(lineage::named_since(self.draft.base(), &self.bucket(bucket)?, key)?)
    }

    /// Records that a link or grant left the key `from`. `row` is its new [`Sharing::row`].
    pub(super) fn record_arrival(
        &mut self,
        bucket: &BucketName,
        id: u64,
        from: &str,
        row: Option<&[u8]>,
    ) -> Result<(), Stop> {
        if self.level()? < feature::TENURES {
            return Ok(());
        }
        if let Some(row) = row {
            let tenure = Tenure { shared_since: self.index, named_since: None, arrival: Some(id) };
            self.set(rows::tenure(row), &tenure)?;
        }
        self.add_record(bucket, rows::former_key(id, self.at, self.index), &from)
    }

    /// Ends the sharing that would reveal a restored version of an earlier file or folder.
    pub(super) fn settle_restored(&mut self, name: &ObjectName, op: &Op) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        let Some((current_at, removal)) = self.restored_from(name, op)? else { return Ok(()) };
        // An editor can read the history and copy it back, so their restore reveals nothing more.
        if self.level()? < feature::TENURES
            || self.rights(bucket)?.is_some_and(|rights| rights.edits_by_share(key.as_str()))
            || Bugs::injected().has(Bug::RestoreIntoShare)
        {
            return Ok(());
        }
        let mut examined = 0;
        let mut ended = Vec::new();
        for (kind, path) in sharing::covering(&self.draft, name)? {
            let row = kind.row(bucket, &path);
            let tenure = if let Some(tenure) = self.get::<Tenure>(&rows::tenure(&row))? {
                tenure
            } else {
                let shared_since = self.shared_since(kind, &row)?;
                let mut named_since = None;
                if shared_since > removal.1 && examined < EXAMINED_NAMES_MAX {
                    examined += 1;
                    named_since = self.named_since(bucket, &path)?;
                }
                Tenure { shared_since, named_since, arrival: None }
            };
            let key_then = match tenure.arrival.filter(|id| *id < removal.1) {
                Some(id) => sharing::former_key(&self.draft, id, removal)?,
                None => None,
            };
            let is_same_item = tenure.shared_since < removal.1
                || tenure.named_since.is_some_and(|since| since <= current_at)
                || key_then.as_ref() == Some(&path);
            if !is_same_item {
                ended.push((kind, path));
            }
        }
        self.end_sharing(bucket, &ended)
    }

    /// If the command restored a version, returns a time at which that version was current and the
    /// command that removed it.
    fn restored_from(
        &self,
        name: &ObjectName,
        op: &Op,
    ) -> Result<Option<(WallTime, Position)>, Stop> {
        let ObjectName { bucket, key } = name;
        let before = self.draft.base();
        if let Op::Trash(op) = op
            && let Some((_, to)) = op.destination(before)?
        {
            let removal = to.next_change(before, &self.bucket(bucket)?, key)?;
            return Ok(removal.map(|(removal, _)| (to.time, removal)));
        }
        // Removing a delete marker restores a version without writing one.
        let is_restore = matches!(op, Op::Restore { .. } | Op::Trash(_))
            || !self.draft_has(&keys::version(bucket, key, self.index))?;
        if !is_restore {
            return Ok(None);
        }
        let marker = trash::markers_and_content(before, bucket, key)?.0.pop();
        Ok(marker.map(|marker| {
            let just_before = marker.modified.as_unix_millis().saturating_sub(1);
            (WallTime::from_unix_millis(just_before), (marker.modified, marker.version))
        }))
    }

    /// Returns [`Tenure::shared_since`] for a name that was shared before level 5.
    fn shared_since(&self, kind: Sharing, row: &[u8]) -> Result<u64, Stop> {
        let index = match kind {
            Sharing::Grant => self.grants_in(row)?.iter().map(|grant| grant.named_at).min(),
            Sharing::Link => self.get::<LinkTarget>(row)?.map(|target| target.group.index),
            Sharing::Publication => None,
        };
        Ok(index.unwrap_or(self.index))
    }

    fn grants_in(&self, row: &[u8]) -> Result<Vec<PathGrant>, Stop> {
        let path = self.get::<SharedPath>(row)?.unwrap_or_default();
        Ok(path_grant::query::load(&self.draft, &path.ids)?)
    }

    /// Ends entries of [`sharing::covering`], and audits the outermost.
    fn end_sharing(
        &mut self,
        bucket: &BucketName,
        ended: &[(Sharing, String)],
    ) -> Result<(), Stop> {
        let mut grants = Vec::new();
        for (kind, key) in ended {
            let row = kind.row(bucket, key);
            match kind {
                Sharing::Grant => grants.extend(self.grants_in(&row)?),
                Sharing::Link => {
                    if let Some(mut target) = self.get::<LinkTarget>(&row)? {
                        self.drop_link_successor(bucket, &mut target);
                    }
                    self.delete(row);
                }
                Sharing::Publication => {
                    // A folder inside a public one cannot be withdrawn alone.
                    let path = key.strip_suffix('/').unwrap_or(key);
                    if !query::is_bucket_public(&self.draft, bucket)?
                        && query::public_folder_of(&self.draft, bucket, path)?.is_none()
                    {
                        self.withdraw_folder(bucket, key)?;
                    }
                }
            }
        }
        self.remove_path_grants(&grants)?;
        let Some(Ok(key)) = ended.first().map(|(_, key)| ObjectKey::new(key)) else {
            return Ok(());
        };
        let name = ObjectName { bucket: bucket.clone(), key };
        self.audit(Op::Share(ShareOp::End { name, drop_box: None }))
    }

    /// Checks that the actor could move a file or folder away.
    pub(crate) fn authorize_mover(&self, bucket: &BucketName, key: &str) -> Result<(), Stop> {
        for action in [Action::DeleteObject, Action::GetObject] {
            self.authorize(bucket, &Operation::on_object(action, key))?;
        }
        Ok(())
    }

    /// Applies [`ShareOp::End`].
    pub(super) fn end_replaced(
        &mut self,
        name: &ObjectName,
        drop_box: Option<u64>,
    ) -> Result<Outcome, Stop> {
        self.require_level(feature::TENURES)?;
        let ObjectName { bucket, key } = name;
        self.authorize_mover(bucket, key.as_str())?;
        if let Some(id) = drop_box {
            let link = share::query::share(&self.draft, id)?;
            let link = link.filter(|it| it.bucket == *bucket && it.scope.key() == key.as_str());
            self.end_link(&link.ok_or(ShareRefusal::NoShare(id))?)?;
            self.audit(Op::Share(ShareOp::End { name: name.clone(), drop_box }))?;
        } else {
            let mut ended = sharing::covering(&self.draft, name)?;
            ended.retain(|(_, path)| path == key.as_str());
            self.end_sharing(bucket, &ended)?;
        }
        Ok(Outcome::Done)
    }

    /// Applies [`ShareOp::Return`].
    pub(super) fn return_share(&mut self, id: u64, to: WallTime) -> Result<Outcome, Stop> {
        self.require_level(feature::TENURES)?;
        let former = sharing::former_key(&self.draft, id, (to, u64::MAX))?;
        let former = former.and_then(|key| ObjectKey::new(&key).ok());
        let former = former.ok_or(ShareRefusal::NoShare(id))?;
        if let Some(grant) = path_grant::query::grant(&self.draft, id)?
            && grant.created <= to
            && self.may_return(&grant.bucket, grant.key.as_str(), &scope_of(&former))?
        {
            self.return_grant(grant, &former)?;
        } else if let Some(link) = share::query::share(&self.draft, id)?
            && link.created <= to
            && !link.has_ended(&self.draft)?
            && self.may_return(&link.bucket, link.scope.key(), &scope_of(&former))?
        {
            let scope = match link.scope {
                Scope::DropBox { limit, .. } => Scope::DropBox { prefix: former.into(), limit },
                Scope::File(_) | Scope::Folder(_) => scope_of(&former),
            };
            self.redirect_link(link, scope)?;
        } else {
            return Ok(Outcome::Done);
        }
        self.audit(Op::Share(ShareOp::Return { id, to }))?;
        Ok(Outcome::Done)
    }

    /// While the newer name exists, the restored item is only a copy of the shared one.
    fn may_return(&self, bucket: &BucketName, from: &str, to: &Scope) -> Result<bool, Stop> {
        self.authorize_mover(bucket, from)?;
        Ok(!sharing::exists(&self.draft, bucket, from)?
            && sharing::exists(&self.draft, bucket, to.key())?
            && self.may_lead_to(bucket, to)?)
    }
}
