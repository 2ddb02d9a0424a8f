//! The kinds of credential that a user can make, and the scopes that narrow what one may do.
//!
//! Every kind is stored as a token. Scopes and password logins need feature level 8.

use protocol_base::level::FeatureLevel;
use serde::{Deserialize, Serialize};

use super::keys;
use super::state::AccountOp;
use crate::metadata::access::AccessOp;
use crate::metadata::command::Op;
use crate::metadata::name::{BucketName, Label, UserName};
use crate::metadata::s3_key::{CreateS3Key, S3Credentials, S3SecretKey};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::{feature, table};

/// What a credential may do. Without a scope, it has all the rights of its user. Variants are only
/// appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scope {
    /// All the rights of an administrator, at the maker's request.
    Admin,
    /// What an administrator owns or was given, as if they were a restricted user.
    OwnFiles,
    /// The objects of one bucket, as far as the user may read and write them. For S3 keys.
    Bucket(BucketName),
    /// Only `/metrics`.
    Metrics,
}

/// A credential's kind, with what the cluster stores of its secret. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Secret {
    /// The SHA-256 of an API token.
    Token([u8; 32]),
    /// The same for a token that a user got for their password.
    Login([u8; 32]),
    /// The same for a device password.
    Device([u8; 32]),
    S3(S3Credentials),
}

/// The arguments of [`AccountOp::Issue`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewCredential {
    pub user: UserName,
    pub secret: Secret,
    pub label: Label,
    /// Its lifetime, counted from the command's time. `None` never expires.
    pub ttl_ms: Option<u64>,
    pub scope: Option<Scope>,
}

impl NewCredential {
    /// Returns the command that stores this credential in a cluster at `level`, or `None` if that
    /// level would give it more than its scope. Below level 8, a login is an ordinary token.
    #[must_use]
    pub fn into_command(self, level: FeatureLevel) -> Option<Op> {
        if level >= feature::PRIVATE_DEFAULTS {
            return Some(AccountOp::Issue(Box::new(self)).into());
        }
        let Self { user, secret, label, ttl_ms, scope: None | Some(Scope::Admin) } = self else {
            return None;
        };
        Some(match (secret, ttl_ms) {
            (Secret::Token(hash) | Secret::Login(hash), None) => {
                Op::CreateToken { user, hash, label }
            }
            (Secret::Token(hash) | Secret::Login(hash), Some(ttl_ms)) => {
                Op::Access(AccessOp::CreateExpiringToken { user, hash, label, ttl_ms })
            }
            (Secret::Device(hash), _) => {
                AccountOp::CreateDevicePassword { user, hash, label, ttl_ms }.into()
            }
            (Secret::S3(credentials), _) => {
                Op::CreateS3Key(CreateS3Key { user, credentials, label, ttl_ms })
            }
        })
    }

    pub(super) fn redact(&mut self) {
        match &mut self.secret {
            Secret::Token(hash) | Secret::Login(hash) | Secret::Device(hash) => *hash = [0; 32],
            Secret::S3(credentials) => credentials.secret_key = S3SecretKey::default(),
        }
    }

    /// Returns the audit log's description. `id` is the token's.
    pub(super) fn describe(&self, id: u64) -> String {
        let kind = match self.secret {
            Secret::Token(_) | Secret::Login(_) => format!("token {id}"),
            Secret::Device(_) => format!("device password {:?}", self.label.as_str()),
            Secret::S3(it) => format!("S3 key {} (token {id})", it.access_key),
        };
        let scope = match &self.scope {
            None => String::new(),
            Some(Scope::Admin) => ", with an administrator's powers".to_owned(),
            Some(Scope::OwnFiles) => ", without an administrator's powers".to_owned(),
            Some(Scope::Bucket(name)) => format!(", only for bucket {name}"),
            Some(Scope::Metrics) => ", only for metrics".to_owned(),
        };
        let lifetime = self.ttl_ms.map(core::time::Duration::from_millis);
        let lifetime = lifetime.map(protocol_base::duration::format);
        let lifetime = lifetime.map(|it| format!(", valid for {it}")).unwrap_or_default();
        format!("create {kind} for {}{lifetime}{scope}", self.user)
    }
}

/// Returns the scope of a token. Cost: one read.
pub fn scope(source: &dyn Source, token: u64) -> Result<Option<Scope>, SourceError> {
    Ok(table::get(source, &keys::scope(token))?)
}

/// Returns whether a token has fewer rights than its user. Cost: one read.
pub fn is_narrowed(source: &dyn Source, token: u64) -> Result<bool, SourceError> {
    Ok(scope(source, token)?.is_some_and(|scope| scope != Scope::Admin))
}

/// Returns whether a token is a password login. Cost: one read.
pub fn is_login(source: &dyn Source, token: u64) -> Result<bool, SourceError> {
    Ok(source.get(&keys::login(token))?.is_some())
}

/// Returns whether a token is a device password. Cost: one read.
pub fn is_device_password(source: &dyn Source, token: u64) -> Result<bool, SourceError> {
    Ok(source.get(&keys::dependents(token))?.is_some())
}
