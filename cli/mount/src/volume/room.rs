//! Finds room for a write, in the cluster's quotas and on the local disk.

use std::cell::Cell;
use std::ops::Range;

use protocol_base::Kind;
use rustix::io::Errno;

use super::Volume;
use super::sides::{Cluster, Computer};
use super::stream::WINDOW_LEAVES;
use crate::error::{Error, Result};
use crate::state::{Ino, LEAF_BYTES, NANOS_PER_SECOND, leaf_of};

/// The room that one request confirms for all files, so that few writes need a request.
const CREDIT_BYTES: u64 = 64 * LEAF_BYTES;
/// How long that room is trusted, because other computers use it too.
const CREDIT_NANOS: i64 = 5 * NANOS_PER_SECOND;
/// The disk is near its reserve once less than this is usable.
pub(crate) const LOW_SPACE_BYTES: u64 = 32 * LEAF_BYTES;
/// What one draft may take of the reserve, so that a mount still works on a nearly full disk.
const RESERVE_SHARE_BYTES: u64 = 2 * WINDOW_LEAVES as u64 * LEAF_BYTES;
/// Leaves are dropped several at a time, because that may rewrite the draft's record.
const DROP_LEAVES_MIN: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Room {
    credit_bytes: Cell<u64>,
    credited_at: Cell<i64>,
}

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Fails if a quota cannot hold a file at `size`, together with the other open files. It reserves nothing, so the
    /// commit can still be refused.
    pub(super) async fn check_quota(&self, ino: Ino, size: u64) -> Result<()> {
        let Room { credit_bytes, credited_at, .. } = &self.room;
        let growth = size.saturating_sub(self.node(ino)?.allowed_size);
        if growth == 0 || self.node(ino)?.is_unlinked || self.is_offline() {
            return Ok(());
        }
        let is_fresh = (0..CREDIT_NANOS).contains(&(self.computer.now() - credited_at.get()));
        let allowed = if is_fresh && growth <= credit_bytes.get() {
            credit_bytes.set(credit_bytes.get() - growth);
            size
        } else {
            Box::pin(self.ask_for_room(ino, size)).await?
        };
        self.node(ino)?.allowed_size = allowed;
        Ok(())
    }

    /// Returns the size up to which the file needs no further check.
    async fn ask_for_room(&self, ino: Ino, size: u64) -> Result<u64> {
        let path = self.last_path_of(ino)?;
        let others = self.nodes.borrow().growth_beside(ino);
        let check = async |size: u64| {
            match self.if_prompt(self.cluster.check_room(&path, size + others)).await {
                Some(Err(error)) if error.is(Kind::Full) => Err(error),
                // The journal keeps the bytes through any other failure, which the commit reports.
                _ => Ok(size),
            }
        };
        // The room that the replaced version frees is no credit for other files.
        let replaced = self.entry(&path).map_or(0, |entry| entry.size);
        if check(size.max(replaced) + CREDIT_BYTES).await.is_ok() {
            self.room.credit_bytes.set(CREDIT_BYTES);
            self.room.credited_at.set(self.computer.now());
            return Ok(size);
        }
        self.room.credit_bytes.set(0);
        match check(leaf_of(size) + LEAF_BYTES).await {
            Err(_) => check(size).await,
            allowed => allowed,
        }
    }

    /// Drops sent leaves while the disk is near its reserve. Fails if the file would take too much of the reserve.
    pub(super) fn check_disk(&self, ino: Ino) -> Result<()> {
        if self.computer.make_room() >= LOW_SPACE_BYTES {
            return Ok(());
        }
        let files = self.streams.files.borrow().clone();
        for file in files {
            // The caller holds the turn of `ino`.
            let turn = self.contents.try_take(&[&file.to_string()]);
            if turn.is_some() || file == ino {
                self.drop_sent(file, DROP_LEAVES_MIN);
            }
        }
        if self.computer.make_room() > 0
            || self.draft(ino).is_none_or(|draft| draft.journal_bytes() < RESERVE_SHARE_BYTES)
        {
            return Ok(());
        }
        let detail = format!(
            "cannot write {}: the local disk has no room for more unsent changes; free some space, or set --cache-dir",
            self.last_path_of(ino)?
        );
        Err(Error::Local(Errno::NOSPC, detail))
    }

    /// Drops the sent leaves of a file, if it has at least `leaves_min`.
    pub(super) fn drop_sent(&self, ino: Ino, leaves_min: usize) -> Option<()> {
        let (id, is_saved, leaves) = {
            let mut draft = self.draft(ino).filter(|it| {
                it.stream.upload.is_some()
                    && it.stream.droppable.len() >= leaves_min
                    && it.stream.is_confirmed(self.computer.now())
            })?;
            (draft.id, draft.is_saved, std::mem::take(&mut draft.stream.droppable))
        };
        // With the earlier record, the next mount would read zeros from the journal.
        if is_saved && self.record_draft(ino).is_err() {
            self.draft(ino)?.stream.droppable = leaves;
            return None;
        }
        leaves.into_iter().for_each(|leaf| self.computer.free(id, leaf..leaf + LEAF_BYTES));
        Some(())
    }

    /// Brings dropped leaves back to the journal, before a part of them changes.
    pub(super) async fn restore_dropped(&self, ino: Ino, range: Range<u64>) -> Result<()> {
        let next = || {
            let draft = self.draft(ino)?;
            let (leaf, cid) = draft.stream.dropped(range.clone()).next()?;
            Some((draft.stream.upload.clone(), leaf, cid))
        };
        while let Some((upload, leaf, cid)) = next() {
            let bytes = self.cluster.read_leaf(&upload.ok_or(Error::Gone)?.lease, cid).await?;
            let mut draft = self.draft(ino).ok_or(Errno::STALE)?;
            self.computer.write(draft.id, leaf, &bytes)?;
            draft.stream.droppable.insert(leaf);
        }
        Ok(())
    }
}
