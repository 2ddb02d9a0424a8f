//! Sends the leaves of drafts ahead of their commits. This takes no path's turn, so no other operation waits for it.

use std::cell::{RefCell, RefMut};
use std::collections::BTreeSet;

use futures::future::join_all;
use protocol_base::{Cid, Kind};
use rustix::io::Errno;
use tokio::sync::{Mutex, Notify};

use super::Volume;
use super::sides::{Cluster, Computer, Record};
use crate::error::{Error, Result};
use crate::state::{Draft, Ino, Stream, Upload};

/// The leaves in flight, for all files together. The client's other block requests remain for reads.
const SENDERS: usize = 8;
/// How many leaves a program may be ahead of the cluster.
pub(super) const WINDOW_LEAVES: usize = SENDERS + 2;

#[derive(Debug, Default)]
pub(super) struct Streams {
    /// The files whose drafts have queued any leaf.
    pub(super) files: RefCell<BTreeSet<Ino>>,
    /// Wakes the senders, and those who wait for them.
    pub(super) changed: Notify,
    /// Keeps two senders from each beginning an upload for one draft.
    beginning: Mutex<()>,
    /// The uploads that no draft needs. They count against quotas until they are ended.
    pub(super) unused: RefCell<Vec<Upload>>,
}

/// One attempt to send a leaf.
#[derive(Clone, Copy, Debug)]
struct Attempt {
    ino: Ino,
    leaf: u64,
    id: u64,
}

impl<C: Cluster, L: Computer> Volume<C, L> {
    pub(super) fn draft(&self, ino: Ino) -> Option<RefMut<'_, Draft>> {
        RefMut::filter_map(self.node(ino).ok()?, |node| node.draft.as_mut()).ok()
    }

    /// Returns the stream of a file, if its queued leaves are being sent.
    fn running_stream(&self, ino: Ino) -> Option<RefMut<'_, Stream>> {
        let node = self.node(ino).ok().filter(|node| node.is_streamed())?;
        let stream = RefMut::filter_map(node, |node| Some(&mut node.draft.as_mut()?.stream));
        stream.ok().filter(|stream| stream.failure.is_none())
    }

    /// Returns the stream that an attempt is for, unless its leaf has changed since.
    fn stream_of(&self, attempt: Attempt) -> Option<RefMut<'_, Stream>> {
        let stream = RefMut::map(self.draft(attempt.ino)?, |draft| &mut draft.stream);
        Some(stream).filter(|stream| stream.sending.get(&attempt.leaf) == Some(&attempt.id))
    }

    /// Sends queued leaves, and never returns. Writes and commits depend on it.
    pub(crate) async fn run_senders(&self) {
        let sender = async |_| {
            loop {
                let Some(attempt) = self.next_attempt() else {
                    self.streams.changed.notified().await;
                    continue;
                };
                let result = Box::pin(self.send_leaf(attempt)).await;
                if let Some(mut stream) = self.stream_of(attempt) {
                    stream.finish(attempt.leaf, result, self.computer.now());
                }
                self.streams.changed.notify_waiters();
            }
        };
        join_all((0..SENDERS).map(sender)).await;
    }

    /// Chooses the file with the fewest leaves in flight, so that a save does not wait for a long copy.
    fn next_attempt(&self) -> Option<Attempt> {
        let load = |ino: &Ino| {
            let stream = self.running_stream(*ino).filter(|stream| !stream.queued.is_empty())?;
            Some((stream.sending.len(), *ino))
        };
        let (_, ino) = self.streams.files.borrow().iter().filter_map(load).min()?;
        let mut stream = self.running_stream(ino)?;
        let (leaf, id) = (stream.queued.pop_first()?, self.computer.new_id());
        stream.sending.insert(leaf, id);
        Some(Attempt { ino, leaf, id })
    }

    async fn send_leaf(&self, attempt: Attempt) -> Result<Cid> {
        let (path, base, reading) = {
            let node = self.node(attempt.ino)?;
            let draft = node.draft.as_ref().ok_or(Errno::CANCELED)?;
            let reading = self.begin_read(Some(draft), draft.range_of(attempt.leaf))?;
            (node.path.clone(), node.entry, reading)
        };
        let bytes = self.finish_read(&path, base, reading).await?;
        let upload = self.upload_for(attempt, &path).await?;
        self.cluster.send_leaf(&upload.lease, &path, bytes).await
    }

    async fn upload_for(&self, attempt: Attempt, path: &str) -> Result<Upload> {
        let _only_one = self.streams.beginning.lock().await;
        if let Some(upload) = &self.stream_of(attempt).ok_or(Errno::CANCELED)?.upload {
            return Ok(upload.clone());
        }
        let lease = self.cluster.begin_upload(path).await?;
        let upload = Upload { id: self.computer.new_id(), lease };
        // The record lets the next mount end the lease after a kill. Without one, the lease expires.
        drop(self.computer.save(upload.id, &Record::Upload(upload.clone())));
        let Some(mut stream) = self.stream_of(attempt) else {
            self.streams.unused.borrow_mut().push(upload);
            return Err(Errno::CANCELED.into());
        };
        Ok(stream.upload.insert(upload).clone())
    }

    pub(super) fn wake_senders(&self, ino: Ino) {
        if self.running_stream(ino).is_some_and(|stream| !stream.queued.is_empty()) {
            self.streams.files.borrow_mut().insert(ino);
            self.streams.changed.notify_waiters();
        }
    }

    /// Returns once at most `leaves` leaves remain to be sent, or sending has paused.
    pub(super) async fn wait_for_senders(&self, ino: Ino, leaves: usize) {
        self.wake_senders(ino);
        while self.running_stream(ino).is_some_and(|it| it.queued.len() + it.sending.len() > leaves)
        {
            self.streams.changed.notified().await;
        }
    }

    /// Sends every changed leaf of a large draft. The caller holds the turn of its content.
    pub(super) async fn send_remaining(&self, ino: Ino) -> Result<()> {
        if !self.node(ino)?.is_streamed() {
            return Ok(());
        }
        if let Some(mut draft) = self.draft(ino) {
            draft.queue_changed_leaves();
        }
        self.wait_for_senders(ino, 0).await;
        self.draft(ino).and_then(|draft| draft.stream.failure.clone()).map_or(Ok(()), Err)
    }

    /// Gives up the upload of a draft whose commit was refused, unless it has the only copy of a leaf. Returns whether
    /// the upload had expired.
    pub(super) async fn release_upload(&self, ino: Ino) -> bool {
        let Some(upload) = self.draft(ino).and_then(|draft| draft.stream.upload.clone()) else {
            return false;
        };
        let renewed = self.cluster.renew_upload(&upload.lease).await;
        let has_expired = renewed.is_err_and(|error| error.is(Kind::Conflict));
        // The saved record may still count on leaves that have returned to the journal since.
        if self.record_draft(ino).is_ok()
            && let Some(mut draft) = self.draft(ino)
            && (has_expired || draft.stream.dropped_count() == 0)
        {
            draft.stream.reset();
            self.streams.unused.borrow_mut().push(upload);
        }
        has_expired
    }

    /// Keeps the leases of idle drafts from expiring. The commit deals with one that has expired.
    pub(crate) async fn renew_uploads(&self) {
        let files = self.streams.files.borrow().clone();
        for upload in files.into_iter().filter_map(|ino| self.draft(ino)?.stream.upload.clone()) {
            if self.cluster.renew_upload(&upload.lease).await.is_err_and(|it| it.is_outage()) {
                return;
            }
        }
    }

    pub(crate) async fn end_unused_uploads(&self) {
        let next = || self.streams.unused.borrow_mut().pop();
        while let Some(upload) = next() {
            if self.cluster.end_upload(&upload.lease).await.as_ref().is_err_and(Error::is_outage) {
                return self.streams.unused.borrow_mut().push(upload);
            }
            self.computer.remove_record(upload.id);
        }
    }
}
