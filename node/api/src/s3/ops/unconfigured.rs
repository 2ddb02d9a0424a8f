//! Reads of bucket settings that Shoal does not have. They return what S3 does for a bucket without
//! the setting, because provisioning tools read every setting of each bucket that they manage.
//!
//! The responses show only that the bucket exists, so they need the action `GetBucketLocation`.

use s3s::dto::*;

use crate::s3::call::Call;
use crate::s3::error::{Result, error};

/// Returns a document without elements.
pub(in crate::s3) async fn empty<I, O: Default>(call: &Call, _: I) -> Result<O> {
    call.open().await?;
    Ok(O::default())
}

pub(in crate::s3) async fn payment(
    call: &Call,
    _: GetBucketRequestPaymentInput,
) -> Result<GetBucketRequestPaymentOutput> {
    call.open().await?;
    Ok(GetBucketRequestPaymentOutput { payer: Some(Payer::from_static(Payer::BUCKET_OWNER)) })
}

pub(in crate::s3) async fn inventories(
    call: &Call,
    _: ListBucketInventoryConfigurationsInput,
) -> Result<ListBucketInventoryConfigurationsOutput> {
    call.open().await?;
    Ok(ListBucketInventoryConfigurationsOutput { is_truncated: Some(false), ..Default::default() })
}

pub(in crate::s3) async fn replication(
    call: &Call,
    _: GetBucketReplicationInput,
) -> Result<GetBucketReplicationOutput> {
    call.open().await?;
    Err(error!(ReplicationConfigurationNotFoundError, "the bucket has no replication rules"))
}
