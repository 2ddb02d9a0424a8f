//! Homes: the bucket that holds a user's own files. They need feature level 4.
//!
//! A home is *private*: being unrestricted gives no access to it. If it gets another owner, it stays
//! private but is nobody's home. Every query fails only if the state cannot be read.

use super::keys::{self, Key};
use super::name::{BucketName, UserName};
use super::source::{Source, SourceError};
use super::table;

/// The letters of a user's name that a home's name uses. That leaves room for any log index.
const NAME_LETTERS_MAX: usize = 36;

/// Returns the name that a user's home gets unless it is taken.
#[must_use]
pub fn preferred_name(user: &str) -> String {
    let letters = user.to_ascii_lowercase().replace(['.', '_'], "-");
    let letters: String = letters.chars().take(NAME_LETTERS_MAX).collect();
    format!("home-{letters}").trim_end_matches('-').to_owned()
}

/// The key of the name of a user's home.
pub(super) fn home_key(user: &UserName) -> Vec<u8> {
    Key::of(keys::table::HOME).bytes(&[0]).text(user.as_str()).end()
}

/// The key of the flag that makes a bucket private.
pub(super) fn private_key(bucket: &BucketName) -> Vec<u8> {
    Key::of(keys::table::HOME).bytes(&[1]).text(bucket.as_str()).end()
}

/// The key of the number of private buckets. Absent if there are none.
pub(super) const PRIVATE_COUNT_KEY: &[u8] = &[keys::table::HOME, 2];

/// Returns a user's home. Cost: one read.
pub fn of(source: &dyn Source, user: &UserName) -> Result<Option<BucketName>, SourceError> {
    Ok(table::get(source, &home_key(user))?)
}

/// Returns whether a bucket was created as a home. Cost: one read.
pub fn is_private(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(source.get(&private_key(bucket))?.is_some())
}

/// Returns whether any bucket but the user's own home is private. Cost: at most two reads.
pub(super) fn has_others(source: &dyn Source, user: &UserName) -> Result<bool, SourceError> {
    Ok(match table::get::<usize>(source, PRIVATE_COUNT_KEY)? {
        None => false,
        Some(1) => of(source, user)?.is_none(),
        Some(_) => true,
    })
}
