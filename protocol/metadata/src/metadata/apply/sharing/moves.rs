//! Makes share links follow their files and folders, and ends those whose name something else takes.
//!
//! It compares the object table before and after each command, so it covers every way in which a
//! name appears or disappears.

use protocol_base::limits::{FOLDER_MOVE_GAP_MS, SHARE_BIND_STEP, SHARE_FOLLOW_MAX};

use super::link::validate_scope;
use crate::metadata::apply::step::{Step, Stop};
use crate::metadata::command::Op;
use crate::metadata::feature;
use crate::metadata::files::rows::{self, Absence, LinkBinding, LinkGroup, LinkTarget};
use crate::metadata::files::{is_within, scratch, sharing};
use crate::metadata::name::{BucketName, ObjectKey, ObjectName};
use crate::metadata::outcome::Outcome;
use crate::metadata::policy::{Action, Operation, Rights};
use crate::metadata::share::query::{self, Index};
use crate::metadata::share::{Scope, Share, ShareOp, ShareRefusal, keys as share_keys};
use crate::metadata::source::Source;
use crate::metadata::value::ObjectVersion;
use crate::metadata::{keys, table};

impl Step<'_> {
    /// Updates the links, path grants and backups of the names that a command created or removed.
    pub(crate) fn settle_names(&mut self, op: &Op) -> Result<(), Stop> {
        let changed = self.draft.changed_under(&[keys::table::OBJECT]);
        let names: Vec<ObjectName> = changed.filter_map(object_name).collect();
        if names.is_empty() || self.level()? < feature::FILES {
            return self.settle_tenures(op);
        }
        // Stale links to a move's destination must end before those of its source arrive.
        let mut removed = Vec::new();
        for name in names {
            if self.draft_has(&keys::object(&name.bucket, &name.key))? {
                self.settle_restored(&name, op)?;
                self.settle_successors(&name, op)?;
                self.settle_written(&name, op)?;
                self.settle_written_grants(&name, op)?;
            } else {
                removed.push(name);
            }
        }
        let new_name = if let Op::Move { to, .. } = op { Some(to) } else { None };
        let new_name = new_name.filter(|_| !self.save.makes_backup);
        for name in removed {
            self.release_history(&name, new_name)?;
            if self.has_links(&name.bucket)? {
                self.settle_removed_file(&name, new_name)?;
                self.settle_folders(&name, new_name.filter(|to| to.bucket == name.bucket))?;
            }
            self.settle_removed_grants(&name, new_name)?;
            self.withdraw_vacated_folders(&name)?;
        }
        self.settle_tenures(op)
    }

    pub(super) fn has_links(&self, bucket: &BucketName) -> Result<bool, Stop> {
        Ok(self.draft.get(&share_keys::bucket_count(bucket))?.is_some())
    }

    /// Resumes or ends the links to a name that exists again, and those to its folders.
    fn settle_written(&mut self, name: &ObjectName, op: &Op) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        if !self.has_links(bucket)? || self.draft.base().get(&keys::object(bucket, key))?.is_some()
        {
            return Ok(());
        }
        let Some(new) = self.current(bucket, key)? else { return Ok(()) };
        for path in folders_of(key).chain([key.as_str()]) {
            let row = rows::target(bucket, path);
            let Some(mut target) = self.get::<LinkTarget>(&row)? else { continue };
            let Some(absence) = target.absence.take() else { continue };
            if self.is_return(&absence, &new, op) {
                self.set(row, &target)?;
            } else {
                self.drop_link_successor(bucket, &mut target);
                self.delete(row);
            }
        }
        Ok(())
    }

    /// Returns whether the version `new` brings back the file or folder that was absent.
    pub(super) fn is_return(&self, absence: &Absence, new: &ObjectVersion, op: &Op) -> bool {
        let is_restored =
            new.version != self.index || matches!(op, Op::Restore { .. } | Op::Trash(_));
        // The rename or copy of another folder brings each file under the name that it had there.
        let is_from_other_folder = matches!(op, Op::Move { from, to, .. } | Op::Copy { from, to, .. }
            if scratch::is_namesake(from.key.as_str(), to.key.as_str()));
        is_restored
            || new.content.as_ref().is_some_and(|it| Some(it.root) == absence.root)
            || (!is_from_other_folder
                && self.drive_user().is_some_and(|user| absence.is_save_by(user, self.at)))
    }

    /// Describes how this command removed a file, if the file existed.
    pub(super) fn file_absence(
        &self,
        ObjectName { bucket, key }: &ObjectName,
        new_name: Option<&ObjectName>,
    ) -> Result<Option<Absence>, Stop> {
        let old: Option<ObjectVersion> = table::get(self.draft.base(), &keys::object(bucket, key))?;
        let Some(content) = old.and_then(|old| old.content) else { return Ok(None) };
        let root = (content.size > 0).then_some(content.root);
        // A file that was renamed is not being saved.
        let drive_user = self.drive_user().filter(|_| new_name.is_none()).cloned();
        Ok(Some(Absence { since: self.at, drive_user, root }))
    }

    /// Describes how this command emptied a folder, if the name that it removed was the last one.
    pub(crate) fn folder_absence(
        &self,
        folder: &str,
        ObjectName { bucket, key }: &ObjectName,
    ) -> Result<Option<Absence>, Stop> {
        // Clients empty a folder in key order, so the first scan avoids their tombstones.
        if has_objects(&self.draft, bucket, folder, key.as_str())?
            || has_objects(&self.draft, bucket, folder, folder)?
        {
            return Ok(None);
        }
        Ok(Some(Absence { since: self.at, drive_user: self.drive_user().cloned(), root: None }))
    }

    fn settle_removed_file(
        &mut self,
        name: &ObjectName,
        new_name: Option<&ObjectName>,
    ) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        let row = rows::target(bucket, key.as_str());
        let Some(mut target) = self.get::<LinkTarget>(&row)?.filter(|_| is_file(key)) else {
            return Ok(());
        };
        let Some(absence) = self.file_absence(name, new_name)? else { return Ok(()) };
        target.absence = Some(absence);
        self.set(row, &target)?;
        let Some(to) = new_name.filter(|to| to.bucket == *bucket && is_file(&to.key)) else {
            return Ok(());
        };
        let scope = Scope::File(to.key.clone());
        if self.may_lead_to(bucket, &scope)? {
            let members = rows::members(target.group).end();
            for (member, _) in table::rows(&self.draft, &members, None, SHARE_FOLLOW_MAX)? {
                let share = query::share(&self.draft, table::number_in(&member)?)?;
                self.redirect_link(share.ok_or_else(|| table::missing(&member))?, scope.clone())?;
            }
        }
        Ok(())
    }

    /// Records which shared folders of a removed name are now empty, and where they may be going.
    fn settle_folders(
        &mut self,
        name: &ObjectName,
        new_name: Option<&ObjectName>,
    ) -> Result<(), Stop> {
        let ObjectName { bucket, key } = name;
        for folder in folders_of(key) {
            let row = rows::target(bucket, folder);
            let target = self.get::<LinkTarget>(&row)?.filter(|it| it.absence.is_none());
            let Some(mut target) = target else { continue };
            if target.last_move.is_some_and(|then| !is_within(then, self.at, FOLDER_MOVE_GAP_MS))
                && !self.continues_move(target.last_move)
            {
                self.drop_link_successor(bucket, &mut target);
            }
            if let Some(successor) = new_name.and_then(|to| counterpart(folder, key, &to.key))
                && (target.successor.as_deref() == Some(successor)
                    || !has_objects(self.draft.base(), bucket, successor, successor)?)
            {
                self.drop_link_successor(bucket, &mut target);
                self.set(rows::predecessor(bucket, successor), &folder)?;
                target.successor = Some(successor.to_owned());
                target.last_move = Some(self.at);
            }
            target.absence = self.folder_absence(folder, name)?;
            self.set(row, &target)?;
        }
        Ok(())
    }

    /// Returns whether the actor was given `scope`. A link has its creator's rights, so a user who
    /// knows its URL must not be able to steer it to a name that is closed to them.
    pub(super) fn may_lead_to(&self, bucket: &BucketName, scope: &Scope) -> Result<bool, Stop> {
        let Some(rights) = self.rights(bucket)?.map(Rights::restricted) else { return Ok(true) };
        Ok(scope.check(&self.draft, &rights)?.is_ok()
            && (!matches!(scope, Scope::Folder(_))
                || rights.allows(&Operation::on_object(Action::GetObject, scope.key()))))
    }

    /// Applies [`ShareOp::Follow`].
    pub(super) fn follow_folder(
        &mut self,
        id: u64,
        from: &str,
        to: Option<&str>,
    ) -> Result<Outcome, Stop> {
        self.require_level(feature::FILES)?;
        let share = query::share(&self.draft, id)?;
        let share = share.filter(|it| from.ends_with('/') && it.scope.key() == from);
        let share = share.ok_or(ShareRefusal::NoShare(id))?;
        self.authorize_mover(&share.bucket, from)?;
        if share.has_ended(&self.draft)? {
            return Ok(Outcome::Done);
        }
        let scope = if let Scope::DropBox { limit, .. } = share.scope {
            to.map(|prefix| Scope::DropBox { prefix: prefix.to_owned(), limit })
        } else {
            // After a merge into an existing folder, the link would reveal that folder's files.
            let target: Option<LinkTarget> = self.get(&rows::target(&share.bucket, from))?;
            let successor = target.filter(|it| it.absence.is_some()).and_then(|it| it.successor);
            successor.filter(|it| Some(it.as_str()) == to).map(Scope::Folder)
        };
        let to = match scope.filter(|scope| validate_scope(scope).is_ok()) {
            Some(scope) if self.may_lead_to(&share.bucket, &scope)? => {
                self.redirect_link(share, scope)?;
                to.map(str::to_owned)
            }
            _ if has_objects(&self.draft, &share.bucket, from, from)? => return Ok(Outcome::Done),
            Some(_) | None => {
                self.end_link(&share)?;
                None
            }
        };
        self.audit(Op::Share(ShareOp::Follow { id, from: from.to_owned(), to }))?;
        Ok(Outcome::Done)
    }

    pub(super) fn end_link(&mut self, share: &Share) -> Result<(), Stop> {
        // No target has this group.
        let group = Some(LinkGroup { index: self.index, first_link: share.id });
        let binding = LinkBinding { group, ..self.unbind_link(share)? };
        Ok(self.set(rows::binding(share.id), &binding)?)
    }

    pub(super) fn redirect_link(&mut self, mut share: Share, scope: Scope) -> Result<(), Stop> {
        if !self.move_anchor(&share, &scope)? {
            return Ok(());
        }
        let row = share.room().is_none().then(|| rows::target(&share.bucket, scope.key()));
        self.record_arrival(&share.bucket, share.id, share.scope.key(), row.as_deref())?;
        let first_key = self.unbind_link(&share)?.first_key;
        let first_key = first_key.unwrap_or_else(|| share.scope.key().to_owned());
        share.scope = scope;
        self.set(share_keys::share(share.id), &share)?;
        self.bind_link(&share, Some(first_key))
    }

    /// Ties a link to the file or folder that has its name now.
    pub(super) fn bind_link(
        &mut self,
        share: &Share,
        first_key: Option<String>,
    ) -> Result<(), Stop> {
        if self.level()? < feature::FILES {
            return Ok(());
        }
        let mut binding = LinkBinding { group: None, first_key };
        if share.room().is_none() && !share.scope.key().is_empty() {
            let row = rows::target(&share.bucket, share.scope.key());
            let mut target = match self.get(&row)? {
                Some(target) => target,
                None => self.new_target(share)?,
            };
            target.links += 1;
            self.set(row, &target)?;
            self.set_flag(rows::members(target.group).number(share.id).end());
            binding.group = Some(target.group);
        }
        Ok(self.set(rows::binding(share.id), &binding)?)
    }

    fn new_target(&self, Share { id, bucket, scope, .. }: &Share) -> Result<LinkTarget, Stop> {
        let exists = sharing::exists(&self.draft, bucket, scope.key())?;
        let group = LinkGroup { index: self.index, first_link: *id };
        Ok(LinkTarget {
            group,
            links: 0,
            absence: (!exists).then(Absence::default),
            successor: None,
            last_move: None,
        })
    }

    /// Removes a link's rows from the file table, and returns its binding.
    pub(super) fn unbind_link(&mut self, share: &Share) -> Result<LinkBinding, Stop> {
        let Some(binding) = self.get::<LinkBinding>(&rows::binding(share.id))? else {
            return Ok(LinkBinding::default());
        };
        self.delete(rows::binding(share.id));
        if let Some(group) = binding.group {
            self.delete(rows::members(group).number(share.id).end());
            let row = rows::target(&share.bucket, share.scope.key());
            match self.get::<LinkTarget>(&row)?.filter(|target| target.group == group) {
                Some(target) if target.links > 1 => {
                    self.set(row, &LinkTarget { links: target.links - 1, ..target })?;
                }
                Some(mut target) => {
                    self.drop_link_successor(&share.bucket, &mut target);
                    self.delete(row);
                }
                None => {}
            }
        }
        Ok(binding)
    }

    /// Begins to bind the links from before level 4. One step completes that in most clusters.
    pub(crate) fn start_binding_links(&mut self) -> Result<(), Stop> {
        if self.level()? >= feature::FILES {
            self.set(rows::binding_cursor(), &0_u64)?;
        }
        self.bind_older_links()
    }

    pub(crate) fn bind_older_links(&mut self) -> Result<(), Stop> {
        let Some(after) = self.get::<u64>(&rows::binding_cursor())? else { return Ok(()) };
        let page = query::shares(&self.draft, Index::All, Some(after), SHARE_BIND_STEP)?;
        for share in &page {
            if !self.draft_has(&rows::binding(share.id))? {
                self.bind_link(share, None)?;
            }
        }
        match page.last().filter(|_| page.len() == SHARE_BIND_STEP) {
            Some(last) => self.set(rows::binding_cursor(), &last.id)?,
            None => self.delete(rows::binding_cursor()),
        }
        Ok(())
    }
}

/// Parses a key of the object table, without the table's byte.
pub(super) fn object_name(row: &[u8]) -> Option<ObjectName> {
    let (bucket, key) = str::from_utf8(row).ok()?.split_once('\0')?;
    Some(ObjectName { bucket: bucket.parse().ok()?, key: key.parse().ok()? })
}

pub(super) fn is_file(key: &ObjectKey) -> bool {
    !key.as_str().ends_with('/')
}

/// Returns the prefixes of the folders that exist because of a key.
pub(super) fn folders_of(key: &ObjectKey) -> impl Iterator<Item = &str> {
    key.as_str().match_indices('/').map(|(slash, _)| &key.as_str()[..=slash])
}

/// Returns the folder in which `to` has the same relative name as `from` has in `folder`.
pub(super) fn counterpart<'a>(
    folder: &str,
    from: &ObjectKey,
    to: &'a ObjectKey,
) -> Option<&'a str> {
    let relative = from.as_str().strip_prefix(folder)?;
    to.as_str().strip_suffix(relative).filter(|other| other.ends_with('/'))
}

/// Returns whether a folder has an object at or after the key `start`.
pub(super) fn has_objects(
    source: &dyn Source,
    bucket: &BucketName,
    folder: &str,
    start: &str,
) -> Result<bool, Stop> {
    let [prefix, start] = [folder, start].map(|key| keys::objects(bucket).text(key).end());
    Ok(!table::rows(source, &prefix, Some(&start), 1)?.is_empty())
}
