//! The requests that have their own type on the wire. [`Request`] documents their fields and limits.

use bytes::Bytes;
use protocol_base::erasure::StorageClass;
use protocol_base::format::FormatError;
use protocol_base::wire::{BlockOutcome, Call, OwnedBlock, Reply, Request, mismatched_reply};
use protocol_base::{Cid, OwnerId};
use protocol_blocks::repair::{InventoryRequest, InventoryResponse, RepairStatus};
use protocol_metadata::raft::{RaftEnvelope, RaftResponse, open, seal};

/// Implements [`Call`] from the request's wire form and the one reply that can answer it.
macro_rules! call {
    ($name:ty => $response:ty; |$call:pat_param| $request:expr; $reply:pat => $decode:expr) => {
        impl Call for $name {
            type Response = $response;

            fn into_request(self) -> Result<Request, FormatError> {
                let $call = self;
                Ok($request)
            }

            fn response(reply: Reply) -> Result<$response, FormatError> {
                let $reply = reply else { return Err(mismatched_reply()) };
                Ok($decode)
            }
        }
    };
}

/// Stores a block or a fragment durably, and adds an owner's reference.
#[derive(Debug)]
pub struct PutBlock {
    pub cid: Cid,
    pub owner: OwnerId,
    pub bytes: Bytes,
}

call!(PutBlock => BlockOutcome;
    |Self { cid, owner, bytes }| Request::PutBlock { cid, owner, root: false, bytes };
    Reply::Put(outcome) => outcome);

/// Gives a whole block to the holder of a fragment, which stores the fragments on all holders.
#[derive(Debug)]
pub struct DistributeFragments {
    pub key: Cid,
    pub owner: OwnerId,
    pub block: Bytes,
}

// No fragment is referenced as a root, so that flag marks this request and `MeasureBlock`.
call!(DistributeFragments => ();
    |Self { key, owner, block }| Request::PutBlock { cid: key, owner, root: true, bytes: block };
    Reply::Put(_) => ());

/// Stores several small blocks for repair. The response is `None` for each rejected block.
#[derive(Debug)]
pub struct PutBlocks(pub Vec<OwnedBlock>);

call!(PutBlocks => Vec<Option<BlockOutcome>>;
    |Self(blocks)| Request::PutBlocks { blocks };
    Reply::Stored(outcomes) => outcomes);

/// Fetches a block or a fragment. The caller verifies the bytes.
#[derive(Debug)]
pub struct GetBlock(pub Cid);

call!(GetBlock => Bytes;
    |Self(cid)| Request::GetBlock { cid };
    Reply::Block(bytes) => bytes);

/// Fetches several small blocks for repair. `None` does not imply that a block is absent.
#[derive(Debug)]
pub struct GetBlocks(pub Vec<Cid>);

call!(GetBlocks => Vec<Option<Bytes>>;
    |Self(cids)| Request::GetBlocks { cids };
    Reply::Blocks(blocks) => blocks);

/// Which of the requested blocks a peer has, in their order. [`Reply::Held`] explains the lengths.
#[derive(Debug)]
pub struct Held {
    pub held: Vec<bool>,
    pub bytes: Vec<u32>,
}

/// Asks which blocks the peer has.
#[derive(Debug)]
pub struct HasBlocks(pub Vec<Cid>);

call!(HasBlocks => Held;
    |Self(cids)| Request::HasBlocks { cids };
    Reply::Held { held, bytes } => Held { held, bytes });

/// Adds an owner's reference to those of the blocks that the peer has.
#[derive(Debug)]
pub struct Claim {
    pub cids: Vec<Cid>,
    pub owner: OwnerId,
}

call!(Claim => Held;
    |Self { cids, owner }| Request::Claim { cids, owner, root: false };
    Reply::Held { held, bytes } => Held { held, bytes });

/// Adds an owner's reference to a fragment, and asks for the length of the whole block.
#[derive(Debug)]
pub struct MeasureBlock {
    pub key: Cid,
    pub owner: OwnerId,
}

call!(MeasureBlock => Held;
    |Self { key, owner }| Request::Claim { cids: vec![key], owner, root: true };
    Reply::Held { held, bytes } => Held { held, bytes });

/// Asks which of the blocks at least one of the owners references.
#[derive(Debug)]
pub struct Referenced {
    pub cids: Vec<Cid>,
    pub owners: Vec<OwnerId>,
}

call!(Referenced => Vec<bool>;
    |Self { cids, owners }| Request::Referenced { cids, owners };
    Reply::Held { held, .. } => held);

/// Drops an owner's references, and frees the blocks that have no others.
#[derive(Debug)]
pub struct Release(pub OwnerId);

/// What a [`Release`] freed.
#[derive(Debug)]
pub struct Released {
    pub blocks: u64,
    pub bytes: u64,
}

call!(Release => Released;
    |Self(owner)| Request::Release { owner };
    Reply::Released { blocks, bytes } => Released { blocks, bytes });

/// One step of comparing two peers' inventories of a storage class.
#[derive(Debug)]
pub struct CompareInventory {
    pub class: StorageClass,
    pub step: InventoryRequest,
}

call!(CompareInventory => InventoryResponse;
    |Self { class, step }| Request::Inventory { body: step.encode_for(class) };
    Reply::Inventory { body } => InventoryResponse::decode(&body)
        .map_err(|error| FormatError::malformed("an inventory response", error))?);

/// Asks for the state of the partitions that the peer coordinates.
#[derive(Debug)]
pub struct GetRepairStatus;

call!(GetRepairStatus => RepairStatus;
    |Self| Request::RepairStatus;
    Reply::RepairStatus { body } => RepairStatus::decode(&body)?);

/// A Raft request. It is encoded in advance, because its timeout depends on its size.
#[derive(Debug)]
pub struct RaftCall(Bytes);

impl RaftCall {
    pub(crate) fn new(envelope: &RaftEnvelope) -> Result<Self, FormatError> {
        seal("Raft request", envelope).map(Self)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.len() as u64
    }
}

call!(RaftCall => RaftResponse;
    |Self(body)| Request::Meta { body };
    Reply::Meta { body } => open("Raft response", &body)?);
