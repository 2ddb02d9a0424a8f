//! Queries for grants, token expiry, pin ownership and the audit log.

use protocol_base::limits::{GRANTS_MAX, LIST_ROWS_MAX};
use protocol_base::{Cid, WallTime};

use super::page;
use crate::metadata::access::{Access, Account, Grant};
use crate::metadata::audit::AuditEntry;
use crate::metadata::keys;
use crate::metadata::keys::AuditClass;
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::Pin;

pub(in crate::metadata) fn account(
    source: &dyn Source,
    user: &UserName,
) -> Result<Account, SourceError> {
    Ok(table::get(source, &keys::account(user))?.unwrap_or_default())
}

pub(in crate::metadata) fn grant(
    source: &dyn Source,
    bucket: &BucketName,
    user: &UserName,
) -> Result<Option<Access>, SourceError> {
    Ok(table::get::<Grant>(source, &keys::grant(bucket, user))?.map(|grant| grant.access))
}

/// Returns all grants on a bucket, sorted by user.
pub fn grants_on(source: &dyn Source, bucket: &BucketName) -> Result<Vec<Grant>, SourceError> {
    Ok(table::values(source, &keys::grants_on(bucket).end(), None, GRANTS_MAX)?)
}

/// Returns all grants of a user, sorted by bucket.
pub fn grants_of(source: &dyn Source, user: &UserName) -> Result<Vec<Grant>, SourceError> {
    Ok(table::values(source, &keys::grants_of(user).end(), None, GRANTS_MAX)?)
}

/// Returns the time from which a token is invalid, or `None` if it does not expire.
pub fn token_expiry(source: &dyn Source, id: u64) -> Result<Option<WallTime>, SourceError> {
    Ok(table::get(source, &keys::token_expiry(id))?)
}

/// Returns whether the current user of this name pinned `root`.
pub(in crate::metadata) fn has_pin(
    source: &dyn Source,
    root: &Cid,
    user: &UserName,
) -> Result<bool, SourceError> {
    let key = match account(source, user)?.since {
        Some(since) => keys::account_pin(since, root),
        None => keys::pin(root, user),
    };
    Ok(source.get(&key)?.is_some())
}

/// Returns a page of the pins of the current user of this name. The pins of a user created at
/// level 1 have no index, so finding them scans all pins.
pub(in crate::metadata) fn pins_by(
    source: &dyn Source,
    user: &UserName,
    after: Option<&Cid>,
    limit: usize,
) -> Result<Vec<Pin>, SourceError> {
    let mut pins = Vec::new();
    let limit = page(limit);
    if let Some(since) = account(source, user)?.since {
        let from = after.map(|root| keys::next(keys::account_pin(since, root)));
        let prefix = keys::account_pins(since).end();
        for root in table::values::<Cid>(source, &prefix, from.as_deref(), limit)? {
            let key = keys::pin(&root, user);
            pins.push(table::get(source, &key)?.ok_or_else(|| table::missing(&key))?);
        }
        return Ok(pins);
    }
    let mut after = after.map(|root| (*root, user.clone()));
    while pins.len() < limit {
        let from = after.as_ref().map(|(root, user)| (root, user));
        let rows = super::pins(source, from, LIST_ROWS_MAX)?;
        let Some(last) = rows.last() else { break };
        after = Some((last.root, last.user.clone()));
        pins.extend(rows.into_iter().filter(|pin| pin.user == *user));
    }
    pins.truncate(limit);
    Ok(pins)
}

/// Returns a page of the audit log, newest first, with indexes below `after`.
pub fn audit_log(
    source: &dyn Source,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<AuditEntry>, SourceError> {
    let mut entries: Vec<AuditEntry> = Vec::new();
    for class in [AuditClass::Admin, AuditClass::User] {
        let from = after.map(|index| keys::next(keys::audit(class, index)));
        let prefix = keys::audits(class).end();
        entries.extend(table::values(source, &prefix, from.as_deref(), page(limit))?);
    }
    entries.sort_by_key(|entry| core::cmp::Reverse(entry.index));
    entries.truncate(page(limit));
    Ok(entries)
}
