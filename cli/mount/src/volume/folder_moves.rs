//! Renames a folder by moving its objects in batches. The journal lets a later attempt finish the move.

use futures::future::join_all;
use futures::{StreamExt as _, stream};
use protocol_api::MOVES_MAX;
use rustix::io::Errno;

use super::sides::{Cluster, Computer, FolderMove, Move, Purpose, Record};
use super::{ATTEMPTS_MAX, Volume};
use crate::error::{Error, Result};
use crate::state::{Entry, is_folder};

const BATCHES_AT_ONCE: usize = 2;
/// The requests in flight for the objects that a batch has not moved.
const SINGLE_MOVES_AT_ONCE: usize = 8;

impl<C: Cluster, L: Computer> Volume<C, L> {
    pub(super) async fn rename_folder(&self, from: String, to: String) -> Result<()> {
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
        let plan = |(path, entry): (&String, &Entry)| {
            let to = format!("{to}{}", &path[from.len()..]);
            (entry.version <= *newest).then(|| Move { from: path.clone(), source: *entry, to })
        };
        let moves = Vec::from_iter(self.listing().below(from).filter_map(plan));
        // The marker goes first, so that the cluster recognises the move.
        if let Some((first, others)) = moves.split_first() {
            self.move_object(&first.from, &first.to).await?;
            for round in others.chunks(BATCHES_AT_ONCE * MOVES_MAX) {
                // A cancelled request would leave its outcome unknown, so each runs to its end.
                let batches = round.chunks(MOVES_MAX).map(|batch| self.move_batch(batch));
                join_all(batches).await.into_iter().collect::<Result<()>>()?;
            }
        }
        self.cluster.move_shares(from, to).await
    }

    async fn move_batch(&self, batch: &[Move]) -> Result<()> {
        for (Move { from, to, .. }, moved) in
            batch.iter().zip(self.cluster.rename_all(batch).await?)
        {
            if let Some(entry) = moved {
                self.note_move(from, to, entry);
            }
        }
        // This sends no request for an object that has moved.
        for part in batch.chunks(16 * SINGLE_MOVES_AT_ONCE) {
            let moves = stream::iter(part).map(|it| self.move_object(&it.from, &it.to));
            let results = moves.buffer_unordered(SINGLE_MOVES_AT_ONCE);
            results.fold(Ok(()), async |all: Result<()>, one| all.and(one)).await?;
        }
        Ok(())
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
