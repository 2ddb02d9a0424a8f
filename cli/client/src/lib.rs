//! The HTTP client: requests, authentication, retries and failover between peers.
#![expect(
    clippy::missing_panics_doc,
    reason = "each `expect` states an invariant that no caller can break"
)]

pub mod catalog;
pub mod changes;
pub mod clock;
pub mod discovery;
pub mod endpoint;
pub mod error;
pub mod home;
pub mod late_edits;
pub mod learned;
pub mod listing;
mod local_peer;
pub mod metadata;
pub mod moves;
pub mod new_bucket;
pub mod operations;
pub mod origin;
pub mod profile;
pub mod request;
pub mod response;
pub mod shared;
pub mod space;
pub mod status;
mod tls;
pub mod token;
pub mod trust;
pub mod undo;
