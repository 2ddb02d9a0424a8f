//! Keys of the side table for passwords, invitations, sessions, groups and single sign-on.
//!
//! A key is the table's byte, a section byte, and the parts that `Section` lists for that section.

use super::group::GroupName;
use super::login::LoginSession;
use crate::metadata::keys::{Key, table};
use crate::metadata::name::{BucketName, UserName};

/// The second byte of a key. Each comment gives the rest of the key, and the value.
#[derive(Clone, Copy, Debug)]
pub(in crate::metadata) enum Section {
    /// User: `Password`.
    Password = 0,
    /// User: `Invitation`.
    Invitation = 1,
    /// Hash of an invitation's secret: the user.
    InvitationSecret = 2,
    /// Id: `LoginSession`.
    Session = 3,
    /// Hash of a session's secret: its id.
    SessionSecret = 4,
    /// User and session id: empty.
    UserSession = 5,
    /// Expiry time and session id: empty.
    SessionExpiry = 6,
    /// User: the log index that last ended all their sessions.
    SignedOut = 7,
    /// Group: `Group`.
    Group = 8,
    /// Group and user: the user.
    Member = 9,
    /// User: their groups, sorted.
    UserGroups = 10,
    /// Bucket: the access of each group.
    BucketGroups = 11,
    /// Group and bucket: `GroupGrant`.
    GroupGrant = 12,
    /// Nothing: `OidcProvider`.
    OidcProvider = 13,
    /// User: `OidcAccount`.
    OidcAccount = 14,
    /// Issuer and subject: the user.
    OidcSubject = 15,
    /// User: `Profile`.
    Profile = 16,
    /// The name of a removed user, in lower case: empty.
    Departed = 17,
    /// Id of a token, ticket or webhook: `Maker`.
    Maker = 18,
    /// Invited user: `Maker`.
    InvitationMaker = 19,
    /// Maker and the id of another user's token: the token's hash.
    IssuedToken = 20,
    /// Id of a device password or a password: `Dependents`.
    Dependents = 21,
    /// User: `Renewal`.
    OidcRenewal = 24,
    /// User: `RefreshToken`.
    OidcRefreshToken = 25,
    /// Nothing: `OidcState`.
    OidcState = 26,
    /// User: the display name that the provider last sent.
    OidcDisplayName = 27,
    /// User: `RenewalEvidence`.
    OidcEvidence = 28,
    /// Nothing: whether a sign-in asks for consent.
    OidcAskConsent = 29,
    /// Nothing: the `Binding` of the `admin-token` file.
    TokenFile = 40,
    /// Token id: `Scope`.
    Scope = 41,
    /// Id of a password login: empty.
    Login = 42,
    /// User: the id under which their password lists its `Dependents`.
    PasswordRoot = 43,
    /// Id of a revoked login or device password that was made with a password: empty.
    Revoked = 44,
}

impl Section {
    pub(in crate::metadata) fn prefix(self) -> Key {
        Key::of(table::IDENTITY).bytes(&[self as u8])
    }

    /// Returns the key of a row that belongs to one user, group or bucket.
    pub(in crate::metadata) fn of(self, name: &str) -> Vec<u8> {
        self.prefix().text(name).end()
    }

    pub(in crate::metadata) fn of_secret(self, hash: &[u8; 32]) -> Vec<u8> {
        self.prefix().bytes(hash).end()
    }
}

pub(in crate::metadata) fn session(id: u64) -> Vec<u8> {
    Section::Session.prefix().number(id).end()
}

pub(in crate::metadata) fn sessions_of(user: &UserName) -> Key {
    Section::UserSession.prefix().terminated(user.as_str())
}

pub(in crate::metadata) fn session_expiry(session: &LoginSession) -> Vec<u8> {
    Section::SessionExpiry
        .prefix()
        .number(session.expires.as_unix_millis())
        .number(session.id)
        .end()
}

pub(in crate::metadata) fn members_of(group: &GroupName) -> Key {
    Section::Member.prefix().terminated(group.as_str())
}

pub(in crate::metadata) fn member(group: &GroupName, user: &UserName) -> Vec<u8> {
    members_of(group).text(user.as_str()).end()
}

pub(in crate::metadata) fn grants_of(group: &GroupName) -> Key {
    Section::GroupGrant.prefix().terminated(group.as_str())
}

pub(in crate::metadata) fn grant(group: &GroupName, bucket: &BucketName) -> Vec<u8> {
    grants_of(group).text(bucket.as_str()).end()
}

pub(in crate::metadata) fn oidc_provider() -> Vec<u8> {
    Section::OidcProvider.prefix().end()
}

pub(in crate::metadata) fn oidc_subject(issuer: &str, subject: &str) -> Vec<u8> {
    Section::OidcSubject.prefix().terminated(issuer).text(subject).end()
}

pub(in crate::metadata) fn departed(user: &UserName) -> Vec<u8> {
    Section::Departed.of(&user.as_str().to_ascii_lowercase())
}

pub(in crate::metadata) fn issued_by(user: &UserName) -> Key {
    Section::IssuedToken.prefix().terminated(user.as_str())
}

pub(in crate::metadata) fn dependents(root: u64) -> Vec<u8> {
    Section::Dependents.prefix().number(root).end()
}

pub(in crate::metadata) fn scope(token: u64) -> Vec<u8> {
    Section::Scope.prefix().number(token).end()
}

pub(in crate::metadata) fn login(token: u64) -> Vec<u8> {
    Section::Login.prefix().number(token).end()
}

pub(in crate::metadata) fn revoked(token: u64) -> Vec<u8> {
    Section::Revoked.prefix().number(token).end()
}
