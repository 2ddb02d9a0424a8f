//! Forged catalogs that a test peer serves, each with one defect, and the state that each should
//! end in.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_api::SearchState;
use protocol_base::format::Blob;
use protocol_base::limits::CATALOG_QUOTA;
use protocol_base::{Cid, ClusterId, Codec};
use protocol_federation::catalog::{
    EntryId, Items, OverlayRequest, OverlayResponse, RemainingEntries,
};

use super::super::outsider::RawResponse;
use super::forge::{self, Entry, Signer};

/// The size of a catalog that exceeds the quota.
const MILLION: u64 = 1_000_000;
const _: () = assert!(MILLION > CATALOG_QUOTA);

/// The size of the other forged catalogs.
const FEW: u64 = 3;

/// The defect of a catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Defect {
    /// The catalog is valid, but its keys contain terminal control characters.
    Names,
    /// Entries are signed with the wrong key.
    Signature,
    /// Responses contain entries that were not requested.
    Unasked,
    /// Responses contain another cluster's head.
    ForeignHead,
    /// Keys exceed the length limit.
    LongNames,
    /// Tags contain control characters.
    ControlCharacters,
    /// The head claims a million entries.
    ClaimsMillion,
    /// The head claims a few entries, but reconciliation offers a million.
    OffersMillion,
    /// Responses stall before their last byte.
    Unfinished,
    /// Responses exceed the size limit and never end.
    Endless,
}

impl Defect {
    pub(super) const ALL: [Self; 10] = [
        Self::Names,
        Self::Signature,
        Self::Unasked,
        Self::ForeignHead,
        Self::LongNames,
        Self::ControlCharacters,
        Self::ClaimsMillion,
        Self::OffersMillion,
        Self::Unfinished,
        Self::Endless,
    ];

    /// Returns the state that daemons should eventually report for this cluster.
    pub(super) const fn expected_state(self) -> SearchState {
        match self {
            Self::Names => SearchState::Searched,
            Self::Signature
            | Self::Unasked
            | Self::ForeignHead
            | Self::LongNames
            | Self::ControlCharacters
            | Self::OffersMillion => SearchState::CutOff,
            Self::ClaimsMillion => SearchState::TooLarge,
            Self::Unfinished | Self::Endless => SearchState::Unreachable,
        }
    }

    fn name(self) -> String {
        // Bidirectional overrides are the only invisible characters that a name may contain.
        format!("liar \u{202e}{self:?}")
    }

    /// Returns whether daemons detect the defect only after a timeout.
    pub(super) const fn is_slow(self) -> bool {
        matches!(self, Self::Unfinished)
    }
}

pub(super) struct Catalog {
    signer: Signer,
    defect: Defect,
    /// The head announced by gossip.
    pub(super) head: Bytes,
    /// The head included in responses.
    served_head: Bytes,
    items: Items,
    entries: BTreeMap<EntryId, (Entry, Blob)>,
}

pub(super) fn entry(sequence: u64, key: &str, root: Cid, size: u64) -> Entry {
    Entry {
        epoch: 1,
        sequence,
        bucket: "liars".to_owned(),
        key: key.to_owned(),
        root,
        size,
        content_type: "text/plain".to_owned(),
        tags: BTreeMap::new(),
        modified: forge::now(),
    }
}

impl Catalog {
    /// Builds a catalog served at `contact`. `foreign` is another cluster's head.
    pub(super) fn new(
        defect: Defect,
        entries: Vec<Entry>,
        contact: &str,
        foreign: &Bytes,
    ) -> anyhow::Result<Self> {
        let signer = Signer::new();
        let count = if defect == Defect::ClaimsMillion { MILLION } else { entries.len() as u64 };
        let head = signer.sign_head(&signer.head(&defect.name(), count, contact))?;
        let served_head =
            if defect == Defect::ForeignHead { foreign.clone() } else { head.clone() };
        let by = if defect == Defect::Signature { &Signer::new() } else { &signer };
        let signed =
            entries.into_iter().map(|entry| Ok((forge::id_of(&entry)?, by.sign_entry(entry)?)));
        let entries = signed.collect::<anyhow::Result<BTreeMap<_, _>>>()?;
        let items = if defect == Defect::OffersMillion {
            Items::of((1..=MILLION).map(|number| (number, id(number))))?
        } else {
            Items::of(entries.iter().map(|(id, (entry, _))| (entry.sequence, *id)))?
        };
        Ok(Self { signer, defect, head, served_head, items, entries })
    }

    /// Builds a catalog of a few generated entries.
    pub(super) fn lying(defect: Defect, contact: &str, foreign: &Bytes) -> anyhow::Result<Self> {
        let entries = (1..=FEW).map(|sequence| {
            let root = Cid::of(Codec::Raw, &sequence.to_be_bytes());
            let mut entry = entry(sequence, &format!("forgery {sequence} {defect:?}"), root, 8);
            if defect == Defect::LongNames {
                entry.key = "forgery ".repeat(1_000);
            }
            if defect == Defect::ControlCharacters {
                entry.tags.insert("forgery".to_owned(), "\u{1b}[31mred\n".to_owned());
            }
            entry
        });
        Self::new(defect, entries.collect(), contact, foreign)
    }

    /// Signs a head with the current time.
    pub(super) fn head_now(&self, contact: &str) -> anyhow::Result<Bytes> {
        self.signer.sign_head(&self.signer.head(&self.defect.name(), self.len(), contact))
    }

    pub(super) fn cluster(&self) -> ClusterId {
        self.signer.cluster()
    }

    pub(super) fn len(&self) -> u64 {
        self.entries.len() as u64
    }

    fn answer(&self, request: OverlayRequest) -> anyhow::Result<RawResponse> {
        match (self.defect, request) {
            (Defect::Unfinished, _) => Ok(RawResponse::Unfinished),
            (Defect::Endless, _) => Ok(RawResponse::Endless),
            (_, OverlayRequest::Reconcile { message, .. }) => {
                let message = self.items.answer(&message)?;
                let answer = OverlayResponse::Reconcile { head: self.served_head.clone(), message };
                Ok(RawResponse::Bytes(answer.encode()?))
            }
            (Defect::Unasked, OverlayRequest::Entries { .. }) => {
                let root = Cid::of(Codec::Raw, b"unasked");
                let unasked = self.signer.sign_entry(entry(99, "forgery unasked", root, 7))?;
                Ok(RawResponse::Bytes(forge::entries(&[unasked])?))
            }
            (_, OverlayRequest::Entries { ids, .. }) => {
                let known = ids.iter().filter_map(|id| self.entries.get(id).cloned());
                Ok(RawResponse::Bytes(forge::entries(&known.collect::<Vec<_>>())?))
            }
            // Force the follower into reconciliation, which is where the defects are.
            (_, OverlayRequest::Changes { .. }) => {
                let (left, entries) = (RemainingEntries::Unsaid, Vec::new());
                let answer = OverlayResponse::Changes {
                    head: self.served_head.clone(),
                    left,
                    entries,
                    next: None,
                };
                Ok(RawResponse::Bytes(answer.encode()?))
            }
            (
                _,
                OverlayRequest::Heads
                | OverlayRequest::HeadsOf { .. }
                | OverlayRequest::CompareHeads { .. }
                | OverlayRequest::Summary { .. }
                | OverlayRequest::Search { .. }
                | OverlayRequest::Block { .. }
                | OverlayRequest::Parts(_)
                | OverlayRequest::Greet(_)
                | OverlayRequest::Befriend { .. },
            ) => Ok(RawResponse::Nothing),
        }
    }
}

/// Returns an ID that matches no entry.
fn id(number: u64) -> EntryId {
    let mut bytes = [0xA5; 32];
    bytes[..8].copy_from_slice(&number.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_be_bytes());
    EntryId(bytes)
}

/// The catalogs and blocks that a test peer serves.
#[derive(Default)]
pub(super) struct Served {
    pub(super) catalogs: BTreeMap<ClusterId, Catalog>,
    /// Blocks that are served correctly. Any other request gets wrong bytes.
    pub(super) blocks: BTreeMap<Cid, Bytes>,
    /// Number of responses with wrong bytes.
    pub(super) wrong_blocks: u64,
}

impl Served {
    /// Handles an overlay request.
    pub(super) fn answer(&mut self, request: &[u8]) -> RawResponse {
        let Ok(request) = OverlayRequest::decode(request) else { return RawResponse::Nothing };
        let given = match request {
            OverlayRequest::Heads | OverlayRequest::HeadsOf { .. } => {
                OverlayResponse::Heads(Vec::new()).encode().map(RawResponse::Bytes).ok()
            }
            OverlayRequest::CompareHeads { .. }
            | OverlayRequest::Summary { .. }
            | OverlayRequest::Search { .. }
            | OverlayRequest::Greet(_)
            | OverlayRequest::Befriend { .. } => None,
            OverlayRequest::Parts(request) => request.blocks.first().map(|first| {
                self.block(first.cid(), |block| {
                    OverlayResponse::Parts(vec![request.slice(&[], &block)])
                })
            }),
            OverlayRequest::Block { root, path } => {
                Some(self.block(path.last().copied().unwrap_or(root), OverlayResponse::Block))
            }
            OverlayRequest::Reconcile { cluster, .. }
            | OverlayRequest::Entries { cluster, .. }
            | OverlayRequest::Changes { cluster, .. } => {
                match self.catalogs.get(&cluster) {
                    Some(catalog) => catalog.answer(request).ok(),
                    // A daemon asks for a digest this way. A peer without one says so, as releases do.
                    None => OverlayResponse::NotFound.encode().map(RawResponse::Bytes).ok(),
                }
            }
        };
        given.unwrap_or(RawResponse::Nothing)
    }

    fn block(&mut self, cid: Cid, wrap: impl FnOnce(Bytes) -> OverlayResponse) -> RawResponse {
        let bytes = self.blocks.get(&cid).cloned().unwrap_or_else(|| {
            self.wrong_blocks += 1;
            Bytes::from_static(&[0x5A; 1_000])
        });
        // Every fourth wrong response is endless.
        if self.wrong_blocks % 4 == 3 && !self.blocks.contains_key(&cid) {
            return RawResponse::Endless;
        }
        wrap(bytes).encode().map_or(RawResponse::Nothing, RawResponse::Bytes)
    }
}
