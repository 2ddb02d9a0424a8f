//! Changes the content and attributes of files. A change goes into the file's draft, until a commit sends it.

use std::cell::RefMut;

use protocol_base::Kind;
use rustix::io::Errno;

use super::sides::{Cluster, Computer};
use super::stream::WINDOW_LEAVES;
use super::{ATTEMPTS_MAX, Status, Volume};
use crate::error::{Error, Result};
use crate::state::{Attributes, Draft, FILE_BYTES_MAX, Ino, Node, Program, is_folder};

/// The fields that one `setattr` changes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AttributeChange {
    pub(crate) size: Option<u64>,
    pub(crate) mode: Option<u32>,
    pub(crate) modified: Option<i64>,
    pub(crate) program: Program,
}

impl AttributeChange {
    fn applied_to(self, old: Attributes) -> Attributes {
        Attributes {
            mode: self.mode.unwrap_or(old.mode),
            modified: self.modified.unwrap_or(old.modified),
        }
    }
}

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Writes at `offset`, or else at the end, and returns the offset. It waits while the program is too far ahead of the
    /// cluster. If it is cancelled, it has written nothing.
    pub(crate) async fn write(
        &self,
        ino: Ino,
        offset: Option<u64>,
        bytes: &[u8],
        program: Program,
    ) -> Result<u64> {
        let _content = self.take_content_turn(ino).await;
        self.node(ino)?.author = Some(program);
        let start = offset.unwrap_or(self.node(ino)?.size());
        if offset == Some(0) && self.node(ino)?.is_unread {
            let writer = self.node(ino)?.writer;
            Box::pin(self.keep_replaced(ino, writer)).await?;
        }
        let written = self.write_with_room(ino, start, bytes).await;
        if written.is_err() {
            let mut node = self.node(ino)?;
            // A new file that got none of its content is not created.
            node.is_rewriting |= node.entry.is_none() && node.size() == 0;
            node.cut_off();
            node.has_refused_pages = true;
        }
        self.wake_senders(ino);
        written.map(|()| start)
    }

    async fn write_with_room(&self, ino: Ino, start: u64, bytes: &[u8]) -> Result<()> {
        let end = start.checked_add(bytes.len() as u64).filter(|end| *end <= FILE_BYTES_MAX);
        let size = end.ok_or(Errno::FBIG)?.max(self.node(ino)?.size());
        self.check_quota(ino, size).await?;
        self.wait_for_senders(ino, WINDOW_LEAVES - 1).await;
        if let Some(mut draft) = self.draft(ino)
            && let Some(error) = draft.stream.failure.take_if(|error| error.is(Kind::Full))
        {
            return Err(error);
        }
        let is_disk_full = |result: &Result<()>| {
            matches!(result, Err(Error::Local(Errno::NOSPC | Errno::DQUOT, _)))
        };
        let mut written = self.write_draft(ino, start, bytes).await;
        if is_disk_full(&written) {
            Box::pin(self.send_remaining(ino)).await?;
            self.drop_sent(ino, 1);
            written = self.write_draft(ino, start, bytes).await;
        }
        let only_grows = |node: RefMut<'_, Node>| {
            let draft = node.draft.as_ref().filter(|draft| draft.size > 0);
            !node.is_rewriting && draft.is_some_and(|draft| !draft.overwrites_base())
        };
        // If dropping the sent leaves has freed too little, a growing file is committed in parts.
        if is_disk_full(&written) && only_grows(self.node(ino)?) {
            Box::pin(self.commit_in_turn(ino, true)).await?;
            written = self.write_draft(ino, start, bytes).await;
        }
        written
    }

    async fn write_draft(&self, ino: Ino, start: u64, bytes: &[u8]) -> Result<()> {
        let (size, end) = (self.node(ino)?.size(), start + bytes.len() as u64);
        self.check_disk(ino)?;
        self.restore_dropped(ino, start.min(size)..end).await?;
        let mut node = self.node(ino)?;
        let id = node.draft.as_ref().map_or_else(|| self.computer.new_id(), |draft| draft.id);
        let written = self.computer.write(id, start, bytes);
        if written.is_err() && node.draft.is_none() {
            self.computer.remove_bytes(id);
        }
        written?;
        // A rewrite that was cut off before its first byte can still be completed.
        let starts_over = node.is_rewriting && size == 0 && start == 0;
        let draft = self.draft_of(&mut node, || id);
        draft.is_partial &= !starts_over;
        draft.write(start..end);
        Ok(())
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
        let _content = self.take_content_turn(ino).await;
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
            let _turn = self.take_turn_of(ino).await?;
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
        let old_size = self.node(ino)?.size();
        if size > old_size {
            self.check_quota(ino, size).await?;
        }
        // Only a leaf that the cut goes through has bytes that stay.
        let cut = size.min(old_size);
        self.restore_dropped(ino, cut..cut).await?;
        let mut node = self.node(ino)?;
        // A program that trims a file after writing to it, as a database trims its log, is not starting over.
        node.is_rewriting |= size < old_size && (size == 0 || node.author.is_none());
        // An earlier attempt may have left an empty draft.
        node.is_rewriting |= size == 0 && node.entry.is_some_and(|base| base.size > 0);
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
        let _turn = self.take_turn_of(ino).await?;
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
