//! Every request that a member serves, and its form on the wire.
//!
//! An old peer lets an unknown request type time out, but rejects an unknown kind of inventory
//! request at once. Later requests are therefore sent as inventory kinds from 128 upwards.

use bytes::Bytes;

use super::Request;
use crate::{Cid, OwnerId, index};

const INVENTORY_FORMAT: u8 = 1;
const STATS: u8 = 128;
const CONVERSION_SPACE: u8 = 129;
const OFFLINE_PEER: u8 = 130;
const TEXT: u8 = 131;
// Kinds 132 and 133 are retired.
const EXTENT: u8 = 134;
const TEST_ALERT: u8 = 135;
const FOLLOW_DETAILS: u8 = 142;
const RESET_DISK_ERRORS: u8 = 136;
const CATALOG: u8 = 144;

/// A decoded request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerRequest {
    /// A request that has its own type on the wire.
    Basic(Request),
    /// Asks for the peer's statistics, as JSON.
    Stats,
    /// Asks how many bytes conversions may store on the peer, as JSON.
    ConversionSpace,
    /// Asks for the id of the offline one of two storage peers, as text.
    OfflinePeer,
    /// An encoded `protocol_federation::text::TextCall`, which starts with its format and kind.
    Text { body: Bytes },
    /// Asks the leader for the state of each followed folder or, with `import`, what that job must
    /// fetch and commit.
    FollowDetails { import: Option<u64> },
    /// Asks for the blocks that are stored next to a block or a fragment.
    Extent { key: Cid },
    /// Has the peer send a test message to a receiver of alerts. The response is JSON.
    TestAlert { receiver: u64 },
    /// Resets the error counts of the blocks directory at `path`, or of the data directory if that is empty.
    ResetDiskErrors { path: Bytes },
    /// An encoded `protocol_federation::catalog::CopyRequest`, for another cluster's catalog.
    Catalog { request: Bytes },
    /// Gives a whole block to the holder of a fragment, which stores the fragments on all holders.
    DistributeFragments { key: Cid, owner: OwnerId, block: Bytes },
    /// Adds an owner's reference to a fragment, and asks for the length of the whole block.
    MeasureBlock { key: Cid, owner: OwnerId },
}

impl PeerRequest {
    #[must_use]
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other requests have a type of their own"
    )]
    pub fn from_wire(request: Request) -> Self {
        match request {
            Request::Inventory { body } => match body[..] {
                [INVENTORY_FORMAT, STATS] => Self::Stats,
                [INVENTORY_FORMAT, CONVERSION_SPACE] => Self::ConversionSpace,
                [INVENTORY_FORMAT, OFFLINE_PEER] => Self::OfflinePeer,
                [INVENTORY_FORMAT, TEXT, ..] => Self::Text { body },
                [INVENTORY_FORMAT, FOLLOW_DETAILS] => Self::FollowDetails { import: None },
                [INVENTORY_FORMAT, FOLLOW_DETAILS, a, b, c, d, e, f, g, h] => Self::FollowDetails {
                    import: Some(u64::from_be_bytes([a, b, c, d, e, f, g, h])),
                },
                [INVENTORY_FORMAT, TEST_ALERT, a, b, c, d, e, f, g, h] => {
                    Self::TestAlert { receiver: u64::from_be_bytes([a, b, c, d, e, f, g, h]) }
                }
                [INVENTORY_FORMAT, RESET_DISK_ERRORS, ..] => {
                    Self::ResetDiskErrors { path: body.slice(2..) }
                }
                [INVENTORY_FORMAT, CATALOG, ..] => Self::Catalog { request: body.slice(2..) },
                [INVENTORY_FORMAT, EXTENT, ..] => index::block_in(&body)
                    .filter(|key| index::block_key(key) == body[2..])
                    .map_or(Self::Basic(Request::Inventory { body }), |key| Self::Extent { key }),
                _ => Self::Basic(Request::Inventory { body }),
            },
            // No fragment is referenced as a root, so that flag marks the next two requests.
            Request::PutBlock { cid, owner, root: true, bytes } if cid.is_fragment() => {
                Self::DistributeFragments { key: cid, owner, block: bytes }
            }
            Request::Claim { cids, owner, root } => match cids[..] {
                [key] if root && key.is_fragment() => Self::MeasureBlock { key, owner },
                _ => Self::Basic(Request::Claim { cids, owner, root }),
            },
            request => Self::Basic(request),
        }
    }

    #[must_use]
    pub fn into_wire(self) -> Request {
        let inventory = |kind| Request::Inventory { body: vec![INVENTORY_FORMAT, kind].into() };
        let with = |kind, argument: &[u8]| Request::Inventory {
            body: [&[INVENTORY_FORMAT, kind][..], argument].concat().into(),
        };
        let numbered = |kind, number: u64| with(kind, &number.to_be_bytes());
        match self {
            Self::Basic(request) => request,
            Self::Stats => inventory(STATS),
            Self::ConversionSpace => inventory(CONVERSION_SPACE),
            Self::OfflinePeer => inventory(OFFLINE_PEER),
            Self::Text { body } => Request::Inventory { body },
            Self::FollowDetails { import: None } => inventory(FOLLOW_DETAILS),
            Self::FollowDetails { import: Some(id) } => numbered(FOLLOW_DETAILS, id),
            Self::TestAlert { receiver } => numbered(TEST_ALERT, receiver),
            Self::ResetDiskErrors { path } => with(RESET_DISK_ERRORS, &path),
            Self::Catalog { request } => with(CATALOG, &request),
            Self::Extent { key } => with(EXTENT, &index::block_key(&key)),
            Self::DistributeFragments { key, owner, block } => {
                Request::PutBlock { cid: key, owner, root: true, bytes: block }
            }
            Self::MeasureBlock { key, owner } => {
                Request::Claim { cids: vec![key], owner, root: true }
            }
        }
    }
}
