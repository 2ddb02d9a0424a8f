//! The leaves of a draft that go to the cluster before its commit. Each is named by its offset.
//!
//! A leaf is queued, then sending, then sent. If the local disk runs short, a sent leaf is *dropped* from the journal,
//! and only the upload has it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use protocol_base::Cid;
use protocol_base::limits::CHUNK_BYTES;
use serde::{Deserialize, Serialize};

use super::NANOS_PER_SECOND;
use crate::error::Error;

/// The model test uses tiny leaves, so that its small files are streamed too.
pub(crate) const LEAF_BYTES: u64 = if cfg!(test) { 16 } else { CHUNK_BYTES as u64 };
/// A small part of the time of a lease.
const CONFIRMED_NANOS: i64 = 24 * 3600 * NANOS_PER_SECOND;

/// A lease under which the cluster keeps uncommitted blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Upload {
    /// Names its record in the journal.
    pub(crate) id: u64,
    pub(crate) lease: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Stream {
    pub(crate) upload: Option<Upload>,
    pub(crate) sent: BTreeMap<u64, Cid>,
    /// The sent leaves that are still in the journal.
    pub(crate) droppable: BTreeSet<u64>,
    #[serde(skip)]
    pub(crate) queued: BTreeSet<u64>,
    /// The id of the attempt that sends each leaf. A write to the leaf removes it, so that its result is ignored.
    #[serde(skip)]
    pub(crate) sending: BTreeMap<u64, u64>,
    /// Writes below this offset queue nothing, so that a leaf that keeps changing is not sent each time.
    #[serde(skip)]
    pub(crate) position: u64,
    /// When this mount last sent a leaf, which showed that the upload had not expired.
    #[serde(skip)]
    confirmed_at: Option<i64>,
    /// Why sending has paused.
    #[serde(skip)]
    pub(crate) failure: Option<Error>,
}

pub(crate) const fn leaf_of(offset: u64) -> u64 {
    offset - offset % LEAF_BYTES
}

/// Yields the leaves that overlap a range.
pub(super) fn leaves_in(range: Range<u64>) -> impl Iterator<Item = u64> {
    (range.start / LEAF_BYTES..range.end.div_ceil(LEAF_BYTES)).map(|index| index * LEAF_BYTES)
}

impl Stream {
    pub(super) fn queue(&mut self, leaf: u64) {
        if !self.sent.contains_key(&leaf) && !self.sending.contains_key(&leaf) {
            self.queued.insert(leaf);
        }
    }

    /// Forgets what was sent of a range whose content changes.
    pub(super) fn invalidate(&mut self, range: Range<u64>) {
        let leaves = leaf_of(range.start)..range.end;
        self.sent.extract_if(leaves.clone(), |_, _| true).for_each(drop);
        self.droppable.extract_if(leaves.clone(), |_| true).for_each(drop);
        self.sending.retain(|leaf, _| !leaves.contains(leaf));
    }

    pub(super) fn truncate(&mut self, size: u64) {
        self.invalidate(size..u64::MAX);
        self.queued.split_off(&leaf_of(size));
        self.position = self.position.min(leaf_of(size));
        self.failure = None;
    }

    pub(crate) fn finish(&mut self, leaf: u64, result: Result<Cid, Error>, now: i64) {
        self.sending.remove(&leaf);
        match result {
            Ok(cid) => {
                self.sent.insert(leaf, cid);
                self.droppable.insert(leaf);
                self.confirmed_at = Some(now);
            }
            Err(error) => {
                self.queued.insert(leaf);
                self.failure = Some(error);
            }
        }
    }

    /// Yields the dropped leaves that overlap a range.
    pub(crate) fn dropped(&self, range: Range<u64>) -> impl Iterator<Item = (u64, Cid)> {
        let sent = self.sent.range(leaf_of(range.start)..range.end);
        sent.filter(|(leaf, _)| !self.droppable.contains(leaf)).map(|(leaf, cid)| (*leaf, *cid))
    }

    /// Returns whether the upload is known to be open, so that its leaves may be dropped.
    pub(crate) fn is_confirmed(&self, now: i64) -> bool {
        self.confirmed_at.is_some_and(|at| now - at < CONFIRMED_NANOS)
    }

    pub(crate) fn dropped_count(&self) -> u64 {
        (self.sent.len() - self.droppable.len()) as u64
    }

    /// Forgets the sent leaves that the journal still has. After a kill, they may be newer than their record says.
    pub(crate) fn forget_droppable(&mut self) {
        let droppable = std::mem::take(&mut self.droppable);
        self.sent.retain(|leaf, _| !droppable.contains(leaf));
    }

    /// Gives up the upload. The leaves that were dropped are then lost.
    pub(crate) fn reset(&mut self) {
        *self = Self { sent: self.dropped(0..u64::MAX).collect(), ..Self::default() };
    }

    pub(crate) fn has_lost_leaves(&self) -> bool {
        self.upload.is_none() && !self.sent.is_empty()
    }
}
