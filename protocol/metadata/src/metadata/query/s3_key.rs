//! Queries for S3 access keys.

use protocol_base::WallTime;

use crate::metadata::s3_key::{S3AccessKey, S3Credentials, S3SecretKey};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::User;
use crate::metadata::{keys, table};

/// An S3 key that has not been revoked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Key {
    /// The secret that its requests are signed with.
    pub secret_key: S3SecretKey,
    /// The user that it authenticates.
    pub user: User,
    /// The id of its token, for [`crate::metadata::Actor::Bearer`].
    pub token: u64,
    /// The time from which it is invalid.
    pub expires: Option<WallTime>,
}

/// Looks up a key, which may have expired. Cost: four reads.
pub fn s3_key(source: &dyn Source, access_key: S3AccessKey) -> Result<Option<S3Key>, SourceError> {
    let Some((user, token)) = super::user_of_token(source, &access_key.token_hash())? else {
        return Ok(None);
    };
    let expires = super::token_expiry(source, token)?;
    let credentials: Option<S3Credentials> = table::get(source, &keys::s3_key(token))?;
    Ok(credentials.map(|found| S3Key { secret_key: found.secret_key, user, token, expires }))
}

/// Returns the access key of a token, or `None` for a bearer token.
pub fn s3_access_key(source: &dyn Source, token: u64) -> Result<Option<S3AccessKey>, SourceError> {
    let credentials: Option<S3Credentials> = table::get(source, &keys::s3_key(token))?;
    Ok(credentials.map(|found| found.access_key))
}
