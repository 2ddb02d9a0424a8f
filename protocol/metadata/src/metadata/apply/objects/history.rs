//! Records the changes that a return to an earlier time needs, and expires those records.

use protocol_base::WallTime;
use protocol_base::limits::{HISTORY_MS_MIN, PURGE_STEP};
use serde::Serialize;

use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::s3::{self, Versioning};
use crate::metadata::source::Source;
use crate::metadata::trash::rows::{self, BucketTrash, Forward, Labels, Recorded, Replaced};
use crate::metadata::value::{Bucket, ObjectVersion};
use crate::metadata::{keys, table};

impl Step<'_> {
    /// Records that the cluster begins to keep history.
    pub(crate) fn start_history(&mut self) -> Result<(), Stop> {
        if self.level()? >= feature::DATA_SAFETY && !self.draft_has(&rows::history_start())? {
            let now = self.at;
            self.set(rows::history_start(), &now)?;
        }
        Ok(())
    }

    /// Records that a bucket's changes up to `at` may have no record.
    pub(super) fn cut_history(&mut self, bucket: &BucketName, at: WallTime) -> Result<(), Stop> {
        if self.level()? >= feature::DATA_SAFETY && self.draft_has(&keys::bucket(bucket))? {
            let mut trash = BucketTrash::of(&self.draft, bucket)?;
            trash.history_start = trash.history_start.max(Some(at));
            self.set(rows::bucket(bucket), &trash)?;
        }
        Ok(())
    }

    fn keeps_history(&self, bucket: &BucketName) -> Result<bool, Stop> {
        Ok(self.level()? >= feature::DATA_SAFETY
            && s3::query::config(&self.draft, bucket)?.versioning != Versioning::Unversioned)
    }

    /// Records a change of an object's current version.
    pub(super) fn record_change(
        &mut self,
        bucket: &Bucket,
        key: &ObjectKey,
        before: Option<&ObjectVersion>,
        after: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        let [old, new] = [before, after].map(|it| it.map(|version| version.version));
        let is_creation = old.is_none() && new == Some(self.index);
        if is_creation || old == new || !self.keeps_history(&bucket.name)? {
            return Ok(());
        }
        // An earlier version returns, or a version is amended and keeps its owner.
        if let Some((after, user)) = after.zip(self.user().cloned())
            && (after.version != self.index || after.owner != user)
        {
            self.record_author(&bucket.name, self.index, &user)?;
        }
        let replaced = before.and_then(|ObjectVersion { version, modified, content, .. }| {
            Some(Replaced { version: *version, modified: *modified, root: content.as_ref()?.root })
        });
        self.add_record(&bucket.name, rows::change(bucket, key, self.at, self.index), &replaced)
    }

    /// Records that `history`, newest first, moves to another name.
    pub(super) fn record_move(
        &mut self,
        from: &ObjectName,
        to: &ObjectName,
        history: &[ObjectVersion],
    ) -> Result<(), Stop> {
        if !self.keeps_history(&from.bucket)? {
            return Ok(());
        }
        if self.level()? >= feature::LATE_EDITS
            && let Some(user) = self.user().cloned()
        {
            self.add_record(&from.bucket, rows::mover(self.index), &user)?;
        }
        self.record_arrivals(from, to)?;
        if let Some(current) = history.first() {
            self.record_author(&from.bucket, current.version, &current.owner)?;
        }
        for (rank, old) in history.iter().enumerate().filter(|(_, it)| !it.is_delete_marker()) {
            let version = if rank == 0 { self.index } else { old.version };
            let forward = Forward { name: to.clone(), version, labels: None };
            self.add_record(&from.bucket, rows::forward(old.version, self.index), &forward)?;
        }
        Ok(())
    }

    /// Records where the file that this command gives the name `to` comes from.
    pub(super) fn record_origin(
        &mut self,
        from: &ObjectName,
        to: &ObjectName,
        target: &Bucket,
    ) -> Result<(), Stop> {
        if self.level()? < feature::FOLDER_OPERATIONS || !self.keeps_history(&to.bucket)? {
            return Ok(());
        }
        self.add_record(&to.bucket, rows::origin(target, &to.key, self.index), &(self.at, from))
    }

    /// Records that this command gives a deleted file's name to other content.
    pub(super) fn record_reuse(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
    ) -> Result<(), Stop> {
        if self.level()? < feature::FOLDER_OPERATIONS {
            return Ok(());
        }
        let root = |version: &ObjectVersion| version.content.as_ref().map(|it| it.root);
        let before: Vec<ObjectVersion> =
            table::values(self.draft.base(), &keys::versions(bucket, key), None, 2)?;
        if let ([marker, old], Some(new)) = (&before[..], self.current(bucket, key)?)
            && marker.is_delete_marker()
            && old.size() > 0
            && root(old) != root(&new)
        {
            let row = rows::reuse(&self.bucket(bucket)?, key, marker.version);
            self.add_record(bucket, row, &old.version)?;
        }
        Ok(())
    }

    /// Records that this command renumbers `old`, which must still have its attributes.
    pub(super) fn record_amendment(
        &mut self,
        bucket: &BucketName,
        key: &ObjectKey,
        old: &ObjectVersion,
    ) -> Result<(), Stop> {
        if !self.keeps_history(bucket)? {
            return Ok(());
        }
        self.record_author(bucket, old.version, &old.owner)?;
        let labels =
            Labels::of(old, &s3::query::attributes(&self.draft, bucket, key, old.version)?);
        let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
        let forward = Forward { name, version: self.index, labels };
        self.add_record(bucket, rows::forward(old.version, self.index), &forward)
    }

    /// Records who made the change at `index`, unless a record says so already.
    fn record_author(
        &mut self,
        bucket: &BucketName,
        index: u64,
        user: &UserName,
    ) -> Result<(), Stop> {
        if self.level()? < feature::REWIND || self.draft_has(&rows::author(index))? {
            return Ok(());
        }
        self.add_record(bucket, rows::author(index), user)
    }

    pub(crate) fn add_record(
        &mut self,
        bucket: &BucketName,
        row: Vec<u8>,
        value: &impl Serialize,
    ) -> Result<(), Stop> {
        let recorded =
            Recorded { bucket: bucket.clone(), wall: self.at, cluster: self.cluster_time() };
        let end = self.end_of(&recorded)?;
        self.set(rows::expiry(end, &row), &recorded)?;
        Ok(self.set(row, value)?)
    }

    fn end_of(&self, recorded: &Recorded) -> Result<WallTime, Stop> {
        let period = BucketTrash::of(&self.draft, &recorded.bucket)?.keep_ms.unwrap_or(0);
        Ok(recorded.cluster.after_millis(period.max(HISTORY_MS_MIN)))
    }

    pub(super) fn expire_history(&mut self) -> Result<Outcome, Stop> {
        self.require_admin()?;
        let now = self.cluster_time();
        let (from, until) = rows::expired_by(now);
        let due = self.draft.scan(&from, Some(&until), PURGE_STEP)?;
        let mut removed = 0;
        for (key, value) in &due {
            let row = rows::expiring(key);
            let recorded = table::value::<Recorded>(key, value)?;
            self.delete(key.to_vec());
            // The bucket's period may have been extended.
            let end = self.end_of(&recorded)?;
            if end > now {
                self.set(rows::expiry(end, row), &recorded)?;
                continue;
            }
            self.delete(row.to_vec());
            // A timestamp from a clock that was far ahead must not put the start in the future.
            self.cut_history(&recorded.bucket, recorded.wall.min(self.at))?;
            removed += 1;
        }
        Ok(Outcome::Purged { entries: removed, versions: 0, more: due.len() == PURGE_STEP })
    }
}
