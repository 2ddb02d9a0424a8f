//! Queries for locks and leases.

use protocol_base::OwnerId;
use protocol_base::limits::{LEASES_MAX, LOCK_WAITERS_MAX};

use super::page;
use crate::metadata::keys;
use crate::metadata::lease::LeaseId;
use crate::metadata::name::{LockName, UserName};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::{Lease, Lock, LockWaiter};

/// Returns a lock, or `None` if it is free. Cost: one read.
pub fn lock(source: &dyn Source, name: &LockName) -> Result<Option<Lock>, SourceError> {
    Ok(table::get(source, &keys::lock(name))?)
}

/// Returns a page of held locks, sorted by name.
pub fn locks(
    source: &dyn Source,
    after: Option<&LockName>,
    limit: usize,
) -> Result<Vec<Lock>, SourceError> {
    let from = after.map(|after| keys::next(keys::lock(after)));
    Ok(table::values(source, &[keys::table::LOCK], from.as_deref(), page(limit))?)
}

/// Returns a page of the held locks whose names start with `prefix`.
pub(in crate::metadata) fn locks_under(
    source: &dyn Source,
    prefix: &str,
    after: Option<&LockName>,
    limit: usize,
) -> Result<Vec<Lock>, SourceError> {
    let prefix = keys::Key::of(keys::table::LOCK).text(prefix).end();
    let from = after.map(|after| keys::next(keys::lock(after))).filter(|from| *from > prefix);
    if from.as_ref().is_some_and(|from| !from.starts_with(&prefix)) {
        return Ok(Vec::new());
    }
    Ok(table::values(source, &prefix, from.as_deref(), page(limit))?)
}

/// Returns a lock's waiters in queue order. There are at most [`LOCK_WAITERS_MAX`].
pub fn lock_waiters(source: &dyn Source, name: &LockName) -> Result<Vec<LockWaiter>, SourceError> {
    let limit = LOCK_WAITERS_MAX as usize;
    Ok(table::values(source, &keys::waiters(name).end(), None, limit)?)
}

/// Returns a page of leases in key order. A new leader starts its timers from these.
pub fn leases(
    source: &dyn Source,
    after: Option<&LeaseId>,
    limit: usize,
) -> Result<Vec<Lease>, SourceError> {
    let from = after.map(|after| keys::next(keys::lease(after)));
    Ok(table::values(source, &[keys::table::LEASE], from.as_deref(), page(limit))?)
}

/// Returns a user's unfinished uploads, sorted by id. Cost: a scan of all unfinished uploads.
pub fn uploads_of(source: &dyn Source, user: &UserName) -> Result<Vec<OwnerId>, SourceError> {
    let limit = usize::try_from(LEASES_MAX).unwrap_or(usize::MAX);
    let mut uploads = Vec::new();
    for lease in table::values::<Lease>(source, &keys::upload_leases(), None, limit)? {
        if let LeaseId::Upload(upload) = lease.id
            && lease.user.as_ref() == Some(user)
            && !super::is_orphaned(source, &lease)?
        {
            uploads.push(upload);
        }
    }
    Ok(uploads)
}
