//! Applies [`QuotaOp`], keeps each user's usage, and enforces the quotas of level 3.
//!
//! Commands do not report what they store. After each one, [`Step::settle_quotas`] compares the
//! buckets, pins and uploads that it changed with their earlier state, so no command can be missed.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::OwnerId;
use protocol_base::limits::{HISTORY_QUOTA_FACTOR, RESTORE_OBJECTS_FACTOR, USAGE_COUNT_STEP};

use crate::metadata::access::Access;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::lease::LeaseId;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::quota::{
    self, CountProgress, QuotaOp, UploadCharge, UploadTarget, Usage, UserQuota,
};
use crate::metadata::reference::Reference;
use crate::metadata::refusal::{Quota, Refusal};
use crate::metadata::s3::keys::Section;
use crate::metadata::s3::{Pending, S3Op};
use crate::metadata::setting::{BucketSetting, SettingOp};
use crate::metadata::share::ShareRefusal;
use crate::metadata::source::Source;
use crate::metadata::thinning::BucketHistory;
use crate::metadata::trash::TrashRefusal;
use crate::metadata::value::{Bucket, Pin, Upload};
use crate::metadata::{keys, query, table};

/// The user who pays for a row, what counts against their quota, and what counts as their thinned
/// history. `None` if the row is missing or has no payer.
type Cost = Option<(UserName, Usage, u64)>;

impl Step<'_> {
    pub(crate) fn quota(&mut self, op: &QuotaOp) -> Result<Outcome, Stop> {
        self.require_level(feature::DATA_SAFETY)?;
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
            QuotaOp::ChargeUpload { upload, bytes, .. } => {
                let target = self.get::<UploadTarget>(&quota::target_key(*upload))?;
                self.charge_upload(*upload, *bytes, target.map(|it| it.bucket).as_ref())?;
            }
            QuotaOp::ChargeUploadFor { upload, bytes, bucket, .. } => {
                self.require_level(feature::THINNING)?;
                self.charge_upload(*upload, *bytes, Some(bucket))?;
            }
            QuotaOp::Sweep => {
                self.require_admin()?;
                self.require_level(feature::THINNING)?;
                self.sweep_history()?;
            }
            QuotaOp::Count => {
                self.require_admin()?;
                self.count_existing()?;
            }
        }
        Ok(Outcome::Done)
    }

    fn charge_upload(
        &mut self,
        upload: OwnerId,
        bytes: u64,
        bucket: Option<&BucketName>,
    ) -> Result<(), Stop> {
        let mut user = self.require_user()?;
        if !query::is_upload_of(&self.draft, upload, &self.actor)? {
            return Err(Refusal::UploadExpired { upload }.into());
        }
        let key = quota::charge_key(upload);
        let earlier = self.get::<UploadCharge>(&key)?.map_or(0, |charge| charge.bytes);
        let bytes = earlier.saturating_add(bytes);
        if let Some(Bucket { name, owner, .. }) = self.writable(bucket)? {
            // An edit is charged for its base and its new blocks. More than that can never fit.
            let may_fit =
                query::user_quota(&self.draft, &owner)?.bytes.is_none_or(|it| bytes / 2 <= it);
            let is_history = may_fit && BucketHistory::of(&self.draft, &name)?.is_thinned();
            self.set(quota::target_key(upload), &UploadTarget { bucket: name, is_history })?;
            user = owner;
        } else {
            self.delete(quota::target_key(upload));
        }
        let created = self.get(&keys::user_created(&user))?;
        Ok(self.set(key, &UploadCharge { user, created, bytes })?)
    }

    /// Returns a bucket if it exists and the actor may write to some part of it.
    fn writable(&self, bucket: Option<&BucketName>) -> Result<Option<Bucket>, Stop> {
        let Some((principal, bucket)) = self.principal.as_ref().zip(bucket) else {
            return Ok(None);
        };
        let rights = principal.rights(&self.draft, bucket)?.filter(|rights| {
            rights.highest_access() >= Access::Write
                || rights
                    .shared_paths()
                    .into_iter()
                    .any(|path| rights.shared_access(path) == Some(Access::Write))
        });
        Ok(rights.map(|rights| rights.bucket().clone()))
    }

    /// Charges an upload to the user who pays for the object or pin that `op` commits from it.
    fn follow_commit(&mut self, op: Option<&Op>) -> Result<(), Stop> {
        if let Some(Reference { upload, .. }) = op.and_then(Reference::of)
            && self.draft_has(&quota::target_key(upload))?
            && self.user().is_some()
            && query::is_upload_of(&self.draft, upload, &self.actor)?
        {
            let bucket = self.history.written.as_ref().map(|name| name.bucket.clone());
            self.charge_upload(upload, 0, bucket.as_ref())?;
        }
        Ok(())
    }

    /// Records the change in usage that `op` made, and rejects growth beyond a quota. `op` is `None`
    /// for the rehearsal of a write.
    pub(crate) fn settle_quotas(&mut self, op: Option<&Op>) -> Result<(), Stop> {
        if self.level()? < feature::DATA_SAFETY {
            return Ok(());
        }
        let Some(progress) = self.get::<CountProgress>(quota::PROGRESS_KEY)? else {
            // This command raised the level. One step completes the count in a small cluster.
            return self.count_existing();
        };
        if let Some(Op::RemoveUser { name }) = op {
            self.delete(quota::history_key(name));
            self.delete(quota::quota_key(name));
            self.delete(quota::usage_key(name));
            return Ok(());
        }
        self.follow_commit(op)?;
        let before = self.draft.base();
        let checks_bytes = !self.history.is_restore && !op.is_some_and(stores_nothing);
        let mut changes: Vec<(Cost, Cost)> = Vec::new();
        for key in self.changed_rows() {
            if key.first() == Some(&keys::table::BUCKET)
                && let Some(new) = bucket_usage(&self.draft, &key)?
            {
                if self.user().is_some() || self.history.written.is_some() {
                    self.check_bucket(&key, &new, checks_bytes)?;
                }
                if let Some(thinning) = &new.history.thinning {
                    self.plan_sweep(&new.bucket, thinning)?;
                }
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
            if checks_bytes && self.user().is_some() {
                check_user(before, &self.draft, user, op.is_some())
                    .or_else(|stop| self.conceal_usage(stop))?;
            }
        }
        Ok(())
    }

    /// Checks a bucket's byte quota against its versions and unfinished parts together, and its
    /// object quota, which removing a delete marker can also exceed.
    fn check_bucket(&self, key: &[u8], new: &BucketUsage, checks_bytes: bool) -> Result<(), Stop> {
        let Bucket { name, quota_bytes, quota_objects, .. } = &new.bucket;
        if quota_bytes.is_none() && quota_objects.is_none() {
            return Ok(());
        }
        let sizes = |it: &BucketUsage| (it.usage.total(), it.history_bytes, it.bucket.objects);
        let old = bucket_usage(self.draft.base(), key)?;
        let (old_bytes, old_history, old_objects) = old.as_ref().map(sizes).unwrap_or_default();
        let (bytes, history, objects) = sizes(new);
        let refuse = |quota, limit| {
            Err(Refusal::QuotaExceeded { bucket: name.clone(), quota, limit }.into())
        };
        if let Some(limit) = quota_bytes.filter(|_| checks_bytes) {
            if exceeds(limit, old_bytes, bytes) {
                return refuse(Quota::Bytes, limit);
            }
            check_history(limit, (old_bytes, old_history), (bytes, history))?;
        }
        let factor = if self.history.is_restore { RESTORE_OBJECTS_FACTOR } else { 1 };
        match quota_objects.filter(|it| exceeds(it.saturating_mul(factor), old_objects, objects)) {
            Some(limit) => refuse(Quota::Objects, limit),
            None => Ok(()),
        }
    }

    /// Fails with `stop`, but does not tell the recipient of a share how much its owner stores.
    fn conceal_usage(&self, stop: Stop) -> Result<(), Stop> {
        let Stop::Refused(Refusal::UserQuotaExceeded { user, .. }) = &stop else {
            return Err(stop);
        };
        let mut rows = self.changed_rows();
        for upload in self.changed_uploads() {
            let target = self.get::<UploadTarget>(&quota::target_key(upload))?;
            rows.extend(target.map(|it| keys::bucket(&it.bucket)));
        }
        for key in rows {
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
            (Section::History.prefix().end(), keys::table::BUCKET),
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
            self.delete(quota::target_key(upload));
        }
        Ok(())
    }

    /// Replaces each old cost with the new one in its payer's usage. Returns the payers.
    fn record_usage(&mut self, changes: Vec<(Cost, Cost)>) -> Result<Vec<UserName>, Stop> {
        let mut sums: BTreeMap<UserName, [(Usage, u64); 2]> = BTreeMap::new();
        for (old, new) in changes.into_iter().filter(|(old, new)| old != new) {
            for (side, cost) in [old, new].into_iter().enumerate() {
                if let Some((user, usage, history)) = cost {
                    let sum = &mut sums.entry(user).or_default()[side];
                    *sum = (sum.0.zip(usage, u64::saturating_add), sum.1.saturating_add(history));
                }
            }
        }
        for (user, [(old, old_history), (new, new_history)]) in &sums {
            if old_history != new_history {
                let others = query::user_history(&self.draft, user)?.saturating_sub(*old_history);
                match others.saturating_add(*new_history) {
                    0 => self.delete(quota::history_key(user)),
                    total => self.set(quota::history_key(user), &total)?,
                }
            }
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

/// Returns whether a command can raise usage only by counting bytes that are stored already.
const fn stores_nothing(op: &Op) -> bool {
    matches!(
        op,
        Op::Quota(
            QuotaOp::ChargeUpload { is_shared: true, .. }
                | QuotaOp::ChargeUploadFor { is_shared: true, .. }
        ) | Op::DeleteVersion { .. }
            | Op::DeleteVersionIf { .. }
            | Op::S3(S3Op::Delete { .. })
            | Op::Setting(SettingOp::Bucket { setting: BucketSetting::ThinHistory(_), .. })
    )
}

struct BucketUsage {
    bucket: Bucket,
    history: BucketHistory,
    usage: Usage,
    history_bytes: u64,
}

fn bucket_usage(source: &dyn Source, key: &[u8]) -> Result<Option<BucketUsage>, Stop> {
    let Some(bucket) = table::get::<Bucket>(source, key)? else { return Ok(None) };
    let pending: Option<Pending> = table::get(source, &Section::Pending.of(&bucket.name))?;
    let parts = pending.map_or(0, |pending| pending.bytes);
    let history = BucketHistory::of(source, &bucket.name)?;
    let usage = Usage { objects: history.counted_bytes(&bucket), parts, ..Usage::default() };
    Ok(Some(BucketUsage { history_bytes: history.history_bytes(&bucket), bucket, history, usage }))
}

/// Returns the cost of a bucket or a pin. Nobody pays for the pins of a removed user.
fn row_cost(source: &dyn Source, key: &[u8]) -> Result<Cost, Stop> {
    if key.first() == Some(&keys::table::BUCKET) {
        return Ok(
            bucket_usage(source, key)?.map(|it| (it.bucket.owner, it.usage, it.history_bytes))
        );
    }
    let Some(Pin { root, user, size, .. }) = table::get(source, key)? else { return Ok(None) };
    let is_owned = query::user(source, &user)?.is_some() && query::has_pin(source, &root, &user)?;
    Ok(is_owned.then_some((user, Usage { pins: size, ..Usage::default() }, 0)))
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
    let uploads = bytes.saturating_sub(committed.as_ref().map_or(0, |committed| committed.size));
    let target = table::get::<UploadTarget>(source, &quota::target_key(upload))?;
    if !target.is_some_and(|it| it.is_history) {
        return Ok(Some((user, Usage { uploads, ..Usage::default() }, 0)));
    }
    // Thinning a version must make room at once, although its upload has a grace period.
    let is_used = committed.is_some_and(|it| it.count > 0)
        || source.get(&keys::lease(&LeaseId::Upload(upload)))?.is_some();
    Ok(is_used.then_some((user, Usage::default(), uploads)))
}

/// A user or bucket that is already over its limit can still shrink, or replace data.
const fn exceeds(limit: u64, before: u64, after: u64) -> bool {
    after > limit && after > before
}

/// Checks the bound on usage and thinned history together, given both before and after a command.
fn check_history(limit: u64, before: (u64, u64), after: (u64, u64)) -> Result<(), Stop> {
    let [before, after] = [before, after].map(|(usage, history)| usage.saturating_add(history));
    if exceeds(limit.saturating_mul(HISTORY_QUOTA_FACTOR), before, after) {
        return Err(TrashRefusal::HistoryFull.into());
    }
    Ok(())
}

fn check_user(
    before: &dyn Source,
    after: &dyn Source,
    user: UserName,
    counts_uploads: bool,
) -> Result<(), Stop> {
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
    if (counts_uploads && exceeds(limit, old.total(), new.total()))
        || exceeds(limit, old.committed(), new.committed())
    {
        return Err(Refusal::UserQuotaExceeded { user, limit, used: old.total() }.into());
    }
    let old = (old.total(), query::user_history(before, &user)?);
    check_history(limit, old, (new.total(), query::user_history(after, &user)?))
}
