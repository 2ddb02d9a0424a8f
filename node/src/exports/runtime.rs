//! The public items of `node-runtime`. A hidden alias is the earlier name of a renamed item.

/// An in-memory cache of recently or frequently read blocks, which saves disk reads and peer requests.
pub mod cache {
    pub use node_runtime::cache::{BlockCache, CacheMetrics, ENTRY_OVERHEAD_BYTES, VerifiedBlock};
}

/// The `Env` trait, through which a peer reaches the clock, randomness, tasks, network and disk.
pub mod env {
    pub use node_runtime::env::{
        Batch, Change, Database, Disk, DiskError, DiskFile, DiskSnapshot, Durability, Env,
        FriendPeers, Gossip, GossipVerdict, GuestProtocol, GuestRequest, Inbound, Map, MapReader,
        Membership, MemoryBudget, Net, NetError, NetEvent, Reach, Route, Space, ValueCipher,
        Volume, WebhookClient,
    };
    #[doc(hidden)]
    pub use node_runtime::env::{
        Database as Home, DiskSnapshot as DiskView, GossipVerdict as Verdict,
        GuestRequest as GuestQuestion,
    };

    /// The production `Env`: the operating system's clock and entropy, Tokio, libp2p and RocksDB.
    pub mod real {
        pub use node_drivers::env::real::{RealEnv, fill};
    }
}

/// The earlier path of [`crate::rpc::RequestLatency`].
pub mod foreground {
    pub use node_runtime::rpc::RequestLatency as Served;
}

/// The earlier path of [`crate::env::MemoryBudget`].
pub mod memory {
    pub use node_runtime::env::MemoryBudget;
}

/// Request-response messaging between members, with request ids, deadlines and flow control.
pub mod rpc {
    pub use node_runtime::rpc::{Handler, RequestLatency, Rpc, RpcMetrics, dispatch};
}
