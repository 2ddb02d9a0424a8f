//! Catalogs: what clusters tell each other of their public objects.
//!
//! A cluster signs heads, which are small and go to everybody, and entries, which whoever wants them pulls by what differs.
//! Never: sends or stores; says what is public, which [`crate::metadata`] does.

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

/// Why something of a catalog is not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    /// It is too long, or nothing of the kind.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// Its cluster did not sign it.
    #[error("{what} is not signed by its cluster")]
    Signature {
        /// What.
        what: &'static str,
    },
    /// It names more contacts than it may, or what is none.
    #[error("the catalog head has invalid contact addresses")]
    Contacts,
    /// It is said to stand where no catalog gets to.
    #[error("the catalog head has an out-of-range version")]
    Standing,
    /// The other side does not go by the protocol of reconciliation.
    #[error("cannot reconcile catalogs: {detail}")]
    Reconcile {
        /// What it did.
        detail: String,
    },
}

#[cfg(test)]
mod book_test;
#[cfg(test)]
mod catalog_test;
#[cfg(test)]
mod model_test;
