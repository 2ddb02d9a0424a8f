//! Applies [`TrashOp`], and decides how long a deleted object is kept.

use protocol_base::WallTime;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::limits::{KEEP_DELETED_MS_MAX, KEEP_DELETED_MS_MIN, PURGE_STEP};

use super::object::{NewVersion, check};
use super::upload::Release;
use crate::metadata::apply::step::authorize::on_object;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::outcome::{Outcome, Written};
use crate::metadata::path_grant::history::SharedHistory;
use crate::metadata::policy::{Acl, Action, Operation};
use crate::metadata::precondition::Precondition;
use crate::metadata::s3::{self, S3Refusal, Version, Versioning};
use crate::metadata::trash::rows::{self, BucketTrash};
use crate::metadata::trash::{self, Difference, Earlier, Point, TrashOp, TrashRefusal};
use crate::metadata::value::{Bucket, Content, Due, ObjectVersion};

impl From<TrashRefusal> for Stop {
    fn from(refusal: TrashRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl Step<'_> {
    pub(crate) fn trash(&mut self, op: &TrashOp) -> Result<Outcome, Stop> {
        self.require_level(feature::DATA_SAFETY)?;
        match op {
            TrashOp::Undelete { name, version } => self.undelete(name, *version),
            TrashOp::Discard { name, marker } => self.discard(name, *marker),
            TrashOp::Revert { name, to, precondition } => {
                self.revert(name, Point::from(*to), precondition)
            }
            TrashOp::Rewind { name, to, index, precondition } => {
                self.require_level(feature::REWIND)?;
                self.revert(name, Point::resolve(&self.draft, *to, *index)?, precondition)
            }
            TrashOp::ExpireHistory => self.expire_history(),
            TrashOp::ReportRename { bucket, from, to } => self.confirm_rename(bucket, from, to),
        }
    }

    pub(crate) fn set_trash_period(
        &mut self,
        name: &BucketName,
        keep_ms: Option<u64>,
    ) -> Result<(), Stop> {
        self.authorize_owner(name, Action::PutLifecycleConfiguration)?;
        if let Some(period) = keep_ms {
            if !(KEEP_DELETED_MS_MIN..=KEEP_DELETED_MS_MAX).contains(&period) {
                return Err(invalid("deleted objects can be kept from 1 second to 3650 days"));
            }
            match s3::query::config(&self.draft, name)?.versioning {
                Versioning::Native => {}
                Versioning::Unversioned => {
                    return Err(TrashRefusal::Unversioned(name.clone()).into());
                }
                Versioning::Enabled | Versioning::Suspended => {
                    return Err(TrashRefusal::Versioned(name.clone()).into());
                }
            }
        }
        self.store_trash_period(name, keep_ms)
    }

    pub(crate) fn store_trash_period(
        &mut self,
        name: &BucketName,
        keep_ms: Option<u64>,
    ) -> Result<(), Stop> {
        let trash = BucketTrash { keep_ms, ..BucketTrash::of(&self.draft, name)? };
        Ok(self.set(rows::bucket(name), &trash)?)
    }

    pub(super) fn delete_bucket_trash(&mut self, name: &BucketName) -> Result<(), Stop> {
        self.delete(rows::bucket_opened(name));
        if self.draft_has(&rows::bucket(name))? {
            self.delete(rows::bucket(name));
        }
        Ok(())
    }

    /// Schedules the purge of an object that was just deleted.
    pub(super) fn enter_trash(&mut self, bucket: &BucketName, key: &ObjectKey) -> Result<(), Stop> {
        let now = self.cluster_time();
        if self.level()? >= feature::DATA_SAFETY {
            self.set(rows::deletion(bucket, key), &now)?;
        }
        let end = now.after_millis(trash::period(&self.draft, bucket)?);
        self.add_due(Due::Object { bucket: bucket.clone(), key: key.clone() }, end)
    }

    /// Cancels the purge of an object that exists again or has no versions left.
    pub(super) fn leave_trash(&mut self, bucket: &BucketName, key: &ObjectKey) -> Result<(), Stop> {
        if self.draft_has(&rows::deletion(bucket, key))? {
            self.delete(rows::deletion(bucket, key));
        }
        self.remove_due(&Due::Object { bucket: bucket.clone(), key: key.clone() })
    }

    /// Reschedules a deleted object whose bucket has a longer period now. Returns whether it did.
    pub(super) fn postpone_purge(&mut self, due: &Due) -> Result<bool, Stop> {
        let Due::Object { bucket, key } = due else { return Ok(false) };
        let deadline = trash::deadline(&self.draft, bucket, key)?;
        let Some(later) = deadline.filter(|at| *at > self.cluster_time()) else { return Ok(false) };
        self.add_due(due.clone(), later)?;
        Ok(true)
    }

    /// Returns how a purge releases an object's uploads. Running downloads and metadata backups rely
    /// on the grace period, even if the bucket's period is shorter.
    pub(super) fn release_by_purge(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
    ) -> Result<Release, Stop> {
        let deleted: Option<WallTime> = self.get(&rows::deletion(bucket, key))?;
        let grace_ms = self.settings()?.grace_ms;
        let is_early = deleted.is_some_and(|at| at.after_millis(grace_ms) > self.cluster_time());
        Ok(if is_early { Release::AfterGrace } else { Release::Now })
    }

    /// Refuses to bring back a deleted object if a file and a folder would then share a name.
    pub(super) fn check_obstacles(
        &self,
        bucket: &Bucket,
        key: &ObjectKey,
        version: u64,
    ) -> Result<(), Stop> {
        if self.level()? >= feature::FILES
            && let Some(name) = trash::obstacle_to_version(&self.draft, bucket, key, version)?
        {
            return Err(TrashRefusal::Obstructed(name).into());
        }
        Ok(())
    }

    /// Removes the markers instead of copying the version, so that it works in a bucket that is at
    /// its byte quota. It needs the permissions of a copy.
    fn undelete(&mut self, name: &ObjectName, version: u64) -> Result<Outcome, Stop> {
        let ObjectName { bucket, key } = name;
        let (record, new, _) = self.restorable(name, version, &Precondition::absent())?;
        let (markers, newest) = trash::markers_and_content(&self.draft, bucket, key)?;
        let old = newest.filter(|newest| newest.version == version).ok_or(TrashRefusal::Changed)?;
        let Content { root, size, .. } = new.content;
        // A rule that expired the object would do so again, unless its age restarts.
        let rules = s3::query::lifecycle(&self.draft, bucket)?;
        if rules.iter().any(|rule| rule.expires_at(key, &old.tags, size, old.modified).is_some()) {
            return self.restore_object(bucket, key, version, &Precondition::absent());
        }
        let mut attributes = s3::query::attributes(&self.draft, bucket, key, version)?;
        if attributes.acl() != Acl::Private {
            attributes.set_acl(Acl::Private);
            self.store_attributes(bucket, key, &old, &attributes)?;
        }
        for marker in markers.iter().rev() {
            self.remove_version(bucket, key, marker, Release::AfterGrace)?;
        }
        self.history.is_restore = true;
        self.check_quotas(&record)?;
        self.notify_created(bucket, key, &old)?;
        Ok(Outcome::Written(Written {
            version,
            root,
            size,
            modified: old.modified,
            replaced: None,
        }))
    }

    fn discard(&mut self, name: &ObjectName, marker: u64) -> Result<Outcome, Stop> {
        let ObjectName { bucket, key } = name;
        let step = self.affordable_versions(name, None, PURGE_STEP)?;
        let versions = self.newest(bucket, key, step + 1)?;
        self.checked(bucket, |rights| {
            let check = |found: Option<&ObjectVersion>| {
                rights.check(&on_object(Action::DeleteObjectVersion, name, found))
            };
            check(versions.first())?;
            rights.distinct(&versions).skip(1).try_for_each(|version| check(Some(version)))
        })?;
        if versions.first().is_some_and(|it| !it.is_delete_marker() || it.version != marker) {
            return Err(TrashRefusal::Changed.into());
        }
        for version in &versions {
            if self.is_locked(bucket, key, version.version)? {
                return Err(S3Refusal::Locked.into());
            }
        }
        // The step that removes the marker reports the whole purge.
        if let Some(marker) = versions.first().filter(|_| versions.len() <= step) {
            self.notify_removing(bucket, key, marker)?;
        }
        let (removed, is_done) =
            self.drop_deleted(bucket, key, &versions, step, Release::AfterGrace)?;
        if is_done {
            self.leave_trash(bucket, key)?;
        }
        Ok(Outcome::Purged { entries: is_done.into(), versions: removed as u64, more: !is_done })
    }

    fn revert(
        &mut self,
        name: &ObjectName,
        to: Point,
        precondition: &Precondition,
    ) -> Result<Outcome, Stop> {
        let ObjectName { bucket, key } = name;
        let listing = Operation::listing(Action::ListBucketVersions, key.as_str(), None);
        let record = self.authorize(bucket, &listing)?;
        if let Some(rights) = self.rights(bucket)? {
            SharedHistory::new(&self.draft, &rights).check_time(key.as_str(), to)??;
        }
        trash::check_revertible(&self.draft, &record, to, self.at)??;
        let current = self.current(bucket, key)?;
        check(precondition, current.as_ref())?;
        // After a move, this key's history can hold the version that another key returns to.
        self.spares_history =
            self.level()? >= feature::FILES && !Bugs::injected().has(Bug::TrimOnRevert);
        match trash::difference(&self.draft, &record, key, current.as_ref(), to)? {
            Difference::Same => Ok(Outcome::Done),
            Difference::Created => self.delete_object(bucket, key, precondition),
            Difference::Lost => Err(TrashRefusal::NotRetained.into()),
            Difference::Changed(earlier) => self.write_earlier(name, *earlier),
        }
    }

    fn write_earlier(&mut self, name: &ObjectName, earlier: Earlier) -> Result<Outcome, Stop> {
        let Earlier { name: from, stored, original: Version { object, attributes } } = earlier;
        self.authorize_source(true, name, Some(&object))?;
        // The refusal must not reveal where the version went.
        match self.authorize_source(true, &from, Some(&stored)) {
            Err(Stop::Refused(_)) if from != *name => {
                return Err(TrashRefusal::MovedOutOfReach.into());
            }
            result => result?,
        }
        let mut new = NewVersion::of(object).ok_or(TrashRefusal::NotRetained)?;
        // Publishing is always explicit.
        new.public = false;
        let record = self
            .authorize_write(&name.bucket, &new.described(&name.key, &attributes, Some(&from)))?;
        self.history.is_restore = from.bucket == name.bucket;
        self.write(&record, &name.key, new, attributes)
    }
}
