//! The public items of `node-drivers`. A hidden alias is the earlier name of a renamed item.

/// The disk driver: RocksDB for the ordered maps, and plain files for segments.
pub mod disk {
    pub use node_drivers::disk::{
        DiskOptions, RealDisk, RealFile, RealView, TABLE_FILES_MAX, VolumeOptions,
        index_marked_corrupt,
    };
}

/// The production implementation of `Net`(node_runtime::env::Net), and the only module that uses
/// libp2p.
pub mod net {
    pub use node_drivers::net::{
        NetMetrics, NetOptions, NetSettings, RealNet, StartError, check_address,
    };

    pub use crate::released::gossip::{GossipParams, gossip_params};
    #[doc(hidden)]
    pub use crate::released::gossip::{
        GossipParams as GossipHabits, gossip_params as gossip_habits,
    };

    /// A peer's Ed25519 key, and conversions between Shoal and libp2p peer ids.
    pub mod identity {
        pub use node_drivers::net::identity::{SecretKey, generate, peer_id_of};
    }
}
