//! Records which shares held a version, and keeps an editor's commands within [`SharedHistory`].

use std::collections::BTreeSet;

use protocol_base::fault_injection::{Bug, Bugs};

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::path_grant::history::{SharedHistory, paths_to};
use crate::metadata::path_grant::rows::{self, Audience, SharedPath};
use crate::metadata::policy::Rights;
use crate::metadata::refusal::Refusal;
use crate::metadata::source::Source;

impl Step<'_> {
    /// Records the audience of a version that is no longer current, or of a new delete marker.
    pub(crate) fn record_audience(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        version: u64,
    ) -> Result<(), Stop> {
        if !self.draft_has(&rows::bucket_count(bucket))? || self.level()? < feature::PRIVATE_HISTORY
        {
            return Ok(());
        }
        let mut origins = BTreeSet::new();
        for path in paths_to(key.as_str()) {
            let shared = self.get::<SharedPath>(&rows::path(bucket, path))?.unwrap_or_default();
            if let Some(id) = shared.ids.first() {
                origins.insert(self.get(&rows::origin(*id))?.unwrap_or(*id));
            }
        }
        if !origins.is_empty() {
            let audience = Audience { index: self.index, origins };
            self.set(rows::audience(bucket, key, version), &audience)?;
        }
        Ok(())
    }

    /// Reports a version that is hidden from the actor as missing.
    pub(crate) fn check_shared_history(
        &self,
        rights: &Rights,
        key: &ObjectKey,
        version: u64,
    ) -> Result<(), Stop> {
        let bucket = &rights.bucket().name;
        let row = keys::version(bucket, key, version);
        if SharedHistory::new(&self.draft, rights).get(&row)?.is_none() && self.draft_has(&row)? {
            return Err(
                Refusal::NoVersion { bucket: bucket.clone(), key: key.clone(), version }.into()
            );
        }
        Ok(())
    }

    /// Returns whether the actor must leave an object's history behind in a move. The recipient of
    /// a share may neither take it from the owner, nor take it to where they would see more of it.
    pub(crate) fn must_leave_history(
        &self,
        from: &ObjectName,
        to: &ObjectName,
    ) -> Result<bool, Stop> {
        let Some(rights) = self.rights(&from.bucket)? else { return Ok(false) };
        let history = SharedHistory::new(&self.draft, &rights);
        let is_limited = !history.starts(from.key.as_str())?.is_empty();
        Ok(if to.bucket == from.bucket {
            is_limited
                && history.starts(to.key.as_str())?.is_empty()
                && !Bugs::injected().has(Bug::TakeSharedHistory)
        } else {
            is_limited || rights.edits_by_share(from.key.as_str())
        })
    }
}
