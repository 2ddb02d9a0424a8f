//! Writes, changes, deletes and expires versions for the S3 API.

use crate::metadata::apply::objects::events::tagging;
use crate::metadata::apply::objects::object::NewVersion;
use crate::metadata::apply::objects::upload::Release;
use crate::metadata::apply::step::authorize::on_object;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::notification::EventKind;
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Acl, Action, Rights};
use crate::metadata::query::{Liveness, liveness};
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::keys::Section;
use crate::metadata::s3::{
    Attributes, Condition, Expiry, NativePut, NewObject, Origin, PutObject, Retention, S3Outcome,
    S3Refusal, Version, VersionChange, VersionId, VersionInfo, Versioning, query,
};
use crate::metadata::value::{Content, ObjectVersion};

impl Step<'_> {
    pub(super) fn put_s3_object(&mut self, put: &PutObject) -> Result<Outcome, Stop> {
        let PutObject { name, root, size, upload, object, condition, origin } = put;
        let mut upload = *upload;
        let record = self.checked(&name.bucket, |rights| match origin {
            Origin::Body => rights.check_write(&object.described(&name.key, None)),
            Origin::Copy { name: from, .. } => {
                rights.check_write(&object.described(&name.key, Some(from)))
            }
            Origin::Multipart(_) => {
                rights.check(&on_object(Action::PutObject, name, None).continuing())?;
                rights.check_acl(object.attributes.acl())
            }
        })?;
        match origin {
            Origin::Body => self.check_lock_request(&name.bucket, &object.attributes)?,
            Origin::Copy { name: from, version, is_current } => {
                self.check_lock_request(&name.bucket, &object.attributes)?;
                let at = match is_current {
                    true => keys::object(&from.bucket, &from.key),
                    false => keys::version(&from.bucket, &from.key, *version),
                };
                let source = self.get::<ObjectVersion>(&at)?.filter(|it| it.version == *version);
                self.authorize_source(!is_current, from, source.as_ref())?;
                let copied = source.as_ref().and_then(|it| it.content.as_ref());
                self.history.is_restore = from == name
                    && !is_current
                    && copied.is_some_and(|it| (it.root, it.size) == (*root, *size));
                // A conversion may have replaced the source's upload since the gateway read it.
                if let Some(source) = source.ok_or(S3Refusal::SourceChanged)?.content
                    && source.root == *root
                    && self.level()? >= feature::DATA_SAFETY
                    && liveness(&self.draft, upload)? == Liveness::Dead
                {
                    upload = source.upload;
                }
            }
            Origin::Multipart(id) => {
                let begun = query::upload(&self.draft, name, *id)?.ok_or(S3Refusal::NoUpload)?;
                self.checked(&name.bucket, |rights| rights.check_upload(&begun))?;
                self.end_multipart(name, *id)?;
            }
        }
        if *condition != Condition::default() {
            condition.check(name, query::current(&self.draft, name)?.as_ref())?;
        }
        self.check_upload(upload)?;
        let NewObject { content_type, tags, attributes } = object.clone();
        let content = Content { root: *root, size: *size, content_type, upload };
        self.write(&record, &name.key, NewVersion { content, tags, public: false }, attributes)?;
        self.newest_info(name)
    }

    pub(super) fn put_with_metadata(&mut self, put: &NativePut) -> Result<Outcome, Stop> {
        let NativePut { name, content, tags, public, precondition, create_bucket, metadata } =
            put.clone();
        let ObjectName { bucket, key } = name;
        let op = Op::Put { bucket, key, content, tags, public, precondition, create_bucket };
        self.put_object(&op, Attributes { metadata, ..Attributes::default() })
    }

    /// Checks the retention period and legal hold that a client asks for.
    pub(super) fn check_lock_request(
        &self,
        bucket: &BucketName,
        attributes: &Attributes,
    ) -> Result<(), Stop> {
        if attributes.legal_hold || attributes.retention.is_some() {
            self.need_object_lock(bucket)?;
        }
        self.check_retention(attributes.retention)
    }

    fn need_object_lock(&self, bucket: &BucketName) -> Result<(), Stop> {
        match query::config(&self.draft, bucket)?.object_lock {
            true => Ok(()),
            false => Err(S3Refusal::LockNotEnabled.into()),
        }
    }

    fn check_retention(&self, retention: Option<Retention>) -> Result<(), Stop> {
        if retention.is_some_and(|retention| retention.until <= self.at) {
            return Err(invalid("the retention date must be in the future"));
        }
        Ok(())
    }

    fn may_bypass(
        &self,
        name: &ObjectName,
        found: &Version,
        is_requested: bool,
    ) -> Result<bool, Stop> {
        Ok(is_requested && self.may(Action::BypassGovernanceRetention, name, &found.object)?)
    }

    pub(super) fn delete_s3_object(
        &mut self,
        name: &ObjectName,
        id: Option<VersionId>,
        condition: &Condition,
        bypass: bool,
    ) -> Result<Outcome, Stop> {
        let ObjectName { bucket, key } = name;
        let found = query::find(&self.draft, bucket, key, id)?;
        let action = Action::DeleteObject.versioned(id.is_some());
        let record = self.authorize_object(action, name, found.as_ref().map(|it| &it.object))?;
        if found.is_some() {
            condition.check(name, found.as_ref())?;
        }
        if id.is_some() {
            let Some(found) = found else { return Ok(Outcome::Done) };
            let number = found.object.version;
            let bypass = self.may_bypass(name, &found, bypass)?;
            if found.attributes.legal_hold
                || self.is_retained(bucket, key, number, found.attributes.retention, bypass)?
            {
                return Err(S3Refusal::Locked.into());
            }
            self.notify_removing(bucket, key, &found.object)?;
            self.remove_version(bucket, key, &found.object, Release::AfterGrace)?;
            return self.info(bucket, &found);
        }
        let is_versioned = query::config(&self.draft, bucket)?.versioning.is_configured();
        let is_marked = found.as_ref().is_some_and(|found| found.object.is_delete_marker());
        let exists = found.is_some() && !is_marked;
        if is_marked && condition.if_match.is_some() && self.level()? >= feature::FILES {
            return Err(S3Refusal::PreconditionFailed.into());
        }
        // As in S3, an unconditional delete in a versioned bucket adds a marker even if the key
        // does not exist.
        if exists || (is_versioned && *condition == Condition::default()) {
            self.mark_deleted(&record, key)?;
            if is_versioned {
                return self.newest_info(name);
            }
        }
        Ok(Outcome::Done)
    }

    /// Returns the version that a change applies to, if the actor may make it.
    fn version_to_change(
        &self,
        name: &ObjectName,
        id: Option<VersionId>,
        check: impl FnOnce(&Rights, Option<&ObjectVersion>) -> Result<(), Refusal>,
    ) -> Result<Version, Stop> {
        let ObjectName { bucket, key } = name;
        let found = query::find(&self.draft, bucket, key, id)?;
        self.checked(bucket, |rights| check(rights, found.as_ref().map(|it| &it.object)))?;
        match (found, id) {
            (Some(found), _) if !found.object.is_delete_marker() => Ok(found),
            (Some(_), Some(_)) => Err(S3Refusal::DeleteMarker.into()),
            (None, Some(_)) => Err(S3Refusal::NoVersion.into()),
            (_, None) => Err(Refusal::NoObject { bucket: bucket.clone(), key: key.clone() }.into()),
        }
    }

    pub(crate) fn set_object_acl(
        &mut self,
        name: &ObjectName,
        id: Option<VersionId>,
        acl: Acl,
    ) -> Result<Outcome, Stop> {
        let ObjectName { bucket, key } = name;
        let mut found = self.version_to_change(name, id, |rights, found| {
            let action = Action::PutObjectAcl.versioned(id.is_some());
            rights.check(&on_object(action, name, found).with_acl(acl.name()))?;
            rights.check_acl(acl)
        })?;
        if acl != Acl::Private {
            self.check_publishable(bucket, key, found.object.version)?;
        }
        let is_changed = found.attributes.acl() != acl;
        found.attributes.set_acl(acl);
        self.store_attributes(bucket, key, &found.object, &found.attributes)?;
        if is_changed {
            self.notify(EventKind::PutAcl, bucket, key, Some(&found.object))?;
        }
        self.info(bucket, &found)
    }

    pub(super) fn set_version(
        &mut self,
        name: &ObjectName,
        id: Option<VersionId>,
        change: &VersionChange,
    ) -> Result<Outcome, Stop> {
        let ObjectName { bucket, key } = name;
        let (action, tags) = match change {
            VersionChange::PublicRead(true) => {
                return self.set_object_acl(name, id, Acl::PublicRead);
            }
            VersionChange::PublicRead(false) => return self.set_object_acl(name, id, Acl::Private),
            VersionChange::Tags(tags) if tags.as_map().is_empty() => {
                (Action::DeleteObjectTagging, None)
            }
            VersionChange::Tags(tags) => (Action::PutObjectTagging, Some(tags)),
            VersionChange::Retention { .. } => (Action::PutObjectRetention, None),
            VersionChange::LegalHold(_) => (Action::PutObjectLegalHold, None),
        };
        let mut found = self.version_to_change(name, id, |rights, found| {
            let operation = on_object(action.versioned(id.is_some()), name, found);
            rights.check(&tags.map_or(operation, |tags| operation.with_request_tags(tags)))
        })?;
        let is_bypass_requested = matches!(change, VersionChange::Retention { bypass: true, .. });
        let bypass = self.may_bypass(name, &found, is_bypass_requested)?;
        let number = found.object.version;
        let attributes = &mut found.attributes;
        match change {
            VersionChange::Tags(tags) if self.is_immutable(bucket, key, number)? => {
                if *tags != found.object.tags {
                    return Err(S3Refusal::Locked.into());
                }
                return self.info(bucket, &found);
            }
            VersionChange::Tags(_) | VersionChange::PublicRead(_) => {}
            VersionChange::Retention { retention, .. } => {
                self.need_object_lock(bucket)?;
                self.check_retention(*retention)?;
                let binds = self.is_retained(bucket, key, number, attributes.retention, bypass)?;
                let binding = attributes.retention.filter(|_| binds);
                if let Some(old) = binding
                    && retention.is_none_or(|new| new.mode != old.mode || new.until < old.until)
                {
                    return Err(S3Refusal::Locked.into());
                }
                attributes.retention = *retention;
                self.start_retention(bucket, key, number, *retention, binding)?;
            }
            VersionChange::LegalHold(hold) => {
                self.need_object_lock(bucket)?;
                if attributes.legal_hold && !hold {
                    self.authorize_object(
                        Action::BypassGovernanceRetention,
                        name,
                        Some(&found.object),
                    )?;
                }
                attributes.legal_hold = *hold;
            }
        }
        self.store_attributes(bucket, key, &found.object, &found.attributes)?;
        if let VersionChange::Tags(tags) = change {
            if *tags != found.object.tags {
                self.notify(tagging(tags), bucket, key, Some(&found.object))?;
            }
            let tagged = ObjectVersion { tags: tags.clone(), ..found.object.clone() };
            if self.current(bucket, key)?.is_some_and(|current| current.version == number) {
                // Search, the catalog and native preconditions detect changes by version number.
                let tagged = ObjectVersion { version: self.index, ..tagged };
                self.amend_version(bucket, key, &found.object, &tagged)?;
            } else {
                self.set(keys::version(bucket, key, number), &tagged)?;
            }
        }
        self.info(bucket, &found)
    }

    pub(super) fn expire_by_rule(
        &mut self,
        name: &ObjectName,
        revision: u64,
        expiry: Expiry,
    ) -> Result<Outcome, Stop> {
        self.require_admin()?;
        let rules: Option<(BucketName, u64)> =
            self.get(&Section::LifecycleRevision.of(&name.bucket))?;
        if rules.is_some_and(|(_, current)| current == revision) {
            match expiry {
                Expiry::Version { version, newest } => {
                    self.expire_version(name, version, newest)?
                }
                Expiry::Multipart(id) => _ = self.end_multipart(name, id)?,
            }
        }
        Ok(Outcome::Done)
    }

    fn expire_version(&mut self, name: &ObjectName, number: u64, newest: u64) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        let latest = self.newest(bucket, key, 2)?;
        let version: Option<ObjectVersion> = self.get(&keys::version(bucket, key, number))?;
        let is_unchanged = latest.first().is_some_and(|first| first.version == newest);
        let Some(version) = version.filter(|_| is_unchanged) else { return Ok(()) };
        if number == newest && !version.is_delete_marker() {
            let record = self.bucket(bucket)?;
            self.mark_deleted(&record, key)?;
        } else if (number != newest || latest.len() == 1) && !self.is_locked(bucket, key, number)? {
            self.notify_removing(bucket, key, &version)?;
            self.remove_version(bucket, key, &version, Release::AfterGrace)?;
        }
        Ok(())
    }

    /// Reports the version that this command added.
    fn newest_info(&self, name: &ObjectName) -> Result<Outcome, Stop> {
        let versioning = query::config(&self.draft, &name.bucket)?.versioning;
        let is_null = matches!(versioning, Versioning::Unversioned | Versioning::Suspended);
        Ok(Outcome::S3(S3Outcome::Version(VersionInfo {
            id: if is_null { VersionId::NULL } else { VersionId(self.index) },
            modified: self.at,
            is_marker: !self.draft_has(&keys::object(&name.bucket, &name.key))?,
            versioning,
        })))
    }

    fn info(&self, bucket: &BucketName, version: &Version) -> Result<Outcome, Stop> {
        Ok(Outcome::S3(S3Outcome::Version(VersionInfo {
            id: version.id(),
            modified: version.object.modified,
            is_marker: version.object.is_delete_marker(),
            versioning: query::config(&self.draft, bucket)?.versioning,
        })))
    }
}
