//! Streams files and directory trees to and from the cluster, and verifies them.
#![expect(
    clippy::missing_panics_doc,
    reason = "each `expect` states an invariant that no caller can break"
)]

pub mod cache;
pub mod dag;
pub mod download;
pub mod filter;
pub mod jobs;
pub mod ordered;
pub mod preserve;
pub mod remote;
pub mod report;
pub mod room;
pub mod scan;
pub mod scope;
pub mod share_binding;
pub mod symlink;
pub mod trash;
pub mod tree;
pub mod upload;
pub mod usage;
pub mod walk;

use protocol_base::{Fault, Kind};

/// Files transferred concurrently by default. [`jobs::Jobs`] may add small ones.
pub const JOBS_DEFAULT: u8 = 8;

/// The most attempts to transfer one file of a tree. The client retries if the file changes while
/// it is read, or if a peer fails.
pub const FILE_ATTEMPTS_MAX: u32 = 3;

/// Runs file system work or hashing on a blocking thread.
#[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    tokio::task::spawn_blocking(work).await.map_err(thread_fault)?
}

pub(crate) fn thread_fault(error: tokio::task::JoinError) -> Fault {
    Fault::new(Kind::Internal, format!("a worker thread failed: {error}"))
}

/// Whether the same request may succeed later.
pub fn is_transient(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Unavailable | Kind::Busy)
}
