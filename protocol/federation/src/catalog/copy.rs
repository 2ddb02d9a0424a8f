//! The messages with which a reader copies a catalog from its origin, a member or any other holder.
//!
//! The reader first gets the [`Digest`], and then each [`Range`] that its own entries do not match.
//! It names a range by its hash, so a holder can serve it from any version that has the same range.

use bytes::Bytes;
use protocol_base::ClusterId;
use protocol_base::format::{Blob, FormatError, decode, encode};
use protocol_base::limits::{OVERLAY_REQUEST_BYTES_MAX, OVERLAY_RESPONSE_BYTES_MAX};
use serde::{Deserialize, Serialize};

use super::{
    CatalogVersion, Digest, Entry, EntryId, EntryStub, OverlayRequest, OverlayResponse, Range,
    RemainingEntries, Tally,
};

/// A request travels as a `Reconcile` for this reserved id.
const MARKER: ClusterId = ClusterId::from_bytes(*b"shoal/copies/001");
const REQUEST: &str = "a request for a catalog";
const RESPONSE: &str = "a part of a catalog";

/// Requests a catalog's digest, or one of its ranges.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyRequest {
    pub cluster: ClusterId,
    /// The oldest version whose digest the reader accepts.
    pub since: CatalogVersion,
    pub range: Option<WantedRange>,
    /// Tells a member of the reader's cluster about the head that it should fetch.
    pub head: Option<KnownHead>,
}

/// A signed head that one member passes to another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownHead {
    pub signed: Blob,
    pub is_public: bool,
}

/// A range, and the entries of it that the reader has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WantedRange {
    range: Range,
    /// The sequence number of the reader's last entry, or 0.
    after: u64,
    has: Tally,
}

/// The digest if the reader lacks it, and the changes to the range that it wants.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyResponse {
    pub digest: Option<Blob>,
    pub changes: Option<RangeChanges>,
}

/// Turns the reader's entries of a range into the sender's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeChanges {
    /// Which of the reader's entries stay. With `Unsaid`, none does.
    pub kept: RemainingEntries,
    /// The encodings of the entries that follow those, in order.
    pub added: Vec<Blob>,
}

/// A range whose entries match the digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedRange {
    pub stubs: Vec<EntryStub>,
    /// The sequence number and encoding of each entry that the reader lacked.
    pub added: Vec<(u64, Bytes)>,
}

fn pairs_through(stubs: &[EntryStub], last: u64) -> Vec<(u64, EntryId)> {
    stubs.iter().take_while(|it| it.sequence <= last).map(|it| (it.sequence, it.id)).collect()
}

impl WantedRange {
    #[must_use]
    pub fn new(range: Range, held: &[EntryStub]) -> Self {
        let after = held.last().map_or(0, |stub| stub.sequence);
        Self { range, after, has: Tally::of(&pairs_through(held, after)) }
    }

    /// On the sender, whose range has `stubs`: returns which entries the reader keeps, and the
    /// position in `stubs` from which it needs the rest.
    #[must_use]
    pub fn compare(&self, stubs: &[EntryStub]) -> (RemainingEntries, usize) {
        let shared = pairs_through(stubs, self.after);
        let kept = RemainingEntries::of(self.has, &shared);
        let from = if kept == RemainingEntries::Unsaid { 0 } else { shared.len() };
        (kept, from)
    }

    /// On the reader: applies `changes` to the `held` entries of `range`. Returns `None` unless the
    /// result is exactly what the origin signed.
    #[must_use]
    pub fn verify(
        &self,
        range: &Range,
        held: &[EntryStub],
        changes: RangeChanges,
    ) -> Option<VerifiedRange> {
        let mut stubs = Vec::new();
        if changes.kept != RemainingEntries::Unsaid {
            let gone = changes.kept.gone(&pairs_through(held, self.after))?;
            stubs.extend(held.iter().filter(|it| {
                it.sequence <= self.after && gone.binary_search(&(it.sequence, it.id)).is_err()
            }));
        }
        if stubs.len() + changes.added.len() != range.entries {
            return None;
        }
        let mut added = Vec::with_capacity(changes.added.len());
        for Blob(encoded) in changes.added {
            let sequence = Entry::decode(&encoded).ok()?.sequence;
            stubs.push(EntryStub::of(sequence, &encoded));
            added.push((sequence, encoded));
        }
        range.is_matched_by(&stubs).then_some(VerifiedRange { stubs, added })
    }
}

impl CopyRequest {
    /// Returns the start of the response from a peer that has `digest`, and the range whose changes
    /// it must add. Returns `None` if that version is too old to help.
    ///
    /// If the catalog has changed, the new digest comes together with its range. The reader thus makes
    /// progress even if the catalog changes between any two of its requests.
    #[must_use]
    pub fn select(&self, digest: &Digest) -> Option<(CopyResponse, Option<Range>)> {
        let range = self.range.map(|wanted| digest.range_at(wanted.range.first));
        if range.is_some() && range == self.range.map(|wanted| wanted.range) {
            return Some((CopyResponse::default(), range));
        }
        let response = CopyResponse { digest: Some(Blob(digest.signed.clone())), changes: None };
        (digest.version() >= self.since).then_some((response, range))
    }

    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode(REQUEST, self, OVERLAY_REQUEST_BYTES_MAX)
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode(REQUEST, bytes, OVERLAY_REQUEST_BYTES_MAX)
    }

    pub fn to_overlay(&self) -> Result<OverlayRequest, FormatError> {
        Ok(OverlayRequest::Reconcile { cluster: MARKER, message: self.encode()? })
    }

    /// Returns `None` for any other kind of request.
    pub fn from_overlay(request: &OverlayRequest) -> Result<Option<Self>, FormatError> {
        let OverlayRequest::Reconcile { cluster: MARKER, message } = request else {
            return Ok(None);
        };
        Self::decode(message).map(Some)
    }
}

impl CopyResponse {
    pub fn to_overlay(&self) -> Result<OverlayResponse, FormatError> {
        encode(RESPONSE, self, OVERLAY_RESPONSE_BYTES_MAX).map(OverlayResponse::Block)
    }

    /// Returns `None` for any other kind of response, and for a malformed one.
    #[must_use]
    pub fn from_overlay(response: &OverlayResponse) -> Option<Self> {
        let OverlayResponse::Block(body) = response else { return None };
        decode(RESPONSE, body, OVERLAY_RESPONSE_BYTES_MAX).ok()
    }
}
