//! Set reconciliation, which finds the difference between two sets of entries at a cost
//! proportional to that difference.
//!
//! This wraps negentropy (range-based set reconciliation, protocol V1). The pulling side sends
//! requests, and the responder is stateless. Fingerprints are sums, so a publisher could construct
//! entries that hide each other. That affects only its own catalog, and every entry is signed.

use std::collections::BTreeSet;

use bytes::Bytes;
use negentropy::{Id, Negentropy, NegentropyStorageVector};
use protocol_base::limits::{
    OVERLAY_REQUEST_BYTES_MAX, RECONCILE_ANSWER_BYTES_MAX, RECONCILE_ROUNDS_MAX,
};

use super::{CatalogError, EntryId};

/// Allowance for the message envelope and for the library exceeding its size limit.
const MARGIN_BYTES: usize = 1 << 10;

/// One side's set of entries, by sequence and id. Uses 40 bytes per entry.
#[derive(Clone, Debug)]
pub struct Items(NegentropyStorageVector);

/// Returns the empty set.
impl Default for Items {
    fn default() -> Self {
        let mut items = NegentropyStorageVector::new();
        // Sealing fails only for a set that is already sealed.
        let _is_new = items.seal().is_ok();
        Self(items)
    }
}

impl Items {
    /// Builds a set.
    ///
    /// # Errors
    /// [`CatalogError::Reconcile`] if an entry occurs twice.
    pub fn of(entries: impl IntoIterator<Item = (u64, EntryId)>) -> Result<Self, CatalogError> {
        let mut items = NegentropyStorageVector::new();
        for (sequence, id) in entries {
            items.insert(sequence, Id::from_byte_array(id.0)).map_err(failed)?;
        }
        items.seal().map_err(failed)?;
        Ok(Self(items))
    }

    /// Responds to a message from the pulling side. Cost: O(entries) in the worst case.
    ///
    /// # Errors
    /// [`CatalogError::Reconcile`] if the message is malformed.
    pub fn answer(&self, message: &[u8]) -> Result<Bytes, CatalogError> {
        self.answer_within(message, RECONCILE_ANSWER_BYTES_MAX)
    }

    /// Like [`Self::answer`], with a response of at most `bytes_max`.
    pub(super) fn answer_within(
        &self,
        message: &[u8],
        bytes_max: usize,
    ) -> Result<Bytes, CatalogError> {
        let limit = (bytes_max - MARGIN_BYTES) as u64;
        let mut side = Negentropy::borrowed(&self.0, limit).map_err(failed)?;
        side.reconcile(message).map(Bytes::from).map_err(failed)
    }
}

/// The difference between the local and remote sets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetDifference {
    /// Entries that only the remote side has.
    pub missing: BTreeSet<EntryId>,
    /// Entries that only the local side has.
    pub surplus: BTreeSet<EntryId>,
}

/// The requesting side of a reconciliation.
#[derive(Debug)]
pub struct Reconciler {
    items: Items,
    differs: SetDifference,
    rounds: usize,
}

impl Reconciler {
    /// Starts a reconciliation and returns the first message.
    ///
    /// # Errors
    /// [`CatalogError::Reconcile`]
    pub fn begin(items: Items) -> Result<(Self, Bytes), CatalogError> {
        let message = Self::side(&items)?.initiate().map_err(failed)?;
        Ok((Self { items, differs: SetDifference::default(), rounds: 0 }, message.into()))
    }

    fn side(items: &Items) -> Result<Negentropy<'_, NegentropyStorageVector>, CatalogError> {
        let limit = (OVERLAY_REQUEST_BYTES_MAX - MARGIN_BYTES) as u64;
        Negentropy::borrowed(&items.0, limit).map_err(failed)
    }

    /// Handles a response. Returns the next message, or `None` when the difference is complete.
    ///
    /// # Errors
    /// [`CatalogError::Reconcile`] if the response is malformed, more than `missing_max` entries
    /// are missing, or there have been too many rounds.
    pub fn step(
        &mut self,
        answer: &[u8],
        missing_max: usize,
    ) -> Result<Option<Bytes>, CatalogError> {
        self.rounds += 1;
        let mut have = Vec::new();
        let mut need = Vec::new();
        let next = {
            let mut side = Self::side(&self.items)?;
            side.set_initiator();
            side.reconcile_with_ids(answer, &mut have, &mut need).map_err(failed)?
        };
        self.differs.surplus.extend(have.into_iter().map(|id| EntryId(id.to_bytes())));
        self.differs.missing.extend(need.into_iter().map(|id| EntryId(id.to_bytes())));
        if self.differs.missing.len() > missing_max || self.rounds > RECONCILE_ROUNDS_MAX {
            let detail = "the remote peer listed more entries than allowed".to_owned();
            return Err(CatalogError::Reconcile { detail });
        }
        Ok(next.map(Bytes::from))
    }

    /// Returns the difference found so far.
    #[must_use]
    pub fn differs(self) -> SetDifference {
        self.differs
    }
}

fn failed(error: negentropy::Error) -> CatalogError {
    CatalogError::Reconcile { detail: error.to_string() }
}
