//! Federation: the signed catalogs in which clusters list their public objects.
//!
//! A cluster gossips a small [`Head`] that announces its catalog's version. Other peers track heads
//! in a [`Book`] and pull only the [`Entry`] values that changed. [`crate::metadata`] decides what
//! is public.

mod book;
mod changes;
mod entry;
mod head;
mod heads;
mod kept;
mod key;
mod message;
mod pace;
mod page;
mod provide;
mod reconcile;
mod relay;
mod room;
mod sources;

pub use book::{Book, BookLimits, Heard, Pull, Pulled};
pub use changes::{Left, Tally};
pub use entry::{Entry, EntryId, SignedEntry};
pub use head::{Head, Standing};
pub use heads::Heads;
pub use kept::Kept;
pub use key::{ClusterKey, ClusterSeed, PublicKey, SIGNATURE_BYTES};
pub use message::{Answer, Question};
pub use pace::{next_issued, refresh_period};
pub use page::{Known, Reach};
pub use provide::{ProviderKey, provide_pause};
pub use reconcile::{Differs, Items, Pulling};
pub use sources::{Answered, Sources};

use crate::format::FormatError;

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
mod book_test;
#[cfg(test)]
mod catalog_test;
#[cfg(test)]
mod model_test;
