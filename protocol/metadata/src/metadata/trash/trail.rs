//! Follows a file from one of its versions, through saves and moves, to the name that it has now.

use std::collections::BTreeSet;

use protocol_base::Cid;

use super::lineage::{Position, split_change};
use super::rows::{self, Replaced};
use crate::metadata::name::{ObjectKey, ObjectName, UserName};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::value::Bucket;
use crate::metadata::{query, table};

// Commands depend on these bounds, so a change needs a new feature level.
/// The moves and renumberings that one search follows.
const HOPS_MAX: usize = 32;
/// The records of changes that one search reads.
const CHANGES_MAX: usize = 4096;
/// The newer versions among which a search looks for a delete marker.
const VERSIONS_MAX: usize = 128;

/// What became of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Trail {
    /// Its key now. `None` if it was deleted or left the bucket, or if the records do not tell.
    pub(super) key: Option<ObjectKey>,
    /// The last command until which it is known to have had its first name.
    pub(super) departure: Option<Position>,
    /// The users who moved it. `None` stands for a move whose user is unknown.
    pub(super) movers: BTreeSet<Option<UserName>>,
    /// The log index and the new key of each move.
    pub(super) moves: Vec<(u64, ObjectKey)>,
}

impl Trail {
    /// Follows the file that had `version` under `key`.
    pub(super) fn of(
        source: &dyn Source,
        bucket: &Bucket,
        mut key: ObjectKey,
        mut version: u64,
    ) -> Result<Self, ApplyError> {
        let mut trail = Self::default();
        let mut changes_left = CHANGES_MAX;
        let mut last_hop = 0;
        for _ in 0..HOPS_MAX {
            // The version itself may have been thinned, so follow the saves that replaced it.
            let prefix = rows::changes_of(bucket, &key).end();
            let changes = table::rows(source, &prefix, None, changes_left.max(1))?;
            changes_left = changes_left.saturating_sub(changes.len());
            let mut successor = version;
            for (row, value) in changes {
                let replaced: Option<Replaced> = table::value(&row, &value)?;
                if replaced.is_some_and(|it| it.version == successor) {
                    let (_, position) = split_change(&row)?;
                    (version, successor) = (successor, position.1);
                    if trail.movers.is_empty() {
                        trail.departure = Some(position);
                    }
                }
            }
            let current = query::object(source, &bucket.name, &key)?;
            if current.is_some_and(|it| it.version == successor) {
                return Ok(Self { key: Some(key), ..trail });
            }
            let Some((index, name, number)) = next_hop(source, version, last_hop)? else {
                // An editor's save can interrupt the records, but it leaves no delete marker.
                let versions = query::versions(source, &bucket.name, &key, None, VERSIONS_MAX)?;
                let mut since_deletion = versions.iter().take_while(|it| !it.is_delete_marker());
                trail.key = since_deletion.any(|it| it.version == version).then_some(key);
                break;
            };
            if name.bucket != bucket.name {
                break;
            }
            if name.key != key {
                trail.movers.insert(mover(source, &name, index)?);
                trail.moves.push((index, name.key.clone()));
            }
            (key, version, last_hop) = (name.key, number, index);
        }
        Ok(trail)
    }
}

/// Returns the last version in which a key is known to have had this content.
pub fn version_with(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    root: Cid,
) -> Result<Option<u64>, SourceError> {
    let prefix = rows::changes_of(bucket, key).end();
    let replaced = table::values::<Option<Replaced>>(source, &prefix, None, CHANGES_MAX)?;
    let replaced = replaced.into_iter().flatten().map(|it| (it.version, it.root));
    let kept = query::versions(source, &bucket.name, key, None, VERSIONS_MAX)?;
    let kept = kept.into_iter().filter_map(|it| Some((it.version, it.content?.root)));
    Ok(replaced.chain(kept).filter(|(_, other)| *other == root).map(|(version, _)| version).max())
}

/// Returns the first move or renumbering of a version after a log index: its own index, and the
/// version's new name and number.
fn next_hop(
    source: &dyn Source,
    version: u64,
    after: u64,
) -> Result<Option<(u64, ObjectName, u64)>, ApplyError> {
    let newest_first = rows::forwards(version).end();
    let hops = source.scan(&newest_first, Some(&rows::forward(version, after)), HOPS_MAX + 1)?;
    let Some((row, value)) = hops.last().filter(|_| hops.len() <= HOPS_MAX) else {
        return Ok(None);
    };
    let (name, number) = table::RowReader::new(row, value)?.take()?;
    Ok(Some((!table::number_in(row)?, name, number)))
}

/// Returns the user who moved a file to `name` at a log index.
fn mover(
    source: &dyn Source,
    name: &ObjectName,
    index: u64,
) -> Result<Option<UserName>, ApplyError> {
    if let Some(user) = table::get(source, &rows::mover(index))? {
        return Ok(Some(user));
    }
    // Below level 6, only the version that the move wrote tells.
    Ok(query::version(source, &name.bucket, &name.key, index)?.map(|version| version.owner))
}
