//! The public items of `node-peer`. A hidden alias is the earlier name of a renamed item.

/// Federation: publishing this cluster's catalog and reading those of other clusters.
pub mod federation {
    pub use node_peer::federation::Catalogs;
}

/// The earlier paths of [`crate::objects`], [`crate::repair`], [`crate::search`] and
/// [`crate::federation`].
pub mod flows {
    pub use node_peer::compat::flows::{
        Acquire, Asked, Catalogs, Change, Context, Description, Download, EditAt, FlowMetrics,
        FoundHit, Heal, HealMetrics, HealSettings, LockWaits, Part, Planted, Root, Scope, Scrub,
        ScrubMetrics, Search, Searched, UploadOptions, Uploaded, WorkSettings, acquire_lock,
        begin_upload, block, download, edit_object, end_upload, lock_name, pin_content, put_block,
        put_object, refer, repair_status, upload_part,
    };
}

/// `Node`, a complete peer as the API and the simulator use it.
pub mod node {
    pub use node_peer::node::{
        CatalogQuota, Federation, MetaProbe, Node, NodeSettings, StartOptions,
    };
}

/// The object data path: uploads, downloads, range edits and locks.
pub mod objects {
    pub use node_peer::compat::objects::put_object_with_metadata;
    pub use node_peer::objects::{
        Acquire, Base, Change, Description, Download, EditAt, LockWaits, ObjectContext,
        ObjectMetrics, Root, UploadOptions, Uploaded, acquire_lock, begin_upload, block, download,
        edit_object, end_upload, lock_name, pin_content, put_block, put_object, refer,
        refer_with_base, upload_part,
    };

    /// S3's entry points to the shared write path, and the assembly of multipart objects.
    pub mod s3 {
        pub use node_peer::objects::s3::{
            Staged, assemble, assemble_as, commit, manifest, sealed_manifest, stage,
        };
    }
}

/// The earlier path of [`crate::read_peer_key`].
pub mod peer_key {
    pub use node_peer::cluster::read_peer_key as read;
}

/// Background maintenance of stored blocks: anti-entropy, scrub, drain, class conversion, fsck and
/// garbage collection.
pub mod repair {
    pub use node_peer::repair::{
        Heal, HealMetrics, HealSettings, ScanMetrics, Scrub, ScrubMetrics, WorkSettings,
        repair_status,
    };
}

/// Search across this cluster's objects and the public objects of other clusters.
pub mod search {
    #[doc(hidden)]
    pub use node_peer::search::QueryOutcome as Asked;
    pub use node_peer::search::{FoundHit, Part, QueryOutcome, Scope, Search, Searched};
}

/// Serves requests from other members by passing each to the store, repair, the job queue or Raft.
pub mod serve {
    pub use node_peer::serve::PeerHandler;
}
