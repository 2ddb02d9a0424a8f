//! Names conflict copies, and keeps the versions that a program replaces without having seen them.

use cli_sync::two_way::conflict::copy_path;
use protocol_base::Kind;
use rustix::io::Errno;

use super::sides::{Cluster, Computer};
use super::{ATTEMPTS_MAX, Volume};
use crate::error::Result;
use crate::state::{Entry, Ino, Program, Unsent};

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Yields the free names for a conflict copy of `path`.
    pub(super) fn copy_names(&self, path: &str) -> impl Iterator<Item = String> + use<'_, C, L> {
        let (path, label) = (path.to_owned(), self.computer.conflict_label());
        let names =
            (1..).map(move |it| copy_path(&path, &label, it, self.cluster.path_bytes_max()));
        names.filter(|copy| self.occupant(copy).is_none())
    }

    /// Calls `store` with a free name for a conflict copy of `path`.
    pub(super) async fn make_copy(
        &self,
        path: &str,
        store: impl AsyncFn(&str) -> Result<Entry>,
    ) -> Result<(String, Entry)> {
        for copy in self.copy_names(path).take(ATTEMPTS_MAX) {
            // Waiting for a second turn could deadlock.
            let Some(_turn) = self.turns.try_take(&[&copy]) else { continue };
            self.listing.borrow_mut().touch(&copy);
            match store(&copy).await {
                Err(error) if error.is(Kind::Precondition) => self.learn(&copy).await?,
                stored => {
                    let entry = stored?;
                    self.set_entry(&copy, Some(entry));
                    return Ok((copy, entry));
                }
            }
        }
        Err(Errno::BUSY.into())
    }

    /// Assumes from now on that a program knows the current version of every file.
    pub(crate) fn forget_reads(&self, program: Program) {
        self.seen.borrow_mut().forget(program);
    }

    /// Returns the current version of a file, if a program has seen an earlier one instead.
    pub(super) fn unseen(&self, path: &str, program: Program) -> Option<Entry> {
        let (seen, now) = (self.seen.borrow(), self.computer.now());
        self.entry(path).filter(|it| it.size > 0 && seen.has_missed(program, path, it.cid, now))
    }

    /// Copies the version that a program is about to replace, unless it has seen it.
    pub(super) async fn keep_unseen(&self, path: &str, program: Program) -> Result<()> {
        let Some(unseen) = self.unseen(path, program) else { return Ok(()) };
        self.keep(path, unseen, program).await
    }

    /// Copies an unseen version out of the trash, if the program that deleted it writes its name again. Some editors save that way.
    pub(super) async fn keep_deleted(&self, path: &str, program: Program) -> Result<()> {
        let unseen = self.seen.borrow().deleted_unseen(program, path, self.computer.now());
        let Some(unseen) = unseen else { return Ok(()) };
        match Box::pin(self.keep(path, unseen, program)).await {
            // Refusing the save would leave neither version under the name.
            Err(error) if !error.is_outage() => {
                self.computer.notify(format!("{path} was changed elsewhere since it was read; look for that version in its history: {error}"));
                Ok(())
            }
            kept => kept,
        }
    }

    /// Copies the content that a killed program's part is about to replace, unless the bucket keeps it as a version.
    pub(super) async fn keep_abandoned_base(&self, ino: Ino, unsent: &Unsent) -> Result<()> {
        let Unsent { path, base, draft, .. } = unsent;
        let is_replaced = |current: &Entry| {
            draft.is_abandoned && !draft.is_partial && base.is_some_and(|it| it.cid == current.cid)
        };
        let Some(old) = self.entry(path).filter(is_replaced) else { return Ok(()) };
        if !self.cluster.keeps_deleted(path).await {
            let store = async |copy: &str| self.cluster.copy(path, &old, copy).await;
            let (copy, _) = self.make_copy(path, store).await?;
            self.computer.notify(format!(
                "a program was killed while it overwrote {path}, so the earlier content is kept as {copy}"
            ));
        }
        self.draft(ino).into_iter().for_each(|mut draft| draft.is_abandoned = false);
        Ok(())
    }

    async fn keep(&self, path: &str, unseen: Entry, program: Program) -> Result<()> {
        let store = async |copy: &str| self.cluster.copy(path, &unseen, copy).await;
        let (copy, _) = self.make_copy(path, store).await?;
        self.computer.notify(format!(
            "{path} was changed elsewhere since it was read, so that version is kept as {copy}"
        ));
        self.seen.borrow_mut().note_known(program, path, unseen.cid);
        Ok(())
    }
}
