//! Decides whether a *late edit*, one whose file has since moved or been deleted, would gain readers.
//!
//! A computer that was offline cannot know that its copy was taken out of a folder before the folder
//! was shared. Gateways and the state machine share this rule.

use core::str::FromStr;
use std::collections::BTreeSet;

use protocol_base::WallTime;

use super::lineage::{Position, renamed_to};
use super::rows;
use super::trail::Trail;
use crate::metadata::access::Access;
use crate::metadata::files::desktop_trash;
use crate::metadata::files::rows::{self as file_rows, LinkTarget, Tenure};
use crate::metadata::files::sharing::{self, Sharing};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName, UserName};
use crate::metadata::path_grant::rows::SharedPath;
use crate::metadata::path_grant::{self, PathGrant, Recipient};
use crate::metadata::policy::{Action, Operation, Rights};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{accounts, query, share, table};

/// The links above one file that are examined. Any more count as new readers.
const LINKS_MAX: usize = 256;

/// The version on which an edit is based, and the key that it had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EditBase {
    pub key: ObjectKey,
    /// Zero for a new file, or if the version is unknown.
    pub version: u64,
}

impl FromStr for EditBase {
    type Err = ();

    /// Parses `VERSION/KEY`.
    fn from_str(text: &str) -> Result<Self, ()> {
        let (version, key) = text.split_once('/').ok_or(())?;
        Ok(Self { key: key.parse().map_err(drop)?, version: version.parse().map_err(drop)? })
    }
}

/// Where an edit's file is now, and whether the edit must wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// `None` if the file is deleted, in a desktop's trash, unknown or closed to the user.
    pub key: Option<ObjectKey>,
    pub gains_readers: bool,
}

/// Judges a write of the edit to `target`, which defaults to the file's key, or else its old one.
pub fn judge(
    source: &dyn Source,
    user: &UserName,
    rights: &Rights,
    base: &EditBase,
    target: Option<&ObjectKey>,
    now: WallTime,
) -> Result<Verdict, SourceError> {
    let mut verdict = judge_commit(source, user, rights, base, target, now)?;
    // A recipient may ask only about a folder to which the file, or its folder, has really moved.
    if let Some(folder) = target.map(folder_of).filter(|it| *it != folder_of(&base.key))
        && rights.base_access() < Some(Access::Write)
        && verdict.key.as_ref().is_none_or(|key| *key != base.key && folder_of(key) != folder)
    {
        let renamed = renamed_to(source, rights.bucket(), folder_of(&base.key))?;
        verdict.gains_readers |= renamed.as_deref() != Some(folder);
    }
    Ok(verdict)
}

/// The part of [`judge`] that a commit repeats. The search for a renamed folder is too slow for that.
pub(in crate::metadata) fn judge_commit(
    source: &dyn Source,
    user: &UserName,
    rights: &Rights,
    base: &EditBase,
    target: Option<&ObjectKey>,
    now: WallTime,
) -> Result<Verdict, SourceError> {
    let bucket = &rights.bucket().name;
    let trail = Trail::of(source, rights.bucket(), base.key.clone(), base.version)?;
    let current = trail.key.as_ref().map(|it| query::object(source, bucket, it)).transpose()?;
    let tags = current.flatten().map(|version| version.tags);
    let key = trail.key.filter(|key| {
        let read = Operation::on_object(Action::GetObject, key.as_str());
        let is_discarded = desktop_trash::contains(key.as_str()) && *key != base.key;
        !is_discarded && rights.allows(&read.with_existing_tags(tags.as_ref()))
    });
    let target = target.or(key.as_ref()).unwrap_or(&base.key);
    let joins_file = key.as_ref().is_some_and(|key| folder_of(key) == folder_of(target));
    let stays_in_folder = folder_of(&base.key) == folder_of(target);
    let is_recipient = rights.base_access() < Some(Access::Write);
    let at_old_key = query::object(source, bucket, &base.key)?;
    let compare = |is_move| {
        let departure = trail.departure.unwrap_or((WallTime::default(), base.version));
        let readers = EarlierReaders { source, bucket, key: &base.key, departure, is_move };
        readers.include_those_of(target, user, now).map(|are_included| !are_included)
    };
    // With invented bases, a recipient could probe for the owner's other shares. Their answer
    // therefore depends on those shares only after a recorded move or deletion.
    let gains_readers = if joins_file {
        trail.movers.iter().any(|mover| mover.as_ref() != Some(user)) && compare(true)?
    } else if key.as_ref() == Some(&base.key) {
        // This user is moving the file, which may have another user's edit.
        !is_recipient && at_old_key.is_some_and(|it| it.owner != *user) && compare(true)?
    } else if !stays_in_folder {
        // The edit, or a new file, follows the folder that it was in.
        compare(base.version == 0)?
    } else if trail.departure.is_some() || (base.version > 0 && !is_recipient) {
        compare(false)?
    } else {
        // Without records, a file under the old key is taken for the same one.
        at_old_key.is_none() && (is_recipient || compare(false)?)
    };
    Ok(Verdict { key, gains_readers })
}

/// Returns whether restoring a deleted file would show it to a share, link or publication that did not
/// reach it when `marker` deleted it.
pub fn restore_gains_readers(
    source: &dyn Source,
    bucket: &BucketName,
    key: &ObjectKey,
    marker: &ObjectVersion,
    now: WallTime,
) -> Result<bool, SourceError> {
    let departure = (marker.modified, marker.version);
    let readers = EarlierReaders { source, bucket, key, departure, is_move: false };
    Ok(!readers.include_recipients_of(key, &marker.owner, now)?)
}

fn folder_of(key: &ObjectKey) -> &str {
    key.as_str().trim_end_matches(|it| it != '/')
}

/// Those who could read a file when it left its name.
struct EarlierReaders<'a> {
    source: &'a dyn Source,
    bucket: &'a BucketName,
    key: &'a ObjectKey,
    departure: Position,
    /// Whether the edit follows a move. Only the readers that the move added are then new.
    is_move: bool,
}

impl EarlierReaders<'_> {
    /// Returns whether they include every present reader of `target`, apart from the edit's author.
    fn include_those_of(
        &self,
        target: &ObjectKey,
        author: &UserName,
        now: WallTime,
    ) -> Result<bool, SourceError> {
        let groups = accounts::query::grants_on(self.source, self.bucket)?;
        let admissions = groups.keys().map(rows::group_joined);
        for row in admissions.chain([rows::bucket_opened(self.bucket)]) {
            if self.has_grown(&row)? {
                return Ok(false);
            }
        }
        self.include_recipients_of(target, author, now)
    }

    /// Like [`Self::include_those_of`], for the readers who have only a share, link or publication.
    fn include_recipients_of(
        &self,
        target: &ObjectKey,
        author: &UserName,
        now: WallTime,
    ) -> Result<bool, SourceError> {
        let grants = self.grants_above(target)?;
        let mut earlier = BTreeSet::from([Recipient::User(author.clone())]);
        for grant in grants.iter().chain(&self.grants_above(self.key)?) {
            let has_new_members = match &grant.recipient {
                Recipient::Group(group) => self.has_grown(&rows::group_joined(group))?,
                Recipient::User(_) => false,
            };
            if !has_new_members && self.was_shared_by(grant.id, grant.key.as_str())? {
                earlier.insert(grant.recipient.clone());
            }
        }
        Ok(grants.iter().all(|grant| earlier.contains(&grant.recipient))
            && self.include_links_to(target, now)?
            && (self.rows_above(Sharing::Publication, target)?.is_empty()
                || self.was_published()?))
    }

    fn include_links_to(&self, target: &ObjectKey, now: WallTime) -> Result<bool, SourceError> {
        let mut members = Vec::new();
        for row in self.rows_above(Sharing::Link, target)? {
            let Some(LinkTarget { group, .. }) = table::get(self.source, &row)? else { continue };
            let prefix = file_rows::members(group).end();
            members.extend(table::rows(self.source, &prefix, None, LINKS_MAX + 1)?);
            if members.len() > LINKS_MAX {
                return Ok(false);
            }
        }
        for (member, _) in members {
            if let Some(link) = share::query::share(self.source, table::number_in(&member)?)?
                && link.expires.is_none_or(|expires| now < expires)
                && !link.is_fixed(self.source)?
                && !self.was_shared_by(link.id, link.scope.key())?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn was_published(&self) -> Result<bool, SourceError> {
        for row in self.rows_above(Sharing::Publication, self.key)? {
            let tenure: Option<Tenure> = table::get(self.source, &file_rows::tenure(&row))?;
            if self.is_move || tenure.is_some_and(|it| it.shared_since < self.departure.1) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns whether the link or grant `id`, which leads to `path` now, gave access to the file.
    fn was_shared_by(&self, id: u64, path: &str) -> Result<bool, SourceError> {
        let key = self.key.as_str();
        let covers = |path: &str| key == path || (path.ends_with('/') && key.starts_with(path));
        let path_then = sharing::former_key(self.source, id, self.departure)?;
        let existed = self.is_move || id < self.departure.1;
        Ok((self.is_move && covers(path))
            || (existed && covers(path_then.as_deref().unwrap_or(path))))
    }

    /// Returns whether the bucket or group of `row` has admitted someone since the file left.
    fn has_grown(&self, row: &[u8]) -> Result<bool, SourceError> {
        Ok(!self.is_move && table::get::<u64>(self.source, row)? > Some(self.departure.1))
    }

    fn grants_above(&self, key: &ObjectKey) -> Result<Vec<PathGrant>, SourceError> {
        let mut grants = Vec::new();
        for row in self.rows_above(Sharing::Grant, key)? {
            let path = table::get::<SharedPath>(self.source, &row)?.unwrap_or_default();
            grants.extend(path_grant::query::load(self.source, &path.ids)?);
        }
        Ok(grants)
    }

    /// Returns the [`Sharing::row`] of `key` and of each folder above it that is shared in this way.
    fn rows_above(&self, wanted: Sharing, key: &ObjectKey) -> Result<Vec<Vec<u8>>, SourceError> {
        let name = ObjectName { bucket: self.bucket.clone(), key: key.clone() };
        let mut shared = sharing::covering(self.source, &name)?;
        shared.retain(|(kind, _)| *kind == wanted);
        Ok(shared.iter().map(|(kind, path)| kind.row(self.bucket, path)).collect())
    }
}
