//! Streams files and directory trees to and from the cluster, and verifies them.

mod cache;
pub(crate) mod dag;
pub(crate) mod download;
pub(crate) mod filter;
mod ledger;
pub(crate) mod ordered;
pub(crate) mod preserve;
pub(crate) mod remote;
mod renames;
pub(crate) mod report;
pub(crate) mod scan;
pub(crate) mod share_binding;
pub(crate) mod sync;
pub(crate) mod trash;
pub(crate) mod upload;
mod walk;

use protocol_base::{Fault, Kind};

/// The most attempts to transfer one file of a tree. The client retries if the file changes while
/// it is read, or if a peer fails.
const FILE_ATTEMPTS_MAX: u32 = 3;

/// Runs file system work or hashing on a blocking thread.
#[expect(clippy::disallowed_methods, reason = "the client is not simulated")]
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    tokio::task::spawn_blocking(work).await.map_err(thread_fault)?
}

fn thread_fault(error: tokio::task::JoinError) -> Fault {
    Fault::new(Kind::Internal, format!("a worker thread failed: {error}"))
}

/// Whether the same request may succeed later.
fn is_transient(fault: &Fault) -> bool {
    matches!(fault.kind, Kind::Unavailable | Kind::Busy)
}

/// Yields the directories above a relative path: `a` and `a/b` for `a/b/c`.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}
