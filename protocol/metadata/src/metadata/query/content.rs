//! Lists everything in the cluster that references blocks: pins, object versions and uploads.

use core::fmt;
use core::str::FromStr;

use protocol_base::{Cid, OwnerId};

use super::{object, page};
use crate::metadata::keys::{self, Key};
use crate::metadata::lease::LeaseId;
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, UserName};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::table::{self, corrupt_name, session_of};
use crate::metadata::value::{Lease, ObjectVersion, Pin, Upload};

/// Longest cursor text. It exceeds the encoding of any key.
const CURSOR_CHARS_MAX: usize = 4096;

/// A position in the listing of [`contents`]. Its text form is opaque.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ContentCursor(Vec<u8>);

impl fmt::Display for ContentCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&bs58::encode(&self.0).into_string())
    }
}

/// The text is not a [`ContentCursor`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cursor")]
pub struct InvalidCursor;

impl FromStr for ContentCursor {
    type Err = InvalidCursor;

    fn from_str(text: &str) -> Result<Self, InvalidCursor> {
        let key = (text.len() <= CURSOR_CHARS_MAX).then(|| bs58::decode(text).into_vec().ok());
        let is_listed =
            |key: &Vec<u8>| matches!(key.first(), Some(&(keys::table::PIN | keys::table::VERSION)));
        key.flatten().filter(is_listed).map(Self).ok_or(InvalidCursor)
    }
}

/// Identifies the pin or object version that references stored content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContentName {
    /// A pin by this user.
    Pin(UserName),
    /// A version of an object.
    Version {
        /// The object.
        name: ObjectName,
        /// The version.
        version: u64,
        /// The object's current version, or `None` if that is a delete marker.
        current: Option<u64>,
    },
}

/// A pin or an object version, and its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedContent {
    /// The pin or version.
    pub name: ContentName,
    /// The root of its DAG.
    pub root: Cid,
    /// Its size in bytes.
    pub size: u64,
    /// The upload that owns its blocks.
    pub upload: OwnerId,
    /// Whether this is a version of a deleted object that awaits its purge. It is false if the bucket
    /// has its own trash period, or a move or a backup file keeps the history, because users rely on
    /// restoring it.
    pub is_deleted: bool,
}

/// A page of [`contents`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContentPage {
    /// The entries. A page can be empty without being the last.
    pub entries: Vec<NamedContent>,
    /// Where the next page starts, or `None` at the end.
    pub next: Option<ContentCursor>,
}

/// Lists all pins and then all object versions, or only the versions in `bucket`. A page ends after
/// `limit` rows, or with the entry that brings its total size to `bytes_max`.
pub fn contents(
    source: &dyn Source,
    bucket: Option<&BucketName>,
    after: Option<&ContentCursor>,
    (limit, bytes_max): (usize, u64),
) -> Result<ContentPage, SourceError> {
    let prefixes = match bucket {
        Some(bucket) => vec![Key::of(keys::table::VERSION).terminated(bucket.as_str()).end()],
        None => vec![vec![keys::table::PIN], vec![keys::table::VERSION]],
    };
    let limit = page(limit).max(1);
    let after = after.map(|after| keys::next(after.0.clone())).unwrap_or_default();
    let mut entries = Vec::new();
    let mut rows = 0;
    let mut bytes = 0_u64;
    let mut previous = None;
    for prefix in prefixes.iter().filter(|prefix| after < keys::prefix_end(prefix)) {
        for (key, value) in table::rows(source, prefix, Some(prefix.max(&after)), limit - rows)? {
            let entry = if key.starts_with(&[keys::table::PIN]) {
                let Pin { root, user, size, upload, .. } = table::value(&key, &value)?;
                Some(NamedContent {
                    name: ContentName::Pin(user),
                    root,
                    size,
                    upload,
                    is_deleted: false,
                })
            } else {
                version_entry(source, &key, table::value(&key, &value)?, &mut previous)?
            };
            rows += 1;
            bytes = bytes.saturating_add(entry.as_ref().map_or(0, |entry| entry.size));
            entries.extend(entry);
            if rows == limit || bytes >= bytes_max {
                return Ok(ContentPage { entries, next: Some(ContentCursor(key.to_vec())) });
            }
        }
    }
    Ok(ContentPage { entries, next: None })
}

/// Converts a version row, unless it is a delete marker. `previous` holds the object of the
/// preceding row and its current version.
fn version_entry(
    source: &dyn Source,
    key: &[u8],
    row: ObjectVersion,
    previous: &mut Option<(ObjectName, Option<u64>)>,
) -> Result<Option<NamedContent>, SourceError> {
    let name = name_in(key)?;
    let current = match previous {
        Some((previous, current)) if *previous == name => *current,
        // An object's first row is its newest version.
        Some(_) => row.content.is_some().then_some(row.version),
        None => object(source, &name.bucket, &name.key)?.map(|object| object.version),
    };
    *previous = Some((name.clone(), current));
    // A versioned bucket keeps the versions below a delete marker.
    let is_deleted = current.is_none()
        && crate::metadata::trash::has_only_grace(source, &name.bucket, &name.key)?
        && !is_held_by_backup(source, &name)?;
    Ok(row.content.map(|content| NamedContent {
        name: ContentName::Version { name, version: row.version, current },
        root: content.root,
        size: content.size,
        upload: content.upload,
        is_deleted,
    }))
}

/// Returns whether a deleted document keeps its history for as long as its renamed backup exists.
fn is_held_by_backup(source: &dyn Source, name: &ObjectName) -> Result<bool, ApplyError> {
    let Some(marker) = super::versions(source, &name.bucket, &name.key, None, 1)?.pop() else {
        return Ok(false);
    };
    Ok(source.get(&crate::metadata::files::rows::held_marker(marker.version))?.is_some())
}

fn name_in(key: &[u8]) -> Result<ObjectName, ApplyError> {
    let mut parts = key.get(1..).unwrap_or_default().split(|byte| *byte == 0);
    let mut text = || String::from_utf8(parts.next()?.to_vec()).ok();
    let bucket = text().and_then(|text| BucketName::try_from(text).ok());
    let object = text().and_then(|text| ObjectKey::try_from(text).ok());
    bucket
        .zip(object)
        .map(|(bucket, key)| ObjectName { bucket, key })
        .ok_or_else(|| corrupt_name(key))
}

/// Returns an upload that is referenced or within its grace period.
pub fn committed_upload(source: &dyn Source, id: OwnerId) -> Result<Option<Upload>, SourceError> {
    Ok(table::get(source, &keys::upload(id))?)
}

/// Lists the uploads that are referenced or within their grace period, in order of their ids.
pub fn committed_uploads(
    source: &dyn Source,
    after: Option<OwnerId>,
    limit: usize,
) -> Result<Vec<(OwnerId, Upload)>, SourceError> {
    let from = after.map(|after| keys::next(keys::upload(after)));
    let rows = table::rows(source, &[keys::table::UPLOAD], from.as_deref(), page(limit))?;
    let upload = |(key, value): &(bytes::Bytes, bytes::Bytes)| {
        let id = key.last_chunk().ok_or_else(|| corrupt_name(key))?;
        Ok((OwnerId::from_bytes(*id), table::value(key, value)?))
    };
    rows.iter().map(upload).collect()
}

/// Whether any session or lease could still commit an upload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenUploads {
    /// An open session, which may have single-request uploads in progress.
    pub has_session: bool,
    /// The lease of a multi-request upload that has not been committed.
    pub has_lease: bool,
}

/// Checks for open sessions and uncommitted upload leases with a session number up to
/// `last_session`. Reads every lease.
pub fn open_uploads(source: &dyn Source, last_session: u64) -> Result<OpenUploads, SourceError> {
    let mut open = OpenUploads::default();
    let mut after = None;
    loop {
        let mut leases: Vec<Lease> = super::leases(source, after.as_ref(), usize::MAX)?;
        for lease in &leases {
            match lease.id {
                LeaseId::Session(session) => open.has_session |= session <= last_session,
                LeaseId::Upload(id) if session_of(id) <= last_session => {
                    open.has_lease |= committed_upload(source, id)?.is_none();
                }
                LeaseId::Upload(_) | LeaseId::LockHolder { .. } | LeaseId::LockWaiter { .. } => {}
            }
        }
        let Some(last) = leases.pop() else { return Ok(open) };
        after = Some(last.id);
    }
}
