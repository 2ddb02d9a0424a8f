//! Streams files and directory trees to and from the cluster, and verifies them.

mod baseline;
mod cache;
pub(crate) mod car_export;
pub(crate) mod car_import;
pub(crate) mod compare;
pub(crate) mod dag;
pub(crate) mod fetch;
pub(crate) mod filter;
pub(crate) mod gate;
mod guard;
mod identity;
mod index;
mod journal;
mod lease;
pub(crate) mod mirror;
pub(crate) mod partial;
pub(crate) mod preserve;
pub(crate) mod pull;
pub(crate) mod push;
pub(crate) mod remote;
mod renames;
pub(crate) mod report;
mod resumable;
pub(crate) mod route;
pub(crate) mod scan;
mod scope;
pub(crate) mod send;
mod snapshot;
pub(crate) mod source;
pub(crate) mod store;
pub(crate) mod target;
pub(crate) mod tree;
pub(crate) mod tree_download;
pub(crate) mod watch;

use std::cell::Cell;

use protocol::{Fault, Kind};

use crate::client::endpoint::Endpoints;

/// The most attempts to transfer one file of a tree. The client retries if the file changes while
/// it is read, or if a peer fails.
const FILE_ATTEMPTS_MAX: u32 = 3;

/// The context shared by push and pull syncs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncContext<'a> {
    pub(crate) endpoints: &'a Endpoints,
    pub(crate) directory: &'a std::path::Path,
    pub(crate) folder: &'a remote::Folder,
    pub(crate) filter: &'a filter::Filter,
    pub(crate) report: &'a report::Report,
    pub(crate) jobs: usize,
    pub(crate) delete: bool,
    pub(crate) max_delete: Option<usize>,
    pub(crate) trust_source: bool,
    pub(crate) dry_run: bool,
    pub(crate) preserve: bool,
    /// Set under `--watch`.
    pub(crate) pass: Option<&'a Pass<'a>>,
}

/// What `--watch` adds to one run of a sync.
#[derive(Debug)]
pub(crate) struct Pass<'a> {
    gate: &'a gate::Gate<'a>,
    /// The paths to sync, or `None` for all.
    scope: Option<&'a scope::Scope>,
    index: Option<&'a index::Index>,
    /// Set by a partial pass that leaves a decision to a full one.
    needs_rescan: Cell<bool>,
    /// Set by a pass that left work undone without reporting a failure.
    is_unfinished: Cell<bool>,
}

impl<'a> SyncContext<'a> {
    fn scope(self) -> Option<&'a scope::Scope> {
        self.pass?.scope
    }

    fn index(self) -> Option<&'a index::Index> {
        self.pass?.index
    }

    fn remedy(self) -> &'static str {
        gate::remedy(self.pass.is_some())
    }

    fn request_rescan(self) {
        if let Some(pass) = self.pass {
            pass.needs_rescan.set(true);
        }
    }

    /// Lists the objects to sync. Returns `None` if the whole folder is empty.
    async fn list_remote(self) -> Result<Option<remote::RemoteFiles>, Fault> {
        match self.scope() {
            Some(scope) => Box::pin(scope.list(self)).await.map(Some),
            None => self.folder.list(self.endpoints, self.filter, self.preserve).await,
        }
    }
}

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
