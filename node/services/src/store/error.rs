//! The store's errors, and their conversion to the faults that clients and peers receive.

use node_runtime::env::DiskError;
use protocol_base::Cid;
use protocol_base::error::{Fault, Kind};
use protocol_base::invariant::BrokenInvariant;
use protocol_base::limits::BLOCK_BYTES_MAX;

/// Why a store operation failed. Each variant calls for a different reaction.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A deletion failed its check, and did not happen.
    #[error(transparent)]
    Unsafe(#[from] BrokenInvariant),
    /// The store is full, so write elsewhere. Reads still work, and puts resume once space is
    /// freed.
    #[error(
        "store is full: {used} of {capacity} bytes are used, {free} bytes are free on the device"
    )]
    Full {
        /// Bytes in use.
        used: u64,
        /// Configured capacity, in bytes.
        capacity: u64,
        /// Bytes free on the device.
        free: u64,
    },
    /// This peer is in the final pass of a drain, which would miss a new block. Write elsewhere.
    #[error("this peer is draining and accepts no new blocks")]
    Leaving,
    /// The block exceeds the maximum size.
    #[error("block has {bytes} bytes, at most {BLOCK_BYTES_MAX} are allowed")]
    TooLarge {
        /// The block's length.
        bytes: u64,
    },
    /// The local replica is corrupt and now counts as missing. Fetch the block elsewhere and put it
    /// again.
    #[error("block {cid} is corrupt on disk")]
    Corrupt { cid: Cid },
    /// A repair tried to write a block that has no reference on this peer.
    #[error("block {cid} is not referenced on this peer")]
    Unreferenced { cid: Cid },
    /// The disk failed. After [`DiskError::Failed`] the peer must stop.
    #[error("cannot access block storage")]
    Disk(#[from] DiskError),
    /// The store has stopped because the peer is shutting down.
    #[error("the store has stopped")]
    Stopped,
}

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        error.fault()
    }
}

impl StoreError {
    /// Returns the error kind to report to clients and peers.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Full { .. } | Self::Disk(DiskError::Full) => Kind::Full,
            Self::TooLarge { .. } => Kind::Invalid,
            Self::Unreferenced { .. } => Kind::NotFound,
            Self::Corrupt { .. } | Self::Disk(DiskError::Corrupt { .. }) => Kind::Corrupt,
            Self::Leaving | Self::Stopped | Self::Disk(DiskError::Closed) => Kind::Unavailable,
            Self::Unsafe(_) | Self::Disk(DiskError::Missing { .. } | DiskError::Failed { .. }) => {
                Kind::Internal
            }
        }
    }

    /// Converts the error to a fault for clients and peers.
    #[must_use]
    pub fn fault(&self) -> Fault {
        let detail = match self {
            Self::Disk(cause) => format!("{self}: {cause}"),
            Self::Full { .. }
            | Self::Leaving
            | Self::TooLarge { .. }
            | Self::Corrupt { .. }
            | Self::Unreferenced { .. }
            | Self::Unsafe(_)
            | Self::Stopped => self.to_string(),
        };
        Fault::new(self.kind(), detail)
    }
}
