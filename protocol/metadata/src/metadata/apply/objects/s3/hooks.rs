//! Keeps the S3 side tables consistent with versions and buckets, whichever API changes them.
//!
//! No hook writes anything for a bucket or version that has no S3 state.

use protocol_base::limits::S3_UPLOADS_MAX;

use crate::metadata::apply::objects::upload::Release;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::s3::keys::{self, Section};
use crate::metadata::s3::{Attributes, PackedAttributes, S3Refusal, VersionId, Versioning, query};
use crate::metadata::source::Source;
use crate::metadata::table::{self, RowReader};
use crate::metadata::value::{Bucket, Due, ObjectVersion};

impl Step<'_> {
    /// Returns whether deleting a key eventually purges its older versions.
    pub(crate) fn purges_deleted(&self, bucket: &BucketName) -> Result<bool, Stop> {
        Ok(query::config(&self.draft, bucket)?.versioning == Versioning::Native)
    }

    /// Returns whether object lock prevents the removal of a version.
    pub(crate) fn is_locked(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
    ) -> Result<bool, Stop> {
        let attributes = PackedAttributes::of(&self.draft, bucket, key, version)?.fields;
        Ok(attributes.legal_hold
            || self.is_retained(bucket, key, version, attributes.retention, false)?)
    }

    /// Returns whether object lock also prevents changes to a version's tags, number and owner.
    pub(crate) fn is_immutable(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
    ) -> Result<bool, Stop> {
        Ok(self.level()? >= feature::DATA_SAFETY && self.is_locked(bucket, key, version)?)
    }

    /// Applies the bucket's mode and default retention to a version that was just added.
    pub(crate) fn register_version(
        &mut self,
        record: &mut Bucket,
        key: &ObjectKey,
        version: &ObjectVersion,
        mut attributes: Attributes,
    ) -> Result<(), Stop> {
        let config = query::config(&self.draft, &record.name)?;
        attributes.id = None;
        if matches!(config.versioning, Versioning::Unversioned | Versioning::Suspended) {
            attributes.id = Some(VersionId::NULL);
            if let Some(null) = query::find(&self.draft, &record.name, key, attributes.id)? {
                self.drop_version(record, key, &null.object, Release::AfterGrace)?;
            }
        }
        if !version.is_delete_marker() {
            let default = config.default_retention.map(|retention| retention.starting(self.at));
            attributes.retention = attributes.retention.or(default);
        } else if config.versioning == Versioning::Unversioned {
            return Ok(());
        }
        if attributes == Attributes::default() {
            return Ok(());
        }
        if attributes.retention.is_some() {
            self.start_retention(&record.name, key, version.version, attributes.retention, None)?;
        }
        self.store_attributes(&record.name, key, version, &attributes)
    }

    /// Moves the id and attributes of `old` to the version that takes its place.
    pub(crate) fn renumber_version(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        old: &ObjectVersion,
        new: &ObjectVersion,
    ) -> Result<(), Stop> {
        let stored: Option<Attributes> = self.get(&keys::attributes(bucket, key, old.version))?;
        self.delete_attributes(bucket, key, old.version)?;
        if stored.is_none() && self.purges_deleted(bucket)? {
            return Ok(());
        }
        let mut attributes = stored.unwrap_or_default();
        if old.content != new.content && attributes.is_locked(self.at, false) {
            return Err(S3Refusal::Locked.into());
        }
        attributes.id.get_or_insert(VersionId(old.version));
        self.store_attributes(bucket, key, new, &attributes)
    }

    /// Removes a version's side records.
    pub(crate) fn delete_attributes(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
    ) -> Result<(), Stop> {
        let at = keys::attributes(bucket, key, version);
        let Some(row) = self.draft.get(&at)? else { return Ok(()) };
        // The id is the first field of the attributes.
        if let Some(id) = RowReader::new(&at, &row)?.take()? {
            self.delete(keys::alias(bucket, key, id));
        }
        self.delete(at);
        Ok(())
    }

    pub(crate) fn store_attributes(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
        attributes: &Attributes,
    ) -> Result<(), Stop> {
        if let Some(id) = attributes.id {
            self.set(keys::alias(bucket, key, id), &version.version)?;
        }
        if let Some((assembly, content)) = attributes.assembly.zip(version.content.as_ref())
            && self.level()? >= feature::DATA_SAFETY
        {
            self.set(crate::metadata::keys::manifest(content.upload), &assembly.manifest)?;
        }
        Ok(self.set(keys::attributes(bucket, key, version.version), attributes)?)
    }

    /// Like [`Self::store_attributes`].
    pub(crate) fn store_packed_attributes(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
        attributes: &PackedAttributes,
    ) -> Result<(), Stop> {
        self.store_attributes(bucket, key, version, &attributes.fields)?;
        let at = keys::attributes(bucket, key, version.version);
        let row = attributes.encode(&at)?;
        self.draft.put(at, row);
        Ok(())
    }

    /// Returns the names and ids of a bucket's first multipart uploads.
    pub(crate) fn multiparts_in(
        &self,
        bucket: &BucketName,
        limit: usize,
    ) -> Result<Vec<(ObjectName, u64)>, Stop> {
        let mut uploads = Vec::new();
        for (at, row) in table::rows(&self.draft, &keys::uploads_in(bucket).end(), None, limit)? {
            // The id and the key are the first fields of a `Multipart`.
            let (id, key) = RowReader::new(&at, &row)?.take()?;
            uploads.push((ObjectName { bucket: bucket.clone(), key }, id));
        }
        Ok(uploads)
    }

    /// Aborts the multipart uploads of a bucket that is being removed, and drops its settings.
    pub(crate) fn delete_s3_bucket(&mut self, bucket: &BucketName) -> Result<(), Stop> {
        // The totals of the uploads are one of the sections that are deleted below.
        for (name, id) in self.multiparts_in(bucket, S3_UPLOADS_MAX as usize)? {
            self.delete(keys::upload(&name, id));
            self.add_due(Due::Multipart { name, id }, self.cluster_time())?;
        }
        for section in Section::ALL {
            if self.draft_has(&section.of(bucket))? {
                self.delete(section.of(bucket));
            }
        }
        Ok(())
    }
}
