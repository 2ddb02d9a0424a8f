//! The token in a peer's `admin-token` file, and the administrator that a peer acts as.
//!
//! From feature level 5, a peer can bind that token to itself, so that its removal revokes the token.

use std::collections::BTreeSet;

use protocol_base::PeerId;
use serde::{Deserialize, Serialize};

use super::keys::Section;
use crate::metadata::name::UserName;
use crate::metadata::principal::Principal;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::{Role, Token, User};
use crate::metadata::{query, table};

/// The label of a token that a peer has bound or reset.
pub const LABEL: &str = "admin-token file";

/// The bound token. There is only one, because a reset revokes its predecessor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    pub token: u64,
    pub user: UserName,
    /// The peers that have the file. Empty once the removal of one of them has revoked the token.
    pub peers: BTreeSet<PeerId>,
}

pub(in crate::metadata) fn key() -> Vec<u8> {
    Section::TokenFile.prefix().end()
}

pub fn binding(source: &dyn Source) -> Result<Option<Binding>, SourceError> {
    Ok(table::get(source, &key())?)
}

/// Returns an active administrator, preferably `admin`.
pub fn administrator(source: &dyn Source) -> Result<Option<Principal>, SourceError> {
    let check = |user: User| match user.role {
        Role::Admin => Ok(Some(Principal::of(source, user)?).filter(Principal::is_active)),
        Role::User => Ok(None),
    };
    if let Some(user) = query::user(source, &UserName::admin())?
        && let Some(principal) = check(user)?
    {
        return Ok(Some(principal));
    }
    let mut after = None;
    loop {
        let page = query::users(source, after.as_ref(), usize::MAX)?;
        let Some(last) = page.last() else { return Ok(None) };
        after = Some(last.name.clone());
        if let Some(found) = page.into_iter().find_map(|user| check(user).transpose()) {
            return found.map(Some);
        }
    }
}

/// Returns the token that was created with the cluster, unless it is revoked.
pub fn founding(source: &dyn Source) -> Result<Option<Token>, SourceError> {
    let Some(settings) = query::settings(source)? else { return Ok(None) };
    // Token ids are log indexes, so the founding token comes first.
    let first = query::tokens(source, Some(&UserName::admin()), None, 1)?.pop();
    Ok(first.filter(|token| token.created == settings.founded))
}

/// Returns the valid tokens that peers have written to files, oldest first.
pub fn issued(source: &dyn Source) -> Result<Vec<Token>, SourceError> {
    let mut users = BTreeSet::from([UserName::admin()]);
    users.extend(binding(source)?.map(|binding| binding.user));
    users.extend(administrator(source)?.map(|principal| principal.user().name.clone()));
    let founding = founding(source)?.map(|token| token.id);
    let mut tokens = Vec::new();
    for user in &users {
        tokens.extend(query::tokens(source, Some(user), None, usize::MAX)?);
    }
    tokens.retain(|token| Some(token.id) == founding || token.label.as_str() == LABEL);
    tokens.sort_by_key(|token| token.id);
    Ok(tokens)
}
