//! Works out what an object was at an earlier time, and where that version is now.
//!
//! The version table cannot tell, because versions are removed, moved and renumbered. Each change
//! of an object's current version therefore records the one that it replaced. The first such record
//! after a time gives the state at that time. Creating an object needs no record, because the
//! version's own timestamp shows that it did not exist before.

use protocol_base::WallTime;
use protocol_base::limits::HISTORY_FORWARDS_MAX;

use super::point::FIRST_INDEX;
use super::rows::{self, BucketTrash, Forward, Labels};
use super::scan::{Page, Scope, scan};
use super::{Point, TrashRefusal};
use crate::metadata::name::{ObjectKey, ObjectName};
use crate::metadata::s3::{self, Attributes, Version, Versioning};
use crate::metadata::source::{ApplyError, Source, SourceError};
use crate::metadata::value::{Bucket, ObjectVersion};
use crate::metadata::{files, keys, query, table};

/// What returns an object to an earlier time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RevertAction {
    /// A new version with the earlier content.
    Restore,
    /// A delete marker, because the object did not exist.
    Delete,
    /// The object cannot be reverted, because the earlier version is no longer retained.
    Lost,
}

impl RevertAction {
    /// Returns its name in the HTTP API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Restore => "restore",
            Self::Delete => "delete",
            Self::Lost => "lost",
        }
    }
}

/// An object that differs from its earlier state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevertStep {
    pub action: RevertAction,
    /// The current version, if the object exists.
    pub current: Option<u64>,
}

/// How an object differs from its state at an earlier time.
pub(in crate::metadata) enum Difference {
    Same,
    Created,
    Lost,
    Changed(Box<Earlier>),
}

/// An earlier version that is retained.
pub(in crate::metadata) struct Earlier {
    /// The name that it has now.
    pub(in crate::metadata) name: ObjectName,
    /// Its row under that name.
    pub(in crate::metadata) stored: ObjectVersion,
    /// That row with the earlier labels, and the attributes that a copy gets.
    pub(in crate::metadata) original: Version,
}

/// Returns the time up to which a bucket's changes may have no record.
pub(super) fn start_of(
    source: &dyn Source,
    bucket: &Bucket,
) -> Result<Option<WallTime>, ApplyError> {
    let upgraded: Option<WallTime> = table::get(source, &rows::history_start())?;
    Ok(upgraded.max(BucketTrash::of(source, &bucket.name)?.history_start))
}

/// Checks that the objects of a bucket can return to a point, and that this could be undone.
pub fn check_revertible(
    source: &dyn Source,
    bucket: &Bucket,
    to: Point,
    now: WallTime,
) -> Result<Result<(), TrashRefusal>, SourceError> {
    let name = bucket.name.clone();
    let mode = s3::query::config(source, &name)?.versioning;
    let mut starts = [start_of(source, bucket)?, Some(bucket.created)];
    if to.index > FIRST_INDEX {
        // A start in the future comes from a clock that has been corrected since.
        starts[0].take_if(|start| *start > now);
        let created: Option<u64> = table::get(source, &files::rows::bucket_created(&name))?;
        starts[1].take_if(|_| created.is_some_and(|it| it - 1 <= to.index));
    }
    let start = starts.into_iter().flatten().max().unwrap_or_default();
    Ok(if mode == Versioning::Unversioned {
        Err(TrashRefusal::Unversioned(name))
    } else if mode == Versioning::Suspended || bucket.keep_versions == Some(1) {
        Err(TrashRefusal::Irreversible(name))
    } else if to.time < start {
        Err(TrashRefusal::BeforeHistory { bucket: name, start })
    } else {
        Ok(())
    })
}

/// Returns a page of the objects that differ from their state at a point. The result is exact only
/// if [`check_revertible`] accepts that point.
pub fn plan(
    source: &dyn Source,
    bucket: &Bucket,
    scope: &Scope,
    to: Point,
) -> Result<Page<RevertStep>, SourceError> {
    let examine = |key: &ObjectKey| Ok(step_to(source, bucket, key, to)?);
    Ok(scan(source, &tables_of(bucket), scope, None, examine)?)
}

/// Returns the tables that together name every key that exists or has changed.
pub(super) fn tables_of(bucket: &Bucket) -> [Vec<u8>; 2] {
    [keys::objects(&bucket.name).end(), rows::changes_in(bucket).end()]
}

/// Like [`plan`], for one object.
pub fn step_to(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    to: Point,
) -> Result<Option<RevertStep>, SourceError> {
    let current = query::object(source, &bucket.name, key)?;
    let action = match difference(source, bucket, key, current.as_ref(), to)? {
        Difference::Same => return Ok(None),
        Difference::Created => RevertAction::Delete,
        Difference::Lost => RevertAction::Lost,
        Difference::Changed(_) => RevertAction::Restore,
    };
    Ok(Some(RevertStep { action, current: current.map(|current| current.version) }))
}

/// Returns whether a move after a point brought the file `key` from outside the folder `prefix`. A restore
/// of that folder does not bring back the file's old name, so it must not delete the new one.
///
/// A prefix without a final slash stands for one file. A file with too many moves counts as from outside.
pub fn came_from_outside(
    source: &dyn Source,
    bucket: &Bucket,
    prefix: &str,
    key: &ObjectKey,
    to: Point,
) -> Result<bool, SourceError> {
    let is_folder = prefix.is_empty() || prefix.ends_with('/');
    let (mut key, mut before) = (key.clone(), u64::MAX);
    for _ in 0..HISTORY_FORWARDS_MAX {
        let (moves, earlier) =
            (rows::origins_of(bucket, &key).end(), rows::origin(bucket, &key, before));
        let Some((row, value)) = table::rows(source, &moves, Some(&earlier), 1)?.pop() else {
            return Ok(false);
        };
        let (index, (at, from)): (u64, (WallTime, ObjectName)) =
            (!table::number_in(&row)?, table::value(&row, &value)?);
        if !to.precedes((at, index)) {
            return Ok(false);
        } else if !is_folder || from.bucket != bucket.name || !from.key.as_str().starts_with(prefix)
        {
            return Ok(true);
        }
        (key, before) = (from.key, index - 1);
    }
    Ok(true)
}

/// Returns whether [`super::TrashOp::ExpireHistory`] has work.
pub fn has_expired_history(source: &dyn Source) -> Result<bool, SourceError> {
    let Some(clock) = query::cluster_clock(source)? else { return Ok(false) };
    let (from, until) = rows::expired_by(clock.now);
    Ok(!source.scan(&from, Some(&until), 1)?.is_empty())
}

pub(in crate::metadata) fn difference(
    source: &dyn Source,
    bucket: &Bucket,
    key: &ObjectKey,
    current: Option<&ObjectVersion>,
    to: Point,
) -> Result<Difference, ApplyError> {
    let Some((_, replaced)) = to.next_change(source, bucket, key)? else {
        let is_new = current.is_some_and(|it| to.precedes((it.modified, it.version)));
        return Ok(if is_new { Difference::Created } else { Difference::Same });
    };
    let Some(replaced) = replaced.filter(|it| !to.precedes((it.modified, it.version))) else {
        return Ok(if current.is_some() { Difference::Created } else { Difference::Same });
    };
    let name = ObjectName { bucket: bucket.name.clone(), key: key.clone() };
    let content = current.and_then(|current| current.content.as_ref());
    let has_content = content.is_some_and(|content| content.root == replaced.root);
    let Some(earlier) = locate(source, name, replaced.version)? else {
        return Ok(if has_content { Difference::Same } else { Difference::Lost });
    };
    if let Some(current) = current.filter(|_| has_content) {
        let attributes = s3::query::attributes(source, &bucket.name, key, current.version)?;
        let Version { object, attributes: original } = &earlier.original;
        if Labels::of(current, &attributes) == Labels::of(object, original)
            && attributes.inherited().headers == original.headers
        {
            return Ok(Difference::Same);
        }
    }
    Ok(Difference::Changed(Box::new(earlier)))
}

impl Labels {
    /// Returns `None` for a delete marker.
    pub(in crate::metadata) fn of(
        version: &ObjectVersion,
        attributes: &Attributes,
    ) -> Option<Self> {
        let content_type = version.content.as_ref()?.content_type.clone();
        Some(Self {
            tags: version.tags.clone(),
            content_type,
            metadata: attributes.metadata.clone(),
        })
    }
}

/// Follows a version through the moves and renumberings since it had this name and number.
pub(super) fn locate(
    source: &dyn Source,
    mut name: ObjectName,
    mut number: u64,
) -> Result<Option<Earlier>, ApplyError> {
    let mut labels: Option<Labels> = None;
    for _ in 0..=HISTORY_FORWARDS_MAX {
        let found = query::version(source, &name.bucket, &name.key, number)?;
        if let Some(stored) = found.filter(|found| !found.is_delete_marker()) {
            let attributes = s3::query::attributes(source, &name.bucket, &name.key, number)?;
            let mut original =
                Version { object: stored.clone(), attributes: attributes.inherited() };
            if let Some((labels, content)) = labels.zip(original.object.content.as_mut()) {
                content.content_type = labels.content_type;
                original.object.tags = labels.tags;
                original.attributes.metadata = labels.metadata;
            }
            return Ok(Some(Earlier { name, stored, original }));
        }
        let forward = newest_forward(source, number, labels.is_none())?;
        let Some(forward) = forward.filter(|it| it.name != name || it.version != number) else {
            break;
        };
        labels = labels.or(forward.labels);
        (name, number) = (forward.name, forward.version);
    }
    Ok(None)
}

/// Returns where a version went last. Its labels are expensive to decode, so they are optional.
fn newest_forward(
    source: &dyn Source,
    number: u64,
    with_labels: bool,
) -> Result<Option<Forward>, ApplyError> {
    let found = table::rows(source, &rows::forwards(number).end(), None, 1)?.pop();
    let Some((key, row)) = found else { return Ok(None) };
    if with_labels {
        return table::value(&key, &row).map(Some);
    }
    let (name, version) = table::RowReader::new(&key, &row)?.take()?;
    Ok(Some(Forward { name, version, labels: None }))
}
