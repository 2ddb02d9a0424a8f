//! S3 lifecycle rules, and the leader's scan for the versions and uploads that they expire.

use std::collections::BTreeMap;

use protocol_base::WallTime;
use protocol_base::limits::SCAN_ROWS;
use serde::{Deserialize, Serialize};

use super::listing::key_in;
use super::{DAY_MS, Expiry, Multipart, S3Op, keys, query};
use crate::metadata::clock::{ClusterClock, cluster_clock};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, Tags};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys as native_keys, table};

/// The versions that a rule applies to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleFilter {
    /// The key starts with this.
    pub prefix: String,
    /// The version has all these tags.
    pub tags: BTreeMap<String, String>,
    /// The version has more bytes than this.
    pub larger_than: Option<u64>,
    /// The version has fewer bytes than this.
    pub smaller_than: Option<u64>,
}

impl RuleFilter {
    fn matches(&self, key: &ObjectKey, tags: &Tags, size: u64) -> bool {
        key.as_str().starts_with(&self.prefix)
            && self.tags.iter().all(|(name, value)| tags.as_map().get(name) == Some(value))
            && self.larger_than.is_none_or(|bound| size > bound)
            && self.smaller_than.is_none_or(|bound| size < bound)
    }
}

/// When the newest version of a key expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiration {
    /// This many days after it was written.
    Days(u32),
    /// At this time.
    Date(WallTime),
    /// When it is a delete marker without older versions.
    DeleteMarker,
}

/// One lifecycle rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LifecycleRule {
    /// A name that is unique in the bucket.
    pub id: String,
    /// Whether the rule is in force.
    pub enabled: bool,
    /// What it applies to.
    pub filter: RuleFilter,
    /// Whether the client gave the prefix outside a filter, and expects it back in that form.
    pub has_bare_prefix: bool,
    /// When the newest version expires.
    pub expiration: Option<Expiration>,
    /// Older versions expire this many days after they were replaced.
    pub noncurrent_days: Option<u32>,
    /// This many of the older versions are kept regardless.
    pub noncurrent_kept: Option<u32>,
    /// Multipart uploads are aborted this many days after they started.
    pub abort_days: Option<u32>,
}

impl LifecycleRule {
    /// Returns when the rule expires a current version that was written at `modified`, if ever.
    #[must_use]
    pub fn expires_at(
        &self,
        key: &ObjectKey,
        tags: &Tags,
        size: u64,
        modified: WallTime,
    ) -> Option<WallTime> {
        match self.expiration.filter(|_| self.enabled && self.filter.matches(key, tags, size))? {
            Expiration::Days(days) => Some(deadline(modified, days)),
            Expiration::Date(date) => Some(date),
            Expiration::DeleteMarker => None,
        }
    }

    /// Returns when the rule aborts a multipart upload that started at `initiated`, if ever.
    #[must_use]
    pub fn aborts_at(&self, key: &ObjectKey, initiated: WallTime) -> Option<WallTime> {
        let applies = self.enabled && key.as_str().starts_with(&self.filter.prefix);
        self.abort_days.filter(|_| applies).map(|days| deadline(initiated, days))
    }

    /// Returns what is wrong with the rule, if anything.
    pub(in crate::metadata) fn defect(&self) -> Option<&'static str> {
        let RuleFilter { tags, larger_than, smaller_than, .. } = &self.filter;
        let is_by_content = !tags.is_empty() || larger_than.is_some() || smaller_than.is_some();
        let needs_prefix_only =
            self.abort_days.is_some() || self.expiration == Some(Expiration::DeleteMarker);
        if self.id.len() > 255 {
            Some("the ID of a lifecycle rule can have at most 255 bytes")
        } else if self.expiration == Some(Expiration::Days(0))
            || [self.noncurrent_days, self.abort_days].contains(&Some(0))
        {
            Some("the number of days in a lifecycle rule must be positive")
        } else if matches!(self.expiration, Some(Expiration::Date(date)) if !date.as_unix_millis().is_multiple_of(DAY_MS))
        {
            Some("the date in a lifecycle rule must be midnight UTC")
        } else if is_by_content && needs_prefix_only {
            Some("a rule for delete markers or multipart uploads can filter only by prefix")
        } else {
            None
        }
    }
}

/// Returns the time `days` after `start`. Like S3, this rounds up to midnight UTC.
fn deadline(start: WallTime, days: u32) -> WallTime {
    let day = start.as_unix_millis().div_ceil(DAY_MS) + u64::from(days);
    WallTime::from_unix_millis(day.saturating_mul(DAY_MS))
}

fn has_passed(start: WallTime, days: u32, now: WallTime) -> bool {
    now >= deadline(start, days)
}

/// Returns whether `days` have also elapsed in cluster time since the time that `start` looks up.
/// A wall clock that jumped therefore expires nothing early.
fn has_elapsed(
    source: &dyn Source,
    days: u32,
    start: impl FnOnce(&ClusterClock) -> Result<WallTime, ApplyError>,
) -> Result<bool, SourceError> {
    let Some(clock) = cluster_clock(source)? else { return Ok(true) };
    Ok(clock.now >= start(&clock)?.after_millis(u64::from(days) * DAY_MS))
}

/// A summary of the current key's newer versions, which the scan has already visited.
#[derive(Clone, Debug)]
struct NewerVersions {
    key: ObjectKey,
    newest: u64,
    /// The version that replaced the next older one.
    successor: ObjectVersion,
    noncurrent: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScanPhase {
    Versions,
    Uploads,
    Done,
}

/// One pass over a bucket, in steps of bounded cost.
#[derive(Clone, Debug)]
pub struct LifecycleScan {
    bucket: BucketName,
    revision: u64,
    phase: ScanPhase,
    from: Option<Vec<u8>>,
    history: Option<NewerVersions>,
}

impl LifecycleScan {
    /// Starts a pass under the rules that were set at log index `revision`.
    #[must_use]
    pub const fn new(bucket: BucketName, revision: u64) -> Self {
        Self { bucket, revision, phase: ScanPhase::Versions, from: None, history: None }
    }

    /// Returns whether the pass is complete.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.phase == ScanPhase::Done
    }

    /// Examines the next rows and returns the commands that expire them.
    pub fn step(&mut self, source: &dyn Source, now: WallTime) -> Result<Vec<S3Op>, SourceError> {
        let mut rules = query::lifecycle(source, &self.bucket)?;
        rules.retain(|rule| rule.enabled);
        let (base, next_phase) = match self.phase {
            ScanPhase::Versions if !rules.is_empty() => {
                (keys::versions_in(&self.bucket), ScanPhase::Uploads)
            }
            ScanPhase::Uploads => (keys::uploads_in(&self.bucket).end(), ScanPhase::Done),
            ScanPhase::Versions | ScanPhase::Done => {
                self.phase = ScanPhase::Done;
                return Ok(Vec::new());
            }
        };
        let rows = table::rows(source, &base, self.from.as_deref(), SCAN_ROWS)?;
        let mut ops = Vec::new();
        for (at, value) in &rows {
            let name = ObjectName { bucket: self.bucket.clone(), key: key_in(&base, at)? };
            let expiry = if self.phase == ScanPhase::Versions {
                self.judge_version(source, &rules, &name, &table::value(at, value)?, now)?
            } else {
                judge_upload(source, &rules, &table::value(at, value)?, now)?
            };
            ops.extend(expiry.map(|expiry| S3Op::Expire { name, revision: self.revision, expiry }));
        }
        self.from = rows.last().map(|(at, _)| native_keys::next(at.to_vec()));
        if rows.len() < SCAN_ROWS {
            (self.phase, self.from) = (next_phase, None);
        }
        // Expiring a key's newest version voids the commands for its older ones, so it goes last.
        ops.reverse();
        Ok(ops)
    }

    fn judge_version(
        &mut self,
        source: &dyn Source,
        rules: &[LifecycleRule],
        name: &ObjectName,
        version: &ObjectVersion,
        now: WallTime,
    ) -> Result<Option<Expiry>, SourceError> {
        let ObjectName { bucket, key } = name;
        let rules =
            rules.iter().filter(|rule| rule.filter.matches(key, &version.tags, version.size()));
        let number = version.version;
        if let Some(history) = self.history.as_mut().filter(|history| history.key == *key) {
            let successor = std::mem::replace(&mut history.successor, version.clone());
            let days = rules
                .filter(|rule| history.noncurrent >= rule.noncurrent_kept.unwrap_or(0))
                .filter_map(|rule| rule.noncurrent_days)
                .min();
            history.noncurrent += u32::from(!version.is_delete_marker());
            let replaced = |clock: &ClusterClock| {
                Ok(clock
                    .written(source, name, &successor)?
                    .max(clock.written(source, name, version)?))
            };
            let Some(days) = days else { return Ok(None) };
            let is_expired = has_passed(successor.modified, days, now)
                && has_elapsed(source, days, replaced)?
                && !query::attributes(source, bucket, key, number)?.is_locked(now, false);
            return Ok(
                is_expired.then_some(Expiry::Version { version: number, newest: history.newest })
            );
        }
        let successor = version.clone();
        self.history =
            Some(NewerVersions { key: key.clone(), newest: number, successor, noncurrent: 0 });
        let mut is_expired = false;
        for expiration in rules.filter_map(|rule| rule.expiration) {
            is_expired |= match expiration {
                Expiration::Days(days) => {
                    has_passed(version.modified, days, now)
                        && has_elapsed(source, days, |clock| clock.written(source, name, version))?
                }
                Expiration::Date(date) if now >= date => match cluster_clock(source)? {
                    Some(clock) => clock.has_reached(source, self.revision, date)?,
                    None => true,
                },
                Expiration::Date(_) => false,
                Expiration::DeleteMarker => version.is_delete_marker(),
            };
        }
        if is_expired && version.is_delete_marker() {
            let older = crate::metadata::query::versions(source, bucket, key, Some(number), 1)?;
            is_expired = older.is_empty();
        }
        Ok(is_expired.then_some(Expiry::Version { version: number, newest: number }))
    }
}

fn judge_upload(
    source: &dyn Source,
    rules: &[LifecycleRule],
    upload: &Multipart,
    now: WallTime,
) -> Result<Option<Expiry>, SourceError> {
    let rules = rules.iter().filter(|rule| upload.key.as_str().starts_with(&rule.filter.prefix));
    let Some(days) = rules.filter_map(|rule| rule.abort_days).min() else { return Ok(None) };
    let is_expired = has_passed(upload.initiated, days, now)
        && has_elapsed(source, days, |clock| clock.time_of(source, upload.id, upload.initiated))?;
    Ok(is_expired.then_some(Expiry::Multipart(upload.id)))
}
