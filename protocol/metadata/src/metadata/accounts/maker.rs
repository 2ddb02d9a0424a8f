//! Who made each token, invitation, ticket and webhook, from feature level 5.
//!
//! Invitations, tickets and webhooks act on their maker's authority, so they work only while the
//! maker could act. A token acts as its own user, and outlives its maker. What a peer made, or
//! anyone below level 5, has no maker.

use std::collections::BTreeMap;

use protocol_base::limits::LIST_ROWS_MAX;
use serde::{Deserialize, Serialize};

use super::keys::{self, Section};
use super::query::state;
use super::state::AccountState;
use crate::metadata::keys::{token as token_key, token_id, user_created};
use crate::metadata::name::UserName;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::Token;

/// The most tokens that end with one device password. One command must revoke them all.
pub const DEPENDENT_TOKENS_MAX: usize = 32;

/// The tokens that end with a device password, each with the id of the token that made it.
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
    /// Present if the maker used a device password, or a token that ends with one.
    pub(in crate::metadata) device: Option<DeviceUse>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::metadata) struct DeviceUse {
    /// The device password at the start of the chain.
    pub(in crate::metadata) root: u64,
    /// The token that sent the command.
    pub(in crate::metadata) token: u64,
}

/// Returns the maker of something. Cost: one read.
pub fn of(source: &dyn Source, issued: Issued<'_>) -> Result<Option<Maker>, SourceError> {
    Ok(table::get(source, &issued.key())?)
}

/// Returns false if the maker is disabled or departed, or used a device password that has since
/// been revoked. Cost: at most five reads.
pub fn is_active(source: &dyn Source, issued: Issued<'_>) -> Result<bool, SourceError> {
    let Some(maker) = of(source, issued)? else { return Ok(true) };
    if let Some(device) = maker.device
        && source.get(&token_id(device.token))?.is_none()
    {
        return Ok(false);
    }
    Ok(state(source, &maker.user)? == AccountState::Active
        && table::get::<u64>(source, &user_created(&maker.user))? <= Some(maker.index))
}

/// Returns whether a token is a device password. Cost: one read.
pub fn is_device_password(source: &dyn Source, token: u64) -> Result<bool, SourceError> {
    Ok(source.get(&keys::device(token))?.is_some())
}

/// Returns the device password with which a token ends. Cost: at most two reads.
pub fn ends_with(source: &dyn Source, token: u64) -> Result<Option<u64>, SourceError> {
    let device = of(source, Issued::Id(token))?.and_then(|maker| maker.device);
    let Some(DeviceUse { root, .. }) = device else { return Ok(None) };
    Ok(is_device_password(source, root)?.then_some(root))
}

/// Returns a token and those whose revocation would end it.
pub fn with_ancestors(source: &dyn Source, token: u64) -> Result<Vec<u64>, SourceError> {
    let Some(root) = ends_with(source, token)? else { return Ok(vec![token]) };
    let dependents: Dependents = table::get(source, &keys::device(root))?.unwrap_or_default();
    let parents = core::iter::successors(Some(token), |id| dependents.get(id).copied());
    Ok(parents.chain([root]).collect())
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
