//! Checks a command's use of a bucket. A peer that acts on its own behalf may do anything.

use std::sync::Arc;

use super::{Step, Stop};
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::policy::{Action, NewVersion, Operation, Rights};
use crate::metadata::refusal::Refusal;
use crate::metadata::s3;
use crate::metadata::setting::SettingRefusal;
use crate::metadata::value::{Bucket, ObjectVersion};

impl Step<'_> {
    /// Returns the actor's rights in a bucket that exists, or `None` for a peer.
    pub(crate) fn rights(&self, name: &BucketName) -> Result<Option<Rights>, Stop> {
        let rights = match &self.principal {
            Some(principal) => principal.rights(&self.draft, name)?,
            None if self.actor.is_anonymous() => {
                Rights::of_anonymous(&self.draft, name, Arc::clone(&self.client))?
            }
            None => return self.bucket(name).map(|_| None),
        };
        let rights = rights.ok_or_else(|| Refusal::NoBucket { bucket: name.clone() })?;
        if !self.is_s3 {
            return Ok(Some(rights));
        }
        Ok(Some(rights.with_acl(s3::query::config(&self.draft, name)?.public_read)))
    }

    /// Returns a bucket if the actor's rights in it pass `check`.
    pub(crate) fn checked(
        &self,
        name: &BucketName,
        check: impl FnOnce(&Rights) -> Result<(), Refusal>,
    ) -> Result<Bucket, Stop> {
        let Some(rights) = self.rights(name)? else { return self.bucket(name) };
        check(&rights)?;
        Ok(rights.bucket().clone())
    }

    pub(crate) fn authorize(
        &self,
        name: &BucketName,
        operation: &Operation<'_>,
    ) -> Result<Bucket, Stop> {
        self.checked(name, |rights| rights.check(operation))
    }

    /// Checks an action on an object whose version, if there is one, is `found`.
    pub(crate) fn authorize_object(
        &self,
        action: Action,
        name: &ObjectName,
        found: Option<&ObjectVersion>,
    ) -> Result<Bucket, Stop> {
        self.authorize(&name.bucket, &on_object(action, name, found))
    }

    /// Checks reading the source of a copy.
    pub(crate) fn authorize_source(
        &self,
        names_version: bool,
        name: &ObjectName,
        found: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        let operation = on_object(Action::GetObject.versioned(names_version), name, found);
        let Some(rights) = self.rights(&name.bucket)? else { return Ok(()) };
        rights.check_source(&operation)?;
        match found.filter(|_| names_version) {
            Some(found) => self.check_shared_history(&rights, &name.key, found.version),
            None => Ok(()),
        }
    }

    pub(crate) fn authorize_write(
        &self,
        bucket: &BucketName,
        new: &NewVersion<'_>,
    ) -> Result<Bucket, Stop> {
        let record = self.checked(bucket, |rights| rights.check_write(new))?;
        if new.is_published && new.attributes.sealed_key().is_some() {
            return Err(SettingRefusal::CustomerKey.into());
        }
        Ok(record)
    }

    /// Checks a change that only a bucket's owner can make. See [`Rights::check_owner`].
    pub(crate) fn authorize_owner(
        &self,
        name: &BucketName,
        similar: Action,
    ) -> Result<Bucket, Stop> {
        self.checked(name, |rights| rights.check_owner(similar))
    }

    /// Returns whether the actor may do an action on an object.
    pub(crate) fn may(
        &self,
        action: Action,
        name: &ObjectName,
        found: &ObjectVersion,
    ) -> Result<bool, Stop> {
        let operation = on_object(action, name, Some(found));
        Ok(self.rights(&name.bucket)?.is_none_or(|rights| rights.allows(&operation)))
    }
}

pub(crate) fn on_object<'a>(
    action: Action,
    name: &'a ObjectName,
    found: Option<&'a ObjectVersion>,
) -> Operation<'a> {
    Operation::on_object(action, name.key.as_str()).with_existing_tags(found.map(|it| &it.tags))
}
