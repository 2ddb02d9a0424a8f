//! Creates folders, and deletes and renames files and folders. Each operation returns after its commit.

use protocol_metadata::metadata::files::is_scratch_for;
use rustix::io::Errno;

use super::sides::{Cluster, Computer, Purpose};
use super::{ATTEMPTS_MAX, Status, Volume};
use crate::error::Result;
use crate::state::{Attributes, Entry, Ino, Program, is_folder, parent};

/// A rename waits for this many leaves. That covers a small file, but not a running copy.
const UNSENT_LEAVES_MAX: usize = 2;

impl<C: Cluster, L: Computer> Volume<C, L> {
    pub(crate) async fn make_folder(&self, folder: Ino, name: &str, mode: u32) -> Result<Status> {
        self.require_online()?;
        let (turn, [path]) = self.take_turn(|| Ok([self.new_path(folder, name, "/")?])).await?;
        if self.occupant(path.trim_end_matches('/')).is_some()
            || !self.add_marker(&path, Attributes { mode, modified: self.computer.now() }).await?
        {
            return Err(Errno::EXIST.into());
        }
        drop(turn);
        self.lookup(folder, name).await
    }

    /// Returns false if another computer has added one first.
    async fn add_marker(&self, folder: &str, attributes: Attributes) -> Result<bool> {
        match self.store_marker(folder, attributes).await {
            Err(error) if error.is_race() => self.learn(folder).await.map(|()| false),
            stored => stored.map(|entry| self.set_entry(folder, Some(entry))).map(|()| true),
        }
    }

    /// Gives a folder a marker if it would otherwise vanish together with its item `leaving`.
    async fn keep_parent(&self, leaving: &str) -> Result<()> {
        let folder = parent(leaving);
        let leaves =
            |path: &str| path == leaving || (is_folder(leaving) && path.starts_with(leaving));
        if folder.is_empty() || self.listing().below(folder).any(|(path, _)| !leaves(path)) {
            return Ok(());
        }
        let (_turn, _) = self.take_turn(|| Ok([folder.to_owned()])).await?;
        // A full quota must not prevent the deletion that would make room.
        if self.has_folder(folder)
            && let Err(error) = self.add_marker(folder, self.folder_attributes(folder).0).await
            && error.is_outage()
        {
            return Err(error);
        }
        Ok(())
    }

    pub(crate) async fn unlink(&self, folder: Ino, name: &str, program: Program) -> Result<()> {
        self.require_online()?;
        self.keep_parent(&self.child_path(folder, name, "")?).await?;
        let (_turn, [path]) = self.take_turn(|| Ok([self.child_path(folder, name, "")?])).await?;
        let unseen = match self.draft_at(&path) {
            None if self.entry(&path).is_none() => return Err(Errno::NOENT.into()),
            None => self.delete_seen(&path, program).await?,
            // A draft can hide another computer's version, which the user has then not chosen to delete.
            Some(ino) => {
                let base = self.node(ino)?.cid();
                self.delete(&path, |current| base == Some(current.cid)).await?;
                None
            }
        };
        self.seen.borrow_mut().note_deletion(program, &path, unseen, self.computer.now());
        self.unlink_nodes(&path);
        Ok(())
    }

    /// Deletes a file, and returns its version if the program has not seen it. Without a trash, that version is copied first.
    async fn delete_seen(&self, path: &str, program: Program) -> Result<Option<Entry>> {
        let mut unseen = None;
        for _ in 0..ATTEMPTS_MAX {
            let Some(checked) = self.entry(path) else { return Ok(unseen) };
            if self.unseen(path, program).is_some() && !self.cluster.keeps_deleted(path).await {
                self.keep_unseen(path, program).await?;
            }
            unseen = self.unseen(path, program);
            self.delete(path, |current| current.cid == checked.cid).await?;
        }
        Err(Errno::BUSY.into())
    }

    pub(crate) async fn remove_folder(&self, folder: Ino, name: &str) -> Result<()> {
        self.refresh_if_online().await?;
        self.require_online()?;
        let path = self.child_path(folder, name, "/")?;
        self.require_empty(&path)?;
        self.keep_parent(&path).await?;
        let (_turn, [path]) = self.take_turn(|| Ok([self.child_path(folder, name, "/")?])).await?;
        self.require_empty(&path)?;
        self.delete(&path, |_| true).await?.then_some(()).ok_or(Errno::NOENT)?;
        self.unlink_nodes(&path);
        Ok(())
    }

    pub(super) fn require_empty(&self, folder: &str) -> Result<()> {
        let has_objects = self.listing().below(folder).any(|(path, _)| path != folder);
        let is_empty = !has_objects && self.nodes.borrow().drafts_in(folder).is_empty();
        if is_empty { Ok(()) } else { Err(Errno::NOTEMPTY.into()) }
    }

    /// Deletes the current version of a path, if it is `wanted`. Returns whether there was one.
    pub(super) async fn delete(&self, path: &str, wanted: impl Fn(&Entry) -> bool) -> Result<bool> {
        for attempt in 0..ATTEMPTS_MAX {
            let Some(current) = self.entry(path).filter(&wanted) else { return Ok(attempt > 0) };
            match self.cluster.delete(path, &current).await {
                Err(error) if error.is_race() => self.learn(path).await?,
                deleted => return deleted.map(|()| self.set_entry(path, None)).map(|()| true),
            }
        }
        Err(Errno::BUSY.into())
    }

    /// Detaches the node that a path leads to. A superseded one keeps its draft, which no user has deleted.
    pub(super) fn unlink_nodes(&self, path: &str) {
        let mut nodes = self.nodes.borrow_mut();
        let Some(ino) = nodes.current(path) else { return };
        nodes.unlink(ino);
        if let Some(draft) = nodes.get(ino).and_then(|node| node.draft.as_ref()) {
            self.computer.remove_record(draft.id);
        }
        drop(nodes);
        self.streams.changed.notify_waiters();
        self.collect(ino);
    }

    /// Renames a file or folder. Each side is a folder and a name in it.
    pub(crate) async fn rename(
        &self,
        from: (Ino, &str),
        to: (Ino, &str),
        mut may_replace: bool,
        program: Program,
    ) -> Result<()> {
        self.require_online()?;
        let source = self.occupant(&self.child_path(from.0, from.1, "")?).ok_or(Errno::NOENT)?;
        let ending = if is_folder(&source) { "/" } else { "" };
        let paths =
            || Ok([self.child_path(from.0, from.1, ending)?, self.new_path(to.0, to.1, ending)?]);
        if !paths()?[1].starts_with(parent(&source)) {
            self.keep_parent(&source).await?;
        }
        let drafted = self.draft_at(&source);
        if is_folder(&source) {
            self.refresh().await?;
        } else if let Some(ino) = drafted {
            // Only committed content may replace another file.
            if self.occupant(&paths()?[1]).is_none() && self.moves_uncommitted(ino, program)? {
                may_replace = false;
            } else {
                self.commit(ino).await?;
            }
        }
        let (_turn, [from, to]) = self.take_turn(paths).await?;
        // The draft has gone elsewhere, so the name may belong to another computer's file.
        if let Some(ino) = drafted
            && self.path_of(ino)? != from
        {
            return Err(Errno::BUSY.into());
        }
        match self.occupant(to.trim_end_matches('/')) {
            _ if from == to => Ok(()),
            Some(_) if !may_replace => Err(Errno::EXIST.into()),
            Some(other) if other != to => {
                Err(if is_folder(&to) { Errno::NOTDIR } else { Errno::ISDIR }.into())
            }
            _ if is_folder(&from) => self.rename_folder(from, to).await,
            _ => self.rename_file(&from, &to, may_replace, program).await,
        }
    }

    /// Returns whether a rename takes a draft along instead of committing it. A long upload would block the folder, and
    /// an unfinished rewrite would replace the file.
    fn moves_uncommitted(&self, ino: Ino, program: Program) -> Result<bool> {
        let node = self.node(ino)?;
        let Some(draft) = &node.draft else { return Ok(false) };
        let is_late_edit = draft.held_base.is_some() || self.entry(&node.path) != node.entry;
        // The writer's own rename ends a save, so the new name must not show the earlier content.
        let is_save = node.entry.is_some() && node.writer == program;
        let is_long = draft.has_more_unsent_leaves_than(UNSENT_LEAVES_MAX);
        Ok(!is_late_edit && !is_save && (node.is_rewriting || is_long))
    }

    async fn rename_file(
        &self,
        from: &str,
        to: &str,
        may_replace: bool,
        program: Program,
    ) -> Result<()> {
        self.require_not_held(to, program)?;
        self.require_no_new_readers(to, program).await?;
        self.keep_deleted(to, program).await?;
        let purpose = if self.seen.borrow_mut().take_name(program, to) {
            Purpose::Reuse
        } else if self.seen.borrow().has_opened(program, from) {
            Purpose::Save
        } else {
            Purpose::Move
        };
        // The cluster does not have a new file yet.
        if let Some(ino) = self.draft_at(from)
            && self.entry(from).is_none()
            && self.node(ino)?.entry.is_none()
        {
            self.draft(ino).ok_or(Errno::STALE)?.reuses_name = purpose == Purpose::Reuse;
            self.nodes.borrow_mut().set_path(ino, to.to_owned());
            if self.draft(ino).is_some_and(|draft| draft.is_saved) {
                self.save_draft(ino);
            }
            return Ok(());
        }
        for _ in 0..ATTEMPTS_MAX {
            let (source, target) = (self.entry(from).ok_or(Errno::NOENT)?, self.entry(to));
            if target.is_some() && !may_replace {
                return Err(Errno::EXIST.into());
            }
            // Some editors move the document to a backup name, and delete that after the save.
            self.keep_unseen(if is_scratch_for(to, from) { from } else { to }, program).await?;
            match self.cluster.rename(from, &source, to, target.as_ref(), purpose).await {
                Err(error) if error.is_race() => self.learn_both(from, to).await?,
                moved => {
                    let entry = moved?;
                    self.unlink_nodes(to);
                    self.seen.borrow_mut().note_write(program, to, entry);
                    self.note_move(from, to, entry);
                    return Ok(());
                }
            }
        }
        Err(Errno::BUSY.into())
    }

    pub(super) async fn learn_both(&self, from: &str, to: &str) -> Result<()> {
        self.learn(from).await?;
        self.learn(to).await
    }

    pub(super) fn note_move(&self, from: &str, to: &str, entry: Entry) {
        self.seen.borrow_mut().note_version(from, None);
        self.set_entry(from, None);
        self.set_entry(to, Some(entry));
        if !is_folder(from) {
            self.move_nodes(from, to);
        }
    }

    pub(super) fn move_nodes(&self, from: &str, to: &str) {
        let nodes = self.nodes.borrow().at(from);
        for ino in nodes {
            let Ok(mut node) = self.node(ino) else { continue };
            let path = format!("{to}{}", &node.path[from.len()..]);
            node.entry = self.entry(&path).filter(|it| node.cid() == Some(it.cid)).or(node.entry);
            let is_saved = node.draft.as_ref().is_some_and(|draft| draft.is_saved);
            drop(node);
            self.nodes.borrow_mut().set_path(ino, path);
            if is_saved {
                self.save_draft(ino);
            }
        }
    }
}
