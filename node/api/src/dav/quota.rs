//! The used and available space that a drive shows (RFC 4331).

use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::thinning::BucketHistory;
use protocol_metadata::metadata::{Access, UserName, query};

use super::call::{Call, DavView};
use super::error::Result;

#[derive(Clone, Copy, Default)]
pub(super) struct Space {
    pub(super) used: u64,
    /// `None` if there is no quota and the cluster's free space is unknown.
    pub(super) available: Option<u64>,
}

/// Returns the data that still fits in the cluster with all its replicas.
pub(super) async fn cluster_free(call: &Call) -> Option<u64> {
    let status = call.services.monitor.status().await.ok()?;
    status.capacity.as_ref().map(|capacity| capacity.free_bytes)
}

impl DavView<'_> {
    /// Returns the space of the list of buckets, which is that of the user's own.
    pub(super) fn user_space(&self, cluster_free: Option<u64>) -> Result<Space> {
        let own = self.space_of(&self.request.caller.user().name)?;
        Ok(Space { available: own.available.into_iter().chain(cluster_free).min(), ..own })
    }

    /// Returns the space of a bucket and of each folder in it. Only a user who may list all of it
    /// learns its size, and only a writer learns what is left of its owner's quota.
    pub(super) fn bucket_space(&self, rights: &Rights, cluster_free: Option<u64>) -> Result<Space> {
        let bucket = rights.bucket();
        let used = BucketHistory::of(self.state, &bucket.name)?.counted_bytes(bucket);
        let sees_all = rights.allows(&Operation::listing(Action::ListBucket, "", None));
        let may_write = rights.highest_access() >= Access::Write;
        let in_bucket = bucket.quota_bytes.filter(|_| sees_all || may_write);
        let in_bucket = in_bucket.map(|limit| limit.saturating_sub(used));
        let of_owner = self.space_of(&bucket.owner)?.available.filter(|_| may_write);
        let available = [in_bucket, of_owner, cluster_free].into_iter().flatten().min();
        Ok(Space { used: if sees_all { used } else { 0 }, available })
    }

    fn space_of(&self, user: &UserName) -> Result<Space> {
        let used = query::user_usage(self.state, user)?.total();
        let limit = query::user_quota(self.state, user)?.bytes;
        Ok(Space { used, available: limit.map(|limit| limit.saturating_sub(used)) })
    }
}
