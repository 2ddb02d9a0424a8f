//! Renames a folder with one request. The cluster finishes the move even if the response is lost, and
//! this mount then learns of it as it does of another client's.

use protocol_api::MergeRule;
use rustix::io::Errno;

use super::Volume;
use super::sides::{Cluster, Computer, FolderMove, MovedFolder};
use crate::error::Result;

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Moves the rest of each folder whose rename an earlier version left in the journal.
    pub(super) async fn finish_moves(&self) -> Result<()> {
        while let Some(FolderMove { id, from, to }) = self.first_unfinished_move() {
            let moved = match self.cluster.move_folder(&from, &to, MergeRule::Keep).await {
                Err(error) if error.is_outage() => return Err(error),
                moved => moved.and_then(|it| it.refusal.map_or(Ok(()), Err)),
            };
            if let Err(error) = moved {
                self.computer.warn(format!("{from} has moved to {to} only in part: {error}"));
            }
            self.computer.remove_record(id);
            self.unfinished_moves.borrow_mut().retain(|it| it.id != id);
        }
        Ok(())
    }

    fn first_unfinished_move(&self) -> Option<FolderMove> {
        self.unfinished_moves.borrow().first().cloned()
    }

    pub(super) async fn rename_folder(&self, from: String, to: String) -> Result<()> {
        self.require_empty(&to)?;
        let longest = self.listing().below(&from).map(|(path, _)| path.len() - from.len()).max();
        if to.len() + longest.unwrap_or(0) > self.cluster.path_bytes_max() {
            return Err(Errno::NAMETOOLONG.into());
        }
        self.delete(&to, |_| true).await?;
        self.unlink_nodes(&to);
        self.seen.borrow_mut().copy_folder(&from, &to);
        let MovedFolder { files, refusal } =
            self.cluster.move_folder(&from, &to, MergeRule::Never).await?;
        let new_path = |path: &str| path.replacen(&from, &to, 1);
        for (path, entry) in &files {
            self.note_move(path, &new_path(path), *entry);
        }
        // These were refused, or other clients have changed them.
        let others = Vec::from_iter(self.listing().below(&from).map(|(path, _)| path.clone()));
        for path in others {
            self.learn_both(&path, &new_path(&path)).await?;
        }
        if self.listing().below(&from).next().is_none() {
            self.move_nodes(&from, &to);
        } else if self.has_folder(&to) {
            self.computer.warn(format!(
                "{from} has moved to {to} only in part; both folders now have files"
            ));
        }
        refusal.map_or(Ok(()), Err)
    }
}
