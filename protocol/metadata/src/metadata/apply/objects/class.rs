//! Sets storage classes, tracks the versions that are not in theirs, and swaps converted uploads.
//!
//! Every write of a version updates its pending row, so a scan needs no snapshot.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::OwnerId;
use protocol_base::erasure::{Coding, StorageClass};
use protocol_base::limits::{CLASS_SCAN_STEP, CODED_BYTES_MIN, MIXED_UPLOADS_MAX};

use super::upload::Release;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::class::{self, BucketClass, ClassOp, ClassScan, PendingVersion, UploadForm};
use crate::metadata::feature;
use crate::metadata::lease::LeaseId;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::Action;
use crate::metadata::query::{self, ContentName, Liveness};
use crate::metadata::refusal::Refusal;
use crate::metadata::value::{Due, ObjectVersion};
use crate::metadata::{keys, s3};

/// How long an upload may stay uncommitted after it has referenced fragments. Nothing else would
/// remove its record after a crash of its peer. From level 4, an upload that is still open is kept.
const UNCOMMITTED_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// How often a purge checks whether an uncommitted upload with fragments has ended.
const UNCOMMITTED_CHECK_MS: u64 = 10 * 60 * 1000;

impl Step<'_> {
    pub(crate) fn class(&mut self, op: &ClassOp) -> Result<Outcome, Stop> {
        if !matches!(op, ClassOp::Set { .. }) {
            self.require_admin()?;
        }
        match op {
            ClassOp::Set { bucket, class } => self.set_class(bucket, *class)?,
            ClassOp::Scan { bucket } => self.advance_class_scan(bucket.as_ref())?,
            ClassOp::Convert { name, version, from, to, class } => {
                self.convert(name, *version, *from, *to, *class)?;
            }
            ClassOp::Mix { uploads } => self.mix(uploads)?,
            ClassOp::Announce { upload, coding, is_mixed } => {
                self.announce_fragments(*upload, *coding, *is_mixed)?;
            }
        }
        Ok(Outcome::Done)
    }

    fn set_class(&mut self, bucket: &BucketName, class: StorageClass) -> Result<(), Stop> {
        self.authorize_owner(bucket, Action::PutLifecycleConfiguration)?;
        let before = query::bucket_class(&self.draft, bucket)?;
        if before.class == class {
            return Ok(());
        }
        self.count_users(before.class.coding(), None)?;
        query::check_class(&self.draft, class)??;
        self.count_users(None, class.coding())?;
        self.store_bucket_class(bucket, BucketClass { class, ..before })?;
        self.restart_class_scan(Some(bucket))?;
        // A small bucket is then scanned when the command returns.
        self.advance_class_scan(Some(bucket))
    }

    /// Drops the class of an empty bucket.
    pub(super) fn delete_bucket_class(&mut self, bucket: &BucketName) -> Result<(), Stop> {
        self.count_users(query::bucket_class(&self.draft, bucket)?.class.coding(), None)?;
        for key in [class::bucket_key(bucket), class::scan_key(Some(bucket))] {
            if self.draft_has(&key)? {
                self.delete(key);
            }
        }
        Ok(())
    }

    fn store_bucket_class(&mut self, bucket: &BucketName, record: BucketClass) -> Result<(), Stop> {
        if record == BucketClass::default() {
            self.delete(class::bucket_key(bucket));
            return Ok(());
        }
        Ok(self.set(class::bucket_key(bucket), &record)?)
    }

    /// Updates the list of codings in use for one bucket or upload.
    fn count_users(
        &mut self,
        removed: impl IntoIterator<Item = Coding>,
        added: impl IntoIterator<Item = Coding>,
    ) -> Result<(), Stop> {
        let before: BTreeMap<Coding, u64> = self.get(class::CODINGS_KEY)?.unwrap_or_default();
        let mut users = before.clone();
        added.into_iter().for_each(|coding| *users.entry(coding).or_default() += 1);
        for coding in removed {
            users.entry(coding).and_modify(|count| *count = count.saturating_sub(1));
        }
        users.retain(|_, count| *count > 0);
        if users == before {
            return Ok(());
        }
        if users.is_empty() {
            self.delete(class::CODINGS_KEY.to_vec());
            return Ok(());
        }
        Ok(self.set(class::CODINGS_KEY.to_vec(), &users)?)
    }

    /// Records an upload's form, and returns whether it changed. The default form has no row.
    pub(super) fn set_form(&mut self, upload: OwnerId, form: &UploadForm) -> Result<bool, Stop> {
        let before = query::upload_form(&self.draft, upload)?;
        if before == *form {
            return Ok(false);
        }
        self.count_users(before.codings(), form.codings())?;
        if *form == UploadForm::default() {
            self.delete(class::upload_key(upload));
        } else {
            self.set(class::upload_key(upload), form)?;
        }
        Ok(true)
    }

    // ---- Pending versions ------------------------------------------------------------------

    /// Adds or removes the pending row of a stored version, depending on its upload's form.
    pub(super) fn update_pending(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
        upload: OwnerId,
        size: u64,
    ) -> Result<(), Stop> {
        if size < CODED_BYTES_MIN {
            return Ok(());
        }
        let wanted = query::bucket_class(&self.draft, bucket)?.class.for_size(size);
        let is_pending = query::upload_form(&self.draft, upload)? != UploadForm::Uniform(wanted);
        self.set_pending(bucket, key, version, size, is_pending)
    }

    pub(super) fn set_pending(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
        size: u64,
        is_pending: bool,
    ) -> Result<(), Stop> {
        if size < CODED_BYTES_MIN {
            return Ok(());
        }
        let row = class::pending_key(bucket, key, version);
        if self.draft_has(&row)? == is_pending {
            return Ok(());
        }
        let mut record = query::bucket_class(&self.draft, bucket)?;
        if is_pending {
            let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
            self.set(row, &PendingVersion { name, version, size })?;
            record.pending_versions += 1;
            record.pending_bytes = record.pending_bytes.saturating_add(size);
        } else {
            self.delete(row);
            record.pending_versions = record.pending_versions.saturating_sub(1);
            record.pending_bytes = record.pending_bytes.saturating_sub(size);
        }
        self.store_bucket_class(bucket, record)
    }

    fn restart_class_scan(&mut self, bucket: Option<&BucketName>) -> Result<(), Stop> {
        Ok(self.set(class::scan_key(bucket), &ClassScan { bucket: bucket.cloned(), after: None })?)
    }

    fn advance_class_scan(&mut self, bucket: Option<&BucketName>) -> Result<(), Stop> {
        let row = class::scan_key(bucket);
        let Some(scan) = self.get::<ClassScan>(&row)? else { return Ok(()) };
        let limits = (CLASS_SCAN_STEP, u64::MAX);
        let page = query::contents(&self.draft, bucket, scan.after.as_ref(), limits)?;
        for entry in page.entries {
            if let ContentName::Version { name, version, .. } = entry.name {
                self.update_pending(&name.bucket, &name.key, version, entry.upload, entry.size)?;
            }
        }
        match page.next {
            Some(next) => self.set(row, &ClassScan { after: Some(next), ..scan })?,
            None => self.delete(row),
        }
        Ok(())
    }

    // ---- Uploads ---------------------------------------------------------------------------

    fn convert(
        &mut self,
        ObjectName { bucket, key }: &ObjectName,
        number: u64,
        from: OwnerId,
        to: OwnerId,
        class: StorageClass,
    ) -> Result<(), Stop> {
        let outdated = || Refusal::ClassConflict {
            detail: format!("{bucket}/{key} or its class changed during the conversion"),
        };
        let row = keys::version(bucket, key, number);
        let mut version: ObjectVersion = self.get(&row)?.ok_or_else(outdated)?;
        let content = version.content.as_mut().filter(|content| content.upload == from);
        let content = content.ok_or_else(outdated)?;
        let root = content.root;
        let size = content.size;
        if query::bucket_class(&self.draft, bucket)?.class.for_size(size) != class {
            return Err(outdated().into());
        }
        if query::liveness(&self.draft, to)? != Liveness::Open {
            return Err(Refusal::UploadExpired { upload: to }.into());
        }
        content.upload = to;
        self.add_reference(to, root, size)?;
        self.set_form(to, &UploadForm::Uniform(class))?;
        if let Some(assembly) = s3::query::attributes(&self.draft, bucket, key, number)?.assembly {
            self.set(keys::manifest(to), &assembly.manifest)?;
        }
        self.set(row, &version)?;
        if let Some(current) = self.current(bucket, key)?.filter(|found| found.version == number) {
            let content = version.content;
            self.set(keys::object(bucket, key), &ObjectVersion { content, ..current })?;
        }
        self.set_pending(bucket, key, number, size, false)?;
        self.release_converted(from, to)
    }

    /// Removes a reference to an upload whose content `to` now keeps, without a grace period.
    fn release_converted(&mut self, from: OwnerId, to: OwnerId) -> Result<(), Stop> {
        // Removing another reference started a grace period, which `to` honours just as well.
        if let Some(end) = self.due_at(&Due::Upload(from))? {
            self.add_due(Due::Upload(to), end)?;
            self.remove_due(&Due::Upload(from))?;
        }
        // A client that holds a lease may still be using the upload.
        let is_leased = self.draft_has(&keys::lease(&LeaseId::Upload(from)))?;
        self.remove_reference(from, if is_leased { Release::AfterGrace } else { Release::Now })
    }

    fn announce_fragments(
        &mut self,
        upload: OwnerId,
        coding: Coding,
        is_mixed: bool,
    ) -> Result<(), Stop> {
        if !self.keep_open_upload(upload)? {
            return Err(Refusal::UploadExpired { upload }.into());
        }
        // Only a coding in use is known to fit the cluster.
        if !query::codings(&self.draft)?.contains(&coding) {
            let detail = format!("class {coding} is no longer in use");
            return Err(Refusal::ClassConflict { detail }.into());
        }
        let before = query::upload_form(&self.draft, upload)?;
        let uniform = UploadForm::Uniform(StorageClass::Coded(coding));
        let form = if !is_mixed && (before == uniform || before == UploadForm::default()) {
            uniform
        } else {
            UploadForm::Mixed(before.codings().into_iter().chain([coding]).collect())
        };
        self.set_form(upload, &form).map(drop)
    }

    /// Returns whether an uncommitted upload keeps its form because it is still open, and if so
    /// schedules the next check. A client can renew its lease for days.
    pub(super) fn keep_open_upload(&mut self, upload: OwnerId) -> Result<bool, Stop> {
        let is_kept = self.level()? >= feature::FILES
            && query::liveness(&self.draft, upload)? == Liveness::Open;
        if is_kept {
            let next_check = self.cluster_time().after_millis(UNCOMMITTED_CHECK_MS);
            self.add_due(Due::Upload(upload), next_check)?;
        }
        Ok(is_kept)
    }

    fn mix(&mut self, uploads: &[(OwnerId, BTreeSet<Coding>)]) -> Result<(), Stop> {
        if uploads.len() > MIXED_UPLOADS_MAX {
            return Err(invalid(format!("a command may name {MIXED_UPLOADS_MAX} uploads at most")));
        }
        for (upload, codings) in uploads {
            let form =
                UploadForm::Mixed(codings | &query::upload_form(&self.draft, *upload)?.codings());
            match query::liveness(&self.draft, *upload)? {
                // There is no index from an upload to its versions.
                Liveness::Referenced if self.set_form(*upload, &form)? => {
                    self.restart_class_scan(None)?;
                }
                Liveness::Open => {
                    self.set_form(*upload, &form)?;
                    let end = self.cluster_time().after_millis(UNCOMMITTED_MS_MAX);
                    self.add_due(Due::Upload(*upload), end)?;
                }
                Liveness::Referenced | Liveness::NotOpened | Liveness::Dead => {}
            }
        }
        Ok(())
    }
}
