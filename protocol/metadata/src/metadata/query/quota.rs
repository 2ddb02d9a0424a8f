//! Queries for user quotas and usage. Every function fails only if the state cannot be read.

use crate::metadata::feature;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::principal::Principal;
use crate::metadata::quota::{self, CountProgress, Usage, UserQuota};
use crate::metadata::refusal::{Quota, Refusal};
use crate::metadata::share::ShareRefusal;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// Returns a user's limits. Cost: one read.
pub fn user_quota(source: &dyn Source, user: &UserName) -> Result<UserQuota, SourceError> {
    Ok(table::get(source, &quota::quota_key(user))?.unwrap_or_default())
}

/// Returns a user's usage. It is incomplete below level 3 and while [`is_counting_usage`] holds.
pub fn user_usage(source: &dyn Source, user: &UserName) -> Result<Usage, SourceError> {
    Ok(table::get(source, &quota::usage_key(user))?.unwrap_or_default())
}

/// Returns the size of a user's thinned history, which is not part of their usage.
pub fn user_history(source: &dyn Source, user: &UserName) -> Result<u64, SourceError> {
    Ok(table::get(source, &quota::history_key(user))?.unwrap_or(0))
}

/// Returns whether some buckets or pins that predate level 3 have yet to be counted.
pub fn is_counting_usage(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(super::level(source)? >= feature::DATA_SAFETY
        && table::get(source, quota::PROGRESS_KEY)? != Some(CountProgress::Complete))
}

/// Rejects an object in `bucket`, or else a pin of `user`, whose size exceeds a quota whatever it
/// replaces. A gateway uses this to stop a request body early. The commit makes the exact check.
pub fn check_size(
    source: &dyn Source,
    user: &UserName,
    bucket: Option<&BucketName>,
    size: u64,
) -> Result<Result<(), Refusal>, SourceError> {
    let bucket = bucket.map(|name| super::bucket(source, name)).transpose()?.flatten();
    if let Some(bucket) = &bucket
        && let Some(limit) = bucket.quota_bytes.filter(|limit| size > bucket.bytes.max(*limit))
    {
        let bucket = bucket.name.clone();
        return Ok(Err(Refusal::QuotaExceeded { bucket, quota: Quota::Bytes, limit }));
    }
    let payer = bucket.as_ref().map_or(user, |bucket| &bucket.owner);
    let used = user_usage(source, payer)?.total();
    let Some(limit) = user_quota(source, payer)?.bytes.filter(|limit| size > used.max(*limit))
    else {
        return Ok(Ok(()));
    };
    // The recipient of a share must not learn how much its owner stores.
    if let Some(bucket) = &bucket
        && let Some(writer) = Principal::named(source, user)?
        && writer.rights(source, &bucket.name)?.is_some_and(|rights| rights.has_shares())
    {
        return Ok(Err(ShareRefusal::OwnerFull.into()));
    }
    Ok(Err(Refusal::UserQuotaExceeded { user: payer.clone(), limit, used }))
}
