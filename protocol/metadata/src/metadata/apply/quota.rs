//! Applies [`QuotaOp`], keeps each user's usage, and enforces the quotas of level 3.
//!
//! Commands do not report what they store. After each one, [`Step::settle_quotas`] compares the
//! buckets, pins and uploads that it changed with their earlier state, so no command can be missed.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::OwnerId;
use protocol_base::limits::USAGE_COUNT_STEP;

use super::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::lease::LeaseId;
use crate::metadata::level::FeatureLevel;
use crate::metadata::name::UserName;
use crate::metadata::outcome::Outcome;
use crate::metadata::quota::{self, CountProgress, QuotaOp, UploadCharge, Usage, UserQuota};
use crate::metadata::refusal::{Quota, Refusal};
use crate::metadata::s3::Pending;
use crate::metadata::s3::keys::Section;
use crate::metadata::share::ShareRefusal;
use crate::metadata::source::Source;
use crate::metadata::value::{Bucket, Pin, Upload};
use crate::metadata::{keys, query, table};

/// The user who pays for a row, and what it costs. `None` if the row is missing or has no payer.
type Cost = Option<(UserName, Usage)>;

impl Step<'_> {
    pub(super) fn quota(&mut self, op: &QuotaOp) -> Result<Outcome, Stop> {
        self.level()?.require(FeatureLevel::DATA_SAFETY).map_err(|fault| invalid(fault.detail))?;
        match op {
            QuotaOp::Set { user, bytes, buckets } => {
                self.require_admin()?;
                self.existing_user(user)?;
                if query::is_counting_usage(&self.draft)? {
                    return Err(invalid("existing data is still being counted; try again shortly"));
                }
                let old = query::user_quota(&self.draft, user)?;
                let bytes = bytes.unwrap_or(old.bytes);
                let buckets = buckets.unwrap_or(old.buckets);
                self.set(quota::quota_key(user), &UserQuota { bytes, buckets })?;
            }
            QuotaOp::ChargeUpload { upload, bytes, .. } => self.charge_upload(*upload, *bytes)?,
            QuotaOp::Count => {
                self.require_admin()?;
                self.count_existing()?;
            }
        }
        Ok(Outcome::Done)
    }

    fn charge_upload(&mut self, upload: OwnerId, bytes: u64) -> Result<(), Stop> {
        let user = self.require_user()?;
        if !query::is_upload_of(&self.draft, upload, &self.actor)? {
            return Err(Refusal::UploadExpired { upload }.into());
        }
        let key = quota::charge_key(upload);
        let earlier = self.get::<UploadCharge>(&key)?.map_or(0, |charge| charge.bytes);
        let created = self.get(&keys::user_created(&user))?;
        Ok(self.set(key, &UploadCharge { user, created, bytes: earlier.saturating_add(bytes) })?)
    }

    /// Records the change in usage that `op` made, and rejects growth beyond a quota.
    pub(super) fn settle_quotas(&mut self, op: &Op) -> Result<(), Stop> {
        if self.level()? < FeatureLevel::DATA_SAFETY {
            return Ok(());
        }
        let Some(progress) = self.get::<CountProgress>(quota::PROGRESS_KEY)? else {
            // This command raised the level. One step completes the count in a small cluster.
            return self.count_existing();
        };
        if let Op::RemoveUser { name } = op {
            self.delete(quota::quota_key(name));
            self.delete(quota::usage_key(name));
            return Ok(());
        }
        let before = self.draft.base();
        let is_enforced = self.user().is_some()
            && !matches!(op, Op::Quota(QuotaOp::ChargeUpload { is_shared: true, .. }));
        let mut changes: Vec<(Cost, Cost)> = Vec::new();
        for key in self.changed_rows() {
            if is_enforced && key.first() == Some(&keys::table::BUCKET) {
                check_bucket(before, &self.draft, &key)?;
            }
            if progress.covers(&key) {
                changes.push((row_cost(before, &key)?, row_cost(&self.draft, &key)?));
            }
        }
        for upload in self.changed_uploads() {
            if self.draft_has(&quota::charge_key(upload))? {
                self.drop_charge_if_ended(upload)?;
                changes.push((upload_cost(before, upload)?, upload_cost(&self.draft, upload)?));
            }
        }
        for user in self.record_usage(changes)? {
            if is_enforced {
                check_user(before, &self.draft, user).or_else(|stop| self.conceal_usage(stop))?;
            }
        }
        Ok(())
    }

    /// Fails with `stop`, but does not tell the recipient of a share how much its owner stores.
    fn conceal_usage(&self, stop: Stop) -> Result<(), Stop> {
        let Stop::Refused(Refusal::UserQuotaExceeded { user, .. }) = &stop else {
            return Err(stop);
        };
        for key in self.changed_rows() {
            if key.first() == Some(&keys::table::BUCKET)
                && let Some(bucket) = self.get::<Bucket>(&key)?.filter(|it| it.owner == *user)
                && self.rights(&bucket.name)?.is_some_and(|rights| rights.has_shares())
            {
                return Err(ShareRefusal::OwnerFull.into());
            }
        }
        Err(stop)
    }

    /// Returns the keys of the buckets and pins whose cost may have changed.
    fn changed_rows(&self) -> BTreeSet<Vec<u8>> {
        let mut rows = BTreeSet::new();
        for (prefix, table) in [
            (vec![keys::table::BUCKET], keys::table::BUCKET),
            (Section::Pending.prefix().end(), keys::table::BUCKET),
            (vec![keys::table::PIN], keys::table::PIN),
        ] {
            let suffixes = self.draft.changed_under(&prefix);
            rows.extend(suffixes.map(|suffix| keys::Key::of(table).bytes(suffix).end()));
        }
        rows
    }

    fn changed_uploads(&self) -> BTreeSet<OwnerId> {
        let prefixes =
            [vec![keys::table::UPLOAD], keys::upload_leases(), quota::CHARGE_PREFIX.into()];
        let suffixes = prefixes.iter().flat_map(|prefix| self.draft.changed_under(prefix));
        suffixes.filter_map(|id| id.try_into().ok().map(OwnerId::from_bytes)).collect()
    }

    /// A committed upload keeps all its blocks, even those outside its DAG, so the charge outlives
    /// the lease.
    fn drop_charge_if_ended(&mut self, upload: OwnerId) -> Result<(), Stop> {
        if !self.draft_has(&keys::upload(upload))?
            && !self.draft_has(&keys::lease(&LeaseId::Upload(upload)))?
        {
            self.delete(quota::charge_key(upload));
        }
        Ok(())
    }

    /// Replaces each old cost with the new one in its payer's usage. Returns the payers.
    fn record_usage(&mut self, changes: Vec<(Cost, Cost)>) -> Result<Vec<UserName>, Stop> {
        let mut sums: BTreeMap<UserName, [Usage; 2]> = BTreeMap::new();
        for (old, new) in changes.into_iter().filter(|(old, new)| old != new) {
            for (side, cost) in [old, new].into_iter().enumerate() {
                if let Some((user, cost)) = cost {
                    let sum = &mut sums.entry(user).or_default()[side];
                    *sum = sum.zip(cost, u64::saturating_add);
                }
            }
        }
        for (user, [old, new]) in &sums {
            let usage = query::user_usage(&self.draft, user)?;
            let usage = usage.zip(*old, u64::saturating_sub).zip(*new, u64::saturating_add);
            self.set(quota::usage_key(user), &usage)?;
        }
        Ok(sums.into_keys().collect())
    }

    /// Adds the next buckets and pins to their payers' usage. Commands settle only the rows that
    /// the count has passed, so it needs no snapshot.
    fn count_existing(&mut self) -> Result<(), Stop> {
        let from = match self.get(quota::PROGRESS_KEY)? {
            None => Vec::new(),
            Some(CountProgress::Below(next)) => next,
            Some(CountProgress::Complete) => return Ok(()),
        };
        let mut rows = Vec::new();
        for prefix in [vec![keys::table::BUCKET], vec![keys::table::PIN]] {
            if from < keys::prefix_end(&prefix) {
                let start = (&prefix).max(&from);
                let limit = USAGE_COUNT_STEP - rows.len();
                rows.extend(table::rows(&self.draft, &prefix, Some(start), limit)?);
            }
            if rows.len() == USAGE_COUNT_STEP {
                break;
            }
        }
        let costs = rows.iter().map(|(key, _)| Ok((None, row_cost(&self.draft, key)?)));
        let costs = costs.collect::<Result<_, Stop>>()?;
        self.record_usage(costs)?;
        let progress = match rows.last().filter(|_| rows.len() == USAGE_COUNT_STEP) {
            Some((last, _)) => CountProgress::Below(keys::next(last.to_vec())),
            None => CountProgress::Complete,
        };
        Ok(self.set(quota::PROGRESS_KEY.to_vec(), &progress)?)
    }
}

fn bucket_usage(source: &dyn Source, key: &[u8]) -> Result<Option<(Bucket, Usage)>, Stop> {
    let Some(bucket) = table::get::<Bucket>(source, key)? else { return Ok(None) };
    let pending: Option<Pending> = table::get(source, &Section::Pending.of(&bucket.name))?;
    let parts = pending.map_or(0, |pending| pending.bytes);
    let usage = Usage { objects: bucket.bytes, parts, ..Usage::default() };
    Ok(Some((bucket, usage)))
}

/// Returns the cost of a bucket or a pin. Nobody pays for the pins of a removed user.
fn row_cost(source: &dyn Source, key: &[u8]) -> Result<Cost, Stop> {
    if key.first() == Some(&keys::table::BUCKET) {
        return Ok(bucket_usage(source, key)?.map(|(bucket, usage)| (bucket.owner, usage)));
    }
    let Some(Pin { root, user, size, .. }) = table::get(source, key)? else { return Ok(None) };
    let is_owned = query::user(source, &user)?.is_some() && query::has_pin(source, &root, &user)?;
    Ok(is_owned.then_some((user, Usage { pins: size, ..Usage::default() })))
}

fn upload_cost(source: &dyn Source, upload: OwnerId) -> Result<Cost, Stop> {
    let charge = table::get(source, &quota::charge_key(upload))?;
    let Some(UploadCharge { user, created, bytes }) = charge else { return Ok(None) };
    if query::user(source, &user)?.is_none()
        || table::get(source, &keys::user_created(&user))? != created
    {
        return Ok(None);
    }
    let committed: Option<Upload> = table::get(source, &keys::upload(upload))?;
    let uploads = bytes.saturating_sub(committed.map_or(0, |committed| committed.size));
    Ok(Some((user, Usage { uploads, ..Usage::default() })))
}

/// A user or bucket that is already over its limit can still shrink, or replace data.
const fn exceeds(limit: u64, before: u64, after: u64) -> bool {
    after > limit && after > before
}

/// Checks a bucket's byte quota against its versions and unfinished parts together, and its object
/// quota, which removing a delete marker can also exceed.
fn check_bucket(before: &dyn Source, after: &dyn Source, key: &[u8]) -> Result<(), Stop> {
    let Some((bucket, new)) = bucket_usage(after, key)? else { return Ok(()) };
    if bucket.quota_bytes.is_none() && bucket.quota_objects.is_none() {
        return Ok(());
    }
    let old = bucket_usage(before, key)?.map(|(old, usage)| (usage.total(), old.objects));
    let (old_bytes, old_objects) = old.unwrap_or_default();
    for (quota, limit, old, new) in [
        (Quota::Bytes, bucket.quota_bytes, old_bytes, new.total()),
        (Quota::Objects, bucket.quota_objects, old_objects, bucket.objects),
    ] {
        if let Some(limit) = limit.filter(|limit| exceeds(*limit, old, new)) {
            return Err(Refusal::QuotaExceeded { bucket: bucket.name, quota, limit }.into());
        }
    }
    Ok(())
}

fn check_user(before: &dyn Source, after: &dyn Source, user: UserName) -> Result<(), Stop> {
    let UserQuota { bytes, buckets } = query::user_quota(after, &user)?;
    if let Some(limit) = buckets {
        let old = query::user(before, &user)?;
        let new = query::user(after, &user)?;
        if old.zip(new).is_some_and(|(old, new)| exceeds(limit, old.buckets, new.buckets)) {
            return Err(Refusal::UserBucketsExceeded { user, limit }.into());
        }
    }
    let Some(limit) = bytes else { return Ok(()) };
    let old = query::user_usage(before, &user)?;
    let new = query::user_usage(after, &user)?;
    // Committing a charged upload leaves the total as it is, but a shared charge was not checked.
    if exceeds(limit, old.total(), new.total()) || exceeds(limit, old.committed(), new.committed())
    {
        return Err(Refusal::UserQuotaExceeded { user, limit, used: old.total() }.into());
    }
    Ok(())
}
