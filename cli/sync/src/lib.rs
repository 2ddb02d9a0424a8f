//! Makes a directory or a remote folder match another, once or continuously.
//!
//! `push`, `pull` and `mirror` list both sides and move the bytes. `cli_plan` makes every decision to
//! overwrite or delete, and `execute` connects the two. `two_way` does the same for both directions at once.

mod baseline;
mod compare;
mod destination;
mod execute;
mod gate;
mod identity;
mod index;
mod interim;
mod ledger;
mod lineage;
pub mod mirror;
mod missing;
pub mod pull;
mod push;
mod renames;
pub mod route;
mod scoped_listing;
mod snapshot;
pub mod two_way;
mod unreadable;
pub mod watch;

use std::cell::Cell;
use std::path::Path;

use cli_client::endpoint::Endpoints;
use cli_plan::backlog::Tick;
use cli_plan::one_way::SyncState;
use cli_transfer::filter::Filter;
use cli_transfer::remote::{Folder, RemoteFiles};
use cli_transfer::report::Report;
use cli_transfer::scan::Scan;
use cli_transfer::scope::Scope;
use protocol_base::Fault;

/// What all directions of a sync share.
#[derive(Clone, Copy, Debug)]
pub struct SyncOptions<'a> {
    pub filter: &'a Filter,
    pub report: &'a Report,
    pub jobs: usize,
    pub delete: bool,
    pub max_delete: Option<usize>,
    pub trust_source: bool,
    pub dry_run: bool,
    /// Set under `--watch`.
    pub pass: Option<&'a Pass<'a>>,
}

/// The context shared by push and pull syncs.
#[derive(Clone, Copy, Debug)]
pub struct SyncContext<'a> {
    pub endpoints: &'a Endpoints,
    pub directory: &'a Path,
    pub folder: &'a Folder,
    pub preserve: bool,
    pub options: SyncOptions<'a>,
}

/// What `--watch` adds to one run of a sync.
#[derive(Debug)]
pub struct Pass<'a> {
    gate: &'a gate::Gate<'a>,
    queue: &'a watch::Queue,
    interims: &'a interim::Interims,
    started: Tick,
    /// The paths to sync, or `None` for all.
    scope: Option<&'a Scope>,
    index: Option<&'a index::Index>,
    /// Set by a partial pass that leaves a decision to a full one.
    needs_rescan: Cell<bool>,
}

impl Pass<'_> {
    /// Records what the pass has stored, and returns the deletions that must wait for other passes.
    fn settle<'a>(&self, state: &SyncState<'a>, with_descendants: bool) -> Vec<&'a str> {
        let Some(scope) = self.scope else { return self.queue.settle(state, None, self.started) };
        let covers = |path: &str| match with_descendants {
            true => scope.contains(path),
            false => scope.paths.contains(path),
        };
        self.queue.settle(state, Some(&covers), self.started)
    }
}

impl<'a> SyncOptions<'a> {
    fn scope(self) -> Option<&'a Scope> {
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
}

impl<'a> SyncContext<'a> {
    const fn side(self) -> mirror::Side<'a> {
        mirror::Side { endpoints: self.endpoints, folder: self.folder }
    }

    /// Lists the objects to sync. Returns `None` if the whole folder is empty.
    async fn list_remote(self) -> Result<Option<RemoteFiles>, Fault> {
        match self.options.scope() {
            Some(scope) => Box::pin(scoped_listing::list(scope, self)).await.map(Some),
            None => self.folder.list(self.endpoints, self.options.filter, self.preserve).await,
        }
    }

    async fn scan(self, follow_symlinks: bool) -> Result<Scan, Fault> {
        let scope = self.options.scope().cloned();
        Scan::within(self.directory, self.options.filter, follow_symlinks, scope).await
    }

    async fn retrying<T>(self, work: impl AsyncFn(bool) -> Result<T, Fault>) -> Result<T, Fault> {
        self.folder.retrying(self.endpoints, self.options.report, work).await
    }
}
