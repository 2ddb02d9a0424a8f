//! HTTP API types for S3 access keys.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use protocol_metadata::metadata::s3::S3_REGION;

/// A new S3 key. Response to `POST s3-keys`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct S3KeySecret {
    /// Token id under which the key is listed and revoked.
    pub id: String,
    /// User that the key authenticates.
    pub user: String,
    /// Access key id.
    pub access_key: String,
    /// Secret access key. It cannot be retrieved again.
    pub secret_key: String,
    /// Expiry time (RFC 3339); null if the key does not expire.
    pub expires: Option<String>,
}
