//! Sends drafts to the cluster, and makes a conflict copy where two computers have changed one file.

use std::ops::Range;

use cli_sync::two_way::conflict::copy_path;
use protocol_base::Kind;
use rustix::io::Errno;

use super::sides::{Cluster, Computer, Record};
use super::{ATTEMPTS_MAX, Volume};
use crate::error::{Error, Result};
use crate::state::{Attributes, Draft, Entry, Ino, Program, Unsent};

/// A checkpoint skips a file that has grown by more, because syncing it would hold up the mount.
const CHECKPOINT_BYTES_MAX: u64 = 16 << 20;

/// A version of an open file is removed if its writer replaces it within this many nanoseconds. Frequent commits
/// would otherwise push out the file's history.
const INTERIM_NANOS_MAX: i64 = 60_000_000_000;

/// How a draft was committed.
enum Committed {
    InPlace {
        entry: Entry,
        replaced: Option<Entry>,
    },
    AsCopy(String, Entry),
    /// The base was gone, so the copy has only the written bytes.
    Salvaged(String, Entry),
    /// Another computer has created the file, or the mount is stopping, and the draft was empty.
    Needless,
}

impl<C: Cluster, L: Computer> Volume<C, L> {
    /// Returns once the cluster has the file's content. After an error, the journal keeps the draft.
    pub(crate) async fn commit(&self, ino: Ino) -> Result<()> {
        self.commit_as(ino, false).await?;
        if let Ok(mut node) = self.node(ino) {
            node.interim = None;
        }
        Ok(())
    }

    /// Like [`Self::commit`], for a program that may go on writing.
    pub(crate) async fn sync(&self, ino: Ino) -> Result<()> {
        self.commit_as(ino, true).await
    }

    async fn commit_as(&self, ino: Ino, is_interim: bool) -> Result<()> {
        if self.node(ino)?.draft.is_none() {
            return Ok(());
        }
        let _turn = self.take_turn_of(ino).await?;
        self.commit_in_turn(ino, is_interim).await
    }

    /// Commits every draft of a file.
    pub(crate) async fn commit_path(&self, path: &str) -> Result<()> {
        let nodes = self.nodes.borrow().at(path);
        let mut result = Ok(());
        for ino in nodes {
            // A node without a draft may have been collected meanwhile.
            if self.node(ino).is_ok() {
                result = result.and(self.commit(ino).await);
            }
        }
        result
    }

    /// Retries the work that has failed, in this mount or an earlier one. An outage ends the attempt.
    pub(crate) async fn retry(&self) -> Result<()> {
        self.checkpoint();
        let mut result = self.finish_moves().await;
        let nodes = self.nodes.borrow().at("");
        for ino in nodes {
            let is_due = self.node(ino).is_ok_and(|node| node.draft.is_some() && node.writers == 0);
            if is_due && !result.as_ref().is_err_and(|error| error.is_outage()) {
                result = self.commit(ino).await.and(result);
                self.collect(ino);
            }
        }
        result
    }

    /// Records the drafts of files that stay open, such as logs, so that a kill loses only their last writes. Edits in
    /// place are left out, because a part of them could damage the file.
    fn checkpoint(&self) {
        let is_due = |draft: &mut Draft| {
            let bytes = draft.recent_bytes;
            // A skipped file stays due.
            draft.recent_bytes = (bytes > CHECKPOINT_BYTES_MAX).into();
            (1..=CHECKPOINT_BYTES_MAX).contains(&bytes) && !draft.overwrites_base()
        };
        let nodes = self.nodes.borrow().at("");
        for ino in nodes {
            if self.node(ino).is_ok_and(|mut node| node.draft.as_mut().is_some_and(is_due)) {
                self.save_draft(ino);
            }
        }
    }

    /// Leaves every draft to a later mount, and returns their paths.
    pub(crate) fn save_drafts(&self) -> Vec<String> {
        let nodes = self.nodes.borrow().at("");
        nodes.into_iter().filter_map(|ino| self.save_draft(ino)).collect()
    }

    /// Keeps the files that programs are still rewriting from being replaced by their first part.
    pub(crate) fn cut_off_writers(&self) {
        let nodes = self.nodes.borrow().at("");
        for mut node in nodes.into_iter().filter_map(|ino| self.node(ino).ok()) {
            let is_rewriting = node.is_rewriting;
            if let Some(draft) = &mut node.draft {
                draft.is_partial |= is_rewriting;
            }
        }
    }

    /// Returns the path of the node's draft, if it has one.
    pub(super) fn save_draft(&self, ino: Ino) -> Option<String> {
        let mut node = self.node(ino).ok()?;
        node.draft.as_mut()?.is_saved = true;
        let mut unsent = node.unsent()?;
        unsent.draft.is_partial |= node.is_rewriting;
        if let Err(error) = self.computer.save(unsent.draft.id, &Record::Draft(unsent)) {
            let path = &node.path;
            self.computer
                .warn(format!("{error}; the changes to {path} are lost if the mount stops"));
        }
        Some(node.path.clone())
    }

    pub(super) fn discard_draft(&self, ino: Ino) -> Result<()> {
        if let Some(draft) = self.node(ino)?.draft.take() {
            if draft.is_saved {
                self.computer.remove_record(draft.id);
            }
            self.computer.remove_bytes(draft.id);
        }
        Ok(())
    }

    pub(super) async fn commit_in_turn(&self, ino: Ino, is_interim: bool) -> Result<()> {
        let Some(unsent) = self.node(ino).ok().and_then(|node| node.unsent()) else {
            return Ok(());
        };
        self.node(ino)?.is_rewriting = false;
        let committed = match self.send(&unsent).await {
            Err(Error::Gone) => Box::pin(self.salvage(&unsent)).await,
            committed => committed,
        };
        let committed = committed.inspect_err(|_| _ = self.save_draft(ino))?;
        self.discard_draft(ino)?;
        let name = &unsent.path;
        let (entry, replaced) = match committed {
            Committed::InPlace { entry, replaced } => {
                self.seen.borrow_mut().note_write(self.node(ino)?.writer, name, entry.cid);
                (entry, replaced)
            }
            Committed::AsCopy(copy, entry) => {
                let reason = if unsent.draft.is_partial {
                    "was not written to its end"
                } else {
                    "was changed elsewhere too"
                };
                self.computer
                    .warn(format!("{name} {reason}, so this computer's version is {copy}"));
                self.divert(ino, copy)?;
                (entry, None)
            }
            Committed::Salvaged(copy, entry) => {
                let detail = format!(
                    "the edited version of {name} no longer exists; {copy} has the written bytes, and zeros for the rest"
                );
                self.divert(ino, copy)?;
                self.node(ino)?.entry = Some(entry);
                return Err(Error::Local(Errno::STALE, detail));
            }
            Committed::Needless => return Ok(()),
        };
        let now = self.computer.now();
        let interim = {
            let mut node = self.node(ino)?;
            // The kernel has seen every write, but may still hold pages of a version from before the last `open`.
            node.cached = Some(entry.cid).filter(|_| node.cached == node.cid());
            node.entry = Some(entry);
            let next = (is_interim && entry.size > 0).then_some((entry.version, now));
            std::mem::replace(&mut node.interim, next)
        };
        if let Some((version, at)) = interim
            && replaced.is_some_and(|it| it.version == version)
            && now.saturating_sub(at) < INTERIM_NANOS_MAX
        {
            self.cluster.drop_version(&unsent.path, version).await;
        }
        Ok(())
    }

    async fn send(&self, unsent: &Unsent) -> Result<Committed> {
        let Unsent { path, base, draft } = unsent;
        let read = async |range: Range<u64>| {
            self.finish_read(path, *base, self.begin_read(Some(draft), range)?).await
        };
        for attempt in 0..ATTEMPTS_MAX {
            let current = self.entry(path);
            // An edit wins over a deletion, and over a change that kept the content.
            let is_unopposed = current.is_none_or(|it| base.is_some_and(|base| base.cid == it.cid))
                && !self.has_folder(&format!("{path}/"))
                && !draft.is_partial;
            if is_unopposed {
                match self.cluster.store(path, current.as_ref(), unsent, &read).await {
                    Err(error) if error.is(Kind::Precondition) => {}
                    stored => {
                        let entry = stored?;
                        self.set_entry(path, Some(entry));
                        return Ok(Committed::InPlace { entry, replaced: current });
                    }
                }
            } else if attempt > 0 {
                // An earlier attempt may have committed without its response arriving.
                if let Some(entry) = current.filter(|it| it.size == draft.size)
                    && self.cluster.cid_of(unsent, &read).await? == entry.cid
                {
                    return Ok(Committed::InPlace { entry, replaced: None });
                }
                if unsent.is_blank() || (draft.is_partial && draft.size == 0) {
                    return Ok(Committed::Needless);
                }
                let store = async |copy: &str| self.cluster.store(copy, None, unsent, &read).await;
                let (copy, entry) = self.make_copy(path, store).await?;
                return Ok(Committed::AsCopy(copy, entry));
            }
            self.learn(path).await?;
        }
        Err(Errno::BUSY.into())
    }

    /// Saves the written bytes of a draft that can never be completed, so that it stops hiding the file.
    async fn salvage(&self, unsent: &Unsent) -> Result<Committed> {
        let mut unsent = Unsent { base: None, ..unsent.clone() };
        unsent.draft.lose_base();
        let read = async |range: Range<u64>| {
            self.finish_read(&unsent.path, None, self.begin_read(Some(&unsent.draft), range)?).await
        };
        let store = async |copy: &str| self.cluster.store(copy, None, &unsent, &read).await;
        let (copy, entry) = self.make_copy(&unsent.path, store).await?;
        Ok(Committed::Salvaged(copy, entry))
    }

    /// Makes an open file go on as its conflict copy. Its old name no longer leads to it.
    fn divert(&self, ino: Ino, copy: String) -> Result<()> {
        self.node(ino)?.is_superseded = true;
        self.nodes.borrow_mut().set_path(ino, copy);
        Ok(())
    }

    /// Calls `store` with a free name for a conflict copy of `path`.
    async fn make_copy(
        &self,
        path: &str,
        store: impl AsyncFn(&str) -> Result<Entry>,
    ) -> Result<(String, Entry)> {
        let label = self.computer.conflict_label();
        let names = (1..).map(|it| copy_path(path, &label, it, self.cluster.path_bytes_max()));
        for copy in names.filter(|copy| self.occupant(copy).is_none()).take(ATTEMPTS_MAX) {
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

    /// Copies the version that a program is about to replace or delete, if it has seen an earlier one instead.
    pub(super) async fn keep_unseen(&self, path: &str, program: Program) -> Result<()> {
        let is_unseen =
            |it: &Entry| it.size > 0 && self.seen.borrow().has_missed(program, path, it.cid);
        let Some(unseen) = self.entry(path).filter(is_unseen) else { return Ok(()) };
        let store = async |copy: &str| self.cluster.copy(path, &unseen, copy).await;
        let (copy, _) = self.make_copy(path, store).await?;
        self.computer.warn(format!(
            "{path} was changed elsewhere since it was read, so that version is kept as {copy}"
        ));
        self.seen.borrow_mut().note_read(program, path, unseen.cid);
        Ok(())
    }

    pub(super) async fn store_marker(&self, folder: &str, attributes: Attributes) -> Result<Entry> {
        let draft = Draft::new(0, 0, attributes);
        let unsent = Unsent { path: folder.to_owned(), base: None, draft };
        self.cluster.store(folder, None, &unsent, &async |_: Range<u64>| Ok(Vec::new())).await
    }
}
