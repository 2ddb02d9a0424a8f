//! Decides whether a folder operation may begin, and which command each of its files gets.
//!
//! The state machine runs these functions for each step, so a change of their results needs a new
//! feature level. The peer that receives a request runs them too: to refuse it before anything has
//! changed, and at feature level 7 to do the work itself.

use protocol_base::WallTime;
use protocol_base::fault_injection::{Bug, Bugs};
use protocol_base::limits::{
    FOLDER_OPERATIONS_MAX, FOLDER_SCAN_KEYS, KEY_BYTES_MAX, USER_FOLDER_OPERATIONS_MAX,
};

use super::{Folder, FolderAction, FolderRefusal, FolderRequest, Merge, record};
use crate::metadata::actor::Actor;
use crate::metadata::apply::apply_stamped;
use crate::metadata::command::{Command, Op, RequestId};
use crate::metadata::files::{self, sharing};
use crate::metadata::log_entry::StampedCommand;
use crate::metadata::name::{ObjectKey, ObjectName};
use crate::metadata::path_grant::history::SharedHistory;
use crate::metadata::policy::{Action, Operation};
use crate::metadata::precondition::{Precondition, Tag};
use crate::metadata::principal::Principal;
use crate::metadata::refusal::Refusal;
use crate::metadata::s3::{self, Versioning};
use crate::metadata::source::{Draft, Source, SourceError};
use crate::metadata::trash::late_edit::restore_gains_readers;
use crate::metadata::trash::{self, TrashOp};
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys, query, table};

/// A log index above that of every applied command.
const REHEARSAL_INDEX: u64 = 1 << 62;

/// An operation as one user runs it on one state.
#[derive(Clone, Copy)]
pub struct Planner<'a> {
    pub source: &'a dyn Source,
    pub principal: &'a Principal,
    pub request: &'a FolderRequest,
    /// Versions and locks with a higher number are newer than the operation.
    pub began: u64,
    pub now: WallTime,
}

/// A selected file or folder marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedFile {
    pub key: ObjectKey,
    /// Its command, which requires the versions that the plan saw.
    pub command: Result<Op, FolderRefusal>,
    /// Whether the command replaces a file at the destination.
    pub replaces: bool,
    /// False for a marker that takes the place of another, whose folder an undo must leave.
    pub is_undoable: bool,
}

/// The result of examining a bounded number of keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Examined {
    pub file: Option<PlannedFile>,
    /// The cursor after those keys, or `None` at the end of the folder.
    pub next: Option<String>,
}

impl PlannedFile {
    #[must_use]
    pub fn is_marker(&self) -> bool {
        self.key.as_str().ends_with('/')
    }
}

impl FolderRequest {
    /// Returns the name that a move or copy gives a key. The marker of a folder that becomes a whole
    /// bucket has none.
    #[must_use]
    pub fn new_name(&self, key: &ObjectKey) -> Option<ObjectName> {
        let (to, _) = self.destination()?;
        let relative = key.as_str().strip_prefix(&self.folder.prefix)?;
        let key = ObjectKey::new(&format!("{}{relative}", to.prefix)).ok()?;
        Some(ObjectName { bucket: to.bucket.clone(), key })
    }
}

impl Planner<'_> {
    /// Checks everything that does not depend on single files.
    pub fn check_request(&self) -> Result<Result<(), Refusal>, SourceError> {
        let request = self.request;
        if !request.folders().all(|(folder, _)| folder.is_valid()) {
            return Ok(Err(FolderRefusal::InvalidName.into()));
        }
        if let Err(refusal) = self.check_rights()? {
            return Ok(Err(refusal));
        }
        let running = record::running(self.source)?;
        let own = running.iter().filter(|it| it.actor.user() == Some(&self.principal.user().name));
        if running.iter().any(|it| it.request.conflicts_with(request)) {
            return Ok(Err(FolderRefusal::Overlap.into()));
        } else if running.len() >= FOLDER_OPERATIONS_MAX
            || own.count() >= USER_FOLDER_OPERATIONS_MAX
        {
            return Ok(Err(FolderRefusal::TooMany.into()));
        }
        let Some((to, merge)) = request.destination() else { return Ok(Ok(())) };
        let from = &request.folder;
        // An undo selects only another operation's versions, so it never meets its own.
        let is_inside = to.prefix.starts_with(&from.prefix) && request.written_by.is_none();
        let is_deleted = merge == Merge::Overwrite && from.prefix.starts_with(&to.prefix);
        if to.bucket == from.bucket && (is_inside || is_deleted) {
            return Ok(Err(FolderRefusal::IntoItself.into()));
        }
        // An overwrite replaces the file that has the folder's name.
        for (end, _) in to.prefix.rmatch_indices('/').filter(|_| merge != Merge::Overwrite) {
            if sharing::exists(self.source, &to.bucket, &to.prefix[..=end])? {
                break;
            } else if end > 0 && sharing::exists(self.source, &to.bucket, &to.prefix[..end])? {
                return Ok(Err(FolderRefusal::Clash(to.prefix[..end].to_owned()).into()));
            }
        }
        let objects = keys::objects(&to.bucket).text(&to.prefix).end();
        let after_marker = keys::next(objects.clone());
        if merge == Merge::Never
            && !table::rows(self.source, &objects, Some(&after_marker), 1)?.is_empty()
        {
            return Ok(Err(FolderRefusal::WouldMerge(to.clone()).into()));
        }
        Ok(Ok(()))
    }

    /// Checks the rights to whole folders. A policy can decide by a file's name or tags, so under one,
    /// only each file's command checks the right to change it.
    pub(in crate::metadata) fn check_rights(&self) -> Result<Result<(), Refusal>, SourceError> {
        let request = self.request;
        let (list, change) = match request.action {
            FolderAction::Move { .. } | FolderAction::Delete => {
                (Action::ListBucket, Action::DeleteObject)
            }
            FolderAction::Copy { .. } => (Action::ListBucket, Action::GetObject),
            FolderAction::Restore { .. } => (Action::ListBucketVersions, Action::PutObject),
            FolderAction::Purge => (Action::ListBucketVersions, Action::DeleteObjectVersion),
        };
        let written =
            request.destination().map(|(to, _)| (to, Action::ListBucket, Action::PutObject));
        for (Folder { bucket, prefix }, list, change) in
            [(&request.folder, list, change)].into_iter().chain(written)
        {
            let Some(rights) = self.principal.visible(self.source, bucket)? else {
                return Ok(Err(Refusal::NoBucket { bucket: bucket.clone() }));
            };
            let created: Option<u64> =
                table::get(self.source, &files::rows::bucket_created(bucket))?;
            let mut result = rights.check(&Operation::listing(list, prefix, None));
            if created > Some(self.began) {
                result = Err(FolderRefusal::BucketReplaced.into());
            } else if rights.settings().policy().is_none() {
                let any_file = format!("{prefix}*");
                result =
                    result.and_then(|()| rights.check(&Operation::on_object(change, &any_file)));
            }
            if result.is_err() {
                return Ok(result);
            }
        }
        Ok(Ok(()))
    }

    /// Finds the next selected file at or after the cursor `start`. Keys sort after their folders'
    /// markers, so a shared folder's recipients see its marker move before they miss a file.
    pub fn examine(&self, start: &str) -> Result<Examined, SourceError> {
        let Folder { bucket, prefix } = &self.request.folder;
        let index = match self.request.is_in_trash() {
            false => keys::objects(bucket).end(),
            true if s3::query::config(self.source, bucket)?.versioning == Versioning::Native => {
                keys::deleted_objects(bucket)
            }
            true => s3::keys::versions_in(bucket),
        };
        let mut next = start.to_owned();
        for _ in 0..FOLDER_SCAN_KEYS {
            let Some(key) = trash::seek(self.source, &index, prefix, next.as_bytes())? else {
                return Ok(Examined { file: None, next: None });
            };
            // No key contains a NUL, so this is the lowest possible key after it.
            next = format!("{key}\u{1}");
            let name = ObjectName { bucket: bucket.clone(), key };
            if let Some(newest) = self.selected(&name)? {
                return Ok(Examined { file: self.plan(name, &newest)?, next: Some(next) });
            }
        }
        Ok(Examined { file: None, next: Some(next) })
    }

    /// Returns the current version or delete marker of a selected file.
    fn selected(&self, name: &ObjectName) -> Result<Option<ObjectVersion>, SourceError> {
        let FolderRequest { owner, written_by, .. } = self.request;
        let newest = match self.request.is_in_trash() {
            false => query::object(self.source, &name.bucket, &name.key)?,
            true => query::versions(self.source, &name.bucket, &name.key, None, 1)?
                .pop()
                .filter(|it| it.is_delete_marker() && it.version <= self.began),
        };
        let Some(newest) = newest.filter(|it| owner.as_ref().is_none_or(|user| it.owner == *user))
        else {
            return Ok(None);
        };
        let is_own =
            written_by.is_none() || record::writer_of(self.source, newest.version)? == *written_by;
        Ok(is_own.then_some(newest))
    }

    fn plan(
        &self,
        name: ObjectName,
        newest: &ObjectVersion,
    ) -> Result<Option<PlannedFile>, SourceError> {
        let key = name.key.clone();
        let command = match &self.request.action {
            FolderAction::Move { .. } | FolderAction::Copy { .. } => {
                return self.plan_transfer(name, newest);
            }
            FolderAction::Delete => self.plan_deletion(name, newest)?,
            // The editor of a share must not learn the names of what was deleted before it.
            FolderAction::Restore { .. } | FolderAction::Purge if !self.shows(&name, newest)? => {
                return Ok(None);
            }
            FolderAction::Purge => Ok(Op::Trash(TrashOp::Discard { name, marker: newest.version })),
            FolderAction::Restore { allows_new_readers } => {
                match trash::markers_and_content(self.source, &name.bucket, &key)?.1 {
                    None => Err(FolderRefusal::NoVersion),
                    Some(_)
                        if !allows_new_readers
                            && restore_gains_readers(
                                self.source,
                                &name.bucket,
                                &key,
                                newest,
                                self.now,
                            )? =>
                    {
                        Err(FolderRefusal::NewReaders)
                    }
                    Some(old) => Ok(Op::Trash(TrashOp::Undelete { name, version: old.version })),
                }
            }
        };
        Ok(Some(PlannedFile { key, command, replaces: false, is_undoable: true }))
    }

    fn shows(&self, name: &ObjectName, version: &ObjectVersion) -> Result<bool, SourceError> {
        let Some(rights) = self.principal.rights(self.source, &name.bucket)? else {
            return Ok(false);
        };
        let row = keys::version(&name.bucket, &name.key, version.version);
        Ok(SharedHistory::new(self.source, &rights).get(&row)?.is_some())
    }

    fn is_newer(&self, version: &ObjectVersion) -> bool {
        version.version > self.began && !Bugs::injected().has(Bug::FolderTakesNewer)
    }

    fn is_locked(&self, name: &ObjectName) -> Result<bool, SourceError> {
        let lock = self.request.respects_locks.then(|| files::lock_name(name).ok()).flatten();
        let lock = lock.map(|lock| query::lock(self.source, &lock)).transpose()?.flatten();
        Ok(lock.is_some_and(|lock| lock.holder.fence > self.began))
    }

    fn plan_deletion(
        &self,
        name: ObjectName,
        current: &ObjectVersion,
    ) -> Result<Result<Op, FolderRefusal>, SourceError> {
        Ok(if self.is_newer(current) {
            Err(FolderRefusal::Newer)
        } else if self.is_locked(&name)? {
            Err(FolderRefusal::Locked)
        } else {
            let precondition = Precondition::is(Tag::Version(current.version));
            Ok(Op::Delete { bucket: name.bucket, key: name.key, precondition })
        })
    }

    fn plan_transfer(
        &self,
        from: ObjectName,
        current: &ObjectVersion,
    ) -> Result<Option<PlannedFile>, SourceError> {
        let request = self.request;
        let Some((folder, merge)) = request.destination() else { return Ok(None) };
        let is_move = matches!(request.action, FolderAction::Move { .. });
        let key = from.key.clone();
        let planned = |command| {
            Ok(Some(PlannedFile { key: key.clone(), command, replaces: false, is_undoable: true }))
        };
        if folder.prefix.len() + key.as_str().len() - request.folder.prefix.len() > KEY_BYTES_MAX {
            return planned(Err(FolderRefusal::NameTooLong(key.to_string())));
        }
        let to = request.new_name(&key);
        let taken = to.as_ref().map(|to| query::object(self.source, &to.bucket, &to.key));
        let taken = taken.transpose()?.flatten();
        let is_newer = taken.as_ref().is_some_and(|it| self.is_newer(it));
        let is_marker = key.as_str().ends_with('/') && current.size() == 0;
        // One marker is as good as another.
        let replaces = taken.as_ref().is_some_and(|it| !is_marker || it.size() > 0);
        let to = match to {
            Some(to) if replaces || !is_newer => to,
            _ if !is_marker => return planned(Err(FolderRefusal::Taken)),
            _ if is_move => return planned(self.plan_deletion(from, current)?),
            _ => return Ok(None),
        };
        let refusal = if request.folder.contains(&to) && request.written_by.is_none() {
            Some(FolderRefusal::IntoSource(key.to_string()))
        } else if replaces && (is_newer || matches!(merge, Merge::Never | Merge::Keep)) {
            Some(FolderRefusal::Taken)
        } else if is_move && merge != Merge::Never && self.is_newer(current) {
            // Its author has not chosen the readers of the other folder.
            Some(FolderRefusal::Newer)
        } else if taken.is_none() && merge == Merge::Update {
            Some(FolderRefusal::Free)
        } else {
            (self.is_locked(&to)? || (is_move && self.is_locked(&from)?))
                .then_some(FolderRefusal::Locked)
        };
        if let Some(refusal) = refusal {
            return planned(Err(refusal));
        }
        let is_version = |it: &ObjectVersion| Precondition::is(Tag::Version(it.version));
        let from_precondition = is_version(current);
        let to_precondition = taken.as_ref().map_or_else(Precondition::absent, is_version);
        let command = if let FolderAction::Copy { tags, content_type, .. } = request.action.clone()
        {
            Op::Copy {
                from,
                version: None,
                to,
                from_precondition,
                to_precondition,
                tags,
                content_type,
            }
        } else {
            Op::Move { from, to, from_precondition, to_precondition }
        };
        let is_undoable = taken.is_none() || replaces;
        Ok(Some(PlannedFile { key, command: Ok(command), replaces, is_undoable }))
    }

    /// Returns why a file would split a folder in two, so that the operation must not begin.
    pub fn obstacle(
        &self,
        file: &PlannedFile,
        actor: &Actor,
    ) -> Result<Option<Refusal>, SourceError> {
        let command = match &file.command {
            Err(refusal @ (FolderRefusal::NameTooLong(_) | FolderRefusal::IntoSource(_))) => {
                return Ok(Some(refusal.clone().into()));
            }
            Err(_) => return Ok(None),
            Ok(command) => command,
        };
        if let Op::Move { to, .. } | Op::Copy { to, .. } = command
            && let Some(name) = self.clash(&file.key, to)?
        {
            return Ok(Some(FolderRefusal::Clash(name).into()));
        }
        let Op::Move { from, .. } = command else { return Ok(None) };
        if query::versions(self.source, &from.bucket, &from.key, None, 2)?.len() < 2 {
            return Ok(None);
        }
        // The move is refused as invalid if the history can neither move nor stay.
        Ok(self
            .rehearse(command, actor)?
            .filter(|refusal| matches!(refusal, Refusal::Invalid { .. })))
    }

    /// Returns the refusal that a file's command would get now.
    pub fn rehearse(&self, command: &Op, actor: &Actor) -> Result<Option<Refusal>, SourceError> {
        let (request, op) = (RequestId([0xff; 16]), command.clone());
        let command = Command { request, at: self.now, actor: actor.clone(), op };
        let client = Some((**self.principal.context()).clone());
        let entry = StampedCommand { command, reading: None, client };
        Ok(apply_stamped(&mut Draft::new(self.source), REHEARSAL_INDEX, &entry)?.err())
    }

    /// Returns the file or folder with which a merge would make the new name of `key` clash. A pair that
    /// the source already has is no clash.
    fn clash(&self, key: &ObjectKey, to: &ObjectName) -> Result<Option<String>, SourceError> {
        let Some((folder, Merge::Keep | Merge::Replace)) = self.request.destination() else {
            return Ok(None);
        };
        let (from, new) = (&self.request.folder, to.key.as_str());
        let files = new.match_indices('/').map(|(end, _)| new[..end].to_owned());
        for other in files.chain((!key.as_str().ends_with('/')).then(|| format!("{new}/"))) {
            if let Some(relative) = other.strip_prefix(&folder.prefix).filter(|it| !it.is_empty())
                && !(from.bucket == to.bucket && other.starts_with(&from.prefix))
                && sharing::exists(self.source, &to.bucket, &other)?
                && !sharing::exists(
                    self.source,
                    &from.bucket,
                    &format!("{}{relative}", from.prefix),
                )?
            {
                return Ok(Some(other));
            }
        }
        Ok(None)
    }
}

impl core::fmt::Debug for Planner<'_> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("Planner").field("request", self.request).finish_non_exhaustive()
    }
}
