//! Tells from the records of changes how long a file or folder has had its name, and where it went.

use core::cmp::Reverse;

use protocol_base::WallTime;

use super::history::locate;
use super::rows::{self, Replaced};
use crate::metadata::name::{ObjectKey, ObjectName};
use crate::metadata::query::{self, ListQuery, NamedObject};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::table;
use crate::metadata::value::Bucket;

/// The objects that one query examines. Commands depend on it, so a change needs a new level.
const OBJECTS_MAX: usize = 64;

/// The records that one query reads. A change needs a new level too.
const CHANGES_MAX: usize = 2048;

/// The timestamp and log index of a command.
pub(in crate::metadata) type Position = (WallTime, u64);

/// Splits the key of a [`rows::change`] into its start, without the terminator, and its position.
pub(super) fn split_change(row: &[u8]) -> Result<(&[u8], Position), ApplyError> {
    let without_last = |bytes: usize| &row[..row.len().saturating_sub(bytes)];
    let at = WallTime::from_unix_millis(table::number_in(without_last(8))?);
    Ok((without_last(17), (at, table::number_in(row)?)))
}

/// Returns a time since which a file or folder is known to have had its name without interruption.
pub(in crate::metadata) fn named_since(
    source: &dyn Source,
    bucket: &Bucket,
    key: &str,
) -> Result<Option<WallTime>, ApplyError> {
    let is_folder = key.ends_with('/');
    let limit = if is_folder { OBJECTS_MAX } else { 1 };
    let sample = ListQuery { prefix: key.to_owned(), limit, ..ListQuery::default() };
    let mut objects = query::list(source, &bucket.name, &sample)?.objects;
    objects.retain(|found| is_folder || found.name.key.as_str() == key);
    let mut starts = Vec::new();
    for NamedObject { name, object } in &objects {
        let prefix = rows::changes_of(bucket, &name.key).end();
        let mut start = WallTime::default();
        let (mut last_at, mut last_index) = Position::default();
        // The name was free in between unless each version is the one that the last change wrote.
        for (row, value) in table::rows(source, &prefix, None, CHANGES_MAX / objects.len())? {
            let replaced: Option<Replaced> = table::value(&row, &value)?;
            if let Some(first) = replaced.filter(|it| it.version != last_index) {
                start = first.modified.max(last_at);
            }
            (last_at, last_index) = split_change(&row)?.1;
        }
        starts.push(if object.version == last_index {
            start
        } else {
            object.modified.max(last_at)
        });
    }
    Ok(starts.into_iter().min())
}

/// Returns the folder of the same bucket to which the last file that left `folder` was moved.
pub fn renamed_to(
    source: &dyn Source,
    bucket: &Bucket,
    folder: &str,
) -> Result<Option<String>, SourceError> {
    let prefix = rows::changes_in(bucket).text(folder).end();
    let mut changes = table::rows(source, &prefix, None, CHANGES_MAX)?;
    changes.sort_by_key(|(row, _)| Reverse(row.last_chunk::<8>().copied()));
    for (row, value) in changes.iter().take(OBJECTS_MAX) {
        let (name, _) = split_change(row)?;
        if let Some(Ok(relative)) = name.get(prefix.len()..).map(str::from_utf8)
            && let Ok(key) = ObjectKey::new(&format!("{folder}{relative}"))
            && let Some(old) = table::value::<Option<Replaced>>(row, value)?
            && let Some(found) =
                locate(source, ObjectName { bucket: bucket.name.clone(), key }, old.version)?
            && found.name.bucket == bucket.name
            && let Some(other) = found.name.key.as_str().strip_suffix(relative)
            && other.ends_with('/')
            && !other.starts_with(folder)
            && query::object(source, &bucket.name, &found.name.key)?.is_some()
        {
            return Ok(Some(other.to_owned()));
        }
        // A sync that renames a folder deletes some markers afterwards.
        if !name.ends_with(b"/") {
            break;
        }
    }
    Ok(None)
}
