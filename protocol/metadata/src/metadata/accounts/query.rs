//! Queries for passwords, invitations, sessions and groups. They check neither permissions nor
//! expiry, and each fails with [`SourceError`] if the state cannot be read.

use std::collections::{BTreeMap, BTreeSet};

use aws_lc_rs::hmac;
use protocol_base::limits::{GRANTS_MAX, GROUP_MEMBERS_MAX, GROUPS_MAX, LIST_ROWS_MAX, USERS_MAX};

use super::group::{Group, GroupGrant, GroupName};
use super::keys::{self, Section};
use super::login::{Invitation, LoginSession, Password};
use super::maker::{self, Issued};
use super::oidc::{OidcAccount, OidcProvider};
use super::state::{AccountState, DisabledBy, Profile};
use crate::metadata;
use crate::metadata::access::Access;
use crate::metadata::keys::{next, user as user_key};
use crate::metadata::name::{BucketName, Label, UserName};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

pub(in crate::metadata) fn profile(
    source: &dyn Source,
    user: &UserName,
) -> Result<Profile, SourceError> {
    Ok(table::get(source, &Section::Profile.of(user.as_str()))?.unwrap_or_default())
}

/// Returns the state of an account. Cost: two reads.
pub fn state(source: &dyn Source, user: &UserName) -> Result<AccountState, SourceError> {
    if source.get(&user_key(user))?.is_none() {
        return Ok(AccountState::Departed);
    }
    Ok(profile(source, user)?.disabled_by().map_or(AccountState::Active, AccountState::Disabled))
}

/// Returns whether one party has disabled an account, whatever the other decided.
pub fn is_disabled_by(
    source: &dyn Source,
    user: &UserName,
    by: DisabledBy,
) -> Result<bool, SourceError> {
    let profile = profile(source, user)?;
    Ok(match by {
        DisabledBy::Admin => profile.disabled_by_admin,
        DisabledBy::Provider => profile.disabled_by_provider,
    })
}

/// Returns whether a user of this name, in any case, was removed at feature level 5 or later.
pub fn has_departed(source: &dyn Source, user: &UserName) -> Result<bool, SourceError> {
    Ok(source.get(&keys::departed(user))?.is_some())
}

/// Returns a user's display name, if they have one.
pub fn display_name(source: &dyn Source, user: &UserName) -> Result<Option<Label>, SourceError> {
    Ok(profile(source, user)?.display_name)
}

/// Returns a page of the users whose display name has `prefix` at the start of a word, in any case.
/// Cost: one scan of at most a row for each user.
pub fn users_called(source: &dyn Source, prefix: &str) -> Result<Vec<UserName>, SourceError> {
    let words = |text: &str| format!(" {}", text.to_lowercase());
    let wanted = words(prefix);
    let section = Section::Profile.prefix().end();
    let limit = usize::try_from(USERS_MAX).unwrap_or(usize::MAX);
    let mut users = Vec::new();
    for (key, value) in table::rows(source, &section, None, limit)? {
        let profile: Profile = table::value(&key, &value)?;
        if profile.display_name.is_some_and(|name| words(name.as_str()).contains(&wanted)) {
            let user = UserName::new(&String::from_utf8_lossy(&key[section.len()..]));
            users.push(user.map_err(|_| table::corrupt_name(&key))?);
        }
    }
    users.truncate(LIST_ROWS_MAX);
    Ok(users)
}

/// Returns whether both an invited user and the maker of their invitation are active.
pub fn may_accept_invitation(source: &dyn Source, user: &UserName) -> Result<bool, SourceError> {
    Ok(profile(source, user)?.is_active() && maker::is_active(source, Issued::Invitation(user))?)
}

/// Returns a user's password, if they have one.
pub fn password(source: &dyn Source, user: &UserName) -> Result<Option<Password>, SourceError> {
    Ok(table::get(source, &Section::Password.of(user.as_str()))?)
}

/// Returns a user's unused invitation.
pub fn invitation_of(
    source: &dyn Source,
    user: &UserName,
) -> Result<Option<Invitation>, SourceError> {
    Ok(table::get(source, &Section::Invitation.of(user.as_str()))?)
}

/// Looks up an unused invitation by the SHA-256 of its secret.
pub fn invitation(source: &dyn Source, hash: &[u8; 32]) -> Result<Option<Invitation>, SourceError> {
    let user: Option<UserName> = table::get(source, &Section::InvitationSecret.of_secret(hash))?;
    user.map_or(Ok(None), |user| invitation_of(source, &user))
}

/// Returns a session by its id.
pub fn session(source: &dyn Source, id: u64) -> Result<Option<LoginSession>, SourceError> {
    Ok(table::get(source, &keys::session(id))?)
}

/// Looks up a session by the SHA-256 of its secret. Cost: two reads.
pub fn session_with_secret(
    source: &dyn Source,
    hash: &[u8; 32],
) -> Result<Option<LoginSession>, SourceError> {
    let id: Option<u64> = table::get(source, &Section::SessionSecret.of_secret(hash))?;
    id.map_or(Ok(None), |id| session(source, id))
}

/// Returns a page of sessions, oldest first, for one user or for all.
pub fn sessions(
    source: &dyn Source,
    of: Option<&UserName>,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<LoginSession>, SourceError> {
    let prefix = || of.map_or_else(|| Section::Session.prefix(), keys::sessions_of);
    let from = after.map(|id| next(prefix().number(id).end()));
    let mut sessions = Vec::new();
    for (key, _) in table::rows(source, &prefix().end(), from.as_deref(), limit.min(LIST_ROWS_MAX))?
    {
        sessions
            .push(session(source, table::number_in(&key)?)?.ok_or_else(|| table::missing(&key))?);
    }
    Ok(sessions)
}

/// Returns the log index that last ended all of a user's sessions, or 0. A peer-local session is
/// valid only while this stays the same.
pub fn signed_out(source: &dyn Source, user: &UserName) -> Result<u64, SourceError> {
    Ok(table::get(source, &Section::SignedOut.of(user.as_str()))?.unwrap_or(0))
}

/// Returns whether `id` is a session or the current password of this user.
pub(in crate::metadata) fn is_login_of(
    source: &dyn Source,
    user: &UserName,
    id: u64,
) -> Result<bool, SourceError> {
    Ok(session(source, id)?.is_some_and(|session| session.user == *user)
        || password(source, user)?.is_some_and(|password| password.id == id))
}

/// Returns the settings of the OpenID Connect provider, with their secrets.
pub fn oidc_provider(source: &dyn Source) -> Result<Option<OidcProvider>, SourceError> {
    Ok(table::get(source, &keys::oidc_provider())?)
}

/// Returns a user's link to a provider, or `None` for a local user.
pub fn oidc_account(
    source: &dyn Source,
    user: &UserName,
) -> Result<Option<OidcAccount>, SourceError> {
    Ok(table::get(source, &Section::OidcAccount.of(user.as_str()))?)
}

/// Returns the user who is linked to an identity.
pub fn oidc_user(
    source: &dyn Source,
    issuer: &str,
    subject: &str,
) -> Result<Option<UserName>, SourceError> {
    Ok(table::get(source, &keys::oidc_subject(issuer, subject))?)
}

/// Returns a group.
pub fn group(source: &dyn Source, name: &GroupName) -> Result<Option<Group>, SourceError> {
    Ok(table::get(source, &Section::Group.of(name.as_str()))?)
}

/// Returns all groups, sorted by name.
pub fn groups(source: &dyn Source) -> Result<Vec<Group>, SourceError> {
    Ok(table::values(source, &Section::Group.prefix().end(), None, GROUPS_MAX)?)
}

/// Returns all members of a group, sorted.
pub fn members(source: &dyn Source, group: &GroupName) -> Result<Vec<UserName>, SourceError> {
    Ok(table::values(source, &keys::members_of(group).end(), None, GROUP_MEMBERS_MAX)?)
}

/// Returns the groups of a user. Cost: one read.
pub fn groups_of(source: &dyn Source, user: &UserName) -> Result<BTreeSet<GroupName>, SourceError> {
    Ok(table::get(source, &Section::UserGroups.of(user.as_str()))?.unwrap_or_default())
}

/// Returns the group grants on a bucket. Cost: one read.
pub fn grants_on(
    source: &dyn Source,
    bucket: &BucketName,
) -> Result<BTreeMap<GroupName, Access>, SourceError> {
    Ok(table::get(source, &Section::BucketGroups.of(bucket.as_str()))?.unwrap_or_default())
}

/// Returns all grants of a group, sorted by bucket.
pub fn grants_of(source: &dyn Source, group: &GroupName) -> Result<Vec<GroupGrant>, SourceError> {
    Ok(table::values(source, &keys::grants_of(group).end(), None, GRANTS_MAX)?)
}

/// Returns the highest access that a user's groups have to a bucket. Cost: at most two reads.
pub(in crate::metadata) fn group_access(
    source: &dyn Source,
    bucket: &BucketName,
    user: &UserName,
) -> Result<Option<Access>, SourceError> {
    let groups = groups_of(source, user)?;
    if groups.is_empty() {
        return Ok(None);
    }
    let grants = grants_on(source, bucket)?;
    Ok(groups.iter().filter_map(|group| grants.get(group)).max().copied())
}

/// Returns a secret that is the same for all of a user's clients, and differs for a later user of the
/// same name. Returns `None` if the cluster has not stored its own key.
pub fn signing_key(source: &dyn Source, user: &UserName) -> Result<Option<String>, SourceError> {
    let Some(seed) = metadata::query::catalog_key(source)? else { return Ok(None) };
    let created: u64 = table::get(source, &metadata::keys::user_created(user))?.unwrap_or(0);
    let label = format!("shoal user key {created} {user}");
    let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &seed), label.as_bytes());
    Ok(Some(hex::encode(key.as_ref())))
}
