//! Adds and removes object versions, and keeps the indexes, bucket counters, catalog and due list
//! consistent with them.
//!
//! Every version is in the version table. The current one, unless it is a delete marker, is also in
//! the object table and the owner index. Each version with content holds one reference to its
//! upload.

use protocol_base::limits::TRIM_VERSIONS_STEP;

use super::upload::Release;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::clock::VersionTimes;
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::path_grant;
use crate::metadata::refusal::{Quota, Refusal};
use crate::metadata::s3::{self, Attributes, S3Refusal, Versioning};
use crate::metadata::table;
use crate::metadata::value::{Bucket, Due, ObjectVersion};

impl Step<'_> {
    /// Returns an object's current version, or `None` if it is missing or deleted.
    pub(crate) fn current(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
    ) -> Result<Option<ObjectVersion>, Stop> {
        Ok(self.get(&keys::object(bucket, key))?)
    }

    /// Returns the newest versions, delete markers included.
    pub(crate) fn newest(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        limit: usize,
    ) -> Result<Vec<ObjectVersion>, Stop> {
        Ok(table::values(&self.draft, &keys::versions(bucket, key), None, limit)?)
    }

    /// Adds the newest version of an object, and drops those beyond the bucket's `keep_versions`.
    pub(super) fn add_version(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
        attributes: Attributes,
    ) -> Result<(), Stop> {
        let mut record = self.bucket(bucket)?;
        let before = self.current(bucket, key)?;
        let spares_history = self.spares_history
            || (record.keep_versions.is_some() && self.was_written_by_follow(bucket, key)?);
        // An unversioned bucket keeps no delete markers.
        let is_stored = !version.is_delete_marker()
            || s3::query::config(&self.draft, bucket)?.versioning != Versioning::Unversioned;
        if is_stored {
            self.insert_version(&mut record, key, version)?;
        }
        // The catalog must see that the version has a customer key.
        if attributes.sealed_key().is_some() {
            self.store_attributes(
                bucket,
                key,
                version,
                &Attributes { id: None, ..attributes.clone() },
            )?;
        }
        let after = Some(version).filter(|version| !version.is_delete_marker());
        self.set_current(&mut record, key, before.as_ref(), after)?;
        for past in before.iter().chain((is_stored && after.is_none()).then_some(version)) {
            self.record_audience(bucket, key, past.version)?;
        }
        self.register_version(&mut record, key, version, attributes)?;
        if let Some(keep) = record.keep_versions
            && !spares_history
            && (after.is_some() || self.purges_deleted(bucket)?)
        {
            self.trim(&mut record, key, keep as usize + self.save.uncounted_versions)?;
        }
        self.schedule_purge(bucket, key, after.is_none())?;
        Ok(self.set_bucket_value(&record)?)
    }

    /// Replaces the current version with one that has the same content. A metadata change therefore
    /// uses no quota and evicts no older version.
    pub(super) fn amend_version(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        current: &ObjectVersion,
        version: &ObjectVersion,
    ) -> Result<(), Stop> {
        if self.is_immutable(bucket, key, current.version)? {
            return Err(S3Refusal::Locked.into());
        }
        self.record_amendment(bucket, key, current)?;
        let mut record = self.bucket(bucket)?;
        // Insert first, so that the shared upload never loses its last reference.
        self.insert_version(&mut record, key, version)?;
        self.renumber_version(bucket, key, current, version)?;
        self.inherit_times(bucket, key, current, version)?;
        if self.take_lasting(current)? && version.public {
            self.set_flag(keys::lasting(version.version));
        }
        self.drop_version(&mut record, key, current, Release::AfterGrace)?;
        self.set_current(&mut record, key, Some(current), Some(version))?;
        Ok(self.set_bucket_value(&record)?)
    }

    /// Removes a version. If it was current, the previous version becomes current.
    pub(super) fn remove_version(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
        release: Release,
    ) -> Result<(), Stop> {
        let mut record = self.bucket(bucket)?;
        let before = self.current(bucket, key)?;
        self.drop_version(&mut record, key, version, release)?;
        let mut newest = self.newest(bucket, key, 1)?.pop();
        let is_empty = newest.is_none();
        if let Some(newest) = &newest {
            self.clear_withdrawn_acl(bucket, key, newest)?;
        }
        // The object may have been unpublished since this version was current, so it becomes
        // private.
        if let Some(newest) = newest.as_mut().filter(|newest| newest.public)
            && before.as_ref().map(|before| before.version) != Some(newest.version)
        {
            self.take_lasting(newest)?;
            newest.public = false;
            self.set(keys::version(bucket, key, newest.version), newest)?;
        }
        let after = newest.filter(|version| !version.is_delete_marker());
        if before.as_ref().map(|v| v.version) != after.as_ref().map(|v| v.version) {
            self.set_current(&mut record, key, before.as_ref(), after.as_ref())?;
        }
        self.schedule_purge(bucket, key, after.is_none() && !is_empty)?;
        Ok(self.set_bucket_value(&record)?)
    }

    /// Stores a version, updates the bucket's counters and references its upload.
    pub(super) fn insert_version(
        &mut self,
        record: &mut Bucket,
        key: &ObjectKey,
        version: &ObjectVersion,
    ) -> Result<(), Stop> {
        if let Some(content) = &version.content {
            self.history.count_copy(&record.name, content, 1);
            self.add_reference(content.upload, content.root, content.size)?;
            self.update_pending(&record.name, key, version.version, content.upload, content.size)?;
        }
        self.set(keys::version(&record.name, key, version.version), version)?;
        record.versions += 1;
        record.bytes = record.bytes.saturating_add(version.size());
        Ok(())
    }

    /// Deletes a version, updates the bucket's counters and releases its upload.
    pub(super) fn drop_version(
        &mut self,
        record: &mut Bucket,
        key: &ObjectKey,
        version: &ObjectVersion,
        release: Release,
    ) -> Result<(), Stop> {
        self.delete(keys::version(&record.name, key, version.version));
        let audience = path_grant::rows::audience(&record.name, key, version.version);
        if self.draft_has(&audience)? {
            self.delete(audience);
        }
        self.take_lasting(version)?;
        self.delete_attributes(&record.name, key, version.version)?;
        self.set_times(&record.name, key, version.version, VersionTimes::default())?;
        record.versions = record.versions.saturating_sub(1);
        record.bytes = record.bytes.saturating_sub(version.size());
        if let Some(content) = &version.content {
            self.history.count_copy(&record.name, content, -1);
            self.set_pending(&record.name, key, version.version, content.size, false)?;
            self.remove_reference(content.upload, release)?;
        }
        Ok(())
    }

    pub(super) fn set_current(
        &mut self,
        record: &mut Bucket,
        key: &ObjectKey,
        before: Option<&ObjectVersion>,
        after: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        self.record_change(record, key, before, after)?;
        let bucket = &record.name;
        if before.map(|v| &v.owner) != after.map(|v| &v.owner) {
            if let Some(before) = before {
                self.delete(keys::owned(&before.owner, bucket, key));
            }
            if let Some(after) = after {
                self.set_flag(keys::owned(&after.owner, bucket, key));
            }
        }
        let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
        self.track_current(&name, before, after)?;
        self.settle_copy_record(&name, before, after)?;
        self.update_catalog(&name, before, after)?;
        self.effect(Effect::ObjectChanged { name });
        match after {
            Some(after) => self.set(keys::object(bucket, key), after)?,
            None => self.delete(keys::object(bucket, key)),
        }
        record.objects = record.objects + u64::from(after.is_some()) - u64::from(before.is_some());
        Ok(())
    }

    /// Schedules the purge of a deleted object unless one is scheduled, or cancels that of a live
    /// one.
    fn schedule_purge(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        is_deleted: bool,
    ) -> Result<(), Stop> {
        let due = Due::Object { bucket: bucket.clone(), key: key.clone() };
        match (is_deleted && self.purges_deleted(bucket)?, self.due_at(&due)?) {
            (true, None) => self.enter_trash(bucket, key),
            (false, Some(_)) => {
                self.record_reuse(bucket, key)?;
                self.leave_trash(bucket, key)
            }
            (true, Some(_)) | (false, None) => Ok(()),
        }
    }

    /// Drops the oldest unlocked versions, keeping the current one and `keep` with content.
    fn trim(&mut self, record: &mut Bucket, key: &ObjectKey, keep: usize) -> Result<(), Stop> {
        // Every other object has a version too, so this key has at most one more than the bucket's
        // surplus. That often spares the scan, which no Bloom filter can shorten.
        if record.versions.saturating_sub(record.objects) < keep as u64 {
            return Ok(());
        }
        if self.rights(&record.name)?.is_some_and(|it| it.must_keep_versions(key.as_str())) {
            return Ok(());
        }
        // Delete markers between versions are rare. A later write trims what they push out of this
        // page.
        let limit = 2 * keep + TRIM_VERSIONS_STEP;
        let mut kept = 0;
        for version in self.newest(&record.name, key, limit)? {
            if kept >= keep && !self.is_locked(&record.name, key, version.version)? {
                self.drop_version(record, key, &version, Release::AfterGrace)?;
            }
            kept += usize::from(!version.is_delete_marker());
        }
        Ok(())
    }

    /// Rejects a command that grew a bucket beyond its quotas.
    pub(super) fn check_quotas(&self, before: &Bucket) -> Result<(), Stop> {
        let after = self.bucket(&before.name)?;
        if after.objects > before.objects {
            self.check_catalog_room(&after.name)?;
        }
        // From level 5, `settle_quotas` decides, once thinning has made room.
        if self.level()? >= feature::THINNING {
            return Ok(());
        }
        let over = |limit: Option<u64>, before: u64, after: u64| {
            limit.filter(|limit| after > *limit && after > before)
        };
        let bytes = over(after.quota_bytes, before.bytes, after.bytes);
        let objects = over(after.quota_objects, before.objects, after.objects);
        let (quota, limit) = match (bytes, objects) {
            (Some(limit), _) => (Quota::Bytes, limit),
            (None, Some(limit)) => (Quota::Objects, limit),
            (None, None) => return Ok(()),
        };
        Err(Refusal::QuotaExceeded { bucket: after.name, quota, limit }.into())
    }
}
