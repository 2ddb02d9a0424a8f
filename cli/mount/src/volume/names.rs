//! Creates folders, and deletes and renames files and folders. Each operation returns after its commit.

use futures::{StreamExt as _, stream};
use protocol_metadata::metadata::files::is_scratch_for;
use rustix::io::Errno;

use super::sides::{Cluster, Computer, FolderMove, Purpose, Record};
use super::{ATTEMPTS_MAX, Status, Volume};
use crate::error::{Error, Result};
use crate::state::{Attributes, Entry, Ino, Program, is_folder, parent};

/// The files of a folder that move at once.
const MOVES_MAX: usize = 8;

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
        match self.draft_at(&path) {
            None if self.entry(&path).is_none() => return Err(Errno::NOENT.into()),
            None => self.delete_seen(&path, program).await?,
            // A draft can hide another computer's version, which the user has then not chosen to delete.
            Some(ino) => {
                let base = self.node(ino)?.cid();
                self.delete(&path, |current| base == Some(current.cid)).await?;
            }
        }
        self.seen.borrow_mut().note_deletion(program, &path);
        self.unlink_nodes(&path);
        Ok(())
    }

    /// Deletes a file, but keeps a version that the program has not seen. Some editors save by deleting the document first.
    async fn delete_seen(&self, path: &str, program: Program) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(checked) = self.entry(path) else { return Ok(()) };
            self.keep_unseen(path, program).await?;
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

    fn require_empty(&self, folder: &str) -> Result<()> {
        let has_objects = self.listing().below(folder).any(|(path, _)| path != folder);
        let is_empty = !has_objects && self.nodes.borrow().drafts_in(folder).is_empty();
        if is_empty { Ok(()) } else { Err(Errno::NOTEMPTY.into()) }
    }

    /// Deletes the current version of a path, if it is `wanted`. Returns whether there was one.
    async fn delete(&self, path: &str, wanted: impl Fn(&Entry) -> bool) -> Result<bool> {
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
    fn unlink_nodes(&self, path: &str) {
        let mut nodes = self.nodes.borrow_mut();
        let Some(ino) = nodes.current(path) else { return };
        nodes.unlink(ino);
        if let Some(draft) = nodes.get(ino).and_then(|node| node.draft.as_ref()) {
            self.computer.remove_record(draft.id);
        }
        drop(nodes);
        self.collect(ino);
    }

    /// Renames a file or folder. Each side is a folder and a name in it.
    pub(crate) async fn rename(
        &self,
        from: (Ino, &str),
        to: (Ino, &str),
        may_replace: bool,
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
        if is_folder(&source) {
            self.refresh().await?;
        }
        let (_turn, [from, to]) = self.take_turn(paths).await?;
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

    async fn rename_file(
        &self,
        from: &str,
        to: &str,
        may_replace: bool,
        program: Program,
    ) -> Result<()> {
        if let Some(ino) = self.draft_at(from) {
            self.commit_in_turn(ino, false).await?;
            // The name now belongs to another computer's file.
            if self.path_of(ino)? != from {
                return Err(Errno::BUSY.into());
            }
        }
        let purpose = if self.seen.borrow_mut().take_name(program, to) {
            Purpose::Reuse
        } else if self.seen.borrow().has_opened(program, from) {
            Purpose::Save
        } else {
            Purpose::Move
        };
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
                    self.seen.borrow_mut().note_write(program, to, entry.cid);
                    self.note_move(from, to, entry);
                    return Ok(());
                }
            }
        }
        Err(Errno::BUSY.into())
    }

    async fn learn_both(&self, from: &str, to: &str) -> Result<()> {
        self.learn(from).await?;
        self.learn(to).await
    }

    fn note_move(&self, from: &str, to: &str, entry: Entry) {
        self.set_entry(from, None);
        self.set_entry(to, Some(entry));
        if !is_folder(from) {
            self.move_nodes(from, to);
        }
    }

    fn move_nodes(&self, from: &str, to: &str) {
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

    async fn rename_folder(&self, from: String, to: String) -> Result<()> {
        self.require_empty(&to)?;
        let (mut longest, mut newest) = (0, 0);
        for (path, entry) in self.listing().below(&from) {
            (longest, newest) = (longest.max(path.len() - from.len()), newest.max(entry.version));
        }
        if to.len() + longest > self.cluster.path_bytes_max() {
            return Err(Errno::NAMETOOLONG.into());
        }
        self.delete(&to, |_| true).await?;
        self.unlink_nodes(&to);
        let begun = FolderMove { id: self.computer.new_id(), from, to, newest };
        self.computer.save(begun.id, &Record::Move(begun.clone()))?;
        self.finish_move(begun).await
    }

    pub(super) async fn finish_moves(&self) -> Result<()> {
        let mut result = Ok(());
        for unfinished in self.unfinished_moves.take() {
            let paths = || Ok([unfinished.from.clone(), unfinished.to.clone()]);
            let (_turn, _) = self.take_turn(paths).await?;
            result = result.and(self.finish_move(unfinished).await);
        }
        result
    }

    /// After an outage the move stays in the journal, and is finished later. A refusal ends it.
    async fn finish_move(&self, begun: FolderMove) -> Result<()> {
        self.seen.borrow_mut().copy_folder(&begun.from, &begun.to);
        let moved = self.move_objects(&begun).await;
        if moved.as_ref().is_err_and(Error::is_outage) {
            self.unfinished_moves.borrow_mut().push(begun);
            return moved;
        }
        let FolderMove { id, from, to, .. } = &begun;
        self.computer.remove_record(*id);
        if self.listing().below(from).next().is_none() {
            self.move_nodes(from, to);
        } else if self.has_folder(to) {
            self.computer.warn(format!(
                "{from} has moved to {to} only in part; both folders now have files"
            ));
        }
        moved
    }

    async fn move_objects(&self, FolderMove { from, to, newest, .. }: &FolderMove) -> Result<()> {
        let is_due =
            |(path, entry): (&String, &Entry)| (entry.version <= *newest).then(|| path.clone());
        let paths = Vec::from_iter(self.listing().below(from).filter_map(is_due));
        let move_one = async |path: &String| {
            self.move_object(path, &format!("{to}{}", &path[from.len()..])).await
        };
        // The marker goes first, so that the cluster recognises the move.
        let (first, others) = paths.split_at(paths.len().min(1));
        for paths in [first].into_iter().chain(others.chunks(16 * MOVES_MAX)) {
            // A cancelled request would leave its outcome unknown, so each batch runs to its end.
            let moves = stream::iter(paths).map(&move_one).buffer_unordered(MOVES_MAX);
            moves.fold(Ok(()), async |all: Result<()>, one| all.and(one)).await?;
        }
        self.cluster.move_shares(from, to).await
    }

    /// Moves one object of a folder, unless its new path is taken.
    async fn move_object(&self, from: &str, to: &str) -> Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            let Some(source) = self.entry(from) else { return Ok(()) };
            if self.entry(to).is_some() {
                // One marker is as good as another.
                return self.delete(from, |_| is_folder(from)).await.map(drop);
            }
            match self.cluster.rename(from, &source, to, None, Purpose::Move).await {
                Err(error) if error.is_race() => self.learn_both(from, to).await?,
                moved => return moved.map(|entry| self.note_move(from, to, entry)),
            }
        }
        Err(Errno::BUSY.into())
    }
}
