//! Why a command on a password, an invitation, a session or a group was rejected.

use protocol_base::Kind;
use serde::{Deserialize, Serialize};

use super::group::GroupName;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::refusal::Refusal;

/// The reason for a rejection. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AccountRefusal {
    #[error("the session has ended; sign in again")]
    SessionEnded,
    #[error("session {0} does not exist; it may already have ended")]
    NoSession(u64),
    #[error("the current password is missing or wrong; an administrator can set a new one")]
    WrongPassword,
    #[error(
        "the token in use expires, and a password would outlive it; use a token without expiry, or ask an administrator for an invitation"
    )]
    PasswordOutlivesToken,
    #[error(
        "this invitation was already used, has expired or was revoked; ask an administrator for a new one"
    )]
    InvalidInvitation,
    #[error("user {0} has no open invitation")]
    NoInvitation(UserName),
    #[error("{0:?} is not a group name (1 to 64 letters, digits, '.', '_' and '-')")]
    InvalidGroupName(String),
    #[error("group {0} already exists; choose another name")]
    GroupExists(GroupName),
    #[error("group {0} does not exist; an administrator can list groups with `shoal group ls`")]
    NoGroup(GroupName),
    #[error("user {user} is not a member of group {group}")]
    NotMember { group: GroupName, user: UserName },
    #[error(
        "group {group} has no grant on bucket {bucket}; list grants with `shoal grant {bucket}`"
    )]
    NoGrant { bucket: BucketName, group: GroupName },
    #[error("too many {what}; remove some first (the limit is {limit})")]
    TooMany { what: String, limit: u64 },
    #[error("single sign-on is not set up; an administrator can run `shoal oidc configure`")]
    NoProvider,
    #[error("the single sign-on settings changed during the request; try again")]
    ProviderChanged,
    #[error("your account is not in the group that may sign in here; ask an administrator")]
    NotAdmitted,
    #[error(
        "that account at the provider is already linked to a user; an administrator can unlink it"
    )]
    IdentityTaken,
    #[error(
        "user {0} signs in only through single sign-on; an administrator can change that with `shoal oidc unlink {0}`"
    )]
    Linked(UserName),
    #[error("user {0} does not use single sign-on")]
    NotLinked(UserName),
    #[error(
        "an administrator cannot use single sign-on, because they must be able to sign in while the provider is down"
    )]
    AdminStaysLocal,
    #[error(
        "the token in use expires, and single sign-on would outlive it; sign in with a password first"
    )]
    LinkOutlivesToken,
    #[error("the account of {0} is disabled; an administrator can run `shoal user enable {0}`")]
    Disabled(UserName),
    #[error(
        "the single sign-on provider disabled {0}; restore their access there and let them sign in, or first run `shoal oidc unlink {0}`"
    )]
    DisabledByProvider(UserName),
    #[error(
        "{0} is the last administrator who can sign in; first give another one a password, or a token that does not expire"
    )]
    LastActiveAdmin(UserName),
    #[error(
        "linking needs a recent sign-in with your password, or a session from the earlier provider; sign in again"
    )]
    LinkNeedsPassword,
    #[error(
        "this device password or key reaches only files; sign in with your password, or use a token"
    )]
    OutsideScope,
    #[error("this key works only in bucket {0}")]
    OtherBucket(BucketName),
    #[error("this token does not come from a password login; end it with `shoal key revoke`")]
    NotLogin,
}

impl AccountRefusal {
    pub(in crate::metadata) const fn kind(&self) -> Kind {
        match self {
            Self::SessionEnded
            | Self::WrongPassword
            | Self::PasswordOutlivesToken
            | Self::NotAdmitted
            | Self::Disabled(_)
            | Self::AdminStaysLocal
            | Self::LinkOutlivesToken
            | Self::LinkNeedsPassword
            | Self::OutsideScope
            | Self::OtherBucket(_)
            | Self::InvalidInvitation => Kind::Denied,
            Self::NoSession(_)
            | Self::NoInvitation(_)
            | Self::NoProvider
            | Self::NotLinked(_)
            | Self::NoGroup(_)
            | Self::NotMember { .. }
            | Self::NoGrant { .. } => Kind::NotFound,
            Self::InvalidGroupName(_) => Kind::Invalid,
            Self::GroupExists(_)
            | Self::ProviderChanged
            | Self::IdentityTaken
            | Self::NotLogin
            | Self::DisabledByProvider(_)
            | Self::LastActiveAdmin(_)
            | Self::Linked(_) => Kind::Conflict,
            Self::TooMany { .. } => Kind::Full,
        }
    }
}

impl From<AccountRefusal> for Refusal {
    fn from(refusal: AccountRefusal) -> Self {
        Self::Account(refusal)
    }
}

impl From<AccountRefusal> for protocol_base::Fault {
    fn from(refusal: AccountRefusal) -> Self {
        Refusal::from(refusal).into()
    }
}
