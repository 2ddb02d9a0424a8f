//! Inventory rows, each of which is one owner's reference to a stored block.
//!
//! Repair compares and restores references, and copies the bytes along with them. A block without
//! its references would be freed or never collected.
//!
//! An inventory omits corrupt blocks, although their references remain. It also omits
//! [`OwnerId::REPAIR`], under which a peer that lost its index keeps blocks of unknown ownership.

pub use protocol_base::index::RowKey;
use protocol_base::placement::Partition;
use protocol_base::{Cid, Codec, OwnerId};

/// One owner's reference to a stored block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    pub cid: Cid,
    pub owner: OwnerId,
    /// Whether the block is the root of the owner's upload.
    pub root: bool,
    /// The block's size. It follows from the CID, so it is not compared.
    pub bytes: u32,
}

impl Row {
    #[must_use]
    pub const fn key(&self) -> RowKey {
        RowKey { cid: self.cid, owner: self.owner }
    }

    #[must_use]
    pub fn partition(&self) -> Partition {
        Partition::of(&self.cid)
    }

    /// Returns 128 bits of the SHA-256 of the compared fields. They fit in a single hash block.
    pub(super) fn digest(&self) -> u128 {
        let mut bytes = [0; 50];
        bytes[..32].copy_from_slice(self.cid.digest());
        bytes[32] = self.cid.form_byte();
        bytes[33..49].copy_from_slice(self.owner.as_bytes());
        bytes[49] = u8::from(self.root);
        let hash = Cid::of(Codec::Raw, &bytes);
        hash.digest().first_chunk().map_or(0, |half| u128::from_be_bytes(*half))
    }
}
