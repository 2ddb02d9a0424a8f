//! Sends drafts to the cluster, and makes a conflict copy where two computers have changed one file.

use std::ops::Range;

use protocol_base::Kind;
use rustix::io::Errno;

use super::sides::{Cluster, Computer, Record};
use super::{ATTEMPTS_MAX, Volume};
use crate::error::{Error, Result};
use crate::state::{Attributes, Draft, Entry, Ino, Unsent};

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
    /// The base or the upload was gone, so the copy has only the bytes from the journal.
    Salvaged(String, Entry),
    /// Another computer has created the file, or the write was cut off, and the draft was empty.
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
        let _content = self.take_content_turn(ino).await;
        self.commit_in_turn(ino, is_interim).await
    }

    /// Like [`Self::commit`], when no program has asked for it. It leaves out a file that another program is rewriting.
    pub(super) async fn commit_unattended(&self, ino: Ino) -> Result<()> {
        // The name of a cut-off file leads to its old content at once, so that a second attempt does not write to the conflict copy.
        let is_cut_off = self.draft(ino).is_some_and(|it| it.is_partial && it.held_base.is_none());
        if is_cut_off && self.node(ino)?.writers == 0 {
            self.node(ino)?.is_superseded = true;
        }
        let _content = self.take_content_turn(ino).await;
        if self.node(ino).is_ok_and(|node| node.is_rewriting && node.writers > 0) {
            return Ok(());
        }
        self.commit_in_turn(ino, false).await?;
        if let Ok(mut node) = self.node(ino) {
            node.interim = None;
        }
        Ok(())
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
                result = self.commit_unattended(ino).await.and(result);
                self.collect(ino);
            } else if !is_due
                && !self.is_offline()
                && let Some(mut draft) = self.draft(ino)
            {
                draft.stream.failure = None;
            }
        }
        self.streams.changed.notify_waiters();
        self.end_unused_uploads().await;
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
        nodes.into_iter().filter_map(|ino| self.node(ino).ok()).for_each(|mut node| node.cut_off());
    }

    /// Returns the path of the node's draft, if it has one.
    pub(super) fn save_draft(&self, ino: Ino) -> Option<String> {
        let path = self.path_of(ino).ok().filter(|_| self.draft(ino).is_some())?;
        if let Err(error) = self.record_draft(ino) {
            self.computer
                .warn(format!("{error}; the changes to {path} are lost if the mount stops"));
        }
        Some(path)
    }

    pub(super) fn record_draft(&self, ino: Ino) -> Result<()> {
        let mut node = self.node(ino)?;
        node.draft.iter_mut().for_each(|draft| draft.is_saved = true);
        let Some(mut unsent) = node.unsent() else { return Ok(()) };
        unsent.draft.is_partial |= node.is_rewriting;
        self.computer.save(unsent.draft.id, &Record::Draft(Box::new(unsent)))
    }

    pub(super) fn discard_draft(&self, ino: Ino) -> Result<()> {
        let mut node = self.node(ino)?;
        // The kernel's pages have the draft's bytes.
        (node.allowed_size, node.cached) = (0, None);
        if let Some(draft) = node.draft.take() {
            self.dispose(ino, draft);
        }
        Ok(())
    }

    /// Releases everything that a draft has used.
    pub(super) fn dispose(&self, ino: Ino, draft: Draft) {
        if draft.is_saved {
            self.computer.remove_record(draft.id);
        }
        self.computer.remove_bytes(draft.id);
        self.held.borrow_mut().remove(&ino);
        self.streams.files.borrow_mut().remove(&ino);
        self.streams.unused.borrow_mut().extend(draft.stream.upload);
    }

    /// The caller holds the turn of the file's content.
    pub(super) async fn commit_in_turn(&self, ino: Ino, is_interim: bool) -> Result<()> {
        if self.draft(ino).is_none() {
            return Ok(());
        }
        self.node(ino)?.is_rewriting = false;
        let attempt = async || {
            Box::pin(self.try_commit(ino, is_interim)).await.inspect_err(|error| {
                if let Some(mut draft) = self.draft(ino) {
                    draft.last_error = Some(error.to_string());
                    draft.stream.failure = Some(Errno::CANCELED.into());
                }
                self.save_draft(ino);
            })
        };
        let mut result = attempt().await;
        if result.as_ref().is_err_and(|error| !error.is_outage()) && self.release_upload(ino).await
        {
            result = attempt().await;
        }
        if !result.as_ref().is_err_and(Error::is_outage) {
            self.end_unused_uploads().await;
        }
        result
    }

    /// Sends most of a large draft before the commit takes the turn of its path.
    async fn send_bulk(&self, ino: Ino) -> Result<()> {
        let node = self.node(ino).ok().filter(|node| node.is_streamed());
        let Some(Unsent { mut path, base, draft, .. }) = node.and_then(|node| node.unsent()) else {
            return Ok(());
        };
        // A draft that a quota keeps refusing must not be sent at each attempt.
        if draft.is_saved {
            if draft.is_partial || self.entry(&path).map(|it| it.cid) != base.map(|it| it.cid) {
                path = self.copy_names(&path).next().unwrap_or_default();
            }
            self.cluster.check_room(&path, draft.size).await?;
        }
        self.send_remaining(ino).await
    }

    async fn try_commit(&self, ino: Ino, is_interim: bool) -> Result<()> {
        // The commit finds any other error again, unless it turns out not to matter.
        if let Err(error) = self.send_bulk(ino).await
            && error.is_outage()
        {
            return Err(error);
        }
        // The path to which the file has moved, and the path whose version was last read.
        let (mut moved_to, mut checked) = (None, None);
        for _ in 0..ATTEMPTS_MAX {
            let paths = || {
                let path = self.last_path_of(ino)?;
                Ok([moved_to.clone().unwrap_or_else(|| path.clone()), path])
            };
            // A file that was deleted meanwhile has nothing to send.
            let Ok((_turn, [target, _])) = self.take_turn(paths).await else { return Ok(()) };
            let Some(unsent) = self.node(ino)?.unsent() else { return Ok(()) };
            let unsent = self.direct(ino, unsent).await?;
            if unsent.path != target {
                moved_to = Some(unsent.path);
                continue;
            }
            Box::pin(self.keep_abandoned_base(ino, &unsent)).await?;
            let committed = match self.send(&unsent, checked.as_ref() == Some(&target)).await {
                Err(Error::Gone) => Some(Box::pin(self.salvage(&unsent)).await?),
                committed => committed?,
            };
            if let Some(committed) = committed {
                return self.finish_commit(ino, &unsent, committed, is_interim).await;
            }
            self.learn(&target).await?;
            checked = Some(target);
        }
        Err(Errno::BUSY.into())
    }

    async fn finish_commit(
        &self,
        ino: Ino,
        unsent: &Unsent,
        committed: Committed,
        is_interim: bool,
    ) -> Result<()> {
        // The kernel has seen every write, but may still hold pages of a version from before the last `open`.
        let is_cached = self.node(ino).map(|node| node.cached == node.cid())?;
        self.discard_draft(ino)?;
        let name = &self.last_path_of(ino)?;
        let (entry, replaced) = match committed {
            Committed::InPlace { entry, replaced } if unsent.path != *name => {
                self.computer.notify(format!(
                    "{name} was moved elsewhere, so its changes went to {}",
                    unsent.path
                ));
                self.divert(ino, unsent.path.clone())?;
                (entry, replaced)
            }
            Committed::InPlace { entry, replaced } => {
                self.seen.borrow_mut().note_write(self.node(ino)?.writer, name, entry);
                (entry, replaced)
            }
            Committed::AsCopy(copy, entry) => {
                let reason = if unsent.draft.is_partial {
                    "was not written to its end"
                } else {
                    "was changed elsewhere too"
                };
                self.computer
                    .notify(format!("{name} {reason}, so this computer's version is {copy}"));
                self.divert(ino, copy)?;
                (entry, None)
            }
            Committed::Salvaged(copy, entry) => {
                let detail = format!(
                    "the cluster no longer has a part of {name}; {copy} has the bytes from this computer, and zeros for the rest"
                );
                self.computer.notify(format!("a part of {name} was lost; see {copy}"));
                self.divert(ino, copy)?;
                self.node(ino)?.entry = Some(entry);
                return Err(Error::Local(Errno::STALE, detail));
            }
            Committed::Needless => {
                if unsent.draft.is_partial && unsent.base.is_some() {
                    let text = format!("{name} was not written, so it keeps its earlier content");
                    self.computer.notify(text);
                }
                return Ok(());
            }
        };
        let now = self.computer.now();
        let interim = {
            let mut node = self.node(ino)?;
            node.cached = is_cached.then_some(entry.cid);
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

    /// Returns `None` if the current version must be read first. With `is_checked`, that has just been done.
    async fn send(&self, unsent: &Unsent, is_checked: bool) -> Result<Option<Committed>> {
        let Unsent { path, base, draft, .. } = unsent;
        let read = async |range: Range<u64>| {
            self.finish_read(path, *base, self.begin_read(Some(draft), range)?).await
        };
        let current = self.entry(path);
        // An edit wins over a deletion, and over a change that kept the content.
        let is_unopposed = current.is_none_or(|it| base.is_some_and(|base| base.cid == it.cid))
            && !self.has_folder(&format!("{path}/"))
            && !draft.is_partial;
        if is_unopposed {
            let entry = match self.cluster.store(path, current.as_ref(), unsent, &read).await {
                Err(error) if error.is(Kind::Precondition) => return Ok(None),
                stored => stored?,
            };
            self.set_entry(path, Some(entry));
            return Ok(Some(Committed::InPlace { entry, replaced: current }));
        }
        if !is_checked {
            return Ok(None);
        }
        // An earlier attempt may have committed without its response arriving.
        if let Some(entry) = current.filter(|it| it.size == draft.size)
            && self.cluster.cid_of(unsent, &read).await? == entry.cid
        {
            return Ok(Some(Committed::InPlace { entry, replaced: None }));
        }
        if unsent.is_blank() || (draft.is_partial && draft.size == 0) {
            return Ok(Some(Committed::Needless));
        }
        let store = async |copy: &str| self.cluster.store(copy, None, unsent, &read).await;
        let (copy, entry) = self.make_copy(path, store).await?;
        Ok(Some(Committed::AsCopy(copy, entry)))
    }

    /// Saves the written bytes of a draft that can never be completed, so that it stops hiding the file.
    async fn salvage(&self, unsent: &Unsent) -> Result<Committed> {
        let mut unsent = Unsent { base: None, ..unsent.clone() };
        unsent.draft.salvage();
        let read = async |range: Range<u64>| {
            self.finish_read(&unsent.path, None, self.begin_read(Some(&unsent.draft), range)?).await
        };
        let store = async |copy: &str| self.cluster.store(copy, None, &unsent, &read).await;
        let (copy, entry) = self.make_copy(&unsent.path, store).await?;
        Ok(Committed::Salvaged(copy, entry))
    }

    /// Makes an open file go on under the path that its commit went to. Its old name no longer leads to it.
    fn divert(&self, ino: Ino, copy: String) -> Result<()> {
        self.node(ino)?.is_superseded = true;
        self.nodes.borrow_mut().set_path(ino, copy);
        Ok(())
    }

    pub(super) async fn store_marker(&self, folder: &str, attributes: Attributes) -> Result<Entry> {
        let draft = Draft::new(0, 0, attributes);
        let unsent = Unsent { path: folder.to_owned(), base: None, draft, edit_of: None };
        self.cluster.store(folder, None, &unsent, &async |_: Range<u64>| Ok(Vec::new())).await
    }
}
