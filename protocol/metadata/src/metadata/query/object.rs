//! Queries for objects, versions, buckets, pins and public roots.

use bytes::Bytes;
use protocol_base::Cid;

use super::public_bucket::is_version_listed;
use super::{NamedObject, page};
use crate::metadata::keys;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, UserName};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::table::{self, corrupt_name, missing};
use crate::metadata::value::{Bucket, ObjectVersion, Pin, Published};

/// Returns an object's current version, or `None` if it is missing or deleted. Cost: one read.
pub fn object(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
) -> Result<Option<ObjectVersion>, SourceError> {
    Ok(table::get(source, &keys::object(bucket, key))?)
}

/// Returns one version of an object, which may be a delete marker. Cost: one read.
pub fn version(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    version: u64,
) -> Result<Option<ObjectVersion>, SourceError> {
    Ok(table::get(source, &keys::version(bucket, key, version))?)
}

/// Returns versions of an object, delete markers included, newest first, older than `after`.
pub fn versions(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<ObjectVersion>, SourceError> {
    let from = after.map(|after| keys::next(keys::version(bucket, key, after)));
    Ok(table::values(source, &keys::versions(bucket, key), from.as_deref(), page(limit))?)
}

/// Returns a bucket. Cost: one read.
pub fn bucket(source: &dyn Source, name: &BucketName) -> Result<Option<Bucket>, SourceError> {
    Ok(table::get(source, &keys::bucket(name))?)
}

/// Returns a page of buckets, sorted by name.
pub fn buckets(
    source: &dyn Source,
    after: Option<&BucketName>,
    limit: usize,
) -> Result<Vec<Bucket>, SourceError> {
    let from = after.map(|after| keys::next(keys::bucket(after)));
    Ok(table::values(source, &[keys::table::BUCKET], from.as_deref(), page(limit))?)
}

/// Returns a page of the objects that a user wrote, sorted by bucket and key.
pub fn owned(
    source: &dyn Source,
    user: &UserName,
    after: Option<&ObjectName>,
    limit: usize,
) -> Result<Vec<NamedObject>, SourceError> {
    owned_in(source, user, after, limit, &mut |_| Ok(Verdict::Show))
}

/// What [`owned_in`] does with an object.
pub(in crate::metadata) enum Verdict {
    Show,
    Hide,
    /// Hides the object and the rest of its bucket.
    HideBucket,
    /// Ends the page before the object.
    Stop,
}

/// Like [`owned`], for the objects that `judge` shows.
pub(in crate::metadata) fn owned_in(
    source: &dyn Source,
    user: &UserName,
    after: Option<&ObjectName>,
    limit: usize,
    judge: &mut dyn FnMut(&NamedObject) -> Result<Verdict, SourceError>,
) -> Result<Vec<NamedObject>, SourceError> {
    let since = super::account(source, user)?.since.unwrap_or(0);
    let prefix = keys::owned_by(user).end();
    let mut from = after.map(|after| keys::next(keys::owned(user, &after.bucket, &after.key)));
    let mut found = Vec::new();
    let limit = page(limit);
    while found.len() < limit {
        let rows = table::rows(source, &prefix, from.as_deref(), limit - found.len())?;
        if rows.is_empty() {
            break;
        }
        for (key, _) in rows {
            let named = named(source, &prefix, &key)?;
            let is_visible = match judge(&named)? {
                Verdict::Show => true,
                Verdict::Hide => false,
                Verdict::Stop => return Ok(found),
                Verdict::HideBucket => {
                    let bucket = keys::owned_by(user).terminated(named.name.bucket.as_str());
                    from = Some(keys::prefix_end(&bucket.end()));
                    break;
                }
            };
            from = Some(keys::next(key.to_vec()));
            // An older object was written by a removed user of the same name.
            if is_visible && named.object.version >= since {
                found.push(named);
            }
        }
    }
    Ok(found)
}

/// Loads the object that a row of the owner index refers to.
fn named(source: &dyn Source, prefix: &[u8], key: &Bytes) -> Result<NamedObject, ApplyError> {
    let text = |bytes: &[u8]| core::str::from_utf8(bytes).map(str::to_owned).ok();
    let rest = key.get(prefix.len()..).unwrap_or_default();
    let parsed = rest.iter().position(|byte| *byte == 0).and_then(|end| {
        let bucket = BucketName::try_from(text(rest.get(..end)?)?).ok()?;
        let key = ObjectKey::try_from(text(rest.get(end + 1..)?)?).ok()?;
        Some(ObjectName { bucket, key })
    });
    let name = parsed.ok_or_else(|| corrupt_name(key))?;
    let at = keys::object(&name.bucket, &name.key);
    let object = table::get(source, &at)?.ok_or_else(|| missing(&at))?;
    Ok(NamedObject { name, object })
}

/// Returns a page of pins, sorted by CID and then by user.
pub fn pins(
    source: &dyn Source,
    after: Option<(&Cid, &UserName)>,
    limit: usize,
) -> Result<Vec<Pin>, SourceError> {
    let from = after.map(|(root, user)| keys::next(keys::pin(root, user)));
    Ok(table::values(source, &[keys::table::PIN], from.as_deref(), page(limit))?)
}

/// Returns a user's pin of a root, and whether it is public. Cost: two reads.
pub fn pin(
    source: &dyn Source,
    root: &Cid,
    user: &UserName,
) -> Result<Option<(Pin, bool)>, SourceError> {
    let Some(pin) = table::get(source, &keys::pin(root, user))? else { return Ok(None) };
    Ok(Some((pin, source.get(&keys::public_pin(root, user))?.is_some())))
}

/// Returns the pins of a root, sorted by user.
pub fn pins_of(source: &dyn Source, root: &Cid, limit: usize) -> Result<Vec<Pin>, SourceError> {
    Ok(table::values(source, &keys::pins_of(root).end(), None, page(limit))?)
}

/// Returns a page of catalog rows, keyed and sorted by the object's current version. Check each row
/// with [`super::is_listed`] before disclosing it.
pub fn published(
    source: &dyn Source,
    after: Option<u64>,
    limit: usize,
) -> Result<Vec<(u64, Published)>, SourceError> {
    let from = after.map(|after| keys::next(keys::public(after)));
    let rows = table::rows(source, &[keys::table::PUBLIC], from.as_deref(), page(limit))?;
    rows.iter().map(|(key, row)| Ok((table::number_in(key)?, table::value(key, row)?))).collect()
}

/// Returns the distinct public roots in the next `limit` rows, sorted, and whether more may follow.
/// The roots of a bucket that was just made private linger here, so check each with [`is_public`].
pub fn public_roots(
    source: &dyn Source,
    after: Option<&Cid>,
    limit: usize,
) -> Result<(Vec<Cid>, bool), SourceError> {
    let from = after.map(|after| keys::prefix_end(&keys::public_roots(after).end()));
    let rows = table::rows(source, &[keys::table::PUBLIC_ROOT], from.as_deref(), page(limit))?;
    let root_in = |key: &Bytes| {
        let root = key.get(1..=Cid::BYTES).and_then(|root| Cid::from_bytes(root).ok());
        root.ok_or_else(|| corrupt_name(key))
    };
    let mut roots = rows.iter().map(|(key, _)| root_in(key)).collect::<Result<Vec<Cid>, _>>()?;
    roots.dedup();
    Ok((roots, rows.len() == page(limit)))
}

/// Rows of withdrawn folders that [`is_public`] examines. A root with more is treated as private in
/// that bucket until the scan has removed them.
const WITHDRAWN_ROWS_MAX: usize = 64;

/// Returns whether a root belongs to a public object, an object in a public bucket or folder, or a
/// public pin. Cost: one seek and a few reads, and as much again for each bucket or folder entry
/// that was just withdrawn and holds the root.
pub fn is_public(source: &dyn Source, root: &Cid) -> Result<bool, SourceError> {
    let prefix = keys::public_roots(root).end();
    let mut from = None::<Vec<u8>>;
    let mut withdrawn = 0;
    while let Some((key, value)) = table::rows(source, &prefix, from.as_deref(), 1)?.pop() {
        if value.is_empty() {
            return Ok(true);
        }
        let bucket: BucketName = table::value(&key, &value)?;
        if super::is_bucket_public(source, &bucket)? {
            return Ok(true);
        }
        if super::has_public_folders(source, &bucket)? {
            if is_version_listed(source, table::number_in(&key)?)? {
                return Ok(true);
            }
            withdrawn += 1;
            if withdrawn < WITHDRAWN_ROWS_MAX {
                from = Some(keys::next(key.to_vec()));
                continue;
            }
        }
        from = Some(keys::prefix_end(&keys::bucket_roots(root, &bucket).end()));
    }
    Ok(false)
}
