//! Opens, reads and changes files. A change goes into the file's draft, until a commit sends it.

use std::cell::RefMut;
use std::ops::Range;

use protocol_base::{Cid, Codec, Kind};
use rustix::io::Errno;

use super::sides::{Cluster, Computer};
use super::{ATTEMPTS_MAX, Status, Volume};
use crate::error::{Error, Result};
use crate::state::{
    Attributes, Draft, Entry, FILE_BYTES_MAX, Ino, Node, Program, Source, is_folder,
};

/// The fields that one `setattr` changes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AttributeChange {
    pub(crate) size: Option<u64>,
    pub(crate) mode: Option<u32>,
    pub(crate) modified: Option<i64>,
    pub(crate) program: Program,
}

/// Who opens a file, and what for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opener {
    pub(crate) thread: u32,
    pub(crate) program: Program,
    /// Whether the program can read the present content.
    pub(crate) reads: bool,
    pub(crate) writes: bool,
}

impl AttributeChange {
    fn applied_to(self, old: Attributes) -> Attributes {
        Attributes {
            mode: self.mode.unwrap_or(old.mode),
            modified: self.modified.unwrap_or(old.modified),
        }
    }
}

/// A read that has the bytes from the journal, and still lacks those of the base.
pub(super) struct Reading {
    start: u64,
    bytes: Vec<u8>,
    missing: Vec<Range<u64>>,
}

impl Reading {
    fn part(&mut self, range: &Range<u64>) -> &mut [u8] {
        let index = |offset: u64| usize::try_from(offset - self.start).unwrap_or(usize::MAX);
        let within = index(range.start)..index(range.end);
        &mut self.bytes[within]
    }
}

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Opens a file. Returns whether the kernel may keep its cached pages.
    ///
    /// If the node is out of date, this fails with `ESTALE`, and the kernel looks the name up and calls it once more.
    pub(crate) async fn open(&self, ino: Ino, opener: Opener) -> Result<bool> {
        let Opener { thread, program, reads, writes } = opener;
        let attempt = (thread, self.node(ino)?.path.clone());
        let is_repeated = self.reopening.borrow_mut().remove(&attempt);
        // Unsent changes stay readable whatever the cluster says.
        if !is_repeated && (writes || self.node(ino)?.draft.is_none()) {
            self.refresh_if_online().await?;
        }
        if writes {
            self.require_online()?;
        }
        let mut node = self.node(ino)?;
        let current = self.entry(&node.path);
        let is_current =
            node.draft.is_some() || current.is_some_and(|it| node.cid() == Some(it.cid));
        if !is_repeated && !node.is_unlinked && (node.is_superseded || !is_current) {
            self.reopening.borrow_mut().insert(attempt);
            return Err(Errno::STALE.into());
        }
        if node.entry.is_some_and(|entry| !entry.is_readable) {
            let reason = "it is a directory tree, or is encrypted with a customer key";
            return Err(Error::Local(Errno::IO, format!("cannot open {}: {reason}", node.path)));
        }
        node.handles += 1;
        node.writers += u32::from(writes);
        let shown = node.cid();
        let cid = shown.unwrap_or_else(|| Cid::of(Codec::Raw, &[]));
        // Some editors save through a descriptor that could also read, so only a read shows that they know this version.
        let is_unread = writes && self.seen.borrow().has_missed(program, &node.path, cid);
        if writes {
            (node.writer, node.is_unread) = (program, is_unread);
        }
        if reads && !is_unread {
            self.seen.borrow_mut().note_read(program, &node.path, cid);
        }
        Ok(std::mem::replace(&mut node.cached, shown) == shown && !is_unread)
    }

    /// Creates and opens a file. If another computer has just done the same, the commit finds the conflict.
    pub(crate) async fn create(
        &self,
        folder: Ino,
        name: &str,
        mode: u32,
        writer: Program,
    ) -> Result<Status> {
        self.require_online()?;
        let (_turn, [path]) = self.take_turn(|| Ok([self.new_path(folder, name, "")?])).await?;
        self.seen.borrow_mut().note_read(writer, &path, Cid::of(Codec::Raw, &[]));
        let attributes = Attributes { mode, modified: self.computer.now() };
        let mut draft = Draft::new(self.computer.new_id(), 0, attributes);
        draft.reuses_name = self.seen.borrow_mut().take_name(writer, &path);
        let draft = Some(draft);
        let node =
            Node { path, draft, writer, lookups: 1, handles: 1, writers: 1, ..Node::default() };
        let ino = self.nodes.borrow_mut().add(node);
        self.status(ino)
    }

    /// Ends an `open`. Pages of a memory map can arrive after the last `close`, so a writer commits again.
    pub(crate) async fn release(&self, ino: Ino, writes: bool) -> Result<()> {
        let committed = if writes { self.commit(ino).await } else { Ok(()) };
        let mut node = self.node(ino)?;
        node.handles = node.handles.saturating_sub(1);
        node.writers = node.writers.saturating_sub(writes.into());
        drop(node);
        self.collect(ino);
        committed
    }

    /// Moves an open file on to its current version, after its lock was granted. Returns whether its content has
    /// changed, so that the kernel must drop its pages.
    pub(crate) async fn reload(&self, ino: Ino, program: Program) -> Result<bool> {
        self.refresh().await?;
        let _turn = self.take_turn_of(ino).await?;
        let path = self.last_path_of(ino)?;
        let Some(current) = self.entry(&path) else { return Ok(false) };
        self.seen.borrow_mut().note_read(program, &path, current.cid);
        if self.node(ino)?.unsent().is_some_and(|unsent| unsent.is_blank()) {
            self.discard_draft(ino)?;
        }
        let mut node = self.node(ino)?;
        let has_changes = node.draft.as_ref().is_some_and(|draft| draft.size > 0);
        if node.is_unlinked || has_changes || node.cid() == Some(current.cid) {
            return Ok(false);
        }
        // A file that was emptied when it was opened stays empty.
        (node.entry, node.cached) = (Some(current), Some(current.cid));
        Ok(true)
    }

    /// Returns the program that has opened a file, if its only unsent change is that it was emptied.
    pub(crate) fn emptied_by(&self, ino: Ino) -> Option<Program> {
        let node = self.node(ino).ok().filter(|node| node.size() == 0)?;
        node.unsent()?.is_truncated().then_some(node.writer)
    }

    pub(crate) async fn read(&self, ino: Ino, offset: u64, length: u32) -> Result<Vec<u8>> {
        let (path, base, reading) = {
            let mut node = self.node(ino)?;
            if std::mem::take(&mut node.is_unread)
                && node.writers > 0
                && let Some(cid) = node.cid()
            {
                self.seen.borrow_mut().note_read(node.writer, &node.path, cid);
            }
            let range = offset..offset.saturating_add(length.into()).min(node.size()).max(offset);
            (node.path.clone(), node.entry, self.begin_read(node.draft.as_ref(), range)?)
        };
        self.finish_read(&path, base, reading).await
    }

    /// This does not wait, because a commit may remove the draft at the next `await`.
    pub(super) fn begin_read(&self, draft: Option<&Draft>, range: Range<u64>) -> Result<Reading> {
        let length = usize::try_from(range.end - range.start).map_err(|_| Errno::INVAL)?;
        let mut reading =
            Reading { start: range.start, bytes: vec![0; length], missing: Vec::new() };
        let Some(draft) = draft else {
            reading.missing.extend((length > 0).then_some(range));
            return Ok(reading);
        };
        for (range, source) in draft.pieces(range) {
            match source {
                Source::Base => reading.missing.push(range),
                Source::Journal => {
                    self.computer.read(draft.id, range.start, reading.part(&range))?
                }
                Source::Zeros => {}
            }
        }
        Ok(reading)
    }

    pub(super) async fn finish_read(
        &self,
        path: &str,
        base: Option<Entry>,
        mut reading: Reading,
    ) -> Result<Vec<u8>> {
        for range in std::mem::take(&mut reading.missing) {
            let (base, out) = (base.ok_or(Errno::STALE)?, reading.part(&range));
            let Err(error) = self.cluster.read(path, &base, range.start, out).await else {
                continue;
            };
            if !error.is(Kind::NotFound) {
                return Err(error);
            }
            // A restricted user reads a version by its name, which a rename has perhaps changed.
            self.refresh().await?;
            let (path, moved) = self.find_content(&base).ok_or(Error::Gone)?;
            self.cluster.read(&path, &moved, range.start, out).await?;
        }
        Ok(reading.bytes)
    }

    fn find_content(&self, wanted: &Entry) -> Option<(String, Entry)> {
        let listing = self.listing();
        let (path, entry) = listing.entries().iter().find(|(_, entry)| entry.cid == wanted.cid)?;
        Some((path.clone(), *entry))
    }

    /// Writes at `offset`, or else at the end. Returns the offset.
    pub(crate) async fn write(&self, ino: Ino, offset: Option<u64>, bytes: &[u8]) -> Result<u64> {
        let _turn = self.take_turn_of(ino).await?;
        if offset == Some(0) && self.node(ino)?.is_unread {
            let program = self.node(ino)?.writer;
            Box::pin(self.keep_replaced(ino, program)).await?;
        }
        let only_grows = |node: RefMut<'_, Node>| {
            let draft = node.draft.as_ref().filter(|draft| draft.size > 0);
            !node.is_rewriting && draft.is_some_and(|draft| !draft.overwrites_base())
        };
        match self.write_draft(ino, offset, bytes) {
            // A file that outgrows the local disk is committed in parts.
            Err(Error::Local(Errno::NOSPC | Errno::DQUOT, _)) if only_grows(self.node(ino)?) => {
                Box::pin(self.commit_in_turn(ino, true)).await?;
                self.write_draft(ino, offset, bytes)
            }
            written => written,
        }
    }

    fn write_draft(&self, ino: Ino, offset: Option<u64>, bytes: &[u8]) -> Result<u64> {
        let mut node = self.node(ino)?;
        let start = offset.unwrap_or(node.size());
        let end = start.checked_add(bytes.len() as u64).filter(|end| *end <= FILE_BYTES_MAX);
        let end = end.ok_or(Errno::FBIG)?;
        let id = node.draft.as_ref().map_or_else(|| self.computer.new_id(), |draft| draft.id);
        let written = self.computer.write(id, start, bytes);
        if written.is_err() {
            let is_rewriting = node.is_rewriting;
            match &mut node.draft {
                Some(draft) => draft.is_partial |= is_rewriting,
                None => self.computer.remove_bytes(id),
            }
        }
        written?;
        self.draft_of(&mut node, || id).write(start..end);
        Ok(start)
    }

    /// Returns the draft for a change to the content.
    fn draft_of<'a>(
        &self,
        node: &'a mut RefMut<'_, Node>,
        id: impl FnOnce() -> u64,
    ) -> &'a mut Draft {
        let (size, attributes) = (node.size(), node.attributes());
        let draft = node.draft.get_or_insert_with(|| Draft::new(id(), size, attributes));
        draft.attributes.modified = self.computer.now();
        draft
    }

    pub(crate) async fn set_attributes(&self, ino: Ino, change: AttributeChange) -> Result<Status> {
        if self.node(ino)?.path.is_empty() {
            self.root.set(change.applied_to(self.root.get()));
            return self.status(ino);
        }
        let _turn = self.take_turn_of(ino).await?;
        let had_draft = self.node(ino)?.draft.is_some();
        if let Some(size) = change.size {
            self.truncate(ino, size, change.program).await?;
        }
        let is_drafted = {
            let mut node = self.node(ino)?;
            let is_unlinked = node.is_unlinked;
            let Node { draft, entry, .. } = &mut *node;
            let unlinked = entry.as_mut().filter(|_| is_unlinked).map(|it| &mut it.attributes);
            let local = draft.as_mut().map(|draft| &mut draft.attributes).or(unlinked);
            local.map(|attributes| *attributes = change.applied_to(*attributes)).is_some()
        };
        if !is_drafted {
            self.set_remote_attributes(ino, change).await?;
        } else if self.node(ino)?.writers == 0
            && let Err(error) = self.commit_in_turn(ino, false).await
        {
            // No `close` follows, so this call reports the failure, and must then have changed nothing.
            if !had_draft {
                self.discard_draft(ino)?;
            }
            return Err(error);
        }
        self.status(ino)
    }

    async fn truncate(&self, ino: Ino, size: u64, program: Program) -> Result<()> {
        if size > FILE_BYTES_MAX {
            return Err(Errno::FBIG.into());
        }
        if size == 0 {
            self.keep_replaced(ino, program).await?;
        }
        let mut node = self.node(ino)?;
        node.is_rewriting |= size < node.size();
        let draft = self.draft_of(&mut node, || self.computer.new_id());
        draft.truncate(size);
        // The earlier record would mix its own bytes with those that follow.
        if draft.is_saved {
            drop(node);
            self.save_draft(ino);
        }
        Ok(())
    }

    /// Calls [`Self::keep_unseen`] before a program replaces the content of an open file.
    async fn keep_replaced(&self, ino: Ino, program: Program) -> Result<()> {
        let shown = self.node(ino)?.cid();
        if let Ok(path) = self.path_of(ino)
            // Otherwise the commit finds the conflict.
            && self.entry(&path).map(|current| current.cid) == shown
        {
            self.keep_unseen(&path, program).await?;
        }
        Ok(())
    }

    async fn set_remote_attributes(&self, ino: Ino, change: AttributeChange) -> Result<()> {
        let path = self.path_of(ino)?;
        for _ in 0..ATTEMPTS_MAX {
            let current = self.entry(&path);
            let old = match current {
                Some(current) => current.attributes,
                None if is_folder(&path) && self.has_folder(&path) => {
                    self.folder_attributes(&path).0
                }
                None => return Err(Errno::STALE.into()),
            };
            let new = change.applied_to(old);
            if new == old {
                return Ok(());
            }
            self.require_online()?;
            let changed = match current {
                Some(current) => self.cluster.set_attributes(&path, &current, new).await,
                None => self.store_marker(&path, new).await,
            };
            match changed {
                Err(error) if error.is_race() => self.learn(&path).await?,
                changed => {
                    let entry = Some(changed?);
                    self.set_entry(&path, entry);
                    let mut node = self.node(ino)?;
                    node.entry = entry.filter(|it| node.cid() == Some(it.cid)).or(node.entry);
                    return Ok(());
                }
            }
        }
        Err(Errno::BUSY.into())
    }
}
