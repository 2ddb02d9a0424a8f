//! Replaces the user metadata of an object for the native API.

use crate::metadata::apply::check;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::name::ObjectName;
use crate::metadata::notification::EventKind;
use crate::metadata::outcome::{Outcome, Written};
use crate::metadata::precondition::Precondition;
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::{S3Refusal, UserMetadata, VersionId, query};
use crate::metadata::value::ObjectVersion;

impl Step<'_> {
    pub(super) fn set_metadata(
        &mut self,
        name: &ObjectName,
        metadata: &UserMetadata,
        precondition: &Precondition,
    ) -> Result<Outcome, Stop> {
        let ObjectName { bucket, key } = name;
        let current = self.current(bucket, key)?;
        let tags = current.as_ref().map(|it| &it.tags);
        self.checked(bucket, |rights| rights.check_amendment(key.as_str(), tags))?;
        let missing = || Refusal::NoObject { bucket: bucket.clone(), key: key.clone() };
        let current = current.ok_or_else(missing)?;
        check(precondition, Some(&current))?;
        let content = current.content.as_ref().ok_or_else(missing)?;
        let unchanged = Written {
            version: current.version,
            root: content.root,
            size: content.size,
            modified: current.modified,
            replaced: None,
        };
        let mut attributes = query::attributes(&self.draft, bucket, key, current.version)?;
        if attributes.metadata == *metadata {
            return Ok(Outcome::Written(unchanged));
        }
        if self.is_locked(bucket, key, current.version)? {
            return Err(S3Refusal::Locked.into());
        }
        let version = self.index;
        let modified = self.at;
        let amended = ObjectVersion { version, modified, ..current.clone() };
        self.amend_version(bucket, key, &current, &amended)?;
        attributes.metadata = metadata.clone();
        attributes.id.get_or_insert(VersionId(current.version));
        self.store_attributes(bucket, key, &amended, &attributes)?;
        // An S3 client replaces metadata by copying an object onto itself.
        self.notify(EventKind::Copy, bucket, key, Some(&amended))?;
        Ok(Outcome::Written(Written {
            version,
            modified,
            replaced: Some(current.version),
            ..unchanged
        }))
    }
}
