//! What makes a file more than its key, from feature level 4: its history survives an editor's save,
//! and its links follow it or end.
//!
//! `apply/objects/save.rs` and `apply/sharing/moves.rs` maintain the rows. The queries here fail only if the state
//! cannot be read, and check no permissions.

pub mod desktop_trash;
pub(super) mod rows;
pub(super) mod scratch;
pub mod sharing;

use protocol_base::limits::SAVE_GAP_MS;
use protocol_base::{Cid, Codec, WallTime};

use super::name::{BucketName, LockName, NameError, ObjectName, UserName};
use super::source::{Source, SourceError};
use super::value::ObjectVersion;
use super::{keys, query, table};
use rows::LinkTarget;
pub use scratch::is_scratch_for;

const LOCK_SEPARATOR: &str = "/dav:";
const LOCK_HASH_BYTES: usize = 16;

/// Returns the name of a file's lock: `BUCKET/dav:HASH`, because a key can be longer than a lock's
/// name. A bucket's name and a hash always fit.
pub fn lock_name(ObjectName { bucket, key }: &ObjectName) -> Result<LockName, NameError> {
    let hash =
        hex::encode(&Cid::of(Codec::Raw, key.as_str().as_bytes()).digest()[..LOCK_HASH_BYTES]);
    LockName::new(&format!("{bucket}{LOCK_SEPARATOR}{hash}"))
}

/// Returns whether a name has the form that [`lock_name`] produces.
#[must_use]
pub fn is_lock_name(name: &str) -> bool {
    name.split_once(LOCK_SEPARATOR).is_some_and(|(_, hash)| {
        hash.len() == 2 * LOCK_HASH_BYTES && hash.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

/// Returns whether links from before level 4 still wait for a purge to bind them to their files.
pub fn has_unbound_links(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(source.get(&rows::binding_cursor())?.is_some())
}

/// Returns whether `user` removed a name so recently that writing it again completes a save.
pub fn is_being_saved(
    source: &dyn Source,
    ObjectName { bucket, key }: &ObjectName,
    user: &UserName,
    now: WallTime,
) -> Result<bool, SourceError> {
    if let Some(newest) = query::versions(source, bucket, key, None, 1)?.pop() {
        return Ok(newest.is_delete_marker() && is_recent(&newest, user, now, SAVE_GAP_MS));
    }
    // An unversioned bucket keeps no delete marker.
    let target: Option<LinkTarget> = table::get(source, &rows::target(bucket, key.as_str()))?;
    Ok(target.and_then(|it| it.absence).is_some_and(|absence| absence.is_save_by(user, now)))
}

/// Returns whether a user and a bucket have both existed without interruption since a log index.
/// A bucket from before level 4 counts as older than any index.
pub fn have_existed_since(
    source: &dyn Source,
    user: &UserName,
    bucket: &BucketName,
    index: u64,
) -> Result<bool, SourceError> {
    for (record, creation) in [
        (keys::user(user), keys::user_created(user)),
        (keys::bucket(bucket), rows::bucket_created(bucket)),
    ] {
        if source.get(&record)?.is_none() || table::get::<u64>(source, &creation)? > Some(index) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Returns whether `user` wrote a version within `window_ms` of `now`.
pub(super) fn is_recent(
    version: &ObjectVersion,
    user: &UserName,
    now: WallTime,
    window_ms: u64,
) -> bool {
    version.owner == *user && is_within(version.modified, now, window_ms)
}

/// The leader's clock can also step back, so the order of the two times does not matter.
pub(super) fn is_within(then: WallTime, now: WallTime, window_ms: u64) -> bool {
    then.as_unix_millis().abs_diff(now.as_unix_millis()) <= window_ms
}
