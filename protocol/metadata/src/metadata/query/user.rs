//! Queries for users and their tokens.

use protocol_base::limits::USERS_MAX;

use super::page;
use crate::metadata::accounts;
use crate::metadata::actor::Actor;
use crate::metadata::keys;
use crate::metadata::name::UserName;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::{Token, User};

/// Returns a user. Cost: one read.
pub fn user(source: &dyn Source, name: &UserName) -> Result<Option<User>, SourceError> {
    Ok(table::get(source, &keys::user(name))?)
}

/// Returns the name of the user who is called exactly `name`, or else of the only one whose name
/// differs from it in case. Cost: at most 16 reads for each character.
pub fn user_ignoring_case(
    source: &dyn Source,
    name: &UserName,
) -> Result<Option<UserName>, SourceError> {
    /// Stored spellings of one prefix, beyond which a name counts as ambiguous.
    const SPELLINGS_MAX: usize = 8;

    if source.get(&keys::user(name))?.is_some() {
        return Ok(Some(name.clone()));
    }
    let mut prefixes = vec![vec![keys::table::USER]];
    for byte in name.as_str().bytes() {
        let mut cases = vec![byte.to_ascii_lowercase(), byte.to_ascii_uppercase()];
        cases.dedup();
        for start in core::mem::take(&mut prefixes) {
            for case in &cases {
                let prefix = [&start[..], &[*case]].concat();
                if !table::rows(source, &prefix, None, 1)?.is_empty() {
                    prefixes.push(prefix);
                }
            }
        }
        if prefixes.len() > SPELLINGS_MAX {
            return Ok(None);
        }
    }
    let mut found = Vec::new();
    for row in prefixes {
        found.extend(table::get::<User>(source, &row)?);
    }
    Ok(found.pop().filter(|_| found.is_empty()).map(|user| user.name))
}

/// Returns a page of users, sorted by name.
pub fn users(
    source: &dyn Source,
    after: Option<&UserName>,
    limit: usize,
) -> Result<Vec<User>, SourceError> {
    let from = after.map(|after| keys::next(keys::user(after)));
    Ok(table::values(source, &[keys::table::USER], from.as_deref(), page(limit))?)
}

/// Returns the names of all users, sorted. Cost: one scan.
pub fn user_names(source: &dyn Source) -> Result<Vec<UserName>, SourceError> {
    let limit = usize::try_from(USERS_MAX).unwrap_or(usize::MAX);
    let users: Vec<User> = table::values(source, &[keys::table::USER], None, limit)?;
    Ok(users.into_iter().map(|user| user.name).collect())
}

/// Looks up a token by the SHA-256 of its secret, and returns its user and id. Cost: two reads.
pub fn user_of_token(
    source: &dyn Source,
    hash: &[u8; 32],
) -> Result<Option<(User, u64)>, SourceError> {
    let token: Option<Token> = table::get(source, &keys::token(hash))?;
    let Some(token) = token else { return Ok(None) };
    Ok(user(source, &token.user)?.map(|user| (user, token.id)))
}

/// Returns a token by its id. Cost: two reads.
pub fn token(source: &dyn Source, id: u64) -> Result<Option<Token>, SourceError> {
    let hash: Option<[u8; 32]> = table::get(source, &keys::token_id(id))?;
    Ok(hash.map_or(Ok(None), |hash| table::get(source, &keys::token(&hash)))?)
}

/// Returns false if the actor's token, session or password has ended or belongs to another user,
/// or if that user is disabled. It does not check expiry. Cost: at most four reads.
pub fn is_valid(source: &dyn Source, actor: &Actor) -> Result<bool, SourceError> {
    let Actor::Bearer { user, token } = actor else { return Ok(true) };
    if !accounts::query::profile(source, user)?.is_active() {
        return Ok(false);
    }
    let hash: Option<[u8; 32]> = table::get(source, &keys::token_id(*token))?;
    let Some(hash) = hash else { return accounts::query::is_login_of(source, user, *token) };
    let found: Option<Token> = table::get(source, &keys::token(&hash))?;
    Ok(found.is_some_and(|found| found.user == *user))
}

/// Returns a page of tokens, oldest first, for one user or for all.
pub fn tokens(
    source: &dyn Source,
    of: Option<&UserName>,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<Token>, SourceError> {
    let at = |id: u64| match of {
        Some(user) => keys::tokens_of(user).number(id).end(),
        None => keys::token_id(id),
    };
    let prefix = of.map_or(vec![keys::table::TOKEN_ID], |user| keys::tokens_of(user).end());
    let from = after.map(|after| keys::next(at(after)));
    let rows = table::rows(source, &prefix, from.as_deref(), page(limit))?;
    let mut tokens = Vec::with_capacity(rows.len());
    for (key, _) in rows {
        let by_id = keys::token_id(table::number_in(&key)?);
        let hash: [u8; 32] = table::get(source, &by_id)?.ok_or_else(|| table::missing(&by_id))?;
        let by_hash = keys::token(&hash);
        tokens.push(table::get(source, &by_hash)?.ok_or_else(|| table::missing(&by_hash))?);
    }
    Ok(tokens)
}
