//! The stored record of a folder operation, and of what it did with each file.
//!
//! The encoding is frozen. The rows expire with their bucket's history.

use core::fmt;

use protocol_base::WallTime;
use protocol_base::limits::{FOLDER_OPERATIONS_MAX, FOLDER_REMARKS_MAX, LIST_ROWS_MAX};
use serde::{Deserialize, Serialize};

use super::{FolderAction, FolderRequest, Merge};
use crate::metadata::accounts::credential::Scope;
use crate::metadata::actor::Actor;
use crate::metadata::command::{Op, RequestId};
use crate::metadata::files::sharing::Notice;
use crate::metadata::name::ObjectKey;
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::RequestContext;
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::{self, Versioning};
use crate::metadata::source::{Source, SourceError};
use crate::metadata::trash::TrashOp;
use crate::metadata::{keys, table};

/// An operation that is running or has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FolderOperation {
    /// The log index that began it. Versions with a higher number are newer than the operation.
    pub id: u64,
    pub started: WallTime,
    pub request: FolderRequest,
    /// Who began it. A logout leaves only the user, whom `scope` still limits.
    pub actor: Actor,
    pub scope: Option<Scope>,
    /// The request that began it, for the conditions of policies.
    pub context: RequestContext,
    pub counts: Counts,
    pub stage: Stage,
}

/// How far an operation has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// The selected files when it began, without folder markers.
    pub files: u64,
    pub done: u64,
    /// The files and markers that were refused.
    pub refused: u64,
    /// The files that it replaced or deleted at its destination.
    pub replaced: u64,
    /// The steps that have stored remarks.
    pub(in crate::metadata) remarks: u64,
}

/// What the next step does. A cursor is the first key that has not been examined. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    Files(String),
    /// Deletes what a [`Merge::Overwrite`] has not replaced.
    Leftovers(String),
    /// Takes the links of a moved folder along, after the one with this id.
    Links(Option<u64>),
    /// Takes its shares with people along, and then records the rename.
    Grants(String),
    /// It ended at this log index.
    Ended(u64, Ending),
}

/// Why an operation ended. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// It examined every file.
    Finished,
    /// A user asked for that.
    Stopped,
    /// Its user lost a right or their credential.
    Failed(Refusal),
}

/// A file or marker that an operation has handled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandledFile {
    pub operation: u64,
    /// Its key before the operation.
    pub key: ObjectKey,
    /// The version or delete marker that was written, restored or purged. `None` if an undo leaves it.
    pub version: Option<u64>,
}

/// What the user must be told about a step. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Remark {
    Refused(ObjectKey, Refusal),
    Sharing(Notice),
}

impl Counts {
    /// Returns the counts of an operation that has yet to handle this many files.
    #[must_use]
    pub fn of(files: u64) -> Self {
        Self { files, ..Self::default() }
    }
}

impl HandledFile {
    /// Returns the [`Self::version`] for a file's command and its outcome.
    #[must_use]
    pub const fn version_of(op: &Op, outcome: &Outcome) -> Option<u64> {
        match (op, outcome) {
            (Op::Trash(TrashOp::Discard { marker, .. }), _) => Some(*marker),
            (_, Outcome::Written(written)) => Some(written.version),
            (_, Outcome::Deleted { version }) => *version,
            _ => None,
        }
    }
}

impl FolderOperation {
    #[must_use]
    pub const fn ending(&self) -> Option<&Ending> {
        if let Stage::Ended(_, ending) = &self.stage { Some(ending) } else { None }
    }

    /// Returns the request that takes back this operation's own versions, and replaces nothing.
    ///
    /// # Errors
    /// Why no request can do that.
    pub fn undo(&self) -> Result<FolderRequest, &'static str> {
        let folder = self.request.folder.clone();
        let undo = match &self.request.action {
            _ if self.ending().is_none() => return Err("it is still running"),
            // A replaced file shares its history with the newcomer, so only a restore can part them.
            _ if self.counts.replaced > 0 => {
                return Err(
                    "it replaced files, which are now earlier versions of their replacements",
                );
            }
            FolderAction::Move { to, .. } => FolderRequest::new(
                to.clone(),
                FolderAction::Move { to: folder, merge: Merge::Keep },
            ),
            FolderAction::Copy { to, .. } => FolderRequest::new(to.clone(), FolderAction::Delete),
            FolderAction::Delete => {
                FolderRequest::new(folder, FolderAction::Restore { allows_new_readers: false })
            }
            FolderAction::Restore { .. } | FolderAction::Purge => {
                return Err("only a move, a copy or a deletion can be undone");
            }
        };
        Ok(FolderRequest { written_by: Some(self.id), ..undo })
    }
}

/// Like [`FolderOperation::undo`], but also refuses one that needs a trash which its bucket lacks.
pub fn undo(
    source: &dyn Source,
    operation: &FolderOperation,
) -> Result<Result<FolderRequest, &'static str>, SourceError> {
    let Ok(undo) = operation.undo() else { return Ok(operation.undo()) };
    let mode = s3::query::config(source, &undo.folder.bucket)?.versioning;
    let has_trash = matches!(mode, Versioning::Native | Versioning::Enabled);
    Ok(if has_trash || undo.destination().is_some() {
        Ok(undo)
    } else {
        Err("its bucket keeps no deleted files")
    })
}

impl fmt::Display for FolderAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Move { .. } => "move",
            Self::Copy { .. } => "copy",
            Self::Delete => "delete",
            Self::Restore { .. } => "restore",
            Self::Purge => "purge",
        })
    }
}

/// The keys of the table.
pub(in crate::metadata) mod rows {
    use super::RequestId;
    use crate::metadata::keys::{Key, table};

    pub(super) const RUNNING: &[u8] = &[table::FOLDER_OPERATION, 0];
    pub(super) const OPERATIONS: &[u8] = &[table::FOLDER_OPERATION, 1];
    pub(super) const HANDLED: &[u8] = &[table::FOLDER_OPERATION, 2];

    fn numbered(section: &[u8], number: u64) -> Vec<u8> {
        [section, &number.to_be_bytes()].concat()
    }

    /// A flag while an operation runs.
    pub(in crate::metadata) fn running(id: u64) -> Vec<u8> {
        numbered(RUNNING, id)
    }

    /// A [`super::FolderOperation`]. The newest sorts first.
    pub(in crate::metadata) fn operation(id: u64) -> Vec<u8> {
        numbered(OPERATIONS, !id)
    }

    /// The [`super::HandledFile`] of the step at a log index.
    pub(in crate::metadata) fn handled(index: u64) -> Vec<u8> {
        numbered(HANDLED, index)
    }

    /// The prefix of an operation's lists of [`super::Remark`]. A step's log index follows it.
    pub(in crate::metadata) fn remarks(id: u64) -> Key {
        Key::of(table::FOLDER_OPERATION).bytes(&[3]).number(id)
    }

    /// The id of the operation that a request began. A long operation pushes its own response out of
    /// the table of recent requests.
    pub(in crate::metadata) fn begun_by(request: RequestId) -> Vec<u8> {
        Key::of(table::FOLDER_OPERATION).bytes(&[4]).bytes(&request.0).end()
    }
}

pub fn operation(source: &dyn Source, id: u64) -> Result<Option<FolderOperation>, SourceError> {
    Ok(table::get(source, &rows::operation(id))?)
}

/// Returns the id of the operation that a request began.
pub fn begun_by(source: &dyn Source, request: RequestId) -> Result<Option<u64>, SourceError> {
    Ok(table::get(source, &rows::begun_by(request))?)
}

/// Returns the operations that have not ended, oldest first.
pub fn running(source: &dyn Source) -> Result<Vec<FolderOperation>, SourceError> {
    let mut found = Vec::new();
    for (flag, _) in table::rows(source, rows::RUNNING, None, FOLDER_OPERATIONS_MAX)? {
        let id = table::number_in(&flag)?;
        found.push(operation(source, id)?.ok_or_else(|| table::missing(&flag))?);
    }
    Ok(found)
}

/// Returns the newest [`LIST_ROWS_MAX`] operations with an id above `after`, newest first.
pub fn newest(source: &dyn Source, after: u64) -> Result<Vec<FolderOperation>, SourceError> {
    let found = source.scan(rows::OPERATIONS, Some(&rows::operation(after)), LIST_ROWS_MAX)?;
    found.iter().map(|(key, value)| Ok(table::value(key, value)?)).collect()
}

/// Returns the id of the operation that wrote a version or delete marker.
pub fn writer_of(source: &dyn Source, version: u64) -> Result<Option<u64>, SourceError> {
    let step = table::get::<HandledFile>(source, &rows::handled(version))?;
    Ok(step.filter(|it| it.version == Some(version)).map(|it| it.operation))
}

/// Returns an operation's remarks, in order.
pub fn remarks(source: &dyn Source, id: u64) -> Result<Vec<Remark>, SourceError> {
    let steps = table::values::<Vec<_>>(source, &rows::remarks(id).end(), None, FOLDER_REMARKS_MAX);
    Ok(steps?.concat())
}

/// A page of the files that an operation has handled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandledPage {
    pub files: Vec<HandledFile>,
    /// The log index at which the next page starts, unless the operation has ended before it.
    pub next: Option<u64>,
}

/// Returns the files of the steps from the log index `start` on.
pub fn handled(
    source: &dyn Source,
    operation: &FolderOperation,
    start: u64,
) -> Result<HandledPage, SourceError> {
    let start = start.max(operation.id);
    let end = if let Stage::Ended(index, _) = operation.stage { Some(index + 1) } else { None };
    let until =
        end.map_or_else(|| keys::prefix_end(rows::HANDLED), |it| rows::handled(it.max(start)));
    let found = source.scan(&rows::handled(start), Some(&until), LIST_ROWS_MAX)?;
    let (mut files, mut next) = (Vec::new(), start);
    for (key, value) in &found {
        let file: HandledFile = table::value(key, value)?;
        files.extend((file.operation == operation.id).then_some(file));
        next = table::number_in(key)? + 1;
    }
    Ok(HandledPage { files, next: (end.is_none() || found.len() == LIST_ROWS_MAX).then_some(next) })
}
