//! Opens, reads and closes files.

use std::ops::Range;

use protocol_base::{Cid, Codec, Kind};
use rustix::io::Errno;

use super::sides::{Cluster, Computer};
use super::{Status, Volume};
use crate::error::{Error, Result};
use crate::state::{Attributes, Draft, Entry, Ino, Node, Program, Source, Upload, leaf_of};

/// Who opens a file, and what for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Opener {
    pub(crate) thread: u32,
    pub(crate) program: Program,
    /// Whether the program can read the present content.
    pub(crate) reads: bool,
    pub(crate) writes: bool,
}

/// A read that has the bytes from the journal, and still lacks those of the base and of dropped leaves.
pub(super) struct Reading {
    start: u64,
    bytes: Vec<u8>,
    missing: Vec<Range<u64>>,
    dropped: Vec<(Range<u64>, Cid)>,
    upload: Option<Upload>,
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
            self.refresh_for(&attempt.1).await?;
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
        if !node.is_unlinked {
            self.seen.borrow_mut().note_version(&node.path, node.entry);
        }
        node.handles += 1;
        node.writers += u32::from(writes);
        let shown = node.cid();
        let cid = shown.unwrap_or_else(|| Cid::of(Codec::Raw, &[]));
        let now = self.computer.now();
        // Some editors save through a descriptor that could also read, so only a read shows that they know this version.
        let is_unread = writes && self.seen.borrow().has_missed(program, &node.path, cid, now);
        if writes {
            (node.writer, node.is_unread) = (program, is_unread);
        }
        if reads && !is_unread {
            self.seen.borrow_mut().note_read(program, &node.path, cid, now);
        }
        let has_refused_pages = std::mem::take(&mut node.has_refused_pages);
        Ok(std::mem::replace(&mut node.cached, shown) == shown && !is_unread && !has_refused_pages)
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
        self.require_not_held(&path, writer)?;
        self.require_no_new_readers(&path, writer).await?;
        self.keep_deleted(&path, writer).await?;
        self.seen.borrow_mut().note_known(writer, &path, Cid::of(Codec::Raw, &[]));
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
        if writes {
            let mut node = self.node(ino)?;
            node.writers = node.writers.saturating_sub(1);
            if node.writers == 0 {
                node.author = None;
            }
        }
        let committed = if writes { self.commit_unattended(ino).await } else { Ok(()) };
        self.node(ino).map(|mut node| node.handles = node.handles.saturating_sub(1))?;
        self.collect(ino);
        committed
    }

    /// Undoes an `open` for writing whose truncation has failed.
    pub(crate) fn cancel_open(&self, ino: Ino) {
        if let Ok(mut node) = self.node(ino) {
            node.handles -= 1;
            node.writers -= 1;
        }
    }

    /// Takes the place of `close` for a program that a signal has killed. Its changes are sent at the release.
    pub(crate) fn abandon(&self, ino: Ino, program: Program) -> Result<()> {
        let mut node = self.node(ino)?;
        // A program that did not write last has only inherited the descriptor. Pages of a memory map have the author 0.
        let is_author =
            node.size() == 0 || node.author.is_none_or(|author| [program, 0].contains(&author));
        let is_abandoned = is_author && node.is_rewriting;
        node.draft.iter_mut().for_each(|draft| draft.is_abandoned |= is_abandoned);
        Ok(())
    }

    /// Moves an open file on to its current version, after its lock was granted. Returns whether its content has
    /// changed, so that the kernel must drop its pages.
    pub(crate) async fn reload(&self, ino: Ino, program: Program) -> Result<bool> {
        self.refresh().await?;
        self.seen.borrow_mut().note_lock(program, self.computer.now());
        let _content = self.take_content_turn(ino).await;
        let _turn = self.take_turn_of(ino).await?;
        let path = self.last_path_of(ino)?;
        let Some(current) = self.entry(&path) else { return Ok(false) };
        self.seen.borrow_mut().note_known(program, &path, current.cid);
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
        match Box::pin(self.try_read(ino, offset, length)).await {
            // A commit may have ended the upload that had the bytes, or a move may have taken the version away.
            Err(error) if !error.is_outage() => {
                drop(self.take_turn_of(ino).await?);
                Box::pin(self.try_read(ino, offset, length)).await
            }
            read => read,
        }
    }

    async fn try_read(&self, ino: Ino, offset: u64, length: u32) -> Result<Vec<u8>> {
        let (path, base, reading) = {
            let mut node = self.node(ino)?;
            if std::mem::take(&mut node.is_unread)
                && node.writers > 0
                && let Some(cid) = node.cid()
            {
                self.seen.borrow_mut().note_read(node.writer, &node.path, cid, self.computer.now());
            }
            let range = offset..offset.saturating_add(length.into()).min(node.size()).max(offset);
            (node.path.clone(), node.entry, self.begin_read(node.draft.as_ref(), range)?)
        };
        self.finish_read(&path, base, reading).await
    }

    /// This does not wait, because a commit may remove the draft at the next `await`.
    pub(super) fn begin_read(&self, draft: Option<&Draft>, range: Range<u64>) -> Result<Reading> {
        let length = usize::try_from(range.end - range.start).map_err(|_| Errno::INVAL)?;
        let mut reading = Reading {
            start: range.start,
            bytes: vec![0; length],
            missing: Vec::new(),
            dropped: Vec::new(),
            upload: draft.and_then(|draft| draft.stream.upload.clone()),
        };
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
                Source::Upload(cid) => reading.dropped.push((range, cid)),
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
        for (range, cid) in std::mem::take(&mut reading.dropped) {
            let upload = reading.upload.as_ref().ok_or(Error::Gone)?;
            let leaf = self.cluster.read_leaf(&upload.lease, cid).await?;
            let start =
                usize::try_from(range.start - leaf_of(range.start)).map_err(|_| Errno::IO)?;
            let out = reading.part(&range);
            out.copy_from_slice(leaf.get(start..start + out.len()).ok_or(Errno::IO)?);
        }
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
}
