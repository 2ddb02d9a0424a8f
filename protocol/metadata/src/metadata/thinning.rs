//! What a bucket's history costs, and which old versions thinning may remove. From feature level 5.
//!
//! In every bucket, the copy that a restore makes is free for as long as the bucket has another
//! version with that content. In a bucket with *thinned history*, only the current versions count
//! against byte quotas. The others have a bound of their own, and are thinned once they exceed the
//! size of a quota. Commands depend on these rules: a change needs a new level.

use protocol_base::limits::BURST_GAP_MS;
use protocol_base::{Cid, WallTime};
use serde::{Deserialize, Serialize};

use super::keys::{self, Key};
use super::name::{BucketName, UserName};
use super::quota::CountProgress;
use super::s3::keys::Section;
use super::source::{Source, SourceError};
use super::value::{Bucket, ObjectVersion};
use super::{query, table};

pub(super) const HOUR_MS: u64 = 3_600_000;
pub(super) const DAY_MS: u64 = 24 * HOUR_MS;

/// The side record of a bucket. Without one, every version counts against quotas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketHistory {
    /// The size of the free copies that restores made.
    pub(super) restored_bytes: u64,
    pub(super) thinning: Option<Thinning>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Thinning {
    /// The size of the current versions that `count` has passed.
    pub(super) current_bytes: u64,
    pub(super) count: CountProgress,
    /// The cluster time in the key of the bucket's [`Sweep`], if it has one.
    pub(super) sweep_at: Option<WallTime>,
}

/// A scheduled pass over a bucket. It completes the count, or thins files that nobody writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sweep {
    pub(super) bucket: BucketName,
    /// The key in the version table at which thinning continues.
    pub(super) from: Option<Vec<u8>>,
}

impl BucketHistory {
    /// Cost: one read.
    pub fn of(source: &dyn Source, bucket: &BucketName) -> Result<Self, SourceError> {
        Ok(table::get(source, &Section::History.of(bucket))?.unwrap_or_default())
    }

    #[must_use]
    pub const fn is_thinned(&self) -> bool {
        self.thinning.is_some()
    }

    /// Returns the size of the versions that count against quotas.
    #[must_use]
    pub fn counted_bytes(&self, bucket: &Bucket) -> u64 {
        let stored = bucket.bytes.saturating_sub(self.restored_bytes);
        let counted = self.thinning.as_ref().filter(|it| it.count == CountProgress::Complete);
        counted.map_or(stored, |it| it.current_bytes.min(stored))
    }

    /// Returns the size of the old versions and the trash that have their own bound instead.
    pub(super) fn history_bytes(&self, bucket: &Bucket) -> u64 {
        bucket.bytes.saturating_sub(self.restored_bytes) - self.counted_bytes(bucket)
    }
}

/// The key of the number of free copies that a bucket has of some content.
pub(super) fn restored_key(bucket: &BucketName, root: Cid, size: u64) -> Vec<u8> {
    let section = Key::of(keys::table::QUOTA).bytes(&[6]);
    section.terminated(bucket.as_str()).bytes(root.digest()).number(size).end()
}

const SWEEP_PREFIX: &[u8] = &[keys::table::QUOTA, 7];

pub(super) fn sweep_key(at: WallTime, bucket: &str) -> Vec<u8> {
    [SWEEP_PREFIX, &at.as_unix_millis().to_be_bytes(), bucket.as_bytes()].concat()
}

/// Returns the first sweep that is due by a cluster time, and its key.
pub(super) fn due_sweep(
    source: &dyn Source,
    now: WallTime,
) -> Result<Option<(Vec<u8>, Sweep)>, SourceError> {
    let until = keys::prefix_end(&sweep_key(now, ""));
    let Some((key, row)) = source.scan(SWEEP_PREFIX, Some(&until), 1)?.pop() else {
        return Ok(None);
    };
    Ok(Some((key.to_vec(), table::value(&key, &row)?)))
}

/// Returns whether [`super::QuotaOp::Sweep`] has work.
pub fn has_due_sweep(source: &dyn Source) -> Result<bool, SourceError> {
    let Some(clock) = query::cluster_clock(source)? else { return Ok(false) };
    Ok(due_sweep(source, clock.now)?.is_some())
}

/// Returns the versions that thinning may remove, the least valuable first.
///
/// `versions` are those of one file, newest first. `before_bursts` has the numbers of those that
/// are recorded as the last before a burst of rewrites.
pub(super) fn disposable<'a>(
    versions: &'a [ObjectVersion],
    before_bursts: &[u64],
    owner: &UserName,
    trash_ms: u64,
    now: WallTime,
) -> Vec<&'a ObjectVersion> {
    let age =
        |it: &ObjectVersion| now.as_unix_millis().saturating_sub(it.modified.as_unix_millis());
    let lifetime = |old, successor| age(old).saturating_sub(age(successor));
    let contents = || versions.iter().filter(|it| !it.is_delete_marker());
    let replaced = || versions.iter().skip(1).zip(versions).filter(|it| !it.0.is_delete_marker());

    let mut kept: Vec<&ObjectVersion> = contents().take(2).collect();
    for period in [HOUR_MS, DAY_MS, 7 * DAY_MS] {
        kept.extend(contents().find(|it| age(it) > period));
        // Otherwise no version of a busy file would live to reach that age.
        kept.extend(contents().rfind(|it| age(it) <= period));
    }
    // Other people's writes cannot displace the owner's work.
    kept.extend(contents().find(|it| it.owner == *owner));
    let deleted = replaced().find(|(_, next)| next.is_delete_marker() && age(next) <= trash_ms);
    kept.extend(deleted.map(|(old, _)| old));
    if before_bursts.is_empty() {
        // Versions that predate the setting have no records.
        let stable = replaced().find(|&(old, next)| lifetime(old, next) >= BURST_GAP_MS);
        kept.extend(stable.map(|(old, _)| old));
    }
    let kept: Vec<u64> = kept.iter().map(|it| it.version).collect();
    let mut others: Vec<_> = replaced()
        .filter(|(old, _)| !kept.contains(&old.version) && !before_bursts.contains(&old.version))
        .collect();
    // A short life for its age goes first, so the gaps between the remaining versions grow with age.
    others.sort_by_key(|&(old, next)| {
        ((u128::from(lifetime(old, next)) << 32) / (u128::from(age(old)) + 1), old.version)
    });
    others.into_iter().map(|(old, _)| old).collect()
}
