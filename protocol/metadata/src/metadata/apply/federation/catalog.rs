//! Maintains the catalog rows of current objects, which decide what non-members can find and read.

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::effect::Effect;
use crate::metadata::files::desktop_trash;
use crate::metadata::name::{BucketName, ObjectName};
use crate::metadata::public_bucket::PublicBucket;
use crate::metadata::s3::PackedAttributes;
use crate::metadata::value::{ObjectVersion, Published};
use crate::metadata::{feature, keys, query};

impl Step<'_> {
    /// Removes the rows of `before`, and adds those of `after` if it, its folder or its bucket is
    /// public.
    pub(crate) fn update_catalog(
        &mut self,
        name: &ObjectName,
        before: Option<&ObjectVersion>,
        after: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        let record_key = query::publication_key(&self.draft, name)?;
        let mut bucket: Option<PublicBucket> = self.get(&record_key)?;
        let was_listed = match before {
            Some(before) => self.remove_rows(&name.bucket, before, bucket.as_mut())?,
            None => false,
        };
        let mut after = after.filter(|after| after.public || bucket.is_some());
        if after.is_some() {
            self.require_audience()?;
            if self.is_withheld(name)? {
                after = None;
            }
        }
        // Other clusters would take the ciphertext for the content.
        if let Some(version) = after
            && PackedAttributes::of(&self.draft, &name.bucket, &name.key, version.version)?
                .fields
                .sealed_key()
                .is_some()
        {
            after = None;
        }
        let after = after.and_then(|after| Some((after, after.content.as_ref()?.root)));
        if !was_listed && after.is_none() {
            return Ok(());
        }
        let mut catalog = query::catalog(&self.draft)?;
        catalog.sequence += 1;
        catalog.entries = catalog.entries + u64::from(after.is_some()) - u64::from(was_listed);
        if let Some((after, root)) = after {
            let row = Published { name: name.clone(), sequence: catalog.sequence };
            self.set(keys::public(after.version), &row)?;
            match bucket.as_mut().filter(|_| !after.public) {
                Some(bucket) => {
                    bucket.entries += 1;
                    self.set(keys::bucket_root(&root, &name.bucket, after.version), &name.bucket)?;
                }
                None => self.set_flag(keys::public_root(&root, after.version)),
            }
            self.effect(Effect::RootPublished { root });
        }
        if let Some(bucket) = bucket {
            self.set(record_key, &bucket)?;
        }
        Ok(self.set(keys::CATALOG.to_vec(), &catalog)?)
    }

    /// Returns whether a name stays out of the catalog, because a file manager has deleted its file.
    pub(super) fn is_withheld(&self, name: &ObjectName) -> Result<bool, Stop> {
        Ok(desktop_trash::contains(name.key.as_str()) && self.level()? >= feature::PRIVATE_DEFAULTS)
    }

    /// Removes a version's rows, if it has any, and returns whether they counted as an entry.
    fn remove_rows(
        &mut self,
        name: &BucketName,
        version: &ObjectVersion,
        bucket: Option<&mut PublicBucket>,
    ) -> Result<bool, Stop> {
        let row: Option<Published> = self.get(&keys::public(version.version))?;
        let (Some(row), Some(content)) = (row, &version.content) else { return Ok(false) };
        self.delete(keys::public(version.version));
        if version.public {
            self.delete(keys::public_root(&content.root, version.version));
            return Ok(true);
        }
        self.delete(keys::bucket_root(&content.root, name, version.version));
        let Some(bucket) = bucket.filter(|bucket| bucket.covers(&row)) else { return Ok(false) };
        bucket.entries -= 1;
        Ok(true)
    }
}
