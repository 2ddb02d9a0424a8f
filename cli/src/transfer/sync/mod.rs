//! Makes a directory or a remote folder match another, once or continuously.

mod baseline;
mod compare;
mod gate;
mod guard;
mod identity;
mod index;
pub(crate) mod mirror;
pub(crate) mod pull;
mod push;
mod renames;
pub(crate) mod route;
pub(super) mod scope;
mod snapshot;
pub(crate) mod watch;

use std::cell::Cell;

use protocol::Fault;

use super::{filter, remote, report};
use crate::client::endpoint::Endpoints;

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
    pub(super) fn scope(self) -> Option<&'a scope::Scope> {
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
