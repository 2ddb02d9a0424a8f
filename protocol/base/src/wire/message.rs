//! The validated messages that the members of a cluster exchange.
//!
//! `schema.rs` defines their Protobuf form, and `encoding.rs` converts between the two.

use core::time::Duration;

use bytes::Bytes;

use super::batch::OwnedBlock;
use crate::error::Fault;
use crate::limits::{ADDRESS_BYTES_MAX, NAME_BYTES_MAX, PEER_ADDRESSES_MAX};
use crate::topology::Zone;
use crate::{Cid, OwnerId, PeerId};

/// A message could not be encoded or decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The head is not valid Protobuf for this schema.
    #[error("the frame header is not a valid message")]
    Malformed,
    /// A field is missing, or its value is outside what the protocol allows.
    #[error("field {field} is missing or invalid")]
    Field { field: &'static str },
    /// A list is longer than the protocol allows.
    #[error("field {field} has {found} entries, at most {max} are allowed")]
    TooMany { field: &'static str, found: usize, max: usize },
}

/// A message between two members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A request, which gets a reply with the same id.
    Request {
        /// Unique among the sender's outstanding requests to this peer in this class.
        id: u64,
        /// The sender's timeout, sent in whole milliseconds. The receiver may skip work that would
        /// finish later.
        patience: Duration,
        request: Request,
    },
    /// The reply to the request with the same id.
    Reply { id: u64, outcome: Result<Reply, Fault> },
    /// A one-way message.
    Notice(Notice),
    /// A work-stealing message. Any response is another message of this kind.
    Work {
        /// An encoded `protocol_blocks::work::Message`, sent as the frame's body.
        body: Bytes,
    },
}

/// A request to another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Stores a block and adds an owner's reference. The reply follows once it is durable.
    PutBlock {
        /// The receiver verifies the bytes against this CID.
        cid: Cid,
        owner: OwnerId,
        /// Whether the block is the root of the owner's upload. With a fragment key, from level 4,
        /// it means that `bytes` is the whole block, whose fragments the receiver distributes.
        root: bool,
        /// The block's content, sent as the frame's body.
        bytes: Bytes,
    },
    /// Adds an owner's reference to those of the blocks that the receiver already has.
    Claim {
        /// The blocks to reference; at most [`crate::limits::HAS_CIDS_MAX`].
        cids: Vec<Cid>,
        owner: OwnerId,
        /// Whether the blocks are roots of the owner's upload. With a single fragment key, from
        /// level 4, it asks for the length of the whole block instead of the fragment's.
        root: bool,
    },
    /// Requests a block.
    GetBlock { cid: Cid },
    /// Reports which of the blocks the receiver has.
    HasBlocks {
        /// The blocks to look up; at most [`crate::limits::HAS_CIDS_MAX`].
        cids: Vec<Cid>,
    },
    /// Drops an owner's references and frees the blocks that have no others.
    Release { owner: OwnerId },
    /// Lists the owners whose root is this block.
    Owners { cid: Cid },
    /// A Raft message, opaque at this layer.
    Meta {
        /// The encoded message, sent as the frame's body.
        body: Bytes,
    },
    /// An inventory comparison request, or an [`Extension`](super::Extension).
    Inventory {
        /// An encoded `protocol_blocks::repair::InventoryRequest`, sent as the frame's body.
        body: Bytes,
    },
    /// Requests the repair status of the partitions that the receiver coordinates.
    RepairStatus,
    /// Reports which blocks at least one of the owners references. Needs feature level 2.
    Referenced {
        /// At most [`crate::limits::HAS_CIDS_MAX`] blocks.
        cids: Vec<Cid>,
        /// At most [`crate::limits::REFERENCED_OWNERS_MAX`] owners.
        owners: Vec<OwnerId>,
    },
    /// Requests several small blocks for repair. Needs feature level 2.
    GetBlocks {
        /// At most [`crate::limits::REPAIR_BATCH_BLOCKS_MAX`] blocks.
        cids: Vec<Cid>,
    },
    /// Verifies and durably stores several blocks for repair. Needs feature level 2.
    PutBlocks {
        /// At most [`crate::limits::REPAIR_BATCH_BLOCKS_MAX`] blocks.
        blocks: Vec<OwnedBlock>,
    },
}

/// The result of a successful block write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockOutcome {
    /// The block was written durably.
    Stored,
    /// The block was already durable.
    AlreadyHeld,
}

/// The successful response to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The reply to [`Request::PutBlock`].
    Put(BlockOutcome),
    /// The reply to [`Request::Claim`] and [`Request::HasBlocks`], with one element per CID in order.
    Held {
        /// Whether the receiver has each block.
        held: Vec<bool>,
        /// For a claim, each block's length, or 0 if it is absent. For [`Request::HasBlocks`], the length of
        /// each block that is on a failed disk, or else 0. Empty for other requests and for
        /// [`Request::HasBlocks`] while no disk has failed.
        bytes: Vec<u32>,
    },
    /// The reply to [`Request::GetBlock`], sent as the frame's body. The requester verifies the bytes.
    Block(Bytes),
    /// The reply to [`Request::Release`].
    Released {
        /// Blocks freed.
        blocks: u64,
        /// Bytes freed.
        bytes: u64,
    },
    /// The reply to [`Request::Owners`]; at most [`crate::limits::OWNERS_MAX`].
    Owners(Vec<OwnerId>),
    /// The reply to [`Request::Meta`].
    Meta {
        /// The encoded message, sent as the frame's body.
        body: Bytes,
    },
    /// The reply to [`Request::Inventory`].
    Inventory {
        /// An encoded `protocol_blocks::repair::InventoryResponse`, sent as the frame's body.
        body: Bytes,
    },
    /// The reply to [`Request::RepairStatus`].
    RepairStatus {
        /// An encoded `protocol_blocks::repair::RepairStatus`, sent as the frame's body.
        body: Bytes,
    },
    /// The reply to [`Request::GetBlocks`], in order. The caller verifies the bytes. `None` does not imply that the
    /// block is absent; [`Request::GetBlock`] returns it or the reason.
    Blocks(Vec<Option<Bytes>>),
    /// The reply to [`Request::PutBlocks`], in order. `None` means that the block was rejected; [`Request::PutBlock`]
    /// returns the reason.
    Stored(Vec<Option<BlockOutcome>>),
}

/// A message that is not a request or a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// Part of the sender's peer table.
    Gossip {
        /// The gossiped entries; at most [`crate::limits::GOSSIP_ENTRIES_MAX`].
        entries: Vec<GossipEntry>,
        /// Whether the receiver should gossip in return.
        answer: bool,
    },
}

/// A peer's state in a gossip entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum GossipState {
    /// The peer has not left. The receiver judges liveness from its heartbeat.
    Alive,
    /// The peer left the cluster deliberately.
    Left,
}

/// The gossiped state of one peer. Its entries are ordered by incarnation, then heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GossipEntry {
    pub peer: PeerId,
    /// The peer's start time in Unix milliseconds, so that a restart supersedes all earlier entries.
    pub incarnation: u64,
    /// A counter that rises while the peer runs.
    pub heartbeat: u64,
    pub state: GossipState,
    /// The peer's display name: at most [`NAME_BYTES_MAX`] bytes, without control characters.
    pub name: String,
    pub zone: Zone,
    /// The storage that the peer offers.
    pub capacity_bytes: u64,
    /// The storage in use.
    pub used_bytes: u64,
    /// The peer's listen multiaddresses; at most [`PEER_ADDRESSES_MAX`]. See [`is_address`].
    pub addresses: Vec<String>,
}

impl GossipEntry {
    /// Validates the name and addresses, which their types do not constrain.
    ///
    /// # Errors
    /// [`WireError::Field`] or [`WireError::TooMany`].
    pub fn validate(&self) -> Result<(), WireError> {
        if self.name.len() > NAME_BYTES_MAX || self.name.chars().any(char::is_control) {
            return Err(WireError::Field { field: "entry.name" });
        }
        let found = self.addresses.len();
        if found > PEER_ADDRESSES_MAX {
            let field = "entry.addresses";
            let max = PEER_ADDRESSES_MAX;
            return Err(WireError::TooMany { field, found, max });
        }
        if !self.addresses.iter().all(|address| is_address(address)) {
            return Err(WireError::Field { field: "entry.addresses" });
        }
        Ok(())
    }
}

/// Returns whether `text` may be sent as an address: it starts with a slash, has at most
/// [`ADDRESS_BYTES_MAX`] bytes, and has no whitespace or control characters. The network driver
/// decides whether it can be dialled.
#[must_use]
pub fn is_address(text: &str) -> bool {
    text.len() <= ADDRESS_BYTES_MAX
        && text.starts_with('/')
        && !text.chars().any(|c| c.is_control() || c.is_whitespace())
}
