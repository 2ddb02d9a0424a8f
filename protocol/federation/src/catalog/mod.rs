//! Federation: the signed catalogs in which clusters list their public objects.
//!
//! A cluster gossips a small [`Head`] that announces its catalog's version. Other peers track heads
//! in a [`CatalogRegistry`] and pull only the [`Entry`] values that changed. [`protocol_metadata::metadata`] decides what
//! is public. The cluster that publishes a catalog is its *origin*. Its signed [`Digest`] lets a reader take the
//! entries from any *holder*, which is a peer that has a copy.
//!
//! The *overlay* is the network that connects peers of different clusters. A head's *contacts* are the addresses of
//! some of its cluster's peers. A *pull* brings the local copy of one remote catalog up to date.

mod changes;
mod copy;
mod digest;
mod entry;
mod eviction;
mod greeting;
mod head;
mod heads;
mod message;
mod pace;
pub mod parts;
mod provide;
mod reconcile;
mod record;
mod registry;
mod relay;
mod sources;
mod state;

pub use changes::{RemainingEntries, Tally};
pub use copy::{CopyRequest, CopyResponse, KnownHead, RangeChanges, VerifiedRange, WantedRange};
pub use digest::{Digest, EntryStub, Range};
pub use entry::{Entry, EntryId, SignedEntry};
pub use greeting::Greeting;
pub use head::{CatalogVersion, Head};
pub use heads::Heads;
pub use message::{OverlayRequest, OverlayResponse};
pub use pace::{next_issued, refresh_period};
pub use protocol_base::cluster_key::{ClusterKey, ClusterSeed, PublicKey, SIGNATURE_BYTES};
pub use provide::{ProviderKey, provide_pause};
pub use reconcile::{Items, Reconciler, SetDifference};
pub use record::ClusterRecord;
pub use registry::{
    CatalogRegistry, HeadOutcome, Holding, Preference, Pull, PullOutcome, RegistryLimits,
};
pub use sources::{SourceOutcome, Sources};
pub use state::{ClusterStatus, Reachability, StoredVersion};

use protocol_base::format::FormatError;

/// Catalog data from another cluster was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    /// The data is too long or malformed.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// The signature is invalid.
    #[error("{what} is not signed by its cluster")]
    Signature {
        /// The type of the signed data.
        what: &'static str,
    },
    /// A head has too many contacts, or an invalid one.
    #[error("the catalog head has invalid contact addresses")]
    Contacts,
    /// A head's version is out of range.
    #[error("the catalog head has an out-of-range version")]
    Standing,
    /// The remote peer violated the reconciliation protocol.
    #[error("cannot reconcile catalogs: {detail}")]
    Reconcile { detail: String },
}

#[cfg(test)]
mod catalog_test;
#[cfg(test)]
mod copy_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod registry_test;
