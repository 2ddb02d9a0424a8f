//! Makes the commands of an editor's save add one version under the document's name.
//!
//! Commands from a drive run as they do from any other API, with two differences. A rename to a
//! backup name leaves the history with the document. A write removes the versions that only earlier
//! steps of the save left: a delete marker, an empty placeholder, or the same content. No removed
//! version is therefore the last copy of any byte.
//!
//! A *drive* is a WebDAV drive or a mounted folder.

use protocol_base::limits::{HELD_PURGE_DELAY_MS, SAVE_GAP_MS, SAVE_MS_MAX, SAVE_VERSIONS_MAX};

use super::upload::Release;
use crate::metadata::apply::step::authorize::on_object;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::command::{Command, Op};
use crate::metadata::feature;
use crate::metadata::files::rows::{self, Backup};
use crate::metadata::files::{is_recent, scratch::is_scratch_for};
use crate::metadata::keys;
use crate::metadata::name::{ObjectName, UserName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::Action;
use crate::metadata::s3::{self, S3Op};
use crate::metadata::trash::rows::{self as trash_rows, Forward, Labels, Replaced};
use crate::metadata::value::{Content, Due, ObjectVersion};

/// How a save changes the command that is being applied.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SaveEffects {
    /// Whether a move renames a document to a backup name.
    pub(crate) makes_backup: bool,
    /// Whether the new version is public, because the file's publication lasts.
    pub(crate) keeps_publication: bool,
    /// Whether a move takes only the current version along.
    pub(super) leaves_history: bool,
    /// Versions that do not count against `keep_versions`: a new placeholder, and those that the
    /// save is about to remove.
    pub(super) uncounted_versions: usize,
}

impl Step<'_> {
    /// Returns the acting user, if the command came from a drive.
    pub(crate) fn drive_user(&self) -> Option<&UserName> {
        self.user().filter(|_| self.client.is_from_drive())
    }

    /// Runs a command, as a step of a save if it comes from a drive.
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other command is part of a save")]
    pub(crate) fn dispatch_saving(&mut self, command: &Command) -> Result<Outcome, Stop> {
        if self.drive_user().is_none() || self.level()? < feature::FILES {
            return self.dispatch(command);
        }
        match &command.op {
            Op::Put { bucket, key, content, .. } => {
                let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
                self.save_content(command, &name, Some(content))
            }
            Op::S3(S3Op::NativePut(put)) => {
                self.save_content(command, &put.name, Some(&put.content))
            }
            Op::Copy { from, to, version: None, .. } => {
                let source = self.current(&from.bucket, &from.key)?;
                self.save_content(command, to, source.and_then(|it| it.content).as_ref())
            }
            Op::Move { from, to, .. } => self.save_by_move(command, from, to),
            Op::Delete { bucket, key, .. } => {
                let name = ObjectName { bucket: bucket.clone(), key: key.clone() };
                let deleted = self.current(bucket, key)?.filter(|it| self.is_own(it, SAVE_MS_MAX));
                let outcome = self.dispatch(command)?;
                self.drop_backup_copy(&name, deleted.as_ref())?;
                Ok(outcome)
            }
            _ => self.dispatch(command),
        }
    }

    fn save_by_move(
        &mut self,
        command: &Command,
        from: &ObjectName,
        to: &ObjectName,
    ) -> Result<Outcome, Stop> {
        let Some(source) = self.current(&from.bucket, &from.key)? else {
            return self.dispatch(command);
        };
        if from.bucket == to.bucket && is_scratch_for(to.key.as_str(), from.key.as_str()) {
            self.save.makes_backup = true;
            self.save.leaves_history = true;
            self.save.uncounted_versions = usize::from(source.size() == 0);
            let earlier_backup = self.current(&to.bucket, &to.key)?;
            let outcome = self.dispatch(command)?;
            self.drop_backup_copy(to, earlier_backup.as_ref())?;
            self.hold_history(to, &Backup { document: from.clone(), marker: self.index })?;
            return Ok(outcome);
        }
        self.save.leaves_history = self.has_only_drafts(from, to)?;
        let outcome = self.save_content(command, to, source.content.as_ref())?;
        if self.save.leaves_history {
            self.drop_copy(from, &source, to)?;
        }
        Ok(outcome)
    }

    /// Returns whether `from` is a temporary file whose earlier versions are partial writes of this
    /// save, or were already deleted. They must not displace the document's versions.
    fn has_only_drafts(&self, from: &ObjectName, document: &ObjectName) -> Result<bool, Stop> {
        if !is_scratch_for(from.key.as_str(), document.key.as_str())
            || self.newest(&document.bucket, &document.key, 1)?.is_empty()
        {
            return Ok(false);
        }
        let versions = self.newest(&from.bucket, &from.key, SAVE_VERSIONS_MAX)?;
        let drafts = versions
            .iter()
            .take_while(|it| !it.is_delete_marker() && self.is_own(it, SAVE_MS_MAX))
            .count();
        Ok(versions.len() > 1
            && drafts < SAVE_VERSIONS_MAX
            && versions.get(drafts).is_none_or(ObjectVersion::is_delete_marker))
    }

    /// Runs a command that gives `name` this content, and removes the versions that it supersedes.
    fn save_content(
        &mut self,
        command: &Command,
        name: &ObjectName,
        content: Option<&Content>,
    ) -> Result<Outcome, Stop> {
        let Some(content) = content.filter(|_| !name.key.as_str().ends_with('/')) else {
            return self.dispatch(command);
        };
        let versions = self.newest(&name.bucket, &name.key, SAVE_VERSIONS_MAX)?;
        let superseded = &versions[..self.count_superseded(name, &versions, content)?];
        self.save.uncounted_versions = usize::from(content.size == 0)
            + superseded.iter().filter(|it| !it.is_delete_marker()).count();
        let outcome = self.dispatch(command)?;
        for (rank, old) in superseded.iter().enumerate() {
            if old.size() > 0 {
                self.drop_copy(name, old, name)?;
            } else if self.drop_superseded(name, old)? && !old.is_delete_marker() {
                self.skip_placeholder(name, &versions, rank)?;
            }
        }
        Ok(outcome)
    }

    /// Counts the newest of `versions` that a write of `content` makes redundant.
    fn count_superseded(
        &self,
        name: &ObjectName,
        versions: &[ObjectVersion],
        content: &Content,
    ) -> Result<usize, Stop> {
        let mut rest = versions.iter().peekable();
        let marker = rest.next_if(|it| it.is_delete_marker() && self.is_own(it, SAVE_GAP_MS));
        let placeholder = rest
            .next_if(|it| !it.is_delete_marker() && it.size() == 0 && self.is_own(it, SAVE_MS_MAX));
        let repeat = rest.next_if(|it| it.size() > 0 && has_content(it, content));
        let mut count = 0;
        for version in [marker, placeholder, repeat].into_iter().flatten() {
            if !self.may_drop(name, version)? {
                break;
            }
            count += 1;
        }
        Ok(count)
    }

    fn is_own(&self, version: &ObjectVersion, window_ms: u64) -> bool {
        self.user().is_some_and(|user| is_recent(version, user, self.at, window_ms))
    }

    /// A version with an MD5 came from an S3 client, which may rely on its id. The recipient of a
    /// share drops only versions that they wrote.
    fn may_drop(&self, name: &ObjectName, version: &ObjectVersion) -> Result<bool, Stop> {
        let ObjectName { bucket, key } = name;
        let removal = on_object(Action::DeleteObjectVersion, name, Some(version));
        Ok(s3::query::attributes(&self.draft, bucket, key, version.version)?.md5.is_none()
            && !self.is_locked(bucket, key, version.version)?
            && !self.rights(bucket)?.is_some_and(|rights| {
                rights.denies(&removal)
                    || (self.user() != Some(&version.owner) && rights.edits_by_share(key.as_str()))
            }))
    }

    /// Removes a version that is no longer current. Returns `false` if the command already has.
    fn drop_superseded(&mut self, name: &ObjectName, old: &ObjectVersion) -> Result<bool, Stop> {
        let row = keys::version(&name.bucket, &name.key, old.version);
        if self.get::<ObjectVersion>(&row)?.as_ref() != Some(old) {
            return Ok(false);
        }
        let mut record = self.bucket(&name.bucket)?;
        self.drop_version(&mut record, &name.key, old, Release::AfterGrace)?;
        self.set_bucket_value(&record)?;
        Ok(true)
    }

    /// Makes a restore to the time of the placeholder `versions[rank]` give the state before it.
    fn skip_placeholder(
        &mut self,
        name: &ObjectName,
        versions: &[ObjectVersion],
        rank: usize,
    ) -> Result<(), Stop> {
        let successor = versions[..rank].last();
        let (at, index) = successor.map_or((self.at, self.index), |it| (it.modified, it.version));
        let row = trash_rows::change(&self.bucket(&name.bucket)?, &name.key, at, index);
        if self.draft_has(&row)? {
            let earlier = versions.get(rank + 1).and_then(|it| {
                let root = it.content.as_ref()?.root;
                Some(Replaced { version: it.version, modified: versions[rank].modified, root })
            });
            self.set(row, &earlier)?;
        }
        Ok(())
    }

    /// Removes a backup's version that was just deleted or replaced, if its document has it too.
    fn drop_backup_copy(
        &mut self,
        name: &ObjectName,
        copy: Option<&ObjectVersion>,
    ) -> Result<(), Stop> {
        match copy.zip(self.get::<Backup>(&rows::backup(name))?) {
            Some((copy, Backup { document, .. }))
                if name.bucket == document.bucket
                    && is_scratch_for(name.key.as_str(), document.key.as_str()) =>
            {
                self.drop_copy(name, copy, &document)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Removes a version that is no longer current, if one of `document` has the same content.
    fn drop_copy(
        &mut self,
        name: &ObjectName,
        copy: &ObjectVersion,
        document: &ObjectName,
    ) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        let Some(content) = &copy.content else { return Ok(()) };
        // A copy in another bucket is of no use to this bucket's owner.
        let removal = on_object(Action::DeleteObjectVersion, name, Some(copy));
        if document.bucket != *bucket
            && self.rights(bucket)?.is_some_and(|rights| !rights.allows(&removal))
        {
            return Ok(());
        }
        let kept = self.newest(&document.bucket, &document.key, SAVE_VERSIONS_MAX)?;
        let kept = kept.iter().find(|it| it.version != copy.version && has_content(it, content));
        let Some(kept) = kept else { return Ok(()) };
        let attributes = s3::query::attributes(&self.draft, bucket, key, copy.version)?;
        if !self.may_drop(name, copy)? || !self.drop_superseded(name, copy)? {
            return Ok(());
        }
        let labels = Labels::of(copy, &attributes);
        let forward = Forward { name: document.clone(), version: kept.version, labels };
        self.add_record(bucket, trash_rows::forward(copy.version, self.index), &forward)?;
        // This command's delete marker may now hide nothing.
        let rest = self.newest(bucket, key, 2)?;
        match rest.first().filter(|_| rest.iter().all(ObjectVersion::is_delete_marker)) {
            Some(marker) => self.remove_version(bucket, key, marker, Release::AfterGrace),
            None => Ok(()),
        }
    }

    /// Keeps a document's history from being purged while the file `name` exists. A person may have
    /// made the backup, and then nothing writes the document again.
    fn hold_history(&mut self, name: &ObjectName, backup: &Backup) -> Result<(), Stop> {
        self.release_history(name, None)?;
        self.set_flag(rows::held_marker(backup.marker));
        Ok(self.set(rows::backup(name), backup)?)
    }

    /// Passes on or ends the hold of a file that has lost its name.
    pub(crate) fn release_history(
        &mut self,
        name: &ObjectName,
        new_name: Option<&ObjectName>,
    ) -> Result<(), Stop> {
        let Some(backup) = self.get::<Backup>(&rows::backup(name))? else { return Ok(()) };
        self.delete(rows::backup(name));
        if let Some(new_name) = new_name.filter(|it| **it != backup.document) {
            return self.hold_history(new_name, &backup);
        }
        self.delete(rows::held_marker(backup.marker));
        let ObjectName { bucket, key } = &backup.document;
        if self.due_at(&Due::Object { bucket: bucket.clone(), key: key.clone() })?.is_some() {
            // The history gets a whole trash period, as if it had been deleted with the backup.
            self.extend_trash(&backup.document)?;
        }
        Ok(())
    }

    /// Restarts the trash period of a deleted object, unless that would shorten it.
    fn extend_trash(&mut self, ObjectName { bucket, key }: &ObjectName) -> Result<(), Stop> {
        let due = Due::Object { bucket: bucket.clone(), key: key.clone() };
        let scheduled = self.due_at(&due)?;
        self.enter_trash(bucket, key)?;
        match scheduled.max(self.due_at(&due)?) {
            Some(end) => self.add_due(due, end),
            None => Ok(()),
        }
    }

    /// Reschedules the purge of a history that a backup holds. Returns whether it did.
    pub(super) fn postpone_held(&mut self, due: &Due) -> Result<bool, Stop> {
        let Due::Object { bucket, key } = due else { return Ok(false) };
        let Some(marker) = self.newest(bucket, key, 1)?.pop() else { return Ok(false) };
        let is_held = self.draft_has(&rows::held_marker(marker.version))?;
        if is_held {
            self.add_due(due.clone(), self.cluster_time().after_millis(HELD_PURGE_DELAY_MS))?;
        }
        Ok(is_held)
    }
}

fn has_content(version: &ObjectVersion, content: &Content) -> bool {
    version.content.as_ref().is_some_and(|it| it.root == content.root)
}
