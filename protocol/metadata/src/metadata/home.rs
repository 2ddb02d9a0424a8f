//! Homes: the bucket that holds a user's own files. They need feature level 4.
//!
//! A home is *private*: being unrestricted gives no access to it. If it gets another owner, it stays
//! private but is nobody's home. From level 7 any bucket can be made private, and a new bucket
//! cannot take the name of a home that is yet to be created. From level 8 every new bucket is
//! private until its owner opens it, and an administrator can make a bucket its owner's home. Every query
//! fails only if the state cannot be read.

use std::collections::BTreeMap;

use super::keys::{self, Key};
use super::name::{BucketName, UserName};
use super::source::{Source, SourceError};
use super::value::Bucket;
use super::{query, table};

/// How the name of a home starts.
pub const NAME_PREFIX: &str = "home-";

/// The letters of a user's name that a home's name uses. That leaves room for any log index.
const NAME_LETTERS_MAX: usize = 36;

/// Returns the name that a user's home gets unless it is taken.
#[must_use]
pub fn preferred_name(user: &str) -> String {
    let letters = user.to_ascii_lowercase().replace(['.', '_'], "-");
    let letters: String = letters.chars().take(NAME_LETTERS_MAX).collect();
    format!("{NAME_PREFIX}{letters}").trim_end_matches('-').to_owned()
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

/// The key of the flag that an owner chose to open a bucket.
pub(super) fn opened_key(bucket: &BucketName) -> Vec<u8> {
    Key::of(keys::table::HOME).bytes(&[3]).text(bucket.as_str()).end()
}

/// Returns whether unrestricted users can read a bucket although its owner never chose that.
pub fn is_open_by_default(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(!is_private(source, bucket)? && source.get(&opened_key(bucket))?.is_none())
}

/// Returns whether a bucket is its owner's home. Cost: one read.
pub fn is_home(source: &dyn Source, bucket: &Bucket) -> Result<bool, SourceError> {
    Ok(of(source, &bucket.owner)?.as_ref() == Some(&bucket.name))
}

/// Returns a user's home. Cost: one read.
pub fn of(source: &dyn Source, user: &UserName) -> Result<Option<BucketName>, SourceError> {
    Ok(table::get(source, &home_key(user))?)
}

/// Returns whether a bucket is hidden from unrestricted users. Cost: one read.
pub fn is_private(source: &dyn Source, bucket: &BucketName) -> Result<bool, SourceError> {
    Ok(source.get(&private_key(bucket))?.is_some())
}

/// Returns the users who have no home yet, and whose [`preferred_name`] passes `is_wanted`.
/// Cost: one scan of the users, and a read for each match.
pub(super) fn claimants(
    source: &dyn Source,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<UserName>, SourceError> {
    let mut found = Vec::new();
    for user in query::user_names(source)? {
        if is_wanted(&preferred_name(user.as_str())) && of(source, &user)?.is_none() {
            found.push(user);
        }
    }
    Ok(found)
}

/// Returns the buckets that are named like a user's home, each with that user, unless they are private
/// and named after their owner. Of several users who share a name, the bucket's owner is preferred.
/// Cost: two reads per user.
pub fn lookalikes(source: &dyn Source) -> Result<Vec<(Bucket, UserName)>, SourceError> {
    let mut found = BTreeMap::new();
    for user in query::user_names(source)? {
        if let Ok(name) = BucketName::try_from(preferred_name(user.as_str()))
            && let Some(bucket) = query::bucket(source, &name)?
            && !(preferred_name(bucket.owner.as_str()) == name.as_str()
                && is_private(source, &name)?)
            && (bucket.owner == user || !found.contains_key(&name))
        {
            found.insert(name, (bucket, user));
        }
    }
    Ok(found.into_values().collect())
}

/// Returns whether any bucket but the user's own home is private. Cost: at most two reads.
pub(super) fn has_others(source: &dyn Source, user: &UserName) -> Result<bool, SourceError> {
    Ok(match table::get::<usize>(source, PRIVATE_COUNT_KEY)? {
        None => false,
        Some(1) => of(source, user)?.is_none(),
        Some(_) => true,
    })
}
