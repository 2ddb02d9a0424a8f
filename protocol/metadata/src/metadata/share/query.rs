//! Reads of the link table. Every function fails only if the state cannot be read.

use protocol_base::WallTime;
use protocol_base::limits::LIST_ROWS_MAX;

use super::{Share, keys};
use crate::metadata::keys::{Key, next, prefix_end};
use crate::metadata::name::{BucketName, UserName};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// A set of links that has an index.
#[derive(Clone, Copy, Debug)]
pub enum Index<'a> {
    All,
    User(&'a UserName),
    Bucket(&'a BucketName),
}

impl Index<'_> {
    fn prefix(self) -> Key {
        match self {
            Self::All => keys::shares(),
            Self::User(user) => keys::of_user(user),
            Self::Bucket(bucket) => keys::in_bucket(bucket),
        }
    }
}

/// Returns a link. Cost: one read.
pub fn share(source: &dyn Source, id: u64) -> Result<Option<Share>, SourceError> {
    Ok(table::get(source, &keys::share(id))?)
}

/// Returns the link whose URL ends in `secret`, whether or not it is active. Cost: two reads.
pub fn by_secret(source: &dyn Source, secret: &str) -> Result<Option<Share>, SourceError> {
    match table::get(source, &keys::by_secret(secret))? {
        Some(id) => share(source, id),
        None => Ok(None),
    }
}

/// Returns a page of links, oldest first.
pub fn shares(
    source: &dyn Source,
    index: Index<'_>,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<Share>, SourceError> {
    let from = after.map(|id| next(index.prefix().number(id).end()));
    let limit = limit.min(LIST_ROWS_MAX);
    let mut shares = Vec::new();
    for (key, _) in table::rows(source, &index.prefix().end(), from.as_deref(), limit)? {
        let row = keys::share(table::number_in(&key)?);
        shares.push(table::get(source, &row)?.ok_or_else(|| table::missing(&row))?);
    }
    Ok(shares)
}

/// Returns the ids of up to `limit` expired links that a purge at cluster time `now` removes.
pub fn due(source: &dyn Source, now: WallTime, limit: usize) -> Result<Vec<u64>, SourceError> {
    let until = prefix_end(&keys::scheduled(now).end());
    let rows = source.scan(&keys::schedule().end(), Some(&until), limit)?;
    rows.iter().map(|(key, _)| table::number_in(key).map_err(SourceError::from)).collect()
}
