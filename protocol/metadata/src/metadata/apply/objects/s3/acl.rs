//! Keeps a withdrawn `public-read` ACL from taking effect again. It needs feature level 3.

use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey};
use crate::metadata::policy::Acl;
use crate::metadata::s3::keys::Section;
use crate::metadata::s3::{keeps_acl, query};
use crate::metadata::value::ObjectVersion;

impl Step<'_> {
    /// Records that a native bucket becomes a versioned one.
    pub(super) fn end_native_mode(&mut self, bucket: &BucketName) -> Result<(), Stop> {
        if self.level()? >= feature::DATA_SAFETY && self.purges_deleted(bucket)? {
            let index = self.index;
            self.set(Section::NativeUntil.of(bucket), &index)?;
        }
        Ok(())
    }

    /// Clears the withdrawn ACL of an older version that is about to become current again.
    pub(crate) fn clear_withdrawn_acl(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: &ObjectVersion,
    ) -> Result<(), Stop> {
        let number = version.version;
        let mut attributes = query::attributes(&self.draft, bucket, key, number)?;
        if attributes.public_read && self.is_withdrawn(bucket, key, number)? {
            attributes.set_acl(Acl::Private);
            self.store_attributes(bucket, key, version, &attributes)?;
        }
        Ok(())
    }

    /// Rejects `public-read` on a version where it would have no effect.
    pub(super) fn check_publishable(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        number: u64,
    ) -> Result<(), Stop> {
        if self.is_withdrawn(bucket, key, number)? {
            return Err(invalid(
                "an older version that was written without S3 versioning cannot be public; copy it",
            ));
        }
        Ok(())
    }

    fn is_withdrawn(
        &self,
        bucket: &BucketName,
        key: &ObjectKey,
        number: u64,
    ) -> Result<bool, Stop> {
        Ok(self.level()? >= feature::DATA_SAFETY
            && self.current(bucket, key)?.is_none_or(|current| current.version != number)
            && !keeps_acl(&self.draft, bucket, number)?)
    }
}
