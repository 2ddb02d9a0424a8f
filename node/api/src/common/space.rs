//! The used and available space that a network drive (RFC 4331) or a mount shows.

use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::thinning::BucketHistory;
use protocol_metadata::metadata::{Access, Source, SourceError, UserName, query};

use super::Services;

#[derive(Clone, Copy, Default)]
pub(crate) struct Space {
    pub(crate) used: u64,
    /// `None` if there is no quota and the cluster's free space is unknown.
    pub(crate) available: Option<u64>,
}

/// Returns the data that still fits in the cluster with all its replicas.
pub(crate) async fn cluster_free(services: &Services) -> Option<u64> {
    let status = services.monitor.status().await.ok()?;
    status.capacity.as_ref().map(|capacity| capacity.free_bytes)
}

impl Space {
    /// Returns the space of a user's own buckets.
    pub(crate) fn of_user(
        state: &dyn Source,
        user: &UserName,
        cluster_free: Option<u64>,
    ) -> Result<Self, SourceError> {
        let used = query::user_usage(state, user)?.total();
        let in_quota = query::user_quota(state, user)?.bytes.map(|it| it.saturating_sub(used));
        Ok(Self { used, available: in_quota.into_iter().chain(cluster_free).min() })
    }

    /// Returns the space of a bucket and of each folder in it. Only a user who may list all of it
    /// learns its size, and only a writer learns what is left of its owner's quota.
    pub(crate) fn of_bucket(
        state: &dyn Source,
        rights: &Rights,
        cluster_free: Option<u64>,
    ) -> Result<Self, SourceError> {
        let bucket = rights.bucket();
        let used = BucketHistory::of(state, &bucket.name)?.counted_bytes(bucket);
        let sees_all = rights.allows(&Operation::listing(Action::ListBucket, "", None));
        let may_write = rights.highest_access() >= Access::Write;
        let in_bucket = bucket.quota_bytes.filter(|_| sees_all || may_write);
        let in_bucket = in_bucket.map(|limit| limit.saturating_sub(used));
        let of_owner = Self::of_user(state, &bucket.owner, None)?.available.filter(|_| may_write);
        let available = [in_bucket, of_owner, cluster_free].into_iter().flatten().min();
        Ok(Self { used: if sees_all { used } else { 0 }, available })
    }
}
