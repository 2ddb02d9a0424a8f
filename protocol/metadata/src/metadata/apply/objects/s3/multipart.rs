//! Applies the S3 multipart commands. Each part references its own upload, which keeps its blocks
//! until the due list (scheduled removals) releases it.

use protocol_base::limits::{S3_PARTS_MAX, S3_UPLOAD_IDLE_MS, S3_UPLOADS_MAX};

use crate::metadata::apply::objects::upload::Release;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Action, Operation};
use crate::metadata::refusal::{Quota, Refusal};
use crate::metadata::s3::keys::{self, Section};
use crate::metadata::s3::{
    Algorithm, ChecksumType, Multipart, NewObject, Part, Pending, S3Outcome, S3Refusal, query,
};
use crate::metadata::thinning::BucketHistory;
use crate::metadata::value::Due;

impl Step<'_> {
    pub(super) fn create_multipart(
        &mut self,
        name: &ObjectName,
        object: &NewObject,
        checksum: Option<(Algorithm, ChecksumType)>,
    ) -> Result<Outcome, Stop> {
        let record = self.authorize_write(&name.bucket, &object.described(&name.key, None))?;
        self.check_lock_request(&name.bucket, &object.attributes)?;
        let mut pending = self.pending(&name.bucket)?;
        if pending.uploads >= S3_UPLOADS_MAX {
            return Err(S3Refusal::TooManyUploads.into());
        }
        pending.uploads += 1;
        let upload = Multipart {
            id: self.index,
            key: name.key.clone(),
            initiator: self.user().cloned().unwrap_or(record.owner),
            initiated: self.at,
            object: object.clone(),
            checksum,
            bytes: 0,
        };
        self.keep_multipart(name, &upload, pending)?;
        Ok(Outcome::S3(S3Outcome::MultipartCreated(upload.id)))
    }

    pub(super) fn put_part(
        &mut self,
        name: &ObjectName,
        id: u64,
        part: &Part,
    ) -> Result<Outcome, Stop> {
        let operation = Operation::on_object(Action::PutObject, name.key.as_str()).continuing();
        let record = self.authorize(&name.bucket, &operation)?;
        let mut upload = query::upload(&self.draft, name, id)?.ok_or(S3Refusal::NoUpload)?;
        self.checked(&name.bucket, |rights| rights.check_upload(&upload))?;
        if !(1..=S3_PARTS_MAX).contains(&part.number) {
            return Err(invalid(format!("the part number must be from 1 to {S3_PARTS_MAX}")));
        }
        self.check_upload(part.upload)?;
        self.add_reference(part.upload, part.root, part.size)?;
        let at = keys::part(id, part.number);
        let mut freed = 0;
        if let Some(replaced) = self.get::<Part>(&at)? {
            self.remove_reference(replaced.upload, Release::Now)?;
            freed = replaced.size;
        }
        self.set(at, &Part { modified: self.at, ..part.clone() })?;
        let mut pending = self.pending(&name.bucket)?;
        upload.bytes = upload.bytes.saturating_sub(freed).saturating_add(part.size);
        pending.bytes = pending.bytes.saturating_sub(freed).saturating_add(part.size);
        // `settle_quotas` checks the buckets in which not every version counts.
        if let Some(limit) = record.quota_bytes
            && part.size > freed
            && BucketHistory::of(&self.draft, &record.name)? == BucketHistory::default()
            && record.bytes.saturating_add(pending.bytes) > limit
        {
            let bucket = record.name;
            return Err(Refusal::QuotaExceeded { bucket, quota: Quota::Bytes, limit }.into());
        }
        self.keep_multipart(name, &upload, pending)?;
        Ok(Outcome::Done)
    }

    pub(super) fn abort_multipart(&mut self, name: &ObjectName, id: u64) -> Result<Outcome, Stop> {
        self.authorize_object(Action::AbortMultipartUpload, name, None)?;
        if !self.end_multipart(name, id)? {
            return Err(S3Refusal::NoUpload.into());
        }
        Ok(Outcome::Done)
    }

    /// Removes an upload and schedules its parts for release. Returns whether it existed.
    pub(crate) fn end_multipart(&mut self, name: &ObjectName, id: u64) -> Result<bool, Stop> {
        let Some(upload) = query::upload(&self.draft, name, id)? else { return Ok(false) };
        self.delete(keys::upload(name, id));
        let mut pending = self.pending(&name.bucket)?;
        pending.uploads = pending.uploads.saturating_sub(1);
        pending.bytes = pending.bytes.saturating_sub(upload.bytes);
        self.set_section(Section::Pending, &name.bucket, &pending, pending.uploads == 0)?;
        self.add_due(Due::Multipart { name: name.clone(), id }, self.cluster_time())?;
        Ok(true)
    }

    /// Releases up to `budget` parts of an upload that ended or was abandoned. Returns how many,
    /// and whether that was all.
    pub(crate) fn purge_multipart(
        &mut self,
        name: &ObjectName,
        id: u64,
        budget: usize,
    ) -> Result<(usize, bool), Stop> {
        self.end_multipart(name, id)?;
        let parts = query::parts(&self.draft, id, 0, budget)?;
        for part in &parts {
            self.delete(keys::part(id, part.number));
            self.remove_reference(part.upload, Release::Now)?;
        }
        Ok((parts.len(), parts.len() < budget))
    }

    /// Stores an upload and its bucket's totals, and postpones its expiry.
    fn keep_multipart(
        &mut self,
        name: &ObjectName,
        upload: &Multipart,
        pending: Pending,
    ) -> Result<(), Stop> {
        self.set(keys::upload(name, upload.id), upload)?;
        self.set(Section::Pending.of(&name.bucket), &pending)?;
        let due = Due::Multipart { name: name.clone(), id: upload.id };
        self.add_due(due, self.cluster_time().after_millis(S3_UPLOAD_IDLE_MS))
    }

    fn pending(&self, bucket: &BucketName) -> Result<Pending, Stop> {
        Ok(self.get(&Section::Pending.of(bucket))?.unwrap_or_default())
    }
}
