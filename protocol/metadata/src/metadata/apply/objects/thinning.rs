//! Keeps each bucket's [`BucketHistory`], and thins old versions.
//!
//! A write thins its own file, so saving never waits for the leader's sweep, which thins the others.

use std::collections::BTreeMap;

use protocol_base::limits::{
    BURST_GAP_MS, THIN_ROWS_STEP, THIN_VERSIONS_STEP, THINNED_VERSIONS_MAX,
};
use protocol_base::{Cid, WallTime};

use super::upload::Release;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::feature;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::policy::{Policy, access_settings};
use crate::metadata::quota::CountProgress;
use crate::metadata::s3::keys::{Section, versions_in};
use crate::metadata::thinning::{self, BucketHistory, DAY_MS, HOUR_MS, Sweep, Thinning};
use crate::metadata::value::{Bucket, Content, ObjectVersion};
use crate::metadata::{keys, query, table, trash};

/// Bursts per file whose preceding version is kept, so that a second pass of ransomware is covered.
const BURSTS_KEPT: usize = 2;

/// What the command that is being applied has done to versions.
#[derive(Debug, Default)]
pub(crate) struct HistoryEffects {
    /// The file that got new content.
    pub(crate) written: Option<ObjectName>,
    /// Whether that content comes from an earlier version in the same bucket.
    pub(super) is_restore: bool,
    /// The net change in the number of versions with each root and size. A rename leaves none.
    copies: BTreeMap<BucketName, BTreeMap<(Cid, u64), i64>>,
}

impl HistoryEffects {
    pub(super) fn count_copy(&mut self, bucket: &BucketName, content: &Content, change: i64) {
        let copies = self.copies.entry(bucket.clone()).or_default();
        *copies.entry((content.root, content.size)).or_default() += change;
    }
}

impl Step<'_> {
    pub(crate) fn set_thin_history(&mut self, name: &BucketName, is_on: bool) -> Result<(), Stop> {
        let mut history = BucketHistory::of(&self.draft, name)?;
        if history.is_thinned() == is_on {
            return Ok(());
        }
        self.schedule_sweep(name, None)?;
        let count = CountProgress::Below(keys::objects(name).end());
        history.thinning = is_on.then_some(Thinning { current_bytes: 0, count, sweep_at: None });
        self.set_history(name, &history)?;
        self.count_current(name).map(drop)
    }

    fn set_history(&mut self, name: &BucketName, history: &BucketHistory) -> Result<(), Stop> {
        let row = Some(history).filter(|it| **it != BucketHistory::default());
        self.set_optional(Section::History, name, row)
    }

    /// Counts the next objects that predate the setting. Returns `false` if all were counted before.
    fn count_current(&mut self, name: &BucketName) -> Result<bool, Stop> {
        let mut history = BucketHistory::of(&self.draft, name)?;
        let Some(thinning) = &mut history.thinning else { return Ok(false) };
        let CountProgress::Below(from) = &thinning.count else { return Ok(false) };
        let page =
            table::rows(&self.draft, &keys::objects(name).end(), Some(from), THIN_ROWS_STEP)?;
        for (key, row) in &page {
            let size = table::value::<ObjectVersion>(key, row)?.size();
            thinning.current_bytes = thinning.current_bytes.saturating_add(size);
        }
        let next = page.get(THIN_ROWS_STEP - 1).map(|(last, _)| keys::next(last.to_vec()));
        let at_once = next.is_some().then(WallTime::default);
        thinning.count = next.map_or(CountProgress::Complete, CountProgress::Below);
        self.set_history(name, &history)?;
        self.schedule_sweep(name, at_once)?;
        Ok(true)
    }

    /// Accounts for a change of an object's current version.
    pub(super) fn track_current(
        &mut self,
        ObjectName { bucket, key }: &ObjectName,
        before: Option<&ObjectVersion>,
        after: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        let mut history = BucketHistory::of(&self.draft, bucket)?;
        let Some(thinning) = &mut history.thinning else { return Ok(()) };
        if thinning.count.covers(&keys::object(bucket, key)) {
            let [old, new] = [before, after].map(|it| it.map_or(0, ObjectVersion::size));
            thinning.current_bytes = thinning.current_bytes.saturating_sub(old).saturating_add(new);
            self.set_history(bucket, &history)?;
        }
        // Timestamps cannot tell this later, because renames reset them and thinning leaves gaps.
        if let Some(ObjectVersion { content: Some(content), modified, .. }) = before
            && modified.after_millis(BURST_GAP_MS) <= self.at
        {
            let row = trash::rows::stable(bucket, content.root).number(self.index).end();
            self.add_record(bucket, row, &())?;
        }
        Ok(())
    }

    /// Frees the copy that the command restored, or thins the file that it wrote.
    pub(crate) fn settle_history(&mut self) -> Result<(), Stop> {
        if self.level()? < feature::THINNING {
            self.history = HistoryEffects::default();
            return Ok(());
        }
        if let Some(ObjectName { bucket, key }) = self.history.written.clone() {
            if self.history.is_restore {
                self.free_restored(&bucket, &key)?;
            } else if !self.spares_history && self.may_thin(&bucket)? {
                self.thin(&bucket, &key)?;
            }
        }
        self.settle_anchors()?;
        self.release_restored()
    }

    fn free_restored(&mut self, bucket: &BucketName, key: &ObjectKey) -> Result<(), Stop> {
        let Some(content) = self.current(bucket, key)?.and_then(|it| it.content) else {
            return Ok(());
        };
        // The new version must not offset the removal of its source by the bucket's version limit.
        self.history.count_copy(bucket, &content, -1);
        self.increment(thinning::restored_key(bucket, content.root, content.size))?;
        let mut history = BucketHistory::of(&self.draft, bucket)?;
        history.restored_bytes = history.restored_bytes.saturating_add(content.size);
        self.set_history(bucket, &history)
    }

    /// Takes removed versions from the free copies first, so that the last copy is always paid for.
    fn release_restored(&mut self) -> Result<(), Stop> {
        for (bucket, copies) in std::mem::take(&mut self.history.copies) {
            for ((root, size), change) in copies.into_iter().filter(|(_, change)| *change < 0) {
                let row = thinning::restored_key(&bucket, root, size);
                let Some(free) = self.get::<u64>(&row)? else { continue };
                let removed = free.min(change.unsigned_abs());
                match free - removed {
                    0 => self.delete(row),
                    remaining => self.set(row, &remaining)?,
                }
                let mut history = BucketHistory::of(&self.draft, &bucket)?;
                history.restored_bytes =
                    history.restored_bytes.saturating_sub(size.saturating_mul(removed));
                self.set_history(&bucket, &history)?;
            }
        }
        Ok(())
    }

    /// Object lock and `--keep-history` both need S3 versioning, so only native buckets are thinned.
    fn may_thin(&self, bucket: &BucketName) -> Result<bool, Stop> {
        Ok(BucketHistory::of(&self.draft, bucket)?.is_thinned()
            && self.purges_deleted(bucket)?
            && !access_settings(&self.draft, bucket)?.policy().is_some_and(Policy::keeps_versions))
    }

    /// Returns by how many bytes the history exceeds the size of the bucket's or its owner's quota.
    fn excess_history(&self, record: &Bucket) -> Result<u64, Stop> {
        let own = BucketHistory::of(&self.draft, &record.name)?.history_bytes(record);
        // The owner's total does not include this command yet.
        let base = self.draft.base();
        let earlier = BucketHistory::of(base, &record.name)?;
        let earlier = query::bucket(base, &record.name)?.map_or(0, |it| earlier.history_bytes(&it));
        let others = query::user_history(base, &record.owner)?.saturating_sub(earlier);
        let over = |bytes: u64, limit: Option<u64>| limit.map_or(0, |it| bytes.saturating_sub(it));
        let of_owner = query::user_quota(base, &record.owner)?.bytes;
        Ok(over(own, record.quota_bytes).max(over(own.saturating_add(others), of_owner)))
    }

    /// Thins one file as far as the bounds require. Returns the numbers of rows read and removed.
    fn thin(&mut self, bucket: &BucketName, key: &ObjectKey) -> Result<(usize, usize), Stop> {
        let mut record = self.bucket(bucket)?;
        let mut excess = self.excess_history(&record)?;
        let has_few = record.versions.saturating_sub(record.objects) < THINNED_VERSIONS_MAX as u64;
        if (excess == 0 && has_few) || self.was_written_by_follow(bucket, key)? {
            return Ok((1, 0));
        }
        let versions = self.newest(bucket, key, THIN_ROWS_STEP)?;
        let contents = versions.iter().filter(|it| !it.is_delete_marker()).count();
        let surplus = contents.saturating_sub(THINNED_VERSIONS_MAX);
        if excess == 0 && surplus == 0 {
            return Ok((versions.len(), 0));
        }
        let bursts = self.before_bursts(bucket, &versions)?;
        let trash_ms = trash::period(&self.draft, bucket)?;
        let mut removed = Vec::new();
        for old in thinning::disposable(&versions, &bursts, &record.owner, trash_ms, self.at) {
            if removed.len() == THIN_VERSIONS_STEP || (excess == 0 && removed.len() >= surplus) {
                break;
            }
            self.drop_version(&mut record, key, old, Release::AfterGrace)?;
            excess = excess.saturating_sub(old.size());
            removed.push(old.version);
        }
        // An editor that saves by deleting leaves markers, which may now follow each other.
        let rest: Vec<_> = versions.iter().filter(|it| !removed.contains(&it.version)).collect();
        for pair in rest.windows(2).filter(|pair| pair.iter().all(|it| it.is_delete_marker())) {
            self.drop_version(&mut record, key, pair[1], Release::AfterGrace)?;
        }
        self.set_bucket_value(&record)?;
        Ok((versions.len(), removed.len()))
    }

    /// Returns the numbers of the newest old versions whose content was current for a while.
    fn before_bursts(
        &self,
        bucket: &BucketName,
        versions: &[ObjectVersion],
    ) -> Result<Vec<u64>, Stop> {
        let mut found = BTreeMap::new();
        for old in versions.iter().skip(1) {
            let Some(Content { root, .. }) = old.content else { continue };
            let records = trash::rows::stable(bucket, root).end();
            if found.len() < BURSTS_KEPT && !table::rows(&self.draft, &records, None, 1)?.is_empty()
            {
                found.entry(root).or_insert(old.version);
            }
        }
        Ok(found.into_values().collect())
    }

    /// Schedules a sweep of a changed bucket that has too much history. A restore postpones it,
    /// because the following commands of that restore may need any version.
    pub(super) fn plan_sweep(&mut self, record: &Bucket, thinning: &Thinning) -> Result<(), Stop> {
        if thinning.count == CountProgress::Complete
            && (thinning.sweep_at.is_none() || self.history.is_restore)
            && self.excess_history(record)? > 0
        {
            self.schedule_sweep(&record.name, Some(self.cluster_time().after_millis(HOUR_MS)))?;
        }
        Ok(())
    }

    /// Replaces or cancels a bucket's sweep.
    fn schedule_sweep(&mut self, name: &BucketName, at: Option<WallTime>) -> Result<(), Stop> {
        let mut history = BucketHistory::of(&self.draft, name)?;
        let Some(state) = &mut history.thinning else { return Ok(()) };
        if let Some(old) = std::mem::replace(&mut state.sweep_at, at) {
            self.delete(thinning::sweep_key(old, name.as_str()));
        }
        if let Some(at) = at {
            let sweep = Sweep { bucket: name.clone(), from: None };
            self.set(thinning::sweep_key(at, name.as_str()), &sweep)?;
        }
        self.set_history(name, &history)
    }

    /// Advances the first sweep that is due.
    pub(super) fn sweep_history(&mut self) -> Result<(), Stop> {
        let now = self.cluster_time();
        let Some((row, Sweep { bucket, mut from })) = thinning::due_sweep(&self.draft, now)? else {
            return Ok(());
        };
        // The bucket may have been removed, and then nothing else refers to the row.
        self.delete(row.clone());
        if self.count_current(&bucket)? {
            return Ok(());
        }
        if !self.may_thin(&bucket)? || self.excess_history(&self.bucket(&bucket)?)? == 0 {
            return self.schedule_sweep(&bucket, None);
        }
        let prefix = versions_in(&bucket);
        let mut rows_read = 0;
        while rows_read < THIN_ROWS_STEP {
            let Some((first, _)) = table::rows(&self.draft, &prefix, from.as_deref(), 1)?.pop()
            else {
                // The versions that had to stay become disposable as they age.
                return self.schedule_sweep(&bucket, Some(now.after_millis(DAY_MS)));
            };
            let name = first[prefix.len()..].split(|byte| *byte == 0).next();
            let key = name.and_then(|it| ObjectKey::new(str::from_utf8(it).ok()?).ok());
            let key = key.ok_or_else(|| table::corrupt_name(&first))?;
            let (read, removed) = self.thin(&bucket, &key)?;
            if removed > 0 {
                break;
            }
            rows_read += read;
            from = Some(keys::prefix_end(&keys::versions(&bucket, &key)));
        }
        Ok(self.set(row, &Sweep { bucket, from })?)
    }
}
