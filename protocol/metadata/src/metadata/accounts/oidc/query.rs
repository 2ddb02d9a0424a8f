//! Queries for renewals and for the right to link an account.

use protocol_base::WallTime;
use protocol_base::limits::USERS_MAX;

use super::{OidcProvider, OidcState, RefreshToken, Renewal, RenewalEvidence};
use crate::metadata::accounts::keys::Section;
use crate::metadata::accounts::{AccountRefusal, LoginSession, query};
use crate::metadata::name::UserName;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// How long a sign-in with a password permits linking. It includes the time on the provider's pages.
const PASSWORD_PROOF_MS: u64 = 15 * 60_000;

pub fn state(source: &dyn Source) -> Result<OidcState, SourceError> {
    Ok(table::get(source, &Section::OidcState.prefix().end())?.unwrap_or_default())
}

pub fn renewal(source: &dyn Source, user: &UserName) -> Result<Option<Renewal>, SourceError> {
    Ok(table::get(source, &Section::OidcRenewal.of(user.as_str()))?)
}

/// Returns `None` until the user's first sign-in or renewal at feature level 6.
pub fn evidence(
    source: &dyn Source,
    user: &UserName,
) -> Result<Option<RenewalEvidence>, SourceError> {
    Ok(table::get(source, &Section::OidcEvidence.of(user.as_str()))?)
}

pub fn asks_consent(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(table::get(source, &Section::OidcAskConsent.prefix().end())?.unwrap_or(false))
}

/// Returns the renewal state of every user who has a refresh token.
pub fn renewals(source: &dyn Source) -> Result<Vec<Renewal>, SourceError> {
    let limit = usize::try_from(USERS_MAX).unwrap_or(usize::MAX);
    Ok(table::values(source, &Section::OidcRenewal.prefix().end(), None, limit)?)
}

/// Returns every linked user, sorted by issuer and subject.
pub fn linked_users(source: &dyn Source) -> Result<Vec<UserName>, SourceError> {
    let limit = usize::try_from(USERS_MAX).unwrap_or(usize::MAX);
    Ok(table::values(source, &Section::OidcSubject.prefix().end(), None, limit)?)
}

pub fn refresh_token(
    source: &dyn Source,
    user: &UserName,
) -> Result<Option<RefreshToken>, SourceError> {
    Ok(table::get(source, &Section::OidcRefreshToken.of(user.as_str()))?)
}

/// Returns why a session may not link its user. A link replaces the user's way to sign in, so the
/// session must have been opened that way, and not with a device's token.
pub fn link_refusal(
    source: &dyn Source,
    session: &LoginSession,
    provider: &OidcProvider,
    now: WallTime,
) -> Result<Option<AccountRefusal>, SourceError> {
    let is_proven = if let Some(account) = query::oidc_account(source, &session.user)? {
        if account.issuer == provider.issuer && session.id > state(source)?.client_changed {
            return Ok(Some(AccountRefusal::Linked(session.user.clone())));
        }
        session.token.is_none()
    } else {
        query::password(source, &session.user)?.is_none()
            || (session.token.is_none() && now < session.created.after_millis(PASSWORD_PROOF_MS))
    };
    Ok((!is_proven).then_some(AccountRefusal::LinkNeedsPassword))
}
