//! Who made each token, invitation, ticket and webhook, from feature level 5.
//!
//! Invitations, tickets and webhooks act on their maker's authority, so they work only while the
//! maker could act. A token acts as its own user, and outlives its maker. What a peer made, or
//! anyone below level 5, has no maker.
//!
//! What was made with a device password, or from level 8 with a password, also has an [`Origin`].
//! For example, Ann logs in with her password, and that login makes a key. The password is the
//! *root* of both. Revoking the login ends the key, and so does a reset of the password. Logging
//! out, or a routine change of the password, ends only the login.

use std::collections::BTreeMap;

use protocol_base::limits::{LIST_ROWS_MAX, USER_TOKENS_MAX};
use serde::{Deserialize, Serialize};

use super::credential::is_device_password;
use super::keys::{self, Section};
use super::query::state;
use super::state::AccountState;
use crate::metadata::keys::{token as token_key, token_id, user_created};
use crate::metadata::name::UserName;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::Token;

/// The most tokens that end with one root. One command must revoke them all.
pub const DEPENDENT_TOKENS_MAX: usize = 2 * USER_TOKENS_MAX as usize;

/// The most users who have such tokens. That command also reads the sessions of each.
pub const DEPENDENT_USERS_MAX: usize = 32;

/// The tokens that end with a root, each with the credential with which it ends directly.
pub(in crate::metadata) type Dependents = BTreeMap<u64, u64>;

/// Something that has a maker.
#[derive(Clone, Copy, Debug)]
pub enum Issued<'a> {
    /// A token, a ticket or a webhook. Their ids are log indexes, so they cannot clash.
    Id(u64),
    /// The invitation for a user.
    Invitation(&'a UserName),
}

impl Issued<'_> {
    pub(in crate::metadata) fn key(self) -> Vec<u8> {
        match self {
            Self::Id(id) => Section::Maker.prefix().number(id).end(),
            Self::Invitation(user) => Section::InvitationMaker.of(user.as_str()),
        }
    }
}

/// The user who made something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Maker {
    pub user: UserName,
    /// The command's log index. A user who was created later only has the same name.
    pub(in crate::metadata) index: u64,
    pub(in crate::metadata) origin: Option<Origin>,
}

/// The credentials whose end also ends something that was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct Origin {
    /// The device password or password at the start of the chain.
    pub(in crate::metadata) root: u64,
    /// The nearest login or device password, or else the root. Below level 8, the token in use.
    pub(in crate::metadata) parent: u64,
}

impl Origin {
    /// A parent that is gone without a revocation has logged out, or is the password itself.
    fn has_ended(self, source: &dyn Source) -> Result<bool, SourceError> {
        if is_token(source, self.parent)? {
            return Ok(false);
        }
        let has_password =
            !is_token(source, self.root)? && source.get(&keys::dependents(self.root))?.is_some();
        Ok(!has_password || source.get(&keys::revoked(self.parent))?.is_some())
    }
}

pub(in crate::metadata) fn is_token(source: &dyn Source, id: u64) -> Result<bool, SourceError> {
    Ok(source.get(&token_id(id))?.is_some())
}

/// Returns the maker of something. Cost: one read.
pub fn of(source: &dyn Source, issued: Issued<'_>) -> Result<Option<Maker>, SourceError> {
    Ok(table::get(source, &issued.key())?)
}

/// Returns false if the maker is disabled or departed, or used a credential that has since been
/// revoked or reset. Cost: at most eight reads.
pub fn is_active(source: &dyn Source, issued: Issued<'_>) -> Result<bool, SourceError> {
    let Some(maker) = of(source, issued)? else { return Ok(true) };
    if let Some(origin) = maker.origin
        && origin.has_ended(source)?
    {
        return Ok(false);
    }
    Ok(state(source, &maker.user)? == AccountState::Active
        && table::get::<u64>(source, &user_created(&maker.user))? <= Some(maker.index))
}

/// Returns the root with which a token ends, and all the dependents of that root. Cost: two reads.
pub(in crate::metadata) fn root_of(
    source: &dyn Source,
    token: u64,
) -> Result<Option<(u64, Dependents)>, SourceError> {
    let origin = of(source, Issued::Id(token))?.and_then(|maker| maker.origin);
    let Some(Origin { root, .. }) = origin else { return Ok(None) };
    let dependents: Option<Dependents> = table::get(source, &keys::dependents(root))?;
    Ok(dependents.filter(|it| it.contains_key(&token)).map(|it| (root, it)))
}

/// Like [`root_of`], but a device password that has no root is its own.
pub(in crate::metadata) fn chain_of(
    source: &dyn Source,
    token: u64,
) -> Result<Option<(u64, Dependents)>, SourceError> {
    match root_of(source, token)? {
        None if is_device_password(source, token)? => {
            Ok(table::get(source, &keys::dependents(token))?.map(|it| (token, it)))
        }
        found => Ok(found),
    }
}

/// Returns a token, and then those whose revocation would end it, nearest first.
pub fn with_ancestors(source: &dyn Source, token: u64) -> Result<Vec<u64>, SourceError> {
    let mut found = vec![token];
    let Some((root, dependents)) = root_of(source, token)? else { return Ok(found) };
    let parent = |id: &u64| dependents.get(id).copied().filter(|parent| *parent != root);
    for id in core::iter::successors(parent(&token), parent).chain([root]) {
        if is_token(source, id)? {
            found.push(id);
        }
    }
    Ok(found)
}

/// Returns a token, and then those that its revocation would end.
pub fn with_dependents(source: &dyn Source, token: u64) -> Result<Vec<u64>, SourceError> {
    let mut ended = vec![token];
    let Some((root, dependents)) = chain_of(source, token)? else { return Ok(ended) };
    // Ids ascend, so a token comes after its parent.
    for (id, parent) in dependents {
        if token == root || ended.contains(&parent) {
            ended.push(id);
        }
    }
    Ok(ended)
}

/// Returns the first page of the tokens and S3 keys that a user made for other users.
pub fn issued_tokens(source: &dyn Source, user: &UserName) -> Result<Vec<Token>, SourceError> {
    let created = table::get(source, &user_created(user))?.unwrap_or(0);
    let prefix = keys::issued_by(user).end();
    let from = keys::issued_by(user).number(created).end();
    let mut tokens = Vec::new();
    for hash in table::values::<[u8; 32]>(source, &prefix, Some(&from), LIST_ROWS_MAX)? {
        let key = token_key(&hash);
        tokens.push(table::get(source, &key)?.ok_or_else(|| table::missing(&key))?);
    }
    Ok(tokens)
}
