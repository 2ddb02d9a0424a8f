//! Rebuilds the changes of each key.
//!
//! A record holds only the version that a change replaced, so the next record or the current version
//! tells what it wrote. A version that no record wrote has created its key.

use protocol_base::limits::SAVE_GAP_MS;
use protocol_base::{Cid, WallTime};

use super::Change;
use crate::metadata::name::{ObjectKey, ObjectName, UserName};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::trash::history::{locate, start_of, tables_of};
use crate::metadata::trash::lineage::{Position, split_change};
use crate::metadata::trash::rows::{self, Replaced};
use crate::metadata::trash::scan::{Page, Scope, scan};
use crate::metadata::value::Bucket;
use crate::metadata::{query, table};

/// The most records of one key. A key with more has only those of a shorter period.
const RECORDS_MAX: usize = 256;
/// Those periods, in milliseconds before the key's newest version.
const PERIODS_MS: [u64; 4] = [u64::MAX, 86_400_000, 600_000, 1];

type Record = (Position, Option<Replaced>);

/// Returns a page of the keys that have changed since the start of the bucket's history.
pub fn changes(
    source: &dyn Source,
    bucket: &Bucket,
    scope: &Scope,
    now: WallTime,
) -> Result<Page<Vec<Change>>, SourceError> {
    let start = start_of(source, bucket)?.filter(|start| *start <= now);
    let examine = |key: &ObjectKey| {
        let name = ObjectName { bucket: bucket.name.clone(), key: key.clone() };
        Ok(Some(changes_of(source, bucket, &name, start, now)?).filter(|it| !it.is_empty()))
    };
    Ok(scan(source, &tables_of(bucket), scope, None, examine)?)
}

fn changes_of(
    source: &dyn Source,
    bucket: &Bucket,
    name: &ObjectName,
    start: Option<WallTime>,
    now: WallTime,
) -> Result<Vec<Change>, ApplyError> {
    let (records, is_complete) = records_of(source, bucket, &name.key, now)?;
    let current = query::object(source, &name.bucket, &name.key)?.and_then(|it| {
        Some(Replaced { version: it.version, modified: it.modified, root: it.content?.root })
    });
    let mut changes: Vec<Change> = Vec::new();
    let mut add = |(at, index): Position, before: Option<Replaced>, after: Option<Cid>| {
        if Some(at) <= start {
            return Ok::<_, ApplyError>(());
        }
        let mover = table::get(source, &rows::mover(index))?;
        let is_move = mover.is_some();
        let user = mover.map_or_else(|| author(source, name, index), |it| Ok(Some(it)))?;
        let before_version = before.map_or(0, |it| it.version);
        let before = before.map(|it| it.root);
        // A save through a drive leaves a record of its empty placeholder, but no version.
        if user.is_some() || before != after {
            changes.push(Change { index, at, user, before, before_version, after, is_move });
        }
        Ok(())
    };
    let mut previous: Option<&Record> = None;
    for record in records.iter().map(Some).chain([None]) {
        let state = record.map_or(current, |(_, replaced)| *replaced);
        let created = state.filter(|it| previous.is_none_or(|((_, index), _)| it.version > *index));
        if let Some((position, before)) = previous {
            add(*position, *before, state.filter(|_| created.is_none()).map(|it| it.root))?;
        }
        if let Some(created) = created.filter(|_| is_complete || previous.is_some()) {
            add((created.modified, created.version), None, Some(created.root))?;
        }
        previous = record;
    }
    attribute_saves(&mut changes);
    Ok(changes)
}

/// Returns a key's newest records in the order of the log, and whether those are all.
fn records_of(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    now: WallTime,
) -> Result<(Vec<Record>, bool), ApplyError> {
    let prefix = rows::changes_of(bucket, key).end();
    let mut newest = now;
    for period in PERIODS_MS {
        let since = WallTime::from_unix_millis(newest.as_unix_millis().saturating_sub(period));
        let from = rows::change(bucket, key, since, 0);
        let found = table::rows(source, &prefix, Some(&from), RECORDS_MAX + 1)?;
        if found.len() <= RECORDS_MAX {
            let mut records: Vec<Record> = Vec::new();
            for (row, value) in &found {
                records.push((split_change(row)?.1, table::value(row, value)?));
            }
            records.sort_by_key(|((_, index), _)| *index);
            return Ok((records, period == u64::MAX));
        }
        let version = query::versions(source, &bucket.name, key, None, 1)?.pop();
        newest = version.map_or(now, |it| it.modified);
    }
    Ok((Vec::new(), false))
}

/// Returns the user whose command at `index` changed a key.
fn author(
    source: &dyn Source,
    name: &ObjectName,
    index: u64,
) -> Result<Option<UserName>, ApplyError> {
    if let Some(user) = table::get(source, &rows::author(index))? {
        return Ok(Some(user));
    }
    if let Some(version) = query::version(source, &name.bucket, &name.key, index)? {
        return Ok(Some(version.owner));
    }
    // A version that has got another number has another owner too.
    let moved = locate(source, name.clone(), index)?.map(|it| it.stored);
    Ok(moved.filter(|it| it.version == index).map(|it| it.owner))
}

/// A drive can save a file by deleting it and writing it again. The cluster then removes the delete
/// marker, which was the writer's own.
fn attribute_saves(changes: &mut [Change]) {
    for position in 1..changes.len() {
        if let [deletion, write] = &mut changes[position - 1..=position]
            && (deletion.user.is_none() && deletion.after.is_none())
            && write.after != deletion.before
            && write.at <= deletion.at.after_millis(SAVE_GAP_MS)
        {
            deletion.user.clone_from(&write.user);
        }
    }
}
