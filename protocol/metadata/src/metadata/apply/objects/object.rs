//! Applies the native object commands (put, delete, copy, restore and set), and checks
//! preconditions.
//!
//! Checks run in this order: existence, permission, precondition, upload, quotas.

use protocol_base::limits::MATCH_TAGS_MAX;

use super::events::tagging;
use super::upload::Release;
use crate::metadata::apply::step::authorize::on_object;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::keys;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, Tags, UserName};
use crate::metadata::notification::EventKind;
use crate::metadata::outcome::{Outcome, Written};
use crate::metadata::policy::{self, Acl, Action};
use crate::metadata::precondition::{Match, Precondition, Tag};
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::{self, Attributes, S3Refusal};
use crate::metadata::setting::SettingRefusal;
use crate::metadata::value::{Bucket, Content, ObjectVersion};

/// The caller-supplied fields of a new version.
pub(crate) struct NewVersion {
    pub(crate) content: Content,
    pub(crate) tags: Tags,
    pub(crate) public: bool,
}

impl NewVersion {
    /// Takes the fields of an existing version. Returns `None` for a delete marker.
    pub(crate) fn of(version: ObjectVersion) -> Option<Self> {
        let ObjectVersion { content, tags, public, .. } = version;
        content.map(|content| Self { content, tags, public })
    }

    /// Describes the new version for the permission check.
    pub(crate) const fn described<'a>(
        &'a self,
        key: &'a ObjectKey,
        attributes: &'a Attributes,
        source: Option<&'a ObjectName>,
    ) -> policy::NewVersion<'a> {
        policy::NewVersion { key, tags: &self.tags, attributes, is_published: self.public, source }
    }
}

impl Step<'_> {
    pub(crate) fn put_object(&mut self, op: &Op, attributes: Attributes) -> Result<Outcome, Stop> {
        let Op::Put { bucket, key, content, tags, public, precondition, create_bucket } = op else {
            return Err(invalid("not a put"));
        };
        if *create_bucket {
            match self.get::<Bucket>(&keys::bucket(bucket))? {
                Some(record) => self.require_visible(&record)?,
                None => self.new_bucket(bucket)?,
            }
        }
        let new = NewVersion { content: content.clone(), tags: tags.clone(), public: *public };
        let record = self.authorize_write(bucket, &new.described(key, &attributes, None))?;
        check(precondition, self.current(bucket, key)?.as_ref())?;
        self.check_upload(content.upload)?;
        self.write(&record, key, new, attributes)
    }

    /// Makes a new version current. `record` is the bucket before the command, for the quota check.
    pub(crate) fn write(
        &mut self,
        record: &Bucket,
        key: &ObjectKey,
        mut new: NewVersion,
        attributes: Attributes,
    ) -> Result<Outcome, Stop> {
        new.public |= self.save.keeps_publication && attributes.sealed_key().is_none();
        let replaced = self.current(&record.name, key)?.map(|version| version.version);
        let Content { root, size, .. } = new.content;
        let version = self.version_of(record, Some(new));
        self.add_version(&record.name, key, &version, attributes)?;
        self.history.written = Some(name_of(&record.name, key));
        self.check_quotas(record)?;
        self.notify_created(&record.name, key, &version)?;
        let version = self.index;
        let modified = self.at;
        Ok(Outcome::Written(Written { version, root, size, modified, replaced }))
    }

    /// Builds the version that this command writes, which is a delete marker if `new` is `None`.
    fn version_of(&self, record: &Bucket, new: Option<NewVersion>) -> ObjectVersion {
        let (content, tags, public) = match new {
            Some(NewVersion { content, tags, public }) => (Some(content), tags, public),
            None => (None, Tags::default(), false),
        };
        let version = self.index;
        let owner = self.writer(record);
        let modified = self.at;
        ObjectVersion { version, owner, modified, content, tags, public }
    }

    /// Returns the owner of a new version: the actor, or the bucket's owner if the actor is a peer.
    fn writer(&self, record: &Bucket) -> UserName {
        self.user().unwrap_or(&record.owner).clone()
    }

    /// Makes a delete marker current. Returns its version.
    pub(super) fn mark_deleted(&mut self, record: &Bucket, key: &ObjectKey) -> Result<u64, Stop> {
        let marker = self.version_of(record, None);
        self.add_version(&record.name, key, &marker, Attributes::default())?;
        self.notify_deleted(&record.name, key, &marker)?;
        Ok(marker.version)
    }

    pub(crate) fn delete_object(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        precondition: &Precondition,
    ) -> Result<Outcome, Stop> {
        let current = self.current(bucket, key)?;
        let record =
            self.authorize_object(Action::DeleteObject, &name_of(bucket, key), current.as_ref())?;
        check(precondition, current.as_ref())?;
        if current.is_none() {
            return Ok(Outcome::Deleted { version: None });
        }
        let version = self.mark_deleted(&record, key)?;
        Ok(Outcome::Deleted { version: Some(version) })
    }

    pub(crate) fn delete_version(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
        precondition: &Precondition,
    ) -> Result<Outcome, Stop> {
        let found: Option<ObjectVersion> = self.get(&keys::version(bucket, key, version))?;
        self.authorize_object(Action::DeleteObjectVersion, &name_of(bucket, key), found.as_ref())?;
        check(precondition, found.as_ref())?;
        let Some(found) = found else { return Ok(Outcome::Deleted { version: None }) };
        if self.is_locked(bucket, key, version)? {
            return Err(S3Refusal::Locked.into());
        }
        self.notify_removing(bucket, key, &found)?;
        self.remove_version(bucket, key, &found, Release::AfterGrace)?;
        Ok(Outcome::Deleted { version: Some(version) })
    }

    pub(crate) fn copy_object(&mut self, op: &Op) -> Result<Outcome, Stop> {
        let Op::Copy { from, version, to, from_precondition, to_precondition, tags, content_type } =
            op
        else {
            return Err(invalid("not a copy"));
        };
        let source = self.source_of_copy(from, *version)?;
        let attributes = self.inherited(&from.bucket, &from.key, &source)?;
        let mut new =
            NewVersion::of(source.clone()).ok_or_else(|| no_object(&from.bucket, &from.key))?;
        // Publishing is always explicit.
        new.public = false;
        if let Some(tags) = tags {
            new.tags = tags.clone();
        }
        if let Some(content_type) = content_type {
            new.content.content_type = content_type.clone();
        }
        let record =
            self.authorize_write(&to.bucket, &new.described(&to.key, &attributes, Some(from)))?;
        check(from_precondition, Some(&source))?;
        check(to_precondition, self.current(&to.bucket, &to.key)?.as_ref())?;
        self.history.is_restore = from == to && version.is_some();
        self.write(&record, &to.key, new, attributes)
    }

    pub(crate) fn restore_object(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
        precondition: &Precondition,
    ) -> Result<Outcome, Stop> {
        let (record, new, attributes) =
            self.restorable(&name_of(bucket, key), version, precondition)?;
        self.history.is_restore = true;
        self.write(&record, key, new, attributes)
    }

    /// Checks that the actor may restore a version. Returns the bucket and the copy to write.
    pub(super) fn restorable(
        &self,
        name: &ObjectName,
        version: u64,
        precondition: &Precondition,
    ) -> Result<(Bucket, NewVersion, Attributes), Stop> {
        let ObjectName { bucket, key } = name;
        self.authorize(bucket, &on_object(Action::PutObject, name, None).preliminary())?;
        let old = self.source_of_copy(name, Some(version))?;
        let current = self.current(bucket, key)?;
        check(precondition, current.as_ref())?;
        let attributes = self.inherited(bucket, key, &old)?;
        let mut new = NewVersion::of(old).ok_or_else(|| no_object(bucket, key))?;
        // Publishing is always explicit, and the object may have been unpublished since this
        // version.
        new.public = false;
        let record = self.authorize_write(bucket, &new.described(key, &attributes, Some(name)))?;
        self.check_obstacles(&record, key, version)?;
        Ok((record, new, attributes))
    }

    /// Returns the attributes that a copy of `version` gets.
    pub(super) fn inherited(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
    ) -> Result<Attributes, Stop> {
        Ok(s3::query::attributes(&self.draft, bucket, key, version.version)?.inherited())
    }

    pub(crate) fn set_object(&mut self, op: &Op) -> Result<Outcome, Stop> {
        let Op::SetObject { bucket, key, tags, content_type, public, precondition } = op else {
            return Err(invalid("not a change of an object"));
        };
        let name = name_of(bucket, key);
        let current = self.current(bucket, key)?;
        let mut record = self.checked(bucket, |rights| {
            let on = |action| on_object(action, &name, current.as_ref());
            if let Some(tags) = tags {
                rights.check(&on(Action::PutObjectTagging).with_request_tags(tags))?;
            }
            if let Some(public) = *public {
                let acl = if public { Acl::PublicRead } else { Acl::Private };
                rights.check(&on(Action::PutObjectAcl).with_acl(acl.name()))?;
                if public {
                    rights.check_publishing()?;
                }
            }
            if content_type.is_some() || (tags.is_none() && public.is_none()) {
                rights.check_amendment(key.as_str(), current.as_ref().map(|it| &it.tags))?;
            }
            Ok(())
        })?;
        let current = current.ok_or_else(|| no_object(bucket, key))?;
        if *public == Some(true) && self.inherited(bucket, key, &current)?.sealed_key().is_some() {
            return Err(SettingRefusal::CustomerKey.into());
        }
        check(precondition, Some(&current))?;
        if *public == Some(false) {
            self.require_private_parents(bucket, key.as_str())?;
        }
        let mut new = NewVersion::of(current.clone()).ok_or_else(|| no_object(bucket, key))?;
        new.tags = tags.clone().unwrap_or(new.tags);
        new.public = public.unwrap_or(new.public);
        if let Some(content_type) = content_type {
            new.content.content_type = content_type.clone();
        }
        let Content { root, size, .. } = new.content;
        let version = self.version_of(&record, Some(new));
        let events = [
            (current.content != version.content).then_some(EventKind::Copy),
            (current.tags != version.tags).then(|| tagging(&version.tags)),
            (current.public != version.public).then_some(EventKind::PutAcl),
        ];
        let (version, replaced) = if self.is_unchanged(&current, &version)? {
            (current, None)
        } else if (&current.content, &current.tags) == (&version.content, &version.tags)
            && self.is_immutable(bucket, key, current.version)?
        {
            // Access to a locked version can still be granted and revoked, but in place.
            let changed = ObjectVersion { public: version.public, ..current.clone() };
            self.take_lasting(&current)?;
            self.set(keys::version(bucket, key, changed.version), &changed)?;
            self.set_current(&mut record, key, Some(&current), Some(&changed))?;
            (changed, None)
        } else {
            self.amend_version(bucket, key, &current, &version)?;
            (version, Some(current.version))
        };
        for kind in events.into_iter().flatten() {
            self.notify(kind, bucket, key, Some(&version))?;
        }
        let ObjectVersion { version, modified, .. } = version;
        Ok(Outcome::Written(Written { version, root, size, modified, replaced }))
    }

    /// Returns whether replacing `before` with `after` would change nothing.
    fn is_unchanged(&self, before: &ObjectVersion, after: &ObjectVersion) -> Result<bool, Stop> {
        let is_same = (&before.content, &before.tags, before.public)
            == (&after.content, &after.tags, after.public);
        // An object that an earlier build published enters the catalog only when it is rewritten.
        Ok(is_same && (!before.public || self.draft_has(&keys::public(before.version))?))
    }

    /// Returns the given or the current version, if it has content and the actor may copy it.
    fn source_of_copy(
        &self,
        name: &ObjectName,
        version: Option<u64>,
    ) -> Result<ObjectVersion, Stop> {
        let ObjectName { bucket, key } = name;
        let found: Option<ObjectVersion> = match version {
            Some(version) => self.get(&keys::version(bucket, key, version))?,
            None => self.current(bucket, key)?,
        };
        let found = found.filter(|found| !found.is_delete_marker());
        self.authorize_source(version.is_some(), name, found.as_ref())?;
        let missing = || match version {
            Some(version) => {
                Refusal::NoVersion { bucket: bucket.clone(), key: key.clone(), version }
            }
            None => no_object(bucket, key),
        };
        Ok(found.ok_or_else(missing)?)
    }
}

fn name_of(bucket: &BucketName, key: &ObjectKey) -> ObjectName {
    ObjectName { bucket: bucket.clone(), key: key.clone() }
}

pub(super) fn no_object(bucket: &BucketName, key: &ObjectKey) -> Refusal {
    Refusal::NoObject { bucket: bucket.clone(), key: key.clone() }
}

/// Checks a precondition against the current version, or against the version that the command names
/// (RFC 9110, sections 13.1.1 and 13.1.2).
///
/// # Errors
/// [`Refusal::PreconditionFailed`], or [`Refusal::Invalid`] if it lists too many tags.
pub fn check(precondition: &Precondition, current: Option<&ObjectVersion>) -> Result<(), Refusal> {
    let sides = [&precondition.if_match, &precondition.if_none_match];
    for side in sides.into_iter().flatten() {
        if let Match::OneOf(tags) = side
            && tags.len() > MATCH_TAGS_MAX
        {
            let detail = format!("a precondition may name {MATCH_TAGS_MAX} states at most");
            return Err(Refusal::Invalid { detail });
        }
    }
    let wanted = precondition.if_match.as_ref().is_none_or(|side| matches(side, current));
    let unwanted = precondition.if_none_match.as_ref().is_some_and(|side| matches(side, current));
    if wanted && !unwanted {
        return Ok(());
    }
    let state = |version: &ObjectVersion| {
        version.content.as_ref().map(|content| (version.version, content.root))
    };
    Err(Refusal::PreconditionFailed { current: current.and_then(state) })
}

fn matches(side: &Match, current: Option<&ObjectVersion>) -> bool {
    let Some(current) = current else { return false };
    let is = |tag: &Tag| match tag {
        Tag::Root(root) => current.content.as_ref().is_some_and(|content| content.root == *root),
        Tag::Version(version) => current.version == *version,
    };
    match side {
        Match::Any => true,
        Match::OneOf(tags) => tags.iter().any(is),
    }
}
