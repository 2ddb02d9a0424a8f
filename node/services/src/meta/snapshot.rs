//! Transfers the state in pages to a peer that needs log entries which have been purged.
//!
//! The sender reads a disk snapshot while it keeps applying entries, with no copy and only one page
//! in memory. The receiver writes the pages to a new generation, and switches to it in one write
//! once all have arrived. An interrupted transfer leaves unused keys, which the next transfer or
//! restart deletes.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, DiskSnapshot, Durability, Env, Map};
use protocol_base::limits::META_PAGE_BYTES;
use tokio::sync::Mutex;

use super::flusher::write_retrying_if_full;
use super::machine::MachineView;
use super::source::{PREFIX_BYTES, end_of, key_in};

/// Maximum rows per page.
const PAGE_ENTRIES_MAX: usize = 4_096;

/// The data of a Raft snapshot.
pub(super) enum Contents<E: Env> {
    /// A snapshot of the local disk, to be sent.
    Frozen { view: <E::Disk as Disk>::View, generation: u32 },
    /// A generation received from another peer and stored on this disk.
    Received { generation: u32 },
    /// A placeholder in a built snapshot. The data is read from the current state when it is
    /// needed.
    Placeholder,
}

impl<E: Env> fmt::Debug for Contents<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Frozen { generation, .. } => write!(f, "Frozen({generation})"),
            Self::Received { generation } => write!(f, "Received({generation})"),
            Self::Placeholder => f.write_str("Elsewhere"),
        }
    }
}

/// A cursor over the pages of one generation in a disk snapshot.
pub(super) struct Pages<V> {
    view: V,
    next: Bytes,
    until: Bytes,
}

impl<V: DiskSnapshot> Pages<V> {
    pub(super) fn new(view: &V, generation: u32) -> Self {
        Self { view: view.clone(), next: key_in(generation, &[]), until: end_of(generation) }
    }

    /// Returns a cursor over the keys below `key`, and leaves this one at `key`.
    pub(super) fn split_to(&mut self, key: Bytes) -> Self {
        let next = std::mem::replace(&mut self.next, key.clone());
        Self { view: self.view.clone(), next, until: key }
    }

    /// Returns the next page without the generation prefix, or an empty page at the end.
    pub(super) async fn next(&mut self) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        self.next_within(META_PAGE_BYTES).await
    }

    /// Like [`Self::next`], for a page of about `bytes`.
    pub(super) async fn next_within(
        &mut self,
        bytes: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        if self.next == self.until {
            return Ok(Vec::new());
        }
        let from = self.next.clone();
        let until = Some(self.until.clone());
        let page = self.view.scan(Map::Metadata, from, until, PAGE_ENTRIES_MAX, bytes);
        let page = page.await?;
        if let Some((last, _)) = page.last() {
            let mut next = last.to_vec();
            next.push(0);
            self.next = next.into();
        } else {
            self.next = self.until.clone();
        }
        Ok(page.into_iter().map(|(key, value)| (key.slice(PREFIX_BYTES..), value)).collect())
    }
}

/// Copies generation `from` of a disk snapshot to generation `to` on the disk.
pub(super) async fn copy_view<E: Env>(
    env: &E,
    view: &<E::Disk as Disk>::View,
    from: u32,
    to: u32,
) -> Result<(), DiskError> {
    let mut pages = Pages::new(view, from);
    loop {
        let page = pages.next().await?;
        if page.is_empty() {
            return Ok(());
        }
        write_page(env, to, page).await?;
    }
}

async fn write_page<E: Env>(
    env: &E,
    generation: u32,
    page: Vec<(Bytes, Bytes)>,
) -> Result<(), DiskError> {
    let mut batch = Batch::default();
    for (key, value) in page {
        batch.put(Map::Metadata, key_in(generation, &key), value);
    }
    write_retrying_if_full(env, batch, Durability::Buffered).await
}

/// A snapshot transfer being received.
#[derive(Clone, Copy, Debug)]
struct Incoming {
    /// The transfer id, chosen by the sender.
    transfer: u64,
    /// The number of the next page.
    next: u64,
    generation: u32,
}

/// Receives snapshots one at a time. A new transfer replaces the current one. Clones share the
/// state.
#[derive(Clone, Debug)]
pub(super) struct Receiver<E: Env> {
    env: E,
    machine: MachineView,
    // Held while a page is written, so that pages of two transfers never mix.
    incoming: Arc<Mutex<Option<Incoming>>>,
}

impl<E: Env> Receiver<E> {
    pub(super) fn new(env: E, machine: MachineView) -> Self {
        Self { env, machine, incoming: Arc::default() }
    }

    /// Stores a page. Returns `true` if it is the next page or a duplicate, and `false` if it is
    /// out of sequence.
    pub(super) async fn page(
        &self,
        transfer: u64,
        number: u64,
        page: Vec<(Bytes, Bytes)>,
    ) -> Result<bool, DiskError> {
        let mut slot = self.incoming.lock().await;
        let known = slot.is_some_and(|incoming| incoming.transfer == transfer);
        if !known {
            if number != 0 {
                return Ok(false);
            }
            if let Some(abandoned) = slot.take() {
                let mut batch = Batch::default();
                let first = key_in(abandoned.generation, &[]);
                batch.delete_range(Map::Metadata, first, end_of(abandoned.generation));
                write_retrying_if_full(&self.env, batch, Durability::Buffered).await?;
            }
            let generation = self.machine.next_generation();
            *slot = Some(Incoming { transfer, next: 0, generation });
        }
        let Some(incoming) = slot.as_mut() else { return Ok(false) };
        if number < incoming.next {
            return Ok(true);
        }
        if number > incoming.next {
            return Ok(false);
        }
        write_page(&self.env, incoming.generation, page).await?;
        incoming.next += 1;
        Ok(true)
    }

    /// Completes a transfer of `pages` pages and returns its contents, or `None` if any are
    /// missing.
    pub(super) async fn finish(&self, transfer: u64, pages: u64) -> Option<Contents<E>> {
        let mut slot = self.incoming.lock().await;
        let whole =
            slot.filter(|incoming| incoming.transfer == transfer && incoming.next == pages)?;
        *slot = None;
        Some(Contents::Received { generation: whole.generation })
    }
}
